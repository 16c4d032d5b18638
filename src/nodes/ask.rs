//! One question to all nodes, at once and within one deadline.

use std::{
    sync::Arc,
    time::{Instant, SystemTime},
};

use async_std::task::{self, JoinHandle};
use async_trait::async_trait;
use futures_util::future::{OptionFuture, join_all};

use super::{
    answers::{Answers, NodeAnswer},
    call::Reply,
    caller::Caller,
    failure::{Failure, Reach, Reason},
    identify,
    limits::{Deadline, Permit},
    membership::FoundIn,
    node::{Access, Known, Node, probe},
    roles::Role,
    snapshot::Snapshot,
    twins::{self, Doubt, Likeness},
};
use crate::config::AuthMode;

/// By default, only the node's own host can reach the admin port.
const OPEN_ADMIN_PORT: &str =
    "does the node run? If it does, it needs --adminListen, and TLS or --adminAllowPlaintextNonLoopback";

/// What nodes are asked, and how an answer is read. Each question has a file in [`questions`](crate::questions).
#[async_trait]
pub trait Question: Send + Sync + 'static {
    /// The result of reading one node's answer.
    type Answer: Send + 'static;

    /// Maximum size of an answer in bytes. `fanout.body_cap` applies too: the smaller one counts.
    const BODY_CAP: u64 = u64::MAX;

    /// The path of the GET request.
    fn path(&self) -> &'static str;

    /// The query for one node.
    fn query(&self, _node: &Node) -> String {
        String::new()
    }

    /// Reads the answer of a node, which has status 200.
    async fn read(&self, reply: &mut Reply, context: &Context) -> Result<Self::Answer, Failure>;

    /// The answer in an error of a node, if this error does not mean that the node has a problem.
    fn read_error(&self, _failure: &Failure) -> Option<Self::Answer> {
        None
    }

    /// Whether two answers may be of one node. If they don't tell, and an id is missing, the result is not `complete`.
    fn likeness(&self, _one: &Self::Answer, _other: &Self::Answer) -> Likeness {
        Likeness::Unknown
    }
}

/// Everything that belongs to one request to this daemon. Clones are for tasks of the same request.
#[derive(Clone)]
pub struct Context {
    /// The configuration and the nodes.
    pub snapshot: Arc<Snapshot>,
    /// On whose behalf nodes are asked.
    pub caller: Arc<Caller>,
    /// When everything must be over.
    pub deadline: Deadline,
    /// The right to run, and the memory of the request.
    pub permit: Arc<Permit>,
}

impl Context {
    /// For a request that begins now and asks all nodes. Waits until the request may run.
    pub async fn new(snapshot: &Arc<Snapshot>, caller: Caller) -> Result<Self, Failure> {
        let deadline = Deadline::within(snapshot.timeout());
        let permit = snapshot.limits.admit(deadline).await?;
        Ok(Self { snapshot: Arc::clone(snapshot), caller: Arc::new(caller), deadline, permit })
    }

    /// For a request that begins now and asks single nodes. It never waits for its turn: two daemons that ask each
    /// other must not wait for each other.
    pub fn for_single_nodes(snapshot: &Arc<Snapshot>, caller: Caller) -> Self {
        let (deadline, permit) = (Deadline::within(snapshot.timeout()), snapshot.limits.unlimited());
        Self { snapshot: Arc::clone(snapshot), caller: Arc::new(caller), deadline, permit }
    }

    /// The same with the whole time again, because others may have used it up.
    pub(crate) fn with_new_deadline(&self) -> Self {
        Self { deadline: Deadline::within(self.snapshot.timeout()), ..self.clone() }
    }

    /// Does a long computation on another thread, as soon as a core is free.
    pub(crate) async fn compute<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> T {
        let _core = self.snapshot.limits.core().await;
        task::spawn_blocking(work).await
    }

    /// Asks the local node and all peers. Entries that turn out to be the same node count once.
    pub async fn ask<Q: Question>(&self, question: Q) -> Answers<Q::Answer> {
        self.ask_for(&self.caller, question).await
    }

    /// Like [`Context::ask`], but nodes get the question on behalf of `caller`. Only their ids are still asked for on
    /// behalf of the context's own caller.
    pub async fn ask_for<Q: Question>(&self, caller: &Arc<Caller>, question: Q) -> Answers<Q::Answer> {
        let began = Instant::now();
        let unidentified = identify::ask_for_ids(self).await;
        let context = Self { caller: Arc::clone(caller), ..self.clone() };
        let answers = context.call_everyone(Arc::new(question), self, (unidentified, began)).await;
        if answers.refused.is_none() {
            for answer in &answers.nodes {
                if let (Some(node), Some(failure)) = (&answer.node, &answer.failure)
                    && context.refuses_caller(failure)
                {
                    context.remember(node, Role::Peer, Some(failure));
                }
            }
        }
        answers
    }

