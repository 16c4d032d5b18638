//! Hot keys and key patterns.

use super::*;
use crate::{
    config::Limit,
    findings::{Shape, brief},
};

/// The recorded keys: `p0071`, and four others of the same range.
fn keys(first: impl Fn(usize) -> u64, others: u64) -> Merged {
    let key = |key: usize| {
        let start = Some(format!("p007{key}").into_bytes());
        let meta = RowMeta { bucket_id: format!("key:{key}"), start, ..RowMeta::default() };
        merged_row(meta, (0..WINDOWS).map(|window| if key == 1 { first(window) } else { others }).collect())
    };
    merged((1..6).map(key).collect())
}

#[test]
fn a_hot_key_replaces_the_hot_range_around_it() {
    let merged = writes(|row, window| normal(row, window) + if row == 7 && window >= 50 { 4_000 } else { 0 });
    let with_keys = |keys: &Merged| {
        find(&Input {
            series: vec![(&merged).into()],
            hot_keys: Some(keys.into()),
            cluster: cluster(),
            ..Input::default()
        })
    };
    let one = with_keys(&keys(|window| if window >= 50 { 3_900 } else { 10 }, 5));
    assert_eq!((one.len(), one[0].kind, one[0].shape), (1, Kind::HotKey, Some(Shape::OneKey)));
    assert_eq!((one[0].since_unix_ms, &one[0].top_keys[0]), (START + 50 * MINUTE, &"p0071".to_owned()));
    assert_eq!(one[0].bucket_ids, ["route:7"]);
    let many = with_keys(&keys(|window| if window >= 50 { 200 } else { 10 }, 5));
    assert_eq!((many.len(), many[0].kind, many[0].shape), (1, Kind::HotRange, Some(Shape::ManyKeys)));
}

/// Without keys, nothing here is unusual: the range always has much traffic.
#[test]
fn who_may_not_see_keys_is_warned_all_the_same() {
    let merged = merged(vec![merged_row(
        RowMeta { bucket_id: "route:1:redis".into(), ..RowMeta::default() },
        (0..WINDOWS).map(|window| if window >= 50 { 9_000 } else { 4_000 }).collect(),
    )]);
    let found = |keys: &Merged, hides_keys: bool| -> Vec<Found> {
        let input = Input { series: vec![(&merged).into()], hot_keys: Some(keys.into()), ..Input::default() };
        find_with(&input, Background { hides_keys, ..Background::default() })
    };
    let keys = keys(|window| if window >= 50 { 5_000 } else { 20 }, 30);
    let (all, shown) = (found(&keys, false), found(&keys, true));
    let same = |finding: &Found| (finding.id(), finding.is_urgent(), finding.advice[0].clone());
    assert_eq!(all.iter().map(same).collect::<Vec<_>>(), shown.iter().map(same).collect::<Vec<_>>());
    assert!(shown.len() == 1 && shown[0].is_urgent(), "{shown:?}");
    let text = serde_json::to_string(&shown).unwrap();
    assert!(!text.contains("p007"), "{text}");
    assert!(shown[0].summary.starts_with("Writes to one key in all Redis keys rose"), "{text}");
    assert!(shown[0].summary.contains("To see which key, sign in with an access key"), "{text}");
}

#[test]
fn before_keys_were_recorded_a_hot_key_had_at_most_the_usual_rate_of_its_range() {
    let merged = writes(|row, window| if row == 7 && window >= 50 { 4_000 } else { 120 });
    let keys = keys(|window| if window >= 90 { 3_900 } else { 0 }, 0);
    let input = Input { series: vec![(&merged).into()], hot_keys: Some((&keys).into()), ..Input::default() };
    let found = find(&input);
    assert_eq!((found.len(), found[0].kind, found[0].since_unix_ms), (1, Kind::HotKey, START + 50 * MINUTE));
    assert!((found[0].usual_rate - 2.0).abs() < 0.01, "{}", found[0].usual_rate);
}

#[test]
fn a_hot_key_is_found_in_a_single_range() {
    let merged = merged(vec![merged_row(
        RowMeta { bucket_id: "route:1".into(), ..RowMeta::default() },
        (0..WINDOWS).map(|window| if window >= 50 { 9_000 } else { 4_000 }).collect(),
    )]);
    let keys = keys(|window| if window >= 50 { 5_000 } else { 20 }, 30);
    let found = find(&Input {
        series: vec![(&merged).into()],
        hot_keys: Some((&keys).into()),
        cluster: cluster(),
        ..Input::default()
    });
    assert_eq!((found.len(), found[0].kind, found[0].since_unix_ms), (1, Kind::HotKey, START + 50 * MINUTE));
}

/// Keys with their requests per minute, before window 50 and from then on. Ten others always have 150 each.
fn table(keys: &[(&str, u64, u64)]) -> Merged {
    let usual: Vec<_> = ('a'..='j').map(|letter| format!("{letter}:count")).collect();
    let all = keys.iter().copied().chain(usual.iter().map(|key| (&**key, 150, 150)));
    let row = |(key, before, after): (&str, u64, u64)| {
        let bucket_id = format!("{}:{key}", if key.contains('*') { "pattern" } else { "key" });
        let meta = RowMeta { bucket_id, start: Some(key.into()), label: Some("string".into()), ..RowMeta::default() };
        merged_row(meta, (0..WINDOWS).map(|window| if window < 50 { before } else { after }).collect())
    };
    merged(all.map(row).collect())
}

