//! Raft groups with different leaders.

use std::sync::Arc;

use super::*;
use crate::{
    elastickv::RaftPort,
    findings::{Advice, Background, Group, Member, find_with},
    nodes::Routes,
    raft,
};

/// The window in which the leaders of the groups change.
const CHANGE: usize = 60;

/// Group 1 has the keys before `u`, and group 2 the rest. Redis clients read and write everywhere. From `CHANGE` on, group 2
/// has another term.
fn reads(count: impl Fn(&str, usize) -> u64) -> Merged {
    let row = |id: &str, start: &str, end: &str, group: u64| {
        let [start, end] = [start, end].map(|key| Some(key.as_bytes().to_vec()));
        let meta = RowMeta { bucket_id: id.into(), start, end, label: Some("redis".into()), ..RowMeta::default() };
        let mut row = merged_row(meta, (0..WINDOWS).map(|window| count(id, window)).collect());
        row.raft_group_ids = Identities::constant(group, WINDOWS);
        let term = |window| if group == 2 && window >= CHANGE { 8 } else { 7 };
        row.leader_terms = Identities::from((0..WINDOWS).map(term).collect::<Vec<_>>());
        row
    };
    let rows = vec![row("home", "", "a", 1), row("a", "a", "u", 1), row("u", "u", "", 2)];
    Merged { series: Series::Reads, ..merged(rows) }
}

fn is_redis(_: &str, _: usize) -> u64 {
    50
}

/// The nodes that lead group 1 and group 2, both seen since this window.
fn led(leaders: [&str; 2], since: Option<usize>) -> (Cluster, Background) {
    let cluster = Cluster::with_leaders(3, (1..).zip(leaders.map(str::to_owned)));
    let mut background = Background::default();
    for &group in cluster.groups.keys() {
        let since = since.map(|window| START + i64::try_from(window).unwrap() * MINUTE);
        background.leads_since_unix_ms.extend(since.map(|since| (group, since)));
        let port = |node: i64| RaftPort {
            group,
            node: format!("n{node}"),
            address: format!("10.0.0.{node}:5005{group}"),
            is_learner: false,
        };
        background.raft_ports.extend((1..4).map(port));
    }
    (cluster, background)
}

fn apart(reads: &Merged, (cluster, background): (Cluster, Background)) -> Vec<Finding> {
    let found = find_with(&Input { series: vec![reads.into()], cluster, ..Input::default() }, background);
    crate::findings::released(&found).into_iter().filter(|finding| finding.kind == Kind::LeadersApart).collect()
}

#[test]
fn writes_to_a_group_fail_if_the_home_group_has_another_leader() {
    let found = apart(&reads(is_redis), led(["n1", "n2"], Some(90)));
    assert_eq!((found.len(), found[0].severity, found[0].until_unix_ms), (1, Severity::Warning, None));
    assert_eq!((found[0].since_unix_ms, &found[0].bucket_ids[..]), (START + 60 * MINUTE, &["u".to_owned()][..]));
    assert_eq!(
        found[0].summary,
        "Redis SET, HSET, INCR and MULTI/EXEC fail on the keys from u on, since 12:00 UTC or earlier. Redis needs one leader for \
         all keys, but n2 leads those of Raft group 2, and n1 the others."
    );
    let command =
        "RAFTADMIN_ALLOW_INSECURE=true raftadmin 10.0.0.2:50052 leadership_transfer_to_server n1 10.0.0.1:50052";
    assert_eq!(found[0].advice[0].command.as_deref(), Some(command));
    assert_eq!(apart(&reads(is_redis), led(["n2", "n2"], Some(90))), []);
}

#[test]
fn recorded_leaders_tell_when_it_began_and_ended() {
    let (mut cluster, background) = led(["n1", "n2"], Some(90));
    let leaders = |group: &mut Group, second: &str| {
        group.leaders = [(7, "n1".to_owned()), (8, second.to_owned())].into();
    };
    leaders(cluster.groups.get_mut(&2).unwrap(), "n2");
    let found = apart(&reads(is_redis), (cluster, background));
    assert!(found[0].summary.contains("on the keys from u on, since 12:00 UTC. "), "{}", found[0].summary);
    // Later, group 2 is given back to n1.
    let mut reads = reads(is_redis);
    let term = |window| {
        if window >= 80 {
            9
        } else if window >= CHANGE {
            8
        } else {
            7
        }
    };
    reads.rows[2].leader_terms = Identities::from((0..WINDOWS).map(term).collect::<Vec<_>>());
    let mut later = led(["n1", "n1"], Some(80));
    later.0.groups.get_mut(&2).unwrap().leaders = [(7, "n1".to_owned()), (8, "n2".to_owned())].into();
    let found = apart(&reads, later);
    assert_eq!(found[0].until_unix_ms, Some(START + 80 * MINUTE));
    assert!(found[0].summary.contains("failed on the keys from u on, from 12:00 UTC until 12:20 UTC. "));
    assert!(found[0].advice.iter().all(|advice| advice.command.is_none()));
}