    /// Asks nodes for their ids and for the members of the cluster, if that is not known.
    pub(crate) async fn ask_for_ids(&self) {
        identify::ask_for_ids(self).await;
    }

    /// Asks these nodes for their ids, however new the known ones are.
    pub(crate) async fn confirm_ids(&self, nodes: &[Arc<Node>]) {
        identify::ask_again(self, nodes, Instant::now()).await;
    }

    /// Whether a node refused a session that this daemon only passed on.
    pub(crate) fn refuses_caller(&self, failure: &Failure) -> bool {
        failure.refusal().is_some() && !self.caller.session_is_ours
    }

    /// Asks one node.
    pub async fn ask_one<Q: Question>(&self, node: &Node, question: &Q) -> Result<Q::Answer, Failure> {
        self.exchange(node, question, &mut 0).await
    }

    /// Asks one node. `read` becomes the number of bytes that were read.
    async fn exchange<Q: Question>(&self, node: &Node, question: &Q, read: &mut u64) -> Result<Q::Answer, Failure> {
        let answer = async {
            let mut reply = self.call(node, question).await?;
            let answer = question.read(&mut reply, self).await;
            *read = reply.read;
            answer
        };
        let failure = match answer.await {
            Ok(answer) => return Ok(answer),
            Err(failure) => failure,
        };
        *read = failure.bytes.max(*read);
        // A node can send back what it got from the caller.
        let message = self.caller.credentials.redactor().clean(&failure.message);
        let failure = Failure { message, bytes: *read, ..failure };
        question.read_error(&failure).ok_or(failure)
    }

    async fn call<Q: Question>(&self, node: &Node, question: &Q) -> Result<Reply, Failure> {
        let (path, query, deadline) = (question.path(), question.query(node), self.deadline);
        match &node.access {
            Access::Http(endpoint) => self.get(endpoint, path, &query, Q::BODY_CAP).await,
            Access::InProcess(node) => {
                let (sent_at, answer) = (SystemTime::now(), node.get(path, &query, &self.caller, deadline));
                let body = deadline.limit("waiting for the local node", answer).await??.into();
                let (memory, head_at) = (self.permit.memory(), SystemTime::now());
                Ok(Reply {
                    sent_at,
                    head_at,
                    memory,
                    body,
                    cap: u64::MAX,
                    is_body_cap: false,
                    read: 0,
                    deadline,
                    _turn: None,
                })
            }
        }
    }

    /// Calls all nodes at once. If the local node refuses the caller, calls to peers are cancelled: no answer may
    /// be shown then. Ids are asked for with `for_ids`, which `began` to do so before.
    async fn call_everyone<Q: Question>(
        &self,
        question: Arc<Q>,
        for_ids: &Self,
        (unidentified, began): (Vec<identify::Unidentified>, Instant),
    ) -> Answers<Q::Answer> {
        let snapshot = &*self.snapshot;
        let spawn =
            |node: &Arc<Node>, role| task::spawn(self.clone().ask_as(role, Arc::clone(node), Arc::clone(&question)));
        let local = snapshot.local.as_ref().map(|local| spawn(local, Role::Own));
        let roles = snapshot.roles();
        let peers = snapshot.peers.iter().zip(&roles);
        let peers: Vec<_> = peers.map(|(peer, is)| (is.role == Role::Peer).then(|| spawn(peer, Role::Peer))).collect();
        let local = OptionFuture::from(local).await;
        let refused = match snapshot.unselected_local() {
            _ if snapshot.config.auth.mode != AuthMode::Forward => None,
            // Its data is not needed, so only the head of its answer is read.
            Some(node) => self.call(node, &*question).await.err().and_then(|failure| failure.refusal()),
            None => local.as_ref().and_then(|local| local.failure.as_ref()?.refusal()),
        };
        if refused.is_some() {
            // Otherwise, anybody could send invented sessions, and each would keep a call to every peer open.
            join_all(peers.into_iter().flatten().map(JoinHandle::cancel)).await;
            return Answers { nodes: local.into_iter().collect(), refused, unlisted: Vec::new() };
        }
        let peers = join_all(peers.into_iter().map(OptionFuture::from)).await;
        identify::wait_for_returned(unidentified, self.deadline).await;
        let doubts = twins::doubts(&*question, local.iter().chain(peers.iter().flatten()), began);
        let alike = doubts.iter().filter(|doubt| doubt.needs_ids());
        let alike: Vec<_> = alike.flat_map(|Doubt { first, second, .. }| [first, second]).cloned().collect();
        identify::ask_again(for_ids, &alike, began).await;
        let mut answers = Answers::of(snapshot, local, &roles, peers);
        if !doubts.is_empty() {
            for doubt in twins::doubts(&*question, answers.nodes.iter(), began) {
                doubt.note_in(&mut answers.nodes);
            }
        }
        answers
    }