/// The warnings in a cluster with one range.
fn found_by(keys: &[(&str, u64, u64)], background: Background) -> Vec<Found> {
    let keys = table(keys);
    let sums = (0..WINDOWS).map(|window| keys.rows.iter().map(|key| key.values[window]).sum()).collect();
    let range = merged(vec![merged_row(RowMeta { bucket_id: "route:1".into(), ..RowMeta::default() }, sums)]);
    find_with(&Input { series: vec![(&range).into()], hot_keys: Some((&keys).into()), ..Input::default() }, background)
}

fn names(keys: &[(&str, u64, u64)], background: Background) -> Vec<String> {
    found_by(keys, background).into_iter().map(|found| found.name).collect()
}

#[test]
fn several_keys_at_once_are_all_named() {
    let keys = [("rank:1", 0, 1400), ("stats:1", 0, 1300), ("top:1", 0, 1200), ("views:1", 0, 1100), ("x:1", 0, 1000)];
    assert_eq!(names(&keys, Background::default()), keys.map(|key| key.0));
}

#[test]
fn traffic_that_moves_to_one_key_is_a_finding_unless_it_only_gets_the_next_date() {
    let moves = |from, to| names(&[(from, 3000, 0), (to, 0, 3000)], Background::default());
    assert_eq!(moves("limit:ada", "limit:bob"), ["limit:bob"]);
    assert_eq!(moves("stats:2026-12-31", "stats:2027-01-01"), [""; 0]);
    assert_eq!(moves("stats:20261224:eu", "stats:20261225:eu"), [""; 0]);
}

#[test]
fn a_pattern_of_rare_keys_is_hot_unless_it_was_only_learned() {
    let found = |patterns| names(&[], Background { patterns: Some(table(patterns)), ..Background::default() });
    assert_eq!(found(&[("job:*:lock", 60, 3000)]), ["job:*:lock"]);
    assert_eq!(found(&[("job:*", 3000, 0), ("job:*:lock", 0, 3000)]), [""; 0]);
}

#[test]
fn a_key_that_nodes_write_again_and_again_is_told_by_its_requests() {
    let key_writes = Some(table(&[("stats", 60, 6000)]));
    let found = found_by(&[("stats", 60, 180)], Background { key_writes, ..Background::default() });
    let text = "Writes to the key stats rose from 1/s to 3/s at 11:50 UTC and are still high: about 11% of all write requests. \
                Nodes write 100 times per second for it, because of scripts or retries.";
    assert_eq!(found.iter().map(|found| &found.summary[..]).collect::<Vec<_>>(), [text]);
}

#[test]
fn a_flooded_job_queue_is_named_as_a_whole_also_if_its_clients_get_no_more_through() {
    let queue = |before, after| {
        ["q:jobs:1001", "q:jobs:1002", "q:jobs:active", "q:jobs:events", "q:jobs:id", "q:jobs:wait"]
            .map(|key| (key, before, after))
    };
    let found =
        found_by(&queue(30, 30), Background { key_writes: Some(table(&queue(240, 1500))), ..Background::default() });
    let text = "Nodes have written keys that begin with q:jobs: 150 times per second instead of 24 since 11:50 UTC, because of \
                scripts or retries. Requests: about 3/s.";
    assert_eq!(found.iter().map(|found| &found.summary[..]).collect::<Vec<_>>(), [text]);
    assert_eq!(brief(&found[0]), "q:jobs:* is written 150 times per second");
    // The keys that each script writes are hot, too, and have half of what is new.
    let mut work = queue(400, 1400);
    work[3..].iter_mut().for_each(|key| (key.1, key.2) = (60, 1200));
    let names = names(&queue(30, 30), Background { key_writes: Some(table(&work)), ..Background::default() });
    assert_eq!(names, ["keys that begin with q:jobs:"]);
}

#[test]
fn a_pattern_can_be_ignored_or_have_a_limit_of_its_own() {
    let keys = [("import:7", 0, 6000)];
    assert_eq!(names(&keys, Background { ignored: vec!["import:*".into()], ..Background::default() }), [""; 0]);
    let limited =
        |rate| Background { limits: vec![Limit { pattern: "import:*".into(), rate }], ..Background::default() };
    assert_eq!(names(&keys, limited(500)), [""; 0]);
    let found = found_by(&[("import:7", 200, 400)], limited(5));
    assert_eq!(
        found[0].summary,
        "Writes to import:* have been above their limit of 5/s since 11:50 UTC: about 6.7/s. Most of it is one key: import:7."
    );
}

#[test]
fn the_command_that_finds_the_client_is_quoted_for_any_key() {
    let command = |key| found_by(&[(key, 0, 6000)], Background::default())[0].advice[1].command.clone().unwrap();
    assert_eq!(command("session:4.2"), "sudo keyviz-fanout clients 'session:4.2'");
    assert_eq!(command("-it's $(x)"), r"sudo keyviz-fanout clients -- '-it'\''s $(x)'");
}
