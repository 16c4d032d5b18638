//! Overloaded leaders and hot keys.

use std::sync::Arc;

use super::*;
use crate::{findings::Shape, node_metrics::Commands};

/// Four Raft groups with ten ranges each. From window 50 on, the leaders are as given. Groups with `n3` did not change.
fn groups(leaders: [&str; 4], count: impl Fn(usize, usize) -> u64) -> (Merged, Cluster) {
    let mut merged = writes(count);
    for (index, row) in merged.rows.iter_mut().enumerate() {
        let group = index / 10;
        let term = |window: usize| if window >= 50 && leaders[group] != "n3" { 8 } else { 7 };
        row.meta.label = Some("rawkv".into());
        row.raft_group_ids = Identities::constant(group as u64 + 1, WINDOWS);
        row.leader_terms = Identities::from((0..WINDOWS).map(term).collect::<Vec<_>>());
    }
    (merged, Cluster::with_leaders(3, (1..).zip(leaders.map(str::to_owned))))
}

fn found_in(merged: &Merged, cluster: Cluster) -> Vec<Finding> {
    find(&Input { series: vec![merged.into()], cluster, ..Input::default() })
}

#[test]
fn an_overloaded_leader_leads_two_groups_with_most_writes() {
    let one_quiet_group = |row, window| if row < 10 { 10 } else { normal(row, window) };
    let (merged, cluster) = groups(["n2", "n1", "n1", "n1"], one_quiet_group);
    let findings = found_in(&merged, cluster.clone());
    assert_eq!((findings.len(), findings[0].kind, findings[0].severity), (1, Kind::LeaderSkew, Severity::Warning));
    assert_eq!((findings[0].since_unix_ms, findings[0].leader.as_deref()), (START + 50 * MINUTE, Some("n1")));
    assert_eq!(found_in(&merged, Cluster { nodes: 2, ..cluster }), []);
    let (merged, cluster) = groups(["n2", "n1", "n1", "n2"], one_quiet_group);
    assert_eq!(found_in(&merged, cluster), []);
    let (merged, cluster) = groups(["n3", "n3", "n3", "n3"], one_quiet_group);
    assert_eq!(found_in(&merged, cluster)[0].severity, Severity::Info);
}

#[test]
fn a_single_group_does_not_overload_its_leader() {
    let one_busy_group = |row, window| if row < 10 { 9_000 } else { normal(row, window) };
    let (merged, cluster) = groups(["n1", "n1", "n2", "n3"], one_busy_group);
    assert_eq!(found_in(&merged, cluster), []);
}

/// Redis writes fail while the groups have different leaders, so nobody should be told to give one away.
#[test]
fn one_leader_for_all_groups_is_right_if_there_may_be_redis_keys() {
    let (mut merged, cluster) = groups(["n2", "n1", "n1", "n1"], |row, _| if row < 10 { 10 } else { 100 });
    for label in [None, Some("redis")] {
        merged.rows[0].meta.label = label.map(str::to_owned);
        assert_eq!(found_in(&merged, cluster.clone()), []);
    }
}

#[test]
fn earlier_leaders_are_known_if_they_were_recorded() {
    let (merged, mut cluster) = groups(["n1", "n1", "n1", "n2"], normal);
    for group in cluster.groups.values_mut() {
        group.leaders = [(7, "n1".to_owned()), (8, "n2".to_owned())].into();
    }
    let findings = found_in(&merged, cluster);
    // What has been so from the beginning is only information, and comes last.
    assert_eq!((findings[0].leader.as_deref(), findings[0].since_unix_ms), (Some("n2"), START + 50 * MINUTE));
    assert_eq!((findings[1].leader.as_deref(), findings[1].since_unix_ms), (Some("n1"), START));
}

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
    let found = |keys: &Merged, hides_keys: bool| -> Vec<Finding> {
        let input = Input { series: vec![(&merged).into()], hot_keys: Some(keys.into()), ..Input::default() };
        let found = find_with(&input, &mut Background { hides_keys, ..Background::default() });
        found.into_iter().map(|found| found.finding).collect()
    };
    let keys = keys(|window| if window >= 50 { 5_000 } else { 20 }, 30);
    let (all, shown) = (found(&keys, false), found(&keys, true));
    let same = |finding: &Finding| (finding.id(), finding.is_urgent(), finding.advice.clone());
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

