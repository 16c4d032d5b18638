//! Finds out which node answers at each address, by asking for its `node_id`. The same answer lists the members of the
//! cluster.
//!
//! No answer is final: a proxy that is starting answers 404, and another node may get the address. So each node is asked again
//! after [`MAX_AGE`], and sooner if there is a reason for doubt: it did not tell its id, it has failed, its windows are not those
//! of before, the configuration was reloaded, or its answer is that of another entry (see `twins`).

use std::{
    collections::BTreeSet,
    sync::Arc,
    time::{Duration, Instant},
};

use async_std::future::timeout;
use async_trait::async_trait;
use futures_util::future::{join, join_all};
use jiff::Timestamp;
use serde_json::Value;
use url::Url;

use super::{
    ask::{Context, Question},
    call::Reply,
    caller::{Caller, Redactor},
    failure::{Failure, Reason},
    limits::Deadline,
    node::{Identity, Known, Node},
    snapshot::Snapshot,
};
use crate::flights::{Flight, Flights};

/// The path of the cluster information, on this daemon and on all nodes.
pub const CLUSTER_PATH: &str = "/admin/api/v1/cluster";

/// Asks for the cluster information: the node's own `node_id`, and the Raft groups with their leaders.
#[derive(Clone, Copy, Debug)]
pub struct Cluster;

#[async_trait]
impl Question for Cluster {
    type Answer = Value;

    /// Real answers have a few kilobytes. The limit is low because the parsed JSON needs many times the memory of the
    /// text.
    const BODY_CAP: u64 = 1 << 20;

    fn path(&self) -> &'static str {
        CLUSTER_PATH
    }

    async fn read(&self, reply: &mut Reply, context: &Context) -> Result<Value, Failure> {
        let cluster = serde_json::from_slice(&reply.body().await?)
            .map_err(|error| Failure::new(Reason::Decode, format!("the cluster answer is not JSON: {error}")))?;
        context.snapshot.leaders().note(&cluster, Timestamp::now());
        Ok(cluster)
    }
}

/// How long a node's id and its list of members are used. Then the node is asked again.
pub(super) const MAX_AGE: Duration = Duration::from_secs(30);

/// The same for two entries that are one node by their ids alone. One of them gets no other calls, so nothing else would show
/// that it leads to another node now.
const MAX_AGE_OF_DUPLICATE: Duration = Duration::from_secs(5);

/// A node that did not tell its id is asked again after half the time that this has lasted, but not sooner than this.
const FIRST_PAUSE: Duration = Duration::from_secs(1);

/// Most members that are read of one answer. Real clusters have less than a hundred.
const MAX_MEMBERS: usize = 1000;

/// The longest id that is accepted.
const LONGEST_ID: usize = 256;

/// Questions for an id that are under way, by node and caller. Requests that come meanwhile share them.
pub(super) type Questions = Arc<Flights<(usize, Arc<Caller>), ()>>;

/// A node that failed before or was never asked, and the answer to the question for its id, which has not come yet.
pub(super) type Unidentified = (Arc<Node>, Flight<()>);

/// Asks each node for its id if that is due, unless its breaker is open. Does not wait for nodes that were too slow or failed
/// before. Waits for the others, but only for a part of the deadline. Later answers are noted when they come.
pub(super) async fn ask_for_ids(context: &Context) -> Vec<Unidentified> {
    if let Some(session) = context.caller.credentials.admin_session() {
        context.snapshot.nodes.sent.note(session);
    }
    let mut unidentified = ask_due(context).await;
    if context.snapshot.forget_contradicting_ids() {
        unidentified.extend(ask_due(context).await);
    }
    unidentified
}

async fn ask_due(context: &Context) -> Vec<Unidentified> {
    let (snapshot, began) = (&context.snapshot, Instant::now());
    let (called, duplicates) = (snapshot.each_once(), snapshot.same_by_id_alone());
    let waits = snapshot.all().filter_map(|node| {
        let is_among = |nodes: &[Arc<Node>]| nodes.iter().any(|other| Arc::ptr_eq(other, node));
        let (identity, is_ok, is_awaited) = node.state.update(|known| {
            // It may come back as another node.
            let has_failed = known.failing.is_some() && is_among(&called);
            let max_age = if is_among(&duplicates) { MAX_AGE_OF_DUPLICATE } else { MAX_AGE };
            let is_prompt = known.identity.is_settled() && known.without_id_since.is_none() && !has_failed;
            ((has_failed || known.is_due(max_age)) && !known.breaker.is_open())
                .then(|| (known.identity.clone(), known.is_ok(), is_prompt))
        })?;
        let mut answer = ask(context, node, began);
        Some(async move {
            if is_awaited || identity == Identity::Unasked {
                if timeout(patience(snapshot), &mut answer).await.is_ok() {
                    return None;
                }
                node.state.update(|known| {
                    if known.identity == Identity::Unasked {
                        known.identity = Identity::Unanswered;
                    }
                });
            }
            (!is_ok).then(|| (Arc::clone(node), answer))
        })
    });
    join_all(waits).await.into_iter().flatten().collect()
}

