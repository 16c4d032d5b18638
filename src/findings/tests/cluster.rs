//! Overloaded leaders.

use super::*;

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
