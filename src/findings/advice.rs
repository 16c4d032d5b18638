//! What helps, like a careful colleague would say it: what to do first, what it changes, and how to see that it worked.
//!
//! These things were tried on a real cluster and did *not* help, or did harm, so they are not advised:
//! - **Splitting a hot range**: both halves stay in the same Raft group. The throughput stayed the same, and the nodes
//!   stopped counting the halves until they restarted.
//! - **Giving one of several Raft groups to another leader**: Redis writes then fail, see `leaders_apart`.
//! - **Looking for large keys** with `SCAN`, `KEYS` or `redis-cli --bigkeys`: this ends the node that answers.

use std::collections::BTreeSet;

use super::{Advice, Shape, found::Found, kind::AnyKind as Kind};
use crate::{
    elastickv::{self, Kind as Data},
    signals::Subject,
    text::{escape, quoted},
};

/// What to do first, and the rest. `NODE` and `LEADER` stand for their names.
type Words = (&'static str, &'static str);

const ONE_KEY: Words = (
    "Find the client that writes this key, and slow it down or stop it.",
    "Undo its last release, or pause its job. So that it does not come back, let it collect changes and write them together. A \
     counter can be spread over several keys, which are added up when they are read. Splitting the key range does not help, \
     because one key can't be divided. It worked if its rate here falls.",
);
const QUEUE: Words = (
    "Slow down the senders of this queue.",
    "With SetQueueAttributes, set ThrottleSendCapacity to 10 and ThrottleSendRefillPerSecond to 5, and both to 0 to end it. So \
     that it does not come back, send and delete messages in batches of ten: the cluster then handles several times as many. All \
     queues of a cluster are in one key range, so splitting it does not help. It worked if the rate here falls.",
);
const TABLE: Words = (
    "Find the client that writes these items, and slow it down or stop it.",
    "Undo its last release, or pause its job. All items of a table are in one key range, so other keys or splitting the range do \
     not help. It worked if the rate here falls.",
);
const OBJECT: Words = (
    "Find the client that writes this object, and slow it down or stop it.",
    "So that it does not come back, give each version its own name. Writers of one object at the same time get errors. It worked \
     if the rate here falls.",
);
const MANY_KEYS: Words = (
    "Find the client that writes these keys, and slow it down or stop it.",
    "It can be a batch job, an import, or a new release. Splitting the key range does not help: both halves stay in the same Raft \
     group, with the same leader.",
);
const SCRIPTED: Words = (
    "Find the client that writes these keys, and slow it down or stop it.",
    "If this is a job queue, slow down what adds the jobs. More workers don't help, because their scripts write the same keys. It \
     worked if the rate here falls.",
);
const IN_ORDER: Words = (
    "If the store is slow, find the client that writes these keys, and slow it down.",
    "Otherwise, do nothing: clients that write logs, events or jobs do this. Splitting the key range does not help, because the \
     next keys are again in one place.",
);
const ALL_KEYS: Words = (
    "If the store is slow, find the client that does this, and slow it down.",
    "Otherwise, let it finish. It can be a backup, an export or an import.",
);
const CLIENTS: Words = (
    "Find the clients that send so much, and slow them down.",
    "It can be a new release, a batch job, or retries after errors. Splitting key ranges or another leader does not help.",
);
const READS: Words = (
    "Find the client that reads so much, and slow it down or stop it.",
    "So that it does not come back, let it keep the answers for some seconds. Only the leader answers reads, so more nodes do not \
     help.",
);
const LARGE_READS: Words = (
    "Find the client and the key that it reads, and let it read less.",
    "It can ask only for the fields or the range that it needs, or keep the answer for some seconds. Don't look for large keys with \
     SCAN, KEYS or redis-cli --bigkeys: that can end the node.",
);
const SCANS: Words = (
    "Find the client that scans this table, and slow it down or stop it.",
    "So that it does not come back, let it use Query with a key or an index. A filter does not help: nodes look at all items all \
     the same.",
);
const CONFLICTS: Words = (
    "Find the clients that write the same key, and let them take turns.",
    "Nodes repeat each write that loses against another one. Let clients wait a random time before they try again, or spread the \
     key over several.",
);
const OUTAGE: Words = (
    "Read the clients' logs: do they run, get errors, or wait?",
    "If they wait, check the CPU and the disk of the nodes. All nodes counted in these windows, so this is no gap in the data.",
);
const SKEW: Words = (
    "If the store is slow, check the CPU and the disk of NODE.",
    "All these writes go through it. If both have room, read the clients' logs: the reason is elsewhere. Otherwise, give the node a \
     faster machine. Don't give one of its Raft groups to another node: reads of DynamoDB tables can fail then.",
);
const APART: Words = (
    "Let one node lead all Raft groups again.",
    "While it lasts, there is a command for it here. After a restart, each group chooses its leader by itself. The nodes' option \
     --leaderBalance moves the groups apart on purpose, so leave it off.",
);
const ERRORS: Words = (
    "Read the errors in the clients' logs.",
    "If they say that a request is wrong, undo the client's last release. If they say NOTLEADER or a timeout, read the nodes' logs: \
     a node or the network between them has a problem.",
);
const SCRIPTS: Words = (
    "Connect the clients that run scripts to LEADER.",
    "Followers pass other commands on to the leader, but not scripts. If the clients can't be changed now, give the leadership of \
     all Raft groups to NODE, with raftadmin's command leadership_transfer_to_server. So that it does not come back, put a proxy \
     before the nodes that follows the leader.",
);
const SLOW: Words = (
    "Check the CPU and the disk of each node, first of the leader.",
    "Another program may use them, or the disk may be full. Then check the network between the nodes. Each write waits for the \
     disks of most nodes. Splitting key ranges does not help.",
);
const SLOW_TAIL: Words = (
    "Find the keys and the clients that wait so long.",
    "Few slow requests among fast ones are often about one large key, or about a key that several clients write at once. If it is \
     no key, check the disks of the nodes.",
);
const SLOW_NODE: Words = (
    "Check the CPU, the disk and the network of NODE.",
    "Another program may use them, or the disk may be full. Until it is well again, let its clients use the other nodes.",
);
const SLOW_LEADER: Words = (
    "Check the CPU, the disk and the network of NODE.",
    "Another program may use them, or the disk may be full. All requests go through the leader. If that takes long to mend, give \
     the leadership of all Raft groups to one other node, with raftadmin's command leadership_transfer_to_server. Clients that run \
     scripts must then connect to that node.",
);
const DOWN: Words = (
    "Look whether NODE runs, read its log, and start it again.",
    "If it runs, check the network: `keyviz-fanout peers` says what fails. The cluster works only while most of its nodes do. So \
     start each node that is down, and don't restart one that runs.",
);
const BACK: Words = (
    "Read the log of NODE: it says why the node was down.",
    "Until it has caught up, don't restart another node. This warning ends after some windows, unless it fails again.",
);
const BEHIND: Words = (
    "Check the disk and the network of NODE.",
    "After a restart, it catches up by itself. Until it has, don't restart another node, and don't make it the leader.",
);
const ELECTIONS: Words = (
    "Check the network between the nodes, and the CPU and the disk of the last leaders.",
    "A leader that misses its heartbeats loses its place, and requests fail during each election. The nodes' logs say who began \
     it. Also look for a job that transfers the leadership, and for the option --leaderBalance.",
);
const RAFT_QUEUE: Words = (
    "Check the CPU and the disk of NODE.",
    "It gets more Raft messages than it can handle, and drops some. That leads to elections. If clients write much, slow them down.",
);
const DEBT: Words = (
    "Check the disk of NODE, and slow down clients that write much.",
    "Its store does not keep up with compaction. Reads get slower, and in the end the store holds back writes.",
);

