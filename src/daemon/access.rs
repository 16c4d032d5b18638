//! What the caller of a request may see. This depends on `auth.mode`.
//!
//! Only [`Access`] hands out stored data, after it has checked the caller. So no handler can forget this.

use std::sync::Arc;

use async_std::future::timeout;
use futures_util::{FutureExt, StreamExt, stream};
use surf::http::{Method, Response};

use super::{configuration::Active, matrices::MatrixAnswer, service::Service, status::Introspection};
use crate::{
    config::AuthMode,
    elastickv::Metrics,
    history::History,
    nodes::{AskedFor, Caller, Context, Credentials, Guard, Node, Snapshot},
    query::{Assessment, EarlierDays},
    questions::{HotKeysQuery, MatrixQuery, NodeQuery, OwnHotKeys, OwnMatrix},
    replication::{NOTES_PATH, Sent},
    session::Role,
};

/// Most peers that are asked at the same time whether a session may read.
const MAX_CONCURRENT: usize = 8;

/// The caller of one request.
pub(crate) struct Access {
    service: Arc<Service>,
    /// The configuration that the request uses from start to end.
    pub(crate) active: Arc<Active>,
    /// The caller's own session.
    sent: Credentials,
    /// On whose behalf nodes are asked. Its session may read.
    pub(crate) caller: Caller,
    /// For whom another daemon asks, if it wants the answer for the whole cluster.
    pub(crate) asked_for: Option<AskedFor>,
}

/// All that an answer depends on besides the configuration and the URL. Callers with equal rights can share one.
#[derive(PartialEq, Eq, Hash)]
pub(crate) struct Rights {
    caller: Caller,
    has_full_role: bool,
    asked_for: Option<AskedFor>,
}

/// Whether an answer has keys of users.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum UserKeys {
    Never,
    IfAllowed,
    Always,
}

/// Why a caller may not see something.
#[derive(Clone, Copy)]
pub(crate) struct Denied {
    /// 401, 403, or 503 if nobody can tell.
    pub(crate) status: u16,
    pub(crate) message: &'static str,
}

impl Denied {
    const NO_SESSION: Self = Self {
        status: 401,
        message: "there is no valid session; sign in on the web page, or with `keyviz-fanout login`",
    };

    pub(crate) const NEEDS_FULL_ROLE: Self = Self {
        status: 403,
        message: "hot keys, and changes of notes, need a session with the role `full`; sign in with an access key that \
                  the nodes' flag --adminFullAccessKeys names",
    };

    const UNDECIDED: Self = Self { status: 503, message: "no node could say whether this session may see this" };

    const NO_NOTES: Self =
        Self { status: 503, message: "the daemons that keep the notes do not answer; try again in a minute" };

    /// The nodes refused the session with this status, 401 or 403.
    pub(crate) fn by_nodes(status: u16) -> Self {
        let message = if status == 403 {
            "the nodes do not allow this session to read the matrix"
        } else {
            "the nodes do not accept this session; sign in again on the web page, or with `keyviz-fanout login`"
        };
        Self { status, message }
    }
}

impl Access {
    /// Fails if `auth.mode` requires a session and the caller sent no valid one. `guard` says that another daemon asks.
    pub(crate) fn new(
        service: Arc<Service>,
        active: Arc<Active>,
        sent: Credentials,
        guard: Option<Guard>,
        asked_for: Option<AskedFor>,
    ) -> Result<Self, Denied> {
        let caller = Caller { guard, ..Caller::default() };
        let access = Self { service, active, sent, caller, asked_for };
        Ok(Self { caller: access.caller_with(Role::ReadOnly)?, ..access })
    }

    /// If nodes check the session, `caller` has it. Otherwise, only its role matters.
    pub(crate) fn rights(&self) -> Rights {
        Rights { caller: self.caller.clone(), has_full_role: self.full_caller().is_ok(), asked_for: self.asked_for }
    }

    /// Whether another daemon asks. It asks all nodes itself, and wants only the answer of the local one.
    pub(crate) fn is_for_daemon(&self) -> bool {
        self.caller.guard.is_some()
    }

    /// Why the last attempt to record hot keys failed.
    pub(crate) fn hot_keys_error(&self) -> Option<String> {
        self.service.recorder.recording().hot_keys_error
    }

    /// The configuration in use, and the state of each node.
    pub(crate) async fn introspection(&self) -> Result<Introspection, Denied> {
        self.permit().await?;
        Ok(Introspection::with_local(&self.service, &self.active).0)
    }

    /// For questions that nodes answer only to sessions with the role `full`. Fails if the caller has another role.
    pub(crate) fn full_caller(&self) -> Result<Caller, Denied> {
        if self.asked_for == Some(AskedFor::Reader) {
            return Err(Denied::NEEDS_FULL_ROLE);
        }
        self.caller_with(Role::Full)
    }