/// Nodes check twice before they try to write a string, and again at every second attempt.
#[test]
fn repeated_writes_of_a_key_are_not_requests() {
    let hot = |row, window, count| normal(row, window) + if row == 7 && window >= 50 { count } else { 0 };
    let rates = |checks: u64| {
        let reads = Merged { series: Series::Reads, ..writes(|row, window| hot(row, window, checks)) };
        let mut keys = keys(|window| if window >= 50 { 6_000 } else { 10 }, 5);
        keys.rows.iter_mut().for_each(|key| key.meta.label = Some("string".into()));
        let merged = writes(|row, window| hot(row, window, 48_000));
        let series = vec![(&merged).into(), (&reads).into()];
        let found = find(&Input { series, hot_keys: Some((&keys).into()), ..Input::default() });
        (found[0].kind, found[0].rate.round(), found[0].summary.contains("nodes need 100 attempts per second"))
    };
    assert_eq!(rates(7_500), (Kind::HotKey, 25.0, true));
    assert_eq!(rates(12_000), (Kind::HotKey, 100.0, false));
    // These nodes don't count the checks.
    assert_eq!(rates(0), (Kind::HotKey, 100.0, false));
}

#[test]
fn a_key_that_always_had_some_writes_has_no_more_attempts_than_requests() {
    let count = |window| if window >= 50 { 6_000 } else { 900 };
    let cells = |of_request: u64| writes(move |row, window| if row == 7 { count(window) * of_request } else { 100 });
    let (merged, reads) = (cells(8), Merged { series: Series::Reads, ..cells(2) });
    let mut keys = keys(count, 2_000);
    keys.rows.iter_mut().for_each(|key| key.meta.label = Some("string".into()));
    let series = vec![(&merged).into(), (&reads).into()];
    let found = find(&Input { series, hot_keys: Some((&keys).into()), ..Input::default() });
    assert_eq!((found[0].kind, found[0].rate.round(), found[0].usual_rate.round()), (Kind::HotKey, 100.0, 15.0));
    assert!(found[0].summary.contains("retries included"), "{}", found[0].summary);
}

#[test]
fn the_share_of_a_key_is_that_of_all_requests_if_the_nodes_tell_them() {
    let since_epoch = |merged: Merged| Merged {
        column_unix_ms: (1..).take(WINDOWS).map(|window| window * MINUTE).collect(),
        ..merged
    };
    let merged =
        since_epoch(writes(|row, window| normal(row, window) + if row == 7 && window >= 50 { 24_000 } else { 0 }));
    // These lists have only half of the other requests.
    let mut keys = since_epoch(keys(|window| if window >= 50 { 3_000 } else { 10 }, 250));
    keys.rows.iter_mut().for_each(|key| key.meta.label = Some("string".into()));
    let requests = (0..WINDOWS).map(|window| if window >= 50 { 5_000 } else { 2_000 }).collect();
    let commands = Some(Arc::new(Commands::of(&[("n2", "redis:SET:done:5000", requests)])));
    let input = Input {
        series: vec![(&merged).into()],
        hot_keys: Some((&keys).into()),
        cluster: cluster(),
        ..Input::default()
    };
    let share = |commands| {
        let found = find_with(&input, &mut Background { commands, ..Background::default() });
        (found[0].finding.kind, (found[0].finding.share * 100.0).round())
    };
    assert_eq!([share(commands), share(None)], [(Kind::HotKey, 60.0), (Kind::HotKey, 75.0)]);
}