/// The words for a finding, and whether a client causes it.
fn words(found: &Found) -> (Words, bool) {
    let is_one_key = found.kind == Kind::HotKey || found.shape == Some(Shape::OneKey);
    let is_table = matches!(found.subject, Some(Subject::Table { .. }));
    let words = match (found.kind, found.evidence.key_kind) {
        (Kind::HotKey | Kind::HotRange, _) if !found.series.is_write() => READS,
        (Kind::HotKey | Kind::HotRange, Some(Data::Queue)) if is_one_key => QUEUE,
        (Kind::HotKey | Kind::HotRange, Some(Data::Item)) if is_one_key || found.is_of_keys() => TABLE,
        (Kind::HotKey | Kind::HotRange, Some(Data::Object)) if is_one_key => OBJECT,
        (Kind::HotKey | Kind::HotRange, _) if is_one_key => ONE_KEY,
        (Kind::HotKey | Kind::HotRange, _) if found.repeated().is_some() => SCRIPTED,
        (Kind::HotKey | Kind::HotRange, _) => MANY_KEYS,
        (Kind::Moving, _) => IN_ORDER,
        (Kind::Scan, _) => ALL_KEYS,
        (Kind::Surge, _) => CLIENTS,
        (Kind::HotReads, _) => READS,
        (Kind::Costly, _) => {
            if is_table {
                SCANS
            } else {
                LARGE_READS
            }
        }
        (Kind::Conflicts, _) => CONFLICTS,
        (Kind::Drop, _) => OUTAGE,
        (Kind::LeaderSkew, _) => SKEW,
        (Kind::LeadersApart, _) => APART,
        (Kind::Errors, _) => ERRORS,
        (Kind::ScriptsOnFollower, _) => SCRIPTS,
        (Kind::Slow, _) => {
            if found.leader.is_some() {
                SLOW_NODE
            } else {
                SLOW
            }
        }
        (Kind::SlowTail, _) => SLOW_TAIL,
        (Kind::NodeSlow, _) => {
            if found.leader.as_ref() == Some(&found.name) {
                SLOW_LEADER
            } else {
                SLOW_NODE
            }
        }
        (Kind::NodeDown, _) if found.evidence.answers_again => BACK,
        (Kind::NodeDown, _) => DOWN,
        (Kind::NodeBehind, _) => BEHIND,
        (Kind::Elections, _) => ELECTIONS,
        (Kind::RaftQueue, _) => RAFT_QUEUE,
        (Kind::CompactionDebt, _) => DEBT,
    };
    (words, found.kind.is_load() || matches!(found.kind, Kind::Conflicts | Kind::SlowTail))
}

