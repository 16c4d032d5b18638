//! What the commands of clients tell.

use crate::{
    findings::{Finding, Kind, add_commands, add_effects},
    node_metrics::Commands,
};

/// 40 quiet minutes, then 10 others.
fn then(before: u64, after: u64) -> Vec<u64> {
    [vec![before; 40], vec![after; 10]].concat()
}

fn found(commands: &Commands) -> Vec<Finding> {
    let mut findings = Vec::new();
    add_commands(&mut findings, Some(&[]), commands, &[], false);
    findings
}

fn summaries(commands: &Commands) -> Vec<String> {
    found(commands).into_iter().map(|finding| finding.summary).collect()
}

#[test]
fn hot_reads_name_the_table_or_the_command() {
    let table = |after| {
        Commands::of(&[
            ("n1", "dynamodb:GetItem:done:2500", then(1200, after)),
            ("n1", "table:GetItem:done:inventory", then(1200, after)),
        ])
    };
    let text = "Reads of table inventory rose from 20/s to 900/s at 00:40 UTC and are still high: 100% of all reads.";
    assert_eq!(summaries(&table(54_000)), [text]);
    assert_eq!(summaries(&table(3000)), [""; 0]);
    let redis = Commands::of(&[("n1", "redis:GET:done:1000", then(600, 12_000))]);
    let text = "Reads with GET rose from 10/s to 200/s at 00:40 UTC and are still high: 100% of all reads.";
    assert_eq!(summaries(&redis), [text]);
}

#[test]
fn errors_are_a_finding_if_they_are_more_than_usual() {
    let failing = |before, after| {
        Commands::of(&[
            ("n1", "redis:SET:done:5000", then(6000, 6000)),
            ("n1", "redis:SET:failed:5000", then(before, after)),
        ])
    };
    let text = "Clients get errors: 33% of all SET requests have failed since 00:40 UTC, 50/s.";
    assert_eq!(summaries(&failing(0, 3000)), [text]);
    assert_eq!(summaries(&failing(3000, 3000)), [""; 0]);
    // Somebody tries it out.
    assert_eq!(summaries(&failing(0, 12)), [""; 0]);
}

#[test]
fn slow_commands_are_a_finding_if_nothing_explains_them() {
    let fast_then_slow =
        |node| [(node, "redis:SET:done:5000", then(6000, 0)), (node, "redis:SET:done:250000", then(0, 6000))];
    let all = Commands::of(&fast_then_slow("n1"));
    let text = "SET has taken 175 ms instead of 3.8 ms since 00:40 UTC, and no key is hot.";
    assert_eq!(summaries(&all), [text]);
    let others = ("n2", "redis:SET:done:5000", then(3000, 3000));
    let one = Commands::of(&[fast_then_slow("n1").to_vec(), vec![others]].concat());
    assert_eq!(found(&one)[0].leader.as_deref(), Some("n1"));
    // A hot key says more.
    let mut hot_key = found(&all).remove(0);
    hot_key.kind = Kind::HotKey;
    let mut findings = vec![hot_key];
    add_commands(&mut findings, Some(&[]), &all, &[], false);
    assert_eq!(findings.len(), 1);
}

#[test]
fn findings_say_what_clients_wait_for() {
    let effect = |after: &str| {
        let commands = Commands::of(&[
            ("n1", "redis:SET:done:5000", [vec![6000; 40], vec![0; 10]].concat()),
            ("n1", after, then(0, 6000)),
            ("n1", "redis:GET:done:1000", then(600, 12_000)),
        ]);
        let mut findings = found(&commands);
        findings.retain(|finding| finding.kind == Kind::HotReads);
        add_effects(&mut findings, &commands);
        findings.remove(0).summary.split_once("all reads.").unwrap().1.to_owned()
    };
    assert_eq!(effect("redis:SET:done:250000"), " Since then, SET takes 175 ms instead of 3.8 ms.");
    assert_eq!(effect("redis:SET:failed:2500"), " Since then, 100% of all SET requests fail.");
    assert_eq!(effect("redis:SET:done:5000"), " Clients wait no longer than before.");
    // Nobody gets an answer any more, or it takes a bit longer.
    assert_eq!(effect("redis:HSET:done:5000"), "");
    assert_eq!(effect("redis:SET:done:10000"), "");
}

