//! The store itself: nodes that are down, slow or behind, and elections.

use std::sync::Arc;

use super::*;
use crate::{
    findings::{Curve, released},
    matrix::Table,
};

/// The series `health`. Each row is a measure and its subject, as in `up:node:n1`, with a value for each minute.
fn health(rows: &[(&str, Vec<u64>)]) -> Health {
    let columns = rows[0].1.len();
    let minutes = || vec![MINUTE.unsigned_abs(); columns];
    let both = rows.iter().flat_map(|(name, values)| {
        let is_count = ["elections", "raft_queue_full", "write_conflicts"].iter().any(|count| name.starts_with(count));
        let sums = values.iter().map(|value| value * if is_count { 1 } else { MINUTE.unsigned_abs() }).collect();
        [(format!("sum:{name}"), sums), (format!("known:{name}"), minutes())]
    });
    let members = ["n1", "n2", "n3"].map(|node| (format!("member:{node}"), minutes()));
    let (ids, values): (Vec<_>, Vec<_>) = both.chain(members).unzip();
    let rows = ids.into_iter().map(|bucket_id| Arc::new(RowMeta { bucket_id, ..RowMeta::default() })).collect();
    let ends = (1..).take(columns).map(|nth| nth * MINUTE).collect();
    Health::new(Table { ends, rows, values: values.concat(), ..Table::default() }, false)
}

/// 100 requests per second with this command, which take up to 2.5 ms at first, and then up to `limit` microseconds.
fn timed(node: &'static str, command: &str, limit: u32) -> [(&'static str, String, Vec<u64>); 2] {
    [(2500, then(6000, 0)), (limit, then(0, 6000))]
        .map(|(limit, counts)| (node, format!("redis:{command}:done:{limit}"), counts))
}

fn commands(rows: &[[(&str, String, Vec<u64>); 2]]) -> Commands {
    Commands::of(
        &rows.iter().flatten().map(|(node, what, counts)| (*node, &**what, counts.clone())).collect::<Vec<_>>(),
    )
}

const FAST: u32 = 1000;
const SLOW: u32 = 250_000;

#[test]
fn each_measure_of_a_node_has_its_finding() {
    let well = commands(&[timed("n1", "SET", FAST)]);
    let elections = [vec![0; 42], [1, 0].repeat(4)].concat();
    for (row, values, text) in [
        (
            "up:node:n3",
            then(1, 0),
            "n3 is down: it has not answered since 00:40 UTC. Clients wait no longer than before.",
        ),
        ("behind:node:n3", then(3, 8000), "n3 has been 8,000 entries behind the Raft log since 00:40 UTC."),
        (
            "raft_queue_full:node:n3",
            then(0, 600),
            "The Raft queue of n3 has been full since 00:40 UTC, for 10/s of its messages.",
        ),
        (
            "compaction_debt:node:n3",
            then(0, 3_000_000_000),
            "The store of n3 has had 3,000 MB to compact since 00:40 UTC.",
        ),
        (
            "elections:cluster:",
            elections,
            "The leader changes again and again: 4 elections since 00:42 UTC. Clients wait no longer than before.",
        ),
    ] {
        let found = found_with_health(&well, &health(&[(row, values)]), Background::default());
        assert_eq!(found.iter().map(|found| &found.summary[..]).collect::<Vec<_>>(), [text]);
    }
}

#[test]
fn a_node_that_answers_again_is_not_said_to_be_down() {
    let (well, health) = (commands(&[timed("n1", "SET", FAST)]), health(&[("up:node:n3", then(1, 0))]));
    let found = |answering: &str| {
        let nodes = Presence { answering: [answering.to_owned()].into(), ..Presence::default() };
        searched(&well, &health, Background::default()).finish(&nodes, |_| true, |_| None).0.remove(0)
    };
    assert!(found("n2").summary.starts_with("n3 is down:"));
    let back = found("n3");
    assert!(back.summary.starts_with("n3 was down from 00:40 UTC on, and answers again."), "{}", back.summary);
    assert!(back.is_urgent(), "a node that crashes again and again must reach its alert");
}

#[test]
fn clients_are_not_called_well_by_what_a_node_told_before_it_died() {
    let summary = |counts: Vec<u64>| {
        let commands = Commands::of(&[("n1", "redis:SET:done:2500", counts)]);
        found_with_health(&commands, &health(&[("up:node:n3", then(1, 0))]), Background::default()).remove(0).summary
    };
    assert!(summary(vec![6000; 50]).contains("no longer than before"));
    assert_eq!(summary(vec![6000; 46]), "n3 is down: it has not answered since 00:40 UTC.");
}