    /// Asks one of all nodes, unless its breaker is open, and remembers how it went.
    async fn ask_as<Q: Question>(self, role: Role, node: Arc<Node>, question: Arc<Q>) -> NodeAnswer<Q::Answer> {
        let mut read = 0;
        let outcome = match self.skipped_by_breaker(&node, role) {
            Some(failure) => Err(failure),
            None => self.exchange(&node, &*question, &mut read).await,
        };
        let elapsed = self.deadline.elapsed();
        let outcome = outcome.map_err(|failure| self.explained(failure, &node, role));
        match &outcome {
            // Whether the session or the node is to blame is known when all nodes have answered.
            Err(failure) if self.refuses_caller(failure) => node.state.update(|known| known.breaker.close()),
            outcome => self.remember(&node, role, outcome.as_ref().err()),
        }
        let mut answer = NodeAnswer::of(&node, role, outcome);
        // To a tenth of a millisecond: more would be noise.
        answer.report.duration_ms = (elapsed.as_secs_f64() * 10_000.0).round() / 10.0;
        answer.report.bytes = read;
        answer
    }

    /// The failure to report if a peer is not called because its breaker is open. The local node is always called.
    fn skipped_by_breaker(&self, node: &Node, role: Role) -> Option<Failure> {
        let known = node.state.get();
        if role != Role::Peer || self.snapshot.config.fanout.breaker_failures == 0 || !known.breaker.is_open() {
            return None;
        }
        let last = known.last_error.map_or_else(|| "no answer".into(), |last| last.message);
        Some(Failure::new(Reason::BreakerOpen, format!("not asked, because it failed too often; last error: {last}")))
    }

    /// Notes the outcome in the node's state, and logs what is new.
    fn remember(&self, node: &Arc<Node>, role: Role, failure: Option<&Failure>) {
        let name = &node.name;
        let Some(failure) = failure else {
            if let Some(reason) = node.state.update(Known::succeeded) {
                log::info!("{name}: answers again (was {reason})");
            }
            return;
        };
        let limit = if role == Role::Peer { self.snapshot.config.fanout.breaker_failures } else { 0 };
        let (is_news, opened) = node.state.update(|known| known.failed(failure, limit));
        // A node that stays down is logged once. Each answer over the cap is news.
        if is_news || failure.reason == Reason::TooLarge {
            log::warn!("{name}: {}: {}", failure.reason, failure.message);
        }
        if is_news && failure.reason.reach() == Reach::Missed && node.state.get().last_success.is_some() {
            // It may have left the cluster.
            self.snapshot.nodes.members_may_have_changed.notify(usize::MAX);
        }
        if opened {
            log::warn!("{name}: breaker opened after {limit} failures in a row, last: {}", failure.message);
            task::spawn(probe(Arc::downgrade(node), Arc::clone(&self.snapshot.nodes)));
        }
    }

    /// Adds what the operator can do, where we know the cause.
    pub(crate) fn explained(&self, failure: Failure, node: &Node, role: Role) -> Failure {
        let text = &failure.message;
        let message = match failure.reason {
            Reason::Refused if node.state.get().last_success.is_some() => {
                format!("{text}; the node answered before: does it still run?")
            }
            Reason::Refused if node.from == FoundIn::Raft => format!("{text}; {OPEN_ADMIN_PORT}"),
            Reason::Refused if role == Role::Own => {
                format!(
                    "{text}; does the node run? If it does, local.url must be the address of its flag --adminListen"
                )
            }
            _ if failure.ourselves && role == Role::Own => {
                "local.url leads back to this process; it must be the node's own admin address".to_owned()
            }
            _ if failure.refusal().is_some() && self.caller.session_is_ours => {
                format!("it rejects this daemon's session; is auth.signing_key_file the cluster's key? ({text})")
            }
            _ => return failure,
        };
        Failure { message, ..failure }
    }
}
