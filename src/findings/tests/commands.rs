//! What the commands of clients tell.

use super::{found_in_metrics as found, *};

fn summaries(commands: &Commands) -> Vec<String> {
    found(commands).into_iter().filter(|found| found.part_of.is_none()).map(|found| found.summary).collect()
}

#[test]
fn hot_reads_name_the_table_or_the_command() {
    let table = |after| {
        Commands::of(&[
            ("n1", "dynamodb:GetItem:done:2500", then(1200, after)),
            ("n1", "table:GetItem:done:inventory", then(1200, after)),
        ])
    };
    let text = "Reads of table inventory rose from 20/s to 900/s at 00:40 UTC and are still high: 100% of all reads. Clients wait no longer than before.";
    assert_eq!(summaries(&table(54_000)), [text]);
    assert_eq!(summaries(&table(3000)), [""; 0]);
    let redis = Commands::of(&[("n1", "redis:GET:done:1000", then(600, 12_000))]);
    let text = "Reads with GET rose from 10/s to 200/s at 00:40 UTC and are still high: 100% of all reads. Clients wait no longer than before.";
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
    let text = "SET has taken 175 ms instead of 3.8 ms since 00:40 UTC.";
    assert_eq!(summaries(&all), [text]);
    let reads = ("n1", "redis:GET:done:1000", then(600, 12_000));
    let busy = Commands::of(&[fast_then_slow("n1").to_vec(), vec![reads]].concat());
    assert_eq!(kinds(&found(&busy)), ["hot_reads", "+slow"]);
}

#[test]
fn a_slow_tail_behind_a_good_median_is_a_finding() {
    let commands = Commands::of(&[
        ("n1", "redis:EVALSHA:done:10000", then(6000, 5000)),
        ("n1", "redis:EVALSHA:done:10000000", then(0, 1000)),
    ]);
    assert_eq!(
        summaries(&commands),
        ["The slowest 1% of EVALSHA requests have taken 9.7 s instead of 10 ms since 00:40 UTC."]
    );
}

#[test]
fn waiting_for_data_is_never_slow_but_polling_can_be_hot() {
    let waits = [("n1", "redis:BZPOPMIN:done:5000", then(600, 0)), ("n1", "redis:BZPOPMIN:done:5000000", then(0, 600))];
    assert_eq!(summaries(&Commands::of(&waits)), [""; 0]);
    assert_eq!(kinds(&found(&Commands::of(&[("n1", "redis:XREAD:done:100000", then(300, 24_000))]))), ["hot_reads"]);
}

#[test]
fn clients_that_start_are_no_finding() {
    assert_eq!(summaries(&Commands::of(&[("n1", "redis:GET:done:1000", then(0, 12_000))])), [""; 0]);
}

#[test]
fn findings_say_what_clients_wait_for() {
    let effect = |after: &str| {
        let commands = Commands::of(&[
            ("n1", "redis:SET:done:5000", [vec![6000; 40], vec![0; 10]].concat()),
            ("n1", after, then(0, 6000)),
            ("n1", "redis:GET:done:1000", then(600, 12_000)),
        ]);
        let reads = found(&commands).into_iter().find(|found| found.kind == AnyKind::HotReads);
        reads.unwrap().summary.split_once("all reads.").unwrap().1.to_owned()
    };
    assert_eq!(effect("redis:SET:done:250000"), " Since then, SET takes 175 ms instead of 3.8 ms.");
    assert_eq!(effect("redis:SET:failed:2500"), " Since then, 100% of all SET requests fail.");
    assert_eq!(effect("redis:SET:done:5000"), " Clients wait no longer than before.");
    // Nobody gets an answer any more, or it takes a bit longer.
    assert_eq!(effect("redis:HSET:done:5000"), "");
    assert_eq!(effect("redis:SET:done:10000"), "");
}

#[test]
fn the_errors_of_one_moment_are_no_effect() {
    let mut failed = then(0, 0);
    failed[41] = 90_000;
    let commands = Commands::of(&[
        ("n1", "redis:SET:done:5000", then(6000, 6000)),
        ("n1", "redis:SET:failed:5000", failed),
        ("n1", "redis:GET:done:1000", then(600, 12_000)),
    ]);
    assert_eq!(found(&commands)[0].effect.as_deref(), Some("Clients wait no longer than before."));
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
    let text = "For clients of n1, SET has taken 175 ms instead of 3.8 ms since 00:40 UTC. Not measured on n2 and \
                n3.";
    assert_eq!(summaries(&slow), [text]);
    // Whether only n1 is slow, nobody knows. So the advice is not about n1 alone.
    assert_eq!(found(&slow)[0].leader, None);
    let reads = of_n1(&[("redis:GET:done:1000", then(600, 12_000))]);
    let findings = found(&reads);
    let end = "100% of all reads on n1. Not measured on n2 and n3. Clients of n1 wait no longer than before.";
    assert!(findings[0].summary.ends_with(end), "{}", findings[0].summary);
}

#[test]
fn the_requests_that_a_new_leader_gets_are_no_finding_if_the_old_one_is_not_measured() {
    let after_election = |commands: &Commands| {
        let background = Background { leads_since_unix_ms: [(1, 41 * MINUTE)].into(), ..Background::default() };
        let findings = found_with_health(commands, &Health::default(), background);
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
    assert_eq!(after_election(&more(6000)), [AnyKind::Errors]);
    assert_eq!(after_election(&more(600).in_cluster(vec!["n1".to_owned()])), [AnyKind::HotReads]);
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