    /// With `auth.mode = "forward"`, nodes get the caller's own session, and decide whether it may read. Otherwise this
    /// daemon makes a session, if it has a signing key. For hot keys, the caller then needs the role `full`.
    fn caller_with(&self, role: Role) -> Result<Caller, Denied> {
        let guard = self.caller.guard;
        // With "none", everybody may see the matrix. But nodes show the keys of users only to sessions with the role `full`,
        // and this daemon's key must not open them to everybody.
        let protects_keys = role == Role::Full && self.active.candidate.materials.sessions.is_some();
        match self.mode() {
            AuthMode::Forward if self.sent.admin_session().is_some() => {
                return Ok(Caller { credentials: self.sent.clone(), session_is_ours: false, guard });
            }
            AuthMode::Forward => return Err(Denied::NO_SESSION),
            AuthMode::None if !protects_keys => {}
            AuthMode::Mint | AuthMode::None => match self.role() {
                None => return Err(Denied::NO_SESSION),
                Some(Role::ReadOnly) if role == Role::Full => return Err(Denied::NEEDS_FULL_ROLE),
                Some(_) => {}
            },
        }
        Ok(Caller { guard, ..self.active.own().caller(role) })
    }

    fn mode(&self) -> AuthMode {
        self.active.snapshot.config.auth.mode
    }

    /// The role of the caller's session. `None` if it is not valid, or if this daemon can't check it.
    fn role(&self) -> Option<Role> {
        self.active.candidate.materials.sessions.as_ref()?.verify(self.sent.admin_session()?).ok()
    }

    /// The answer of a daemon that has recorded more than this one, and its address. `None` if this daemon has to answer. The other
    /// one gets the session that nodes would get, and checks it as for its own callers.
    pub(crate) async fn ask_recorder(&self, target: (&str, &str), keys: UserKeys) -> Option<(String, Response)> {
        let (recorder, snapshot) = (&self.service.recorder, &self.active.snapshot);
        let (recorders, own_ms) = (recorder.recorders(), recorder.recorded_ms());
        if self.is_for_daemon() || self.asked_for.is_some() || !recorders.have_longer(own_ms) {
            return None;
        }
        let (caller, asked_for) = self.passed_on(keys).await.ok()?;
        recorders.ask(snapshot, own_ms, target, (&caller, asked_for)).await
    }

    /// For whom another daemon is asked. It may have other rules, so those of this one are checked first.
    async fn passed_on(&self, keys: UserKeys) -> Result<(Caller, AskedFor), Denied> {
        if !self.is_verified()? {
            self.permit().await?;
        }
        if keys == UserKeys::Never {
            return Ok((self.caller.clone(), AskedFor::Caller));
        }
        match self.history_with_keys().await {
            Ok(_) => Ok((self.full_caller()?, AskedFor::Caller)),
            Err(denied) if keys == UserKeys::Always => Err(denied),
            Err(_) => Ok((self.caller.clone(), AskedFor::Reader)),
        }
    }

    /// Passes a request about notes on to a daemon that records. `None` if this one has to answer.
    pub(crate) async fn ask_for_notes(&self, sent: Sent, query: &str) -> Result<Option<Response>, Denied> {
        let (recorder, only_reads) = (&self.service.recorder, sent.0 == Method::Get);
        let recorders = recorder.recorders();
        if self.asked_for.is_some() || recorder.recorded_ms().is_some() || recorders.is_empty() {
            return Ok(None);
        }
        let (caller, asked_for) =
            self.passed_on(if only_reads { UserKeys::IfAllowed } else { UserKeys::Always }).await?;
        match recorders.send(&self.active.snapshot, sent, (NOTES_PATH, query), (&caller, asked_for)).await {
            None if recorder.covered_ms().is_some() || only_reads && recorder.history().is_some() => Ok(None),
            answer => answer.ok_or(Denied::NO_NOTES).map(Some),
        }
    }

    /// Exchanges notes with the daemons that record, so that a change is seen everywhere and outlives this host. The next window
    /// makes up for one that does not answer soon.
    pub(crate) async fn share_notes(&self) {
        let within = self.active.snapshot.timeout() / 3;
        let _late = timeout(within, self.service.recorder.share_notes(&self.active.own())).await;
    }

    /// What findings know about the days of the history. It can only be used with the history itself.
    pub(crate) fn earlier_days(&self) -> &EarlierDays {
        &self.service.recorder.earlier
    }

    /// What was unusual a minute ago, for another daemon or a first look: to look for it again costs much.
    pub(crate) async fn latest_findings(&self) -> Result<Option<Arc<Assessment>>, Denied> {
        self.history_with_keys().await?;
        Ok(self.service.recorder.recent_findings())
    }

    /// The metrics of the node on this host, or why there are none. `None` if they are not configured. The node itself may want a
    /// token for them, so the caller needs a valid session in every `auth.mode`.
    pub(crate) async fn own_metrics(&self) -> Result<Option<Result<Metrics, String>>, Denied> {
        let can_check = self.active.candidate.materials.sessions.is_some();
        match self.role() {
            Some(_) => {}
            None if self.mode() == AuthMode::Forward && !can_check => self.ask_nodes(Role::ReadOnly).await?,
            None => return Err(Denied::NO_SESSION),
        }
        Ok(self.service.recorder.sources.own_metrics(&self.active.own()).await)
    }