/// How long a request waits for ids. Most of the deadline must be left for the actual calls.
fn patience(snapshot: &Snapshot) -> Duration {
    snapshot.config.fanout.connect_timeout.min(snapshot.timeout() / 4)
}

/// Asks these nodes for their ids, unless that was done `since`, and waits for the answers.
pub(super) async fn ask_again(context: &Context, nodes: &[Arc<Node>], since: Instant) {
    let again = nodes.iter().map(async |node| {
        // A node that never tells its id must not delay each request until the deadline.
        let is_prompt = node.state.update(|known| known.without_id_since.is_none());
        let answer = async {
            if let Some(under_way) = context.snapshot.nodes.questions.under_way(&key(context, node)) {
                under_way.await;
            }
            // The question of another caller may not be answered yet.
            if node.state.update(|known| if is_prompt { known.identified } else { known.asked_at }) < Some(since) {
                ask(context, node, Instant::now()).await;
            }
        };
        let remaining = context.deadline.remaining();
        let _ = timeout(if is_prompt { remaining } else { remaining.min(patience(&context.snapshot)) }, answer).await;
    });
    join_all(again).await;
}

/// Asks a node for its id, unless this is under way. `began` is when the request began to ask.
fn ask(context: &Context, node: &Arc<Node>, began: Instant) -> Flight<()> {
    context.snapshot.nodes.questions.join(key(context, node), || {
        node.state.update(|known| known.asked_at = Some(began));
        // The answer is of use to later requests, also if this one has little time left.
        let context = Context { permit: context.snapshot.limits.unlimited(), ..context.clone() };
        let deadline = Deadline::within(context.deadline.remaining().max(context.snapshot.timeout()));
        identify(Context { deadline, ..context }, Arc::clone(node), began)
    })
}

fn key(context: &Context, node: &Arc<Node>) -> (usize, Arc<Caller>) {
    (Arc::as_ptr(node).addr(), Arc::clone(&context.caller))
}

/// Waits for the ids of nodes that were not ok before and have answered now: two entries may have turned out to be the
/// same node.
pub(super) async fn wait_for_returned(unidentified: Vec<Unidentified>, deadline: Deadline) {
    let returned = unidentified.into_iter().filter(|(node, _)| node.state.get().is_ok());
    // If an id does not come, the addresses show whether two entries are the same node.
    let _ = timeout(deadline.remaining(), join_all(returned.map(|(_, answer)| answer))).await;
}

/// Asks a node for its id and looks up its addresses, which decide if there is no id.
async fn identify(context: Context, node: Arc<Node>, began: Instant) {
    let within = context.snapshot.config.fanout.connect_timeout;
    let was_ourselves = node.state.update(|known| known.identity == Identity::Ourselves);
    let ((), cluster) = join(node.look_up(within), context.ask_one(&node, &Cluster)).await;
    let redactor = context.caller.credentials.redactor();
    let sent = &context.snapshot.nodes.sent;
    let identity = match identity_of(&cluster, &redactor) {
        Identity::Known(id) if sent.has(&id) => Identity::Unasked,
        identity => identity,
    };
    node.state.update(|known| {
        match &cluster {
            Ok(cluster) => {
                (known.members, known.members_at) = (members_of(cluster, &redactor), Some(began));
                known.members.retain(|id| !sent.has(id));
            }
            // The next caller may have a valid session.
            Err(failure) if failure.refusal().is_some() && !failure.ourselves => return known.ask_again(),
            Err(_) => {}
        }
        // Meanwhile, another answer may have shown that the node is this process.
        if was_ourselves || known.identity != Identity::Ourselves {
            known.learn(identity, began);
        }
    });
}

impl Known {
    /// Has the next request ask the node for its id.
    pub(super) fn ask_again(&mut self) {
        self.asked_at = None;
    }

    /// Notes the ends of the node's windows, up to its newest one. If the window that was the newest before is missing, the node
    /// was restarted, or another one answers at its address.
    pub(crate) fn note_windows(&mut self, ends: &[i64]) {
        let Some(&newest) = ends.last() else { return };
        if self.newest_window.replace(newest).is_some_and(|before| !ends.iter().rev().any(|&end| end == before)) {
            self.ask_again();
        }
    }

    /// Notes that the entry was not called. When it is, its windows can't show that it still leads to the same node.
    pub(super) fn miss_windows(&mut self) {
        self.newest_window = Some(i64::MIN);
    }

    fn is_due(&self, max_age: Duration) -> bool {
        let Some(asked_at) = self.asked_at.filter(|_| self.identity.is_settled()) else { return true };
        let pause = |since| (asked_at.saturating_duration_since(since) / 2).clamp(FIRST_PAUSE, max_age);
        asked_at.elapsed() > self.without_id_since.map_or(max_age, pause)
    }