/// Adds the first step, and the advice unless the finding has its own. The `missing` nodes don't answer.
pub(super) fn add(found: &mut Found, missing: &BTreeSet<String>) {
    let ((first, rest), is_of_client) = words(found);
    let node = match &found.subject {
        Some(Subject::Node { id }) => Some(id),
        _ => found.leader.as_ref(),
    };
    // The leader of the newest window may have died since. Then it has no clients, and can take none.
    let living = found.leader.as_deref().filter(|leader| !missing.contains(*leader));
    let leader = living.map_or_else(|| "the leader".to_owned(), |it| format!("the leader, {}", escape(it)));
    let fill = |text: &str| {
        let parts = text.split("NODE").map(|part| part.replace(" LEADER", &format!(" {leader}")));
        parts.collect::<Vec<_>>().join(&node.map_or("the node".into(), |node| escape(node)))
    };
    let (first, rest) = (fill(first), fill(rest));
    if found.advice.is_empty() {
        let advice = Advice { text: format!("{first} {rest}"), command: None };
        found.advice = [advice].into_iter().chain(is_of_client.then(|| find_client(found, living))).collect();
    }
    found.first_step = Some(first);
}

/// Nodes don't know which client it is, but the requests on their ports tell.
fn find_client(found: &Found, leader: Option<&str>) -> Advice {
    let wanted = match &found.subject {
        Some(Subject::Key { key, name }) if key.is_empty() || elastickv::container(key).is_some() => Some(name.clone()),
        Some(Subject::Key { key, .. }) => Some(elastickv::shown(key)),
        // The beginning of a binary key is no pattern.
        Some(Subject::Pattern { pattern, .. }) => {
            Some(pattern.clone()).filter(|pattern| !pattern.starts_with("0x") && !pattern.contains("/0x"))
        }
        Some(Subject::Table { table }) => Some(format!("dynamodb://{table}")),
        _ => None,
    };
    let argument = wanted.map(|text| {
        let end_of_options = if text.starts_with('-') { "-- " } else { "" };
        format!(" {end_of_options}{}", quoted(&escape(&text)))
    });
    let node = leader.map_or_else(|| "the leader".into(), escape);
    let text =
        format!("To see which client it is, run this on {node}. It watches the node's requests for ten seconds.");
    Advice { text, command: Some(format!("sudo keyviz-fanout clients{}", argument.unwrap_or_default())) }
}