#[test]
fn a_restart_with_its_election_is_no_finding() {
    let once = |usual: u64| [vec![usual; 45], vec![1 - usual; 2], vec![usual; 3]].concat();
    let health = health(&[("up:node:n3", once(1)), ("elections:cluster:", once(0))]);
    assert!(found_with_health(&commands(&[timed("n1", "SET", FAST)]), &health, Background::default()).is_empty());
}

#[test]
fn a_symptom_keeps_its_released_kind_and_stands_for_itself_in_the_library() {
    let slow = commands(&[timed("n1", "SET", SLOW)]);
    let found = found_with_health(&slow, &health(&[("up:node:n3", then(1, 0))]), Background::default());
    assert_eq!(kinds(&found), ["node_down", "+slow"]);
    assert_eq!(
        released(&found).into_iter().map(|found| (found.kind, found.part_of)).collect::<Vec<_>>(),
        [(Kind::Slow, None)]
    );
}

#[test]
fn a_node_is_named_as_slow_only_if_the_requests_tell_that_it_is_that_node() {
    let first = |[follower, leader]: [[u32; 2]; 2]| {
        let rows = [("n1", follower), ("n2", leader)]
            .map(|(node, [get, set])| [timed(node, "GET", get), timed(node, "SET", set)]);
        let found = found_in_metrics(&commands(&rows.concat()));
        (kinds(&found), found[0].name.clone())
    };
    assert_eq!(first([[SLOW, SLOW], [FAST, FAST]]), (vec!["node_slow".into(), "+slow".into()], "n1".into()));
    assert_eq!(first([[SLOW, SLOW], [FAST, SLOW]]).1, "n2");
    // Writes wait for the disks of several nodes.
    assert_eq!(first([[FAST, SLOW], [FAST, SLOW]]), (vec!["slow".into()], "SET".into()));
}

#[test]
fn scripts_that_are_sent_to_a_follower_are_the_cause_of_their_errors() {
    let found = |failing| {
        let other = if failing == "n1" { "n2" } else { "n1" };
        found_in_metrics(&Commands::of(&[
            (other, "redis:EVALSHA:done:10000", then(9000, 3000)),
            (failing, "redis:EVALSHA:failed:1000", then(0, 6000)),
        ]))
    };
    let text = "Scripts fail on n1, because only the leader n2 runs them: 67% of all EVALSHA requests have failed since 00:40 UTC, 100/s.";
    assert_eq!(
        (kinds(&found("n1")), &found("n1")[0].summary[..]),
        (vec!["scripts_on_follower".into(), "+errors".into()], text)
    );
    assert_eq!(kinds(&found("n2")), ["errors"]);
}

#[test]
fn a_slow_command_at_one_node_has_the_curve_of_its_own_median() {
    let rows =
        [timed("n1", "GET", SLOW / 5), timed("n1", "SET", SLOW), timed("n2", "GET", FAST), timed("n2", "SET", FAST)];
    let found = found_in_metrics(&commands(&rows));
    let slow = found.iter().find(|found| found.kind == AnyKind::Slow).unwrap();
    let during = Curve::median(slow.evidence.curve.parts(&slow.times()).1);
    assert!((during - slow.evidence.value).abs() < 1.0, "{during} ms in {}", slow.summary);
}

#[test]
fn two_nodes_that_fail_at_once_have_a_link_each() {
    let health = health(&[("up:node:n2", then(1, 0)), ("up:node:n3", then(1, 0))]);
    let found = found_with_health(&commands(&[timed("n1", "SET", FAST)]), &health, Background::default());
    let links: Vec<_> = found.iter().map(|one| one.link(&found)).collect();
    assert_eq!(links, ["node_down:writes:2400000~n2", "node_down:writes:2400000~n3"]);
    assert_eq!(found[0].link(&found[..1]), found[0].id());
}

#[test]
fn a_command_that_has_just_become_slow_is_no_all_clear() {
    let quiet = |slow: [u64; 4]| {
        let slow = [&[0; 40][..], &slow].concat();
        let fast = slow.iter().map(|count| 6000 - count).collect();
        let commands = Commands::of(&[("n1", "redis:SET:done:2500", fast), ("n1", "redis:SET:done:250000", slow)]);
        searched(&commands, &Health::default(), Background::default()).quiet(&Presence::default(), true, true)
    };
    let now = quiet([0, 0, 0, 6000]);
    assert!(!now.known && now.text.starts_with("In the newest window, SET takes much longer than usual."), "{now:?}");
    assert!(!quiet([0, 0, 6000, 0]).text.contains("SET"));
}