    /// The history, if there is one. If this daemon can't check the caller's session, a node must accept it.
    pub(crate) async fn history(&self) -> Result<Option<Arc<History>>, Denied> {
        let history = self.service.recorder.history();
        if history.is_some() && !self.is_verified()? {
            self.permit().await?;
        }
        Ok(history)
    }

    /// The history, for a caller with the role `full`. Nodes want it for user keys, and notes need it, too.
    pub(crate) async fn history_with_keys(&self) -> Result<Option<Arc<History>>, Denied> {
        self.full_caller()?;
        if self.mode() == AuthMode::Forward {
            match self.role() {
                Some(Role::Full) => {}
                Some(Role::ReadOnly) => return Err(Denied::NEEDS_FULL_ROLE),
                None if self.active.candidate.materials.sessions.is_some() => return Err(Denied::NO_SESSION),
                None => self.ask_nodes(Role::Full).await?,
            }
        }
        Ok(self.service.recorder.history())
    }

    /// The matrix from these nodes and from the history.
    pub(crate) async fn matrix(
        &self,
        snapshot: &Arc<Snapshot>,
        query: MatrixQuery,
    ) -> Result<Arc<MatrixAnswer>, Denied> {
        let history = self.service.recorder.history();
        let is_verified = history.is_none() || self.is_verified()?;
        let answer = self.service.matrices.get(snapshot, self.caller.clone(), query, history).await;
        // Each node that answered has accepted the session. If there is none, all data is from the history.
        if !is_verified && matches!(&*answer, Ok((_, block)) if block.responded == 0) {
            self.permit().await?;
        }
        Ok(answer)
    }

    /// Whether this daemon itself knows that the caller may read. Fails if it knows that the caller may not.
    fn is_verified(&self) -> Result<bool, Denied> {
        let can_check = self.active.candidate.materials.sessions.is_some();
        match self.role() {
            _ if self.mode() != AuthMode::Forward => Ok(true),
            None if can_check => Err(Denied::NO_SESSION),
            role => Ok(role.is_some()),
        }
    }

    /// Checks that the caller may see the configuration, or metrics from another host. With `auth.mode = "forward"`, the
    /// nodes decide.
    pub(crate) async fn permit(&self) -> Result<(), Denied> {
        if self.mode() == AuthMode::Forward { self.ask_nodes(Role::ReadOnly).await } else { Ok(()) }
    }

    /// Asks the nodes whether the caller's session has this role.
    ///
    /// The local node decides. If it does not answer, one peer that accepts the caller is enough. If all peers refuse, the
    /// first one in the peer list decides the status.
    async fn ask_nodes(&self, role: Role) -> Result<(), Denied> {
        let snapshot = &self.active.snapshot;
        if let Some(local) = &snapshot.local
            && let Some(verdict) = self.ask_node(local, role).await
        {
            return verdict;
        }
        let reachable = snapshot.others().into_iter().filter(|peer| !peer.state.get().breaker.is_open());
        let verdicts =
            reachable.enumerate().map(|(index, peer)| async move { (index, self.ask_node(&peer, role).await) }.boxed());
        // Who may see user keys is decided by the first node that can tell.
        let at_once = if role == Role::Full { 1 } else { MAX_CONCURRENT };
        let mut verdicts = stream::iter(verdicts).buffer_unordered(at_once);
        let mut refusals = Vec::new();
        while let Some((index, verdict)) = verdicts.next().await {
            match verdict {
                None => {}
                Some(Err(denied)) if role == Role::ReadOnly => refusals.push((index, denied)),
                Some(verdict) => return verdict,
            }
        }
        let first = refusals.into_iter().min_by_key(|(index, _)| *index);
        Err(first.map_or(Denied::UNDECIDED, |(_, denied)| denied))
    }

    /// `None` if the node did not decide, for example because it did not answer.
    async fn ask_node(&self, node: &Node, role: Role) -> Option<Result<(), Denied>> {
        // Each node needs a deadline of its own, because a node that hangs uses up the whole time.
        let context = Context::for_single_nodes(&self.active.snapshot, self.caller.clone());
        let failure = match role {
            Role::ReadOnly => context.ask_one(node, &OwnMatrix(NodeQuery::SMALL)).await.err(),
            Role::Full => match context.ask_one(node, &OwnHotKeys(HotKeysQuery::of_route(1))).await {
                // Whether the route exists does not matter. But a 404 without a node's code says nothing about the session.
                Ok(keys) => keys.err().filter(|failure| failure.code.is_none()),
                Err(failure) => Some(failure),
            },
        };
        match failure.map(|failure| failure.refusal()) {
            None => Some(Ok(())),
            Some(Some(403)) if role == Role::Full => Some(Err(Denied::NEEDS_FULL_ROLE)),
            Some(refusal) => refusal.map(|status| Err(Denied::by_nodes(status))),
        }
    }
}
