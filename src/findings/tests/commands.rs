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
    add_commands(&mut findings, Some(&[]), commands, false);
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
    add_commands(&mut findings, Some(&[]), &all, false);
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