#[test]
fn without_clients_that_use_the_keys_nothing_fails() {
    let only = |rows: &'static [&str]| move |row: &str, _: usize| if rows.contains(&row) { 50 } else { 0 };
    for rows in [&["home", "a"][..], &["a", "u"]] {
        let found = apart(&reads(only(rows)), led(["n1", "n2"], Some(90)));
        assert_eq!((found.len(), found[0].severity), (1, Severity::Info));
        assert!(found[0].summary.contains("would fail on the keys from u on"), "{}", found[0].summary);
    }
    // Clients have given up.
    let before = |_: &str, window: usize| if window < CHANGE { 50 } else { 0 };
    let (cluster, mut background) = led(["n1", "n2"], Some(CHANGE));
    let known = (cluster.clone(), background.clone());
    assert_eq!(apart(&reads(before), known.clone())[0].severity, Severity::Warning);
    // Other protocols don't need one leader.
    let mut others = reads(is_redis);
    others.rows.iter_mut().for_each(|row| row.meta.label = Some("dynamo".into()));
    assert_eq!(apart(&others, known)[0].severity, Severity::Info);
    // A group without keys may have any leader.
    let (start, end) = (Vec::new(), None);
    let route = raft::Route { id: 1, start, end, group: 1, is_active: true, parent: 0, split_unix_ms: 0 };
    background.routes = Arc::new(Routes::default().with(vec![route]));
    assert_eq!(apart(&reads(is_redis), (cluster, background)), []);
}

#[test]
fn an_election_and_an_unknown_leader_are_no_finding() {
    assert_eq!(apart(&reads(is_redis), led(["n1", "n2"], None)), []);
    let mut known = led(["n1", "n2"], Some(90));
    known.0.groups.get_mut(&2).unwrap().leader = None;
    assert_eq!(apart(&reads(is_redis), known), []);
}

#[test]
fn a_command_is_complete_or_has_a_placeholder_and_never_more() {
    let advice_for = |known| -> Advice { apart(&reads(is_redis), known)[0].advice[0].clone() };
    let advice = |change: &dyn Fn(&mut RaftPort), leader: &str| {
        let mut known = led([leader, "n2"], Some(90));
        known.1.raft_ports.iter_mut().for_each(change);
        advice_for(known)
    };
    let (mut cluster, mut background) = led(["n1", "n2"], Some(90));
    background.raft_ports.clear();
    let member = |node: &str| Member { node: node.into(), host: Some("10.0.0.9".into()) };
    cluster.groups.get_mut(&2).unwrap().members = ["n1", "n2"].map(member).into();
    let unknown = advice_for((cluster, background));
    let command = "raftadmin 10.0.0.9:PORT leadership_transfer_to_server n1 10.0.0.9:PORT";
    assert!(unknown.command.unwrap().ends_with(command) && unknown.text.contains("--raftGroups"));
    let local = advice(&|port| port.address = "127.0.0.1:1".into(), "n1");
    assert_eq!(local.command.unwrap(), "raftadmin 127.0.0.1:1 leadership_transfer_to_server n1 127.0.0.1:1");
    let ipv6 = advice(&|port| port.address = "[::1]:1".into(), "n1");
    assert_eq!(ipv6.command.unwrap(), "raftadmin '[::1]:1' leadership_transfer_to_server n1 '[::1]:1'");
    assert_eq!(advice(&|port| port.is_learner = true, "n1").command, None);
    assert_eq!(advice(&|_| (), "n1;reboot").command, None);
    let strange = advice(&|port| port.address = "$(reboot):1".into(), "n1").command.unwrap();
    assert!(!strange.contains('$'), "{strange}");
}

#[test]
fn failed_writes_are_not_shown_as_something_else() {
    // Failed writes are tried again, and each attempt counts as a read. Successful ones count as writes.
    let reads = reads(|row, window| if window >= CHANGE && row != "a" { 600 } else { 50 });
    let change = |row: &str, window: usize| if window >= CHANGE && row == "u" { 0 } else { 400 };
    let mut writes = reads.clone();
    writes.series = Series::Writes;
    for row in &mut writes.rows {
        row.values = (0..WINDOWS).map(|window| change(&row.meta.bucket_id, window)).collect();
    }
    writes.rows.iter_mut().filter(|row| row.meta.bucket_id != "u").for_each(|row| row.values.fill(60));
    let kinds = |(cluster, background)| -> Vec<AnyKind> {
        let input = Input { series: vec![(&reads).into(), (&writes).into()], cluster, ..Input::default() };
        find_with(&input, background).iter().map(|found| found.kind).collect()
    };
    assert_eq!(kinds(led(["n1", "n2"], Some(90))), [AnyKind::LeadersApart]);
    let together = kinds(led(["n1", "n1"], Some(90)));
    assert!(together.contains(&AnyKind::Drop), "{together:?}");
}
