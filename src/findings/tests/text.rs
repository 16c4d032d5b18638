//! What users read.

use serde_json::json;

use super::*;

#[test]
fn a_finding_has_all_fields() {
    let hot = writes(|row, window| if row == 7 && window >= 52 { 171_300 } else { 720 });
    let expected = json!({
        "kind": "hot_range", "severity": "warning", "series": "writes",
        "since_unix_ms": START + 52 * MINUTE, "until_unix_ms": null,
        "start": "cDAwNzA=", "end": "cDAwODA=", "bucket_ids": ["route:7"],
        "share": 0.859, "rate": 2855.0, "usual_rate": 12.0,
        "raft_group_id": 1, "leader": "n2", "shape": null, "top_keys": [], "top_names": [], "name": "p0070–p0080", "part_of": null,
        "summary": "Stored writes to p0070–p0080 rose from 12/s to 2,855/s at 11:52 UTC and are still high. Leader: n2.",
        "advice": [{
            "text": "Find the client that writes these keys, and slow it down or stop it. It can be a batch \
                     job, an import, or a new release. Splitting the key range does not help: both halves stay in the same Raft group, \
                     with the same leader.",
            "command": null,
        }],
    });
    let mut finding = findings(&hot).remove(0);
    assert!(finding.advice.pop().unwrap().text.starts_with("To see which client it is, run this on n2."));
    let mut json = serde_json::to_value(&finding).unwrap();
    json["share"] = json!((finding.share * 1000.0).round() / 1000.0);
    assert_eq!(json, expected);
    assert_eq!(serde_json::from_value::<Finding>(serde_json::to_value(&finding).unwrap()).unwrap(), finding);
}

#[test]
fn summaries_are_sentences() {
    let text = |count: &dyn Fn(usize, usize) -> u64| findings(&writes(count)).remove(0).summary;
    let down = |_: usize, window: usize| if (50..60).contains(&window) { 30 } else { 300 };
    assert_eq!(text(&down), "All stored writes fell from 200/s to 20/s at 11:50 UTC. This ended at 12:00 UTC.");
    let up = |_: usize, window: usize| if window >= 50 { 3_000 } else { 300 };
    assert_eq!(text(&up), "All stored writes rose from 200/s to 2,000/s at 11:50 UTC and are still high.");
}

/// Nobody has looked at the time after the last window, so it may still last.
#[test]
fn an_end_is_not_invented_for_what_lasted_until_the_end_of_the_traffic() {
    let hot = writes(|row, window| if row == 7 && window >= 52 { 171_300 } else { 720 });
    let found = find(&Input { series: vec![(&hot).into()], cluster: cluster(), is_past: true, ..Input::default() });
    assert_eq!(found[0].until_unix_ms, Some(START + 100 * MINUTE));
    let expected = "Stored writes to p0070–p0080 rose from 12/s to 2,855/s at 11:52 UTC. This was still so at 12:40 UTC. Leader: n2.";
    assert_eq!(found[0].summary, expected);
}

/// All nodes were down, and have had two usual windows since.
#[test]
fn what_was_so_before_a_gap_is_not_said_to_last() {
    let mut hot = writes(|row, window| if row == 7 && (52..98).contains(&window) { 171_300 } else { 720 });
    assert_eq!(findings(&hot)[0].until_unix_ms, None);
    hot.column_unix_ms[98..].iter_mut().for_each(|end| *end += 10 * MINUTE);
    assert!(findings(&hot)[0].summary.contains("This was still so at 12:38 UTC."), "{:?}", findings(&hot));
}
