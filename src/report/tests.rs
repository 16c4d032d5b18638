//! The story of a finding.

use pulldown_cmark::{Event as Markup, Options, Parser};
use serde_json::json;

use super::{Story, Wanted};
use crate::{
    findings::{
        Background, Found, Input, find_with,
        tests::{MINUTE, START, cluster, found_in_metrics, merged, merged_row, normal, writes},
    },
    history::{Event, Leader, NodeEventKind, UserNote},
    matrix::{Identities, RowMeta},
    merge::Merged,
    node_metrics::Commands,
    query::Coverage,
    signals::Subject,
};

const HOT: usize = 7;

/// Range 7 is hot for 20 minutes, and hottest in the middle.
fn hot(row: usize, window: usize) -> u64 {
    match (row, window) {
        (HOT, 50..54) => 24_000,
        (HOT, 40..60) => 12_000,
        _ => normal(row, window),
    }
}

fn found(traffic: &Merged) -> Found {
    let input = Input { series: vec![traffic.into()], cluster: cluster(), ..Input::default() };
    find_with(&input, Background::default()).remove(0)
}

fn story(finding: Found, traffic: Merged) -> Story {
    Story {
        finding,
        others: Vec::new(),
        returning: Vec::new(),
        traffic,
        leaders: Vec::new(),
        events: Vec::new(),
        coverage: Coverage::default(),
        notes: Some(Vec::new()),
        commands: None,
        by_pattern: None,
        now_ms: START + 100 * MINUTE,
    }
}

/// The part that is not the same for all findings of a kind.
fn told(story: &Story) -> String {
    let text = story.markdown();
    text.split("## What helps").next().unwrap().to_owned()
}

#[test]
fn a_link_with_a_name_means_only_that_key() {
    let range = found(&writes(hot));
    let key = |name: &str| {
        let subject = Some(Subject::Key { key: name.into(), name: name.to_owned() });
        Found { subject, name: name.to_owned(), ..range.clone() }
    };
    let keys = [key("a"), key("b~c:d")];
    let wanted = Wanted::parse(&keys[1].link(&keys)).unwrap();
    assert_eq!(wanted.find(&[range.clone(), key("a"), key("b~c:d")]).unwrap().name, "b~c:d");
    assert!(wanted.find(&keys[..1]).is_none());
    // For those who may not see keys.
    assert!(wanted.find(&[range]).is_some());
}

#[test]
fn a_hot_range_has_a_picture_and_a_course() {
    let mut traffic = writes(hot);
    // n1 begins to lead in the 46th minute.
    let terms = |windows: usize| {
        Identities::from((0..windows).map(|window| if window < 45 { 1 } else { 2 }).collect::<Vec<_>>())
    };
    traffic.rows.iter_mut().for_each(|row| row.leader_terms = terms(row.values.len()));
    let note = |minute: i64, text: &str| UserNote { id: 1, unix_ms: START + minute * MINUTE, text: text.to_owned() };
    let leader = |term, node: &str| Leader { raft_group_id: 1, term, node: node.to_owned() };
    let restart = Event { unix_ms: START + 44 * MINUTE, node: "n2".to_owned(), what: NodeEventKind::Restarted };
    let story = Story {
        leaders: vec![leader(1, "n2"), leader(2, "n1")],
        events: vec![restart],
        notes: Some(vec![note(38, "Deployed *4.2*"), note(58, "stopped the import")]),
        ..story(found(&traffic), traffic)
    };
    let expected = "\
# Many writes to `p0070–p0080`, 2026-12-17

**Writes to `p0070–p0080` rose from 1.7/s to 200/s, 76% of all writes.** This lasted 20 minutes, from 2026-12-17 11:40 to \
12:00 UTC. n2 led its Raft group (1).

```text
500/s │
      │                         ░░
      │                         ██
      │                         ██
      │                         ██
250/s │                    ░░░░░██░░░
      │                    ██████████
      │                    ██████████
      │                    ██████████
      │░░░░░░░░░░░░░░░░░░░░██████████░░░░░░░░░░░░░░░░░░░░
    0 └───────────────┬──────────────┬──────────────┬────
                      11:30          12:00          12:30 UTC
                          a        b

█ p0070–p0080
░ all other writes
a Deployed *4.2*
b stopped the import
```

**What clients noticed:** not known, because the metrics of the nodes were not recorded then.

## What happened

Times are in UTC. Those without a date are on 2026-12-17.

- **11:38** Somebody noted: Deployed \\*4.2\\*
- **11:40** It began, with 200/s.
- **11:44** n2 was restarted.
- **11:45** n1 began to lead Raft group 1, instead of n2.
- **11:50** This was the highest: 400/s.
- **11:58** Somebody noted: stopped the import
- **12:00** It ended. Afterwards, it was 1.7/s.

";
    assert_eq!(told(&story), expected);
    let svg = story.svg();
    assert!(svg.contains(">■ p0070–p0080<") && svg.contains(">Deployed *4.2*<") && svg.ends_with("</svg>\n"), "{svg}");
}