/// Only n1 of three nodes tells its requests.
fn of_n1(rows: &[(&str, Vec<u64>)]) -> Commands {
    let rows: Vec<_> = rows.iter().map(|(requests, counts)| ("n1", *requests, counts.clone())).collect();
    Commands::of(&rows).in_cluster(["n1", "n2", "n3"].map(str::to_owned).into())
}

#[test]
fn findings_from_the_metrics_of_one_node_say_whose_they_are() {
    let errors = of_n1(&[("redis:SET:done:5000", then(6000, 6000)), ("redis:SET:failed:5000", then(0, 3000))]);
    let text = "Clients get errors: 33% of all SET requests on n1 have failed since 00:40 UTC, 50/s. Not measured on n2 and n3.";
    assert_eq!(summaries(&errors), [text]);
    let slow = of_n1(&[("redis:SET:done:5000", then(6000, 0)), ("redis:SET:done:250000", then(0, 6000))]);
    let text = "For clients of n1, SET has taken 175 ms instead of 3.8 ms since 00:40 UTC, and no key is hot. Not measured on n2 and \
                n3.";
    assert_eq!(summaries(&slow), [text]);
    // Whether only n1 is slow, nobody knows. So the advice is not about n1 alone.
    assert_eq!(found(&slow)[0].leader, None);
    let reads = of_n1(&[("redis:GET:done:1000", then(600, 12_000))]);
    let mut findings = found(&reads);
    add_effects(&mut findings, &reads);
    let end = "100% of all reads on n1. Not measured on n2 and n3. Clients of n1 wait no longer than before.";
    assert!(findings[0].summary.ends_with(end), "{}", findings[0].summary);
}

#[test]
fn the_requests_that_a_new_leader_gets_are_no_finding_if_the_old_one_is_not_measured() {
    let after_election = |commands: &Commands| {
        let (mut findings, election) = (Vec::new(), 40 * 60_000..=41 * 60_000);
        add_commands(&mut findings, Some(&[]), commands, &[election], false);
        findings.into_iter().map(|finding| finding.kind).collect::<Vec<_>>()
    };
    let more = |failed| {
        of_n1(&[
            ("redis:GET:done:1000", then(600, 12_000)),
            ("redis:SET:done:5000", then(600, 6000)),
            ("redis:SET:failed:5000", then(60, failed)),
        ])
    };
    assert_eq!(after_election(&more(600)), []);
    assert_eq!(after_election(&more(6000)), [Kind::Errors]);
    assert_eq!(after_election(&more(600).in_cluster(vec!["n1".to_owned()])), [Kind::HotReads, Kind::Errors]);
}

#[test]
fn a_command_is_not_slow_because_the_metrics_of_a_fast_node_end() {
    let commands = Commands::of(&[
        ("n1", "dynamodb:GetItem:done:250000", then(600, 600)),
        ("n2", "dynamodb:GetItem:done:1000", then(6000, 0)),
    ]);
    let commands = commands.without("n2", 40..50).in_cluster(vec!["n1".to_owned(), "n2".to_owned()]);
    assert_eq!(summaries(&commands), [""; 0]);
}

#[test]
fn the_metrics_of_a_node_are_missing_only_while_it_is_a_member() {
    let mut commands = Commands::of(&[("n1", "redis:GET:done:5000", vec![60; 100])]);
    let ends = commands.ends().to_vec();
    commands.add_member("n1".to_owned(), |_| true);
    commands.add_member("left".to_owned(), |end| end < ends[20]);
    commands.add_member("joined".to_owned(), |end| end >= ends[80]);
    let missing = |columns| commands.partial(&[0..5, columns]).map(|partial| partial.missing.concat());
    assert_eq!([10..15, 40..50, 90..95].map(missing), [Some("left".into()), None, Some("joined".into())]);
}