    /// Notes the outcome of a question for the id. An id outlasts a passing fault.
    fn learn(&mut self, told: Identity, began: Instant) {
        let has_told = matches!(told, Identity::Known(_) | Identity::Ourselves);
        self.without_id_since = if has_told { None } else { self.without_id_since.or(Some(began)) };
        let is_lasting = self.without_id_since.is_some_and(|since| began.saturating_duration_since(since) > MAX_AGE);
        let replaces = match told {
            Identity::Known(_) | Identity::Ourselves => true,
            Identity::Anonymous => self.identity.node_id().is_none() || is_lasting,
            Identity::Unasked | Identity::Unanswered => !self.identity.is_settled(),
        };
        if replaces {
            let is_same = self.identity == told;
            self.has_equal &= is_same;
            // The answer to an earlier question can come after that to a later one.
            self.identified = self.identified.filter(|_| is_same).max(Some(began));
            self.identity = told;
        }
    }
}

/// The members of all Raft groups.
fn members_of(cluster: &Value, redactor: &Redactor) -> BTreeSet<String> {
    let groups = cluster["groups"].as_array().into_iter().flatten();
    let members = groups.filter_map(|group| group["members"].as_array()).flatten().filter_map(Value::as_str);
    members.take(MAX_MEMBERS).map(|id| redactor.clean_prefix(id, LONGEST_ID)).collect()
}

/// An id is not accepted if it contains control characters or a secret of this caller, such as a cookie. Then the node is
/// asked again later. So nobody can hide a node's id from other callers by sending it as a cookie.
fn identity_of(answer: &Result<Value, Failure>, redactor: &Redactor) -> Identity {
    match answer {
        Ok(cluster) => match cluster["node_id"].as_str().filter(|id| (1..=LONGEST_ID).contains(&id.len())) {
            Some(id) if redactor.clean(id) == id => Identity::Known(id.to_owned()),
            Some(_) => Identity::Unasked,
            None => Identity::Anonymous,
        },
        Err(failure) if failure.ourselves => Identity::Ourselves,
        // Something answers there, but not with an id.
        Err(Failure { reason: Reason::Decode | Reason::TooLarge, .. } | Failure { status: Some(404), .. }) => {
            Identity::Anonymous
        }
        // It kept the caller waiting, and would do so again.
        Err(Failure { reason: Reason::Deadline | Reason::Connect | Reason::Dns | Reason::Overload, .. }) => {
            Identity::Unanswered
        }
        // The next request may succeed, for example because it has another session.
        Err(_) => Identity::Unasked,
    }
}

/// Looks up the addresses of the local node and of the peers that `wanted` selects, if they are not known yet.
pub(crate) async fn locate(snapshot: &Snapshot, wanted: impl Fn(&Url) -> bool) {
    let local = snapshot.local.iter();
    let nodes = local.chain(snapshot.peers.iter().filter(|peer| peer.url().is_some_and(&wanted)));
    let unknown = nodes.filter(|node| node.state.get().addresses.is_empty());
    join_all(unknown.map(|node| node.look_up(snapshot.config.fanout.connect_timeout))).await;
}

#[cfg(test)]
mod tests {
    use super::*;

    fn n1() -> Identity {
        Identity::Known("n1".into())
    }

    #[test]
    fn an_id_outlasts_a_passing_fault_but_not_a_lasting_one() {
        let (mut known, start) = (Known::default(), Instant::now());
        let mut after = |seconds, told| {
            known.learn(told, start + Duration::from_secs(seconds));
            known.identity.clone()
        };
        assert_eq!([after(0, Identity::Anonymous), after(1, n1())], [Identity::Anonymous, n1()]);
        assert_eq!([after(100, Identity::Anonymous), after(110, Identity::Unanswered)], [n1(), n1()]);
        assert_eq!([after(120, n1()), after(140, Identity::Anonymous)], [n1(), n1()]);
        assert_eq!(after(171, Identity::Anonymous), Identity::Anonymous);
    }

    #[test]
    fn every_verdict_gets_old() {
        for identity in [Identity::Anonymous, Identity::Ourselves, n1()] {
            let asked = |ago| Known {
                identity: identity.clone(),
                asked_at: Instant::now().checked_sub(ago),
                ..Known::default()
            };
            assert_eq!(
                [Duration::ZERO, 2 * MAX_AGE].map(|ago| asked(ago).is_due(MAX_AGE)),
                [false, true],
                "{identity:?}"
            );
        }
    }

    #[test]
    fn windows_that_do_not_go_on_raise_doubt_about_the_id() {
        let mut known = Known { identity: n1(), asked_at: Some(Instant::now()), ..Known::default() };
        let is_due = [&[10, 20][..], &[], &[20, 30], &[27, 37]].map(|ends| {
            known.note_windows(ends);
            known.is_due(MAX_AGE)
        });
        assert_eq!(is_due, [false, false, false, true]);
    }
}