#[test]
fn what_was_not_recorded_is_not_told_as_nothing() {
    let mut traffic = writes(hot);
    let is_kept = |window: usize| !(48..55).contains(&window);
    let kept = (0..).zip(&traffic.column_unix_ms).filter(|(window, _)| is_kept(*window));
    traffic.column_unix_ms = kept.map(|(_, end)| *end).collect();
    traffic.column_nodes.truncate(93);
    traffic.column_nodes[..10].fill(2);
    for row in &mut traffic.rows {
        let mut window = 0;
        row.values.retain(|_| {
            window += 1;
            is_kept(window - 1)
        });
        row.raft_group_ids = Identities::constant(1, 93);
        row.leader_terms = Identities::constant(1, 93);
    }
    let gaps = json!([{"from_unix_ms": START, "to_unix_ms": START + 10 * MINUTE}]);
    let node =
        |node: &str, gaps| json!({"node": node, "entry": null, "is_member": true, "included": true, "gaps": gaps});
    let coverage =
        serde_json::from_value(json!([node("n1", json!([])), node("n2", gaps), node("n3", json!([]))])).unwrap();
    let text = Story { notes: None, coverage, ..story(found(&traffic), traffic) }.markdown();
    for part in [
        "█???█",
        "? not recorded",
        "- The counts are from 3 of 3 nodes. n2 is missing from 11:00 to 11:10.\n",
        "- **11:00** Only 2 of 3 nodes are in the counts until 11:10: rates can be too low.\n",
        "- **11:48** Nothing is recorded until 11:55.\n",
    ] {
        assert!(text.contains(part), "{part} is missing:\n{text}");
    }
}

#[test]
fn keys_are_named_only_if_the_finding_names_them() {
    let traffic = writes(hot);
    let key = |name: &str, counts: &dyn Fn(usize) -> u64| {
        let meta = RowMeta {
            bucket_id: format!("key:{name}"),
            start: Some(name.into()),
            label: Some("hash".into()),
            ..RowMeta::default()
        };
        merged_row(meta, (0..100).map(counts).collect())
    };
    let keys = merged(vec![key("p0071", &|window| hot(HOT, window)), key("p0072", &|_| 4000)]);
    let [named, hidden] = [false, true].map(|hides_keys| {
        let input = Input { series: vec![(&traffic).into()], hot_keys: Some((&keys).into()), ..Input::default() };
        told(&story(find_with(&input, Background { hides_keys, ..Background::default() }).remove(0), traffic.clone()))
    });
    assert!(named.contains("Writes to `p0071 (hash)` rose") && !hidden.contains("p0071"), "{named}{hidden}");
    assert_eq!(named.matches('█').count(), hidden.matches('█').count());
}

#[test]
fn errors_and_slow_commands_are_told_from_the_metrics() {
    let then = |before: u64, after: u64| [vec![before; 40], vec![after; 10]].concat();
    let commands = Commands::of(&[
        ("n1", "redis:SET:done:5000", then(6000, 0)),
        ("n1", "redis:SET:done:250000", then(0, 6000)),
        ("n1", "redis:GET:failed:5000", then(0, 3000)),
        ("n1", "redis:GET:done:5000", then(6000, 6000)),
    ]);
    let traffic = Merged { column_unix_ms: commands.ends().to_vec(), ..writes(normal) };
    let findings = found_in_metrics(&commands);
    let noticed = "**What clients noticed:** 33% of all GET requests failed. SET took 175 ms instead of 3.8 ms.";
    for (finding, what, scale) in [
        (&findings[0], "**33% of all `GET` requests failed:** 50/s, and 0/s before.", "150/s │"),
        (&findings[1], "**`SET` took 175 ms instead of 3.8 ms.**", "200 ms │"),
    ] {
        let text = told(&Story { commands: Some(commands.clone()), ..story(finding.clone(), traffic.clone()) });
        assert!(text.contains(what) && text.contains(scale) && text.contains(noticed), "{text}");
    }
}

/// The kinds of elements in a report, in their order.
fn structure(markdown: &str) -> Vec<String> {
    let elements = Parser::new_ext(markdown, Options::all()).filter_map(|event| match event {
        Markup::Text(_) | Markup::Code(_) | Markup::End(_) => None,
        event => Some(format!("{event:?}")),
    });
    elements.collect()
}

#[test]
fn any_text_stays_text_in_markdown_and_in_the_picture() {
    const PIECES: [&str; 36] = [
        "`",
        "``",
        "```",
        "*",
        "**",
        "_",
        "__",
        "~~",
        "[x](y)",
        "![x](y)",
        "<h1>",
        "<http://x>",
        "&amp;",
        "&",
        "\\",
        "#",
        "|",
        "$",
        "\n",
        "\n\n# ",
        "\0",
        "]]>",
        "\u{ffff}",
        "\u{1b}",
        "all ",
        "table ",
        ", key ",
        "queue ",
        "- ",
        "1. ",
        " ",
        "a",
        "é",
        "[^1]",
        ">",
        "<!--",
    ];
    let traffic = writes(hot);
    let finding = found(&traffic);
    let mut story = story(finding.clone(), traffic);
    let mut tell = |[name, other]: [String; 2]| {
        story.finding = Found { name: name.clone(), leader: Some(other.clone()), ..finding.clone() };
        story.finding.advice.truncate(1);
        story.finding.advice[0].text = format!("Run `this` on {other}.");
        story.finding.advice[0].command = Some(format!("keyviz-fanout keys {name}"));
        let unix_ms = START + 45 * MINUTE;
        story.notes = Some(vec![UserNote { id: 1, unix_ms, text: other.clone() }]);
        story.events = vec![Event { unix_ms, node: name.clone(), what: NodeEventKind::Restarted }];
        story.returning = vec![Found { summary: name, since_unix_ms: unix_ms, ..finding.clone() }];
        (story.markdown(), story.svg())
    };
    let (usual, mut random) = (structure(&tell(["a", "b"].map(str::to_owned)).0), fastrand::Rng::with_seed(1));
    for _ in 0..500 {
        let mut any = || (0..random.usize(1..6)).map(|_| random.choice(PIECES).unwrap()).collect::<String>() + "z";
        let (markdown, svg) = tell([any(), any()]);
        assert_eq!(structure(&markdown), usual, "{markdown}");
        assert!(roxmltree::Document::parse(&svg).is_ok(), "{svg}");
    }
}
