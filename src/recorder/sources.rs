//! What nodes tell besides their matrix: metrics and hot keys. Asks for them, and remembers how it went.
//!
//! Many clusters lack one of them from the start, which is no fault. But if a source has answered before and fails, or if it refuses
//! our token, findings get worse without anybody noticing. That needs attention.

use std::{
    collections::{HashMap, HashSet},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::{Duration, Instant},
};

use futures_util::{
    StreamExt,
    future::{join, join_all},
    stream::FuturesUnordered,
};
use serde::{Deserialize, Serialize};

use crate::{
    elastickv::Metrics,
    matrix::HotKeysQuery,
    nodes::{Context, Failure, Node, Own, Reach, Reason, Snapshot},
    questions::{HOTKEYS_DISABLED, MetricsSource, NO_SNAPSHOT, OwnHotKeys, Way},
    session::Role,
    text::escape,
    words::words,
};

/// A source that nobody has asked for this time is asked again, if it matters. Longer than the usual window, so that a daemon
/// that records asks nothing twice.
const REFRESH: Duration = Duration::from_secs(90);

words! {
    /// What a source tells.
    pub(crate) enum SourceKind {
        /// How long commands take, and how often they fail.
        Metrics = "metrics",
        /// Which keys are hot.
        HotKeys = "hot_keys",
    }
}

/// How it went with one source of one node.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct SourceState {
    pub(crate) source: SourceKind,
    /// The id of the node, or its name if that is not known.
    pub(crate) node: String,
    pub(crate) ok: bool,
    /// It has answered before and fails, or it refuses our token.
    pub(crate) needs_attention: bool,
    /// Why it is not ok. `None` if it was not asked, or if there is no way to it.
    pub(crate) error: Option<String>,
    #[serde(skip)]
    pub(crate) is_own: bool,
    #[serde(skip)]
    pub(crate) cause: Cause,
}

/// Why a source is not ok, as far as that decides what helps.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Cause {
    /// The node counts no hot keys.
    SwitchedOff,
    /// The node wants a token, or another one.
    Token,
    /// The daemon on its host answers, but has no counters to pass on.
    DaemonHasNone,
    #[default]
    Other,
}

/// The sources of all nodes.
#[derive(Default)]
pub(crate) struct Sources(Mutex<HashMap<Key, Known>>);

/// A source, and the name of its node. The name of the node on this host is empty, because `local.url` can change.
type Key = (SourceKind, String);

struct Known {
    state: SourceState,
    /// Whether it has answered since the daemon started.
    has_answered: bool,
    /// How the metrics came the last time.
    way: Option<Way>,
    /// When it was asked, and with which configuration.
    asked: (Instant, u64),
}

/// Why a source gave nothing.
struct Problem {
    message: String,
    cause: Cause,
    /// Whether that needs attention. `None`: if it has answered before.
    needs_attention: Option<bool>,
}

impl Sources {
    /// The metrics of each node that tells them, and when they came by the cluster's clock, Unix milliseconds.
    pub(crate) async fn metrics(&self, context: &Context) -> Vec<(Metrics, i64)> {
        let sources = self.metrics_sources(&context.snapshot);
        let asked = sources.iter().map(async |source| {
            let metrics = self.ask_for_metrics(context, source).await.ok()?;
            Some((metrics, context.snapshot.clock().now_ms()))
        });
        let mut answers: Vec<_> = join_all(asked).await.into_iter().flatten().collect();
        // As long as ids are not known, two sources can lead to the same node.
        answers.sort_by(|(a, _), (b, _)| a.node.cmp(&b.node));
        answers.dedup_by(|(a, _), (b, _)| a.node == b.node);
        answers
    }

    /// The metrics of the node on this host, or why there are none. `None` if they are not configured.
    pub(crate) async fn own_metrics(&self, own: &Own) -> Option<Result<Metrics, String>> {
        Some(self.ask_for_metrics(&own.context(), &MetricsSource::own(&own.snapshot)?).await)
    }

    /// Asks every source. Each result counts as soon as it is there, so the caller need not wait for all.
    pub(crate) async fn check(&self, own: &Own) {
        self.check_those(own, |_| true).await;
    }

    /// Asks the sources that need attention and the metrics of the node on this host, unless that was done a moment ago. Otherwise,
    /// a daemon that stands by would not notice that they fail, or that they work again.
    pub(crate) async fn refresh(&self, own: &Own) {
        let wanted: HashSet<_> = self.wanted(&own.snapshot).into_iter().map(|(key, _)| key).collect();
        // What was taken out of the configuration is forgotten.
        self.known().retain(|key, _| wanted.contains(key));
        let is_due = |key: &Key| {
            let (all, is_own_metrics) = (self.known(), key.0 == SourceKind::Metrics && key.1.is_empty());
            all.get(key).map_or(is_own_metrics, |Known { state, asked: (at, generation), .. }| {
                let is_old = at.elapsed() > REFRESH || *generation != own.snapshot.generation;
                is_old && (is_own_metrics || state.needs_attention)
            })
        };
        self.check_those(own, is_due).await;
    }

    async fn check_those(&self, own: &Own, is_wanted: impl Fn(&Key) -> bool) {
        let (snapshot, context) = (&own.snapshot, own.context());
        let mut sources = self.metrics_sources(snapshot);
        sources.retain(|source| is_wanted(&metrics_key(source)));
        let mut nodes = with_hot_keys(snapshot);
        nodes.retain(|node| is_wanted(&hot_keys_key(snapshot, node)));
        let metrics = sources.iter().map(async |source| drop(self.ask_for_metrics(&context, source).await));
        let full = Context::for_single_nodes(snapshot, own.caller(Role::Full));
        let hot_keys = nodes.iter().map(async |node| {
            // No such route exists, so the node sends no keys, and writes nothing to its audit log.
            let answer = full.ask_one(node, &OwnHotKeys(HotKeysQuery::of_route(u32::MAX.into()))).await;
            let failure = answer.and_then(|keys| keys).err();
            let failure = failure.filter(|failure| failure.code.as_deref() != Some(NO_SNAPSHOT));
            self.note_hot_keys(snapshot, node, failure.as_ref().map(|failure| (failure.reason, &*failure.message)));
        });
        join(join_all(metrics), join_all(hot_keys)).await;
    }

    /// Notes whether a node has told its hot keys. That it is down is not held against them: this is known anyway.
    pub(super) fn note_hot_keys(&self, snapshot: &Snapshot, node: &Arc<Node>, failure: Option<(Reason, &str)>) {
        let outcome = match failure {
            None => Ok(None),
            Some((reason, _)) if reason.reach() != Reach::Answered => return,
            Some((_, message)) if message.contains(HOTKEYS_DISABLED) => Err(Problem {
                message: "the node does not count them".to_owned(),
                cause: Cause::SwitchedOff,
                needs_attention: None,
            }),
            // The text of a node may contain a session that it got from somebody else.
            Some((reason, _)) => Err(Problem {
                message: format!("{reason}; `keyviz-fanout keys` shows what it answers"),
                cause: Cause::Other,
                needs_attention: None,
            }),
        };
        self.note(snapshot, hot_keys_key(snapshot, node), node.id_or_name(), outcome);
    }

    /// The state of each source that the configuration wants, the metrics first.
    pub(crate) fn states(&self, snapshot: &Snapshot) -> Vec<SourceState> {
        let wanted = self.wanted(snapshot);
        let all = self.known();
        let state = |(key, node): (Key, String)| {
            all.get(&key).map_or_else(|| SourceState::unknown(&key, node), |known| known.state.clone())
        };
        wanted.into_iter().map(state).collect()
    }

    /// Each source that the configuration wants, and what its node is called.
    fn wanted(&self, snapshot: &Snapshot) -> Vec<(Key, String)> {
        let metrics = self.metrics_sources(snapshot).into_iter();
        let metrics =
            metrics.map(|source| (metrics_key(&source), source.node.as_deref().map_or(OWN.into(), Node::id_or_name)));
        let hot_keys =
            with_hot_keys(snapshot).into_iter().map(|node| (hot_keys_key(snapshot, &node), node.id_or_name()));
        metrics.chain(hot_keys).collect()
    }

    /// Without `local.source`, the node on this host is also one of the peers. Then it is listed once.
    fn metrics_sources(&self, snapshot: &Snapshot) -> Vec<MetricsSource> {
        let own = self.known().get(&(SourceKind::Metrics, String::new())).map(|known| known.state.node.clone());
        let mut sources = MetricsSource::all(snapshot);
        if sources.first().is_some_and(|first| first.node.is_none()) {
            sources.retain(|source| source.node.as_deref().map(Node::id_or_name) != own || source.is_own);
        }
        sources
    }

    /// Asks in the way that worked the last time. If that fails, asks in all others at once: a firewall may drop some of them.
    async fn ask_for_metrics(&self, context: &Context, source: &MetricsSource) -> Result<Metrics, String> {
        let key = metrics_key(source);
        let (last, known_as) =
            self.known().get(&key).map(|known| (known.way.clone(), known.state.node.clone())).unzip();
        let last = last.flatten();
        let ways = source.ways.iter().filter(|way| matches!(way, Way::Direct(_)) || context.caller.session_is_ours);
        let (first, others): (Vec<_>, Vec<_>) = ways.partition(|way| Some(*way) == last.as_ref());
        let mut failures = Vec::new();
        for ways in [first, others] {
            let ask = |way| async move { (way, source.ask(context, way).await) };
            let mut answers: FuturesUnordered<_> = ways.into_iter().map(ask).collect();
            while let Some((way, answer)) = answers.next().await {
                match answer {
                    Ok(metrics) => {
                        let id = metrics.node.clone().unwrap_or_default();
                        self.note(&context.snapshot, key, id, Ok(Some(way.clone())));
                        return Ok(metrics);
                    }
                    Err(failure) => failures.push((way, failure)),
                }
            }
        }
        failures.sort_by_key(|(way, _)| source.ways.iter().position(|known| known == *way));
        let problem = Problem::of_metrics(&context.snapshot, source, last.as_ref(), &failures);
        let message = problem.message.clone();
        // If this daemon was too busy to ask, nothing is known that was not known before.
        if failures.is_empty() || failures.iter().any(|(_, failure)| failure.reason != Reason::Overload) {
            let node = source.node.as_deref().map(Node::id_or_name).or(known_as).unwrap_or_else(|| OWN.to_owned());
            self.note(&context.snapshot, key, node, Err(problem));
        }
        Err(message)
    }

    /// Remembers the outcome, and logs when a source begins to need attention, when its cause changes, and when that ends.
    fn note(&self, snapshot: &Snapshot, key: Key, node: String, outcome: Result<Option<Way>, Problem>) {
        let mut all = self.known();
        let (before, unknown) = (all.remove(&key), SourceState::unknown(&key, node));
        let logged = before.as_ref().filter(|known| known.state.needs_attention).map(|known| known.state.cause);
        let (has_answered, way) = before.map_or((false, None), |known| (known.has_answered, known.way));
        let (state, way) = match outcome {
            Ok(way) => (SourceState { ok: true, ..unknown }, way),
            Err(Problem { message, cause, needs_attention }) => {
                let needs_attention = needs_attention.unwrap_or(has_answered);
                (
                    SourceState {
                        needs_attention,
                        error: Some(message).filter(|text| !text.is_empty()),
                        cause,
                        ..unknown
                    },
                    way,
                )
            }
        };
        let (what, node) = (key.0.noun(), escape(&state.node));
        match &state.error {
            Some(error) if state.needs_attention && logged != Some(state.cause) => {
                log::warn!("can't read the {what} of {node}: {error}");
            }
            None if logged.is_some() && state.ok => log::info!("{node} tells its {what} again"),
            _ => {}
        }
        let (has_answered, asked) = (has_answered || state.ok, (Instant::now(), snapshot.generation));
        all.insert(key, Known { state, has_answered, way, asked });
    }

    fn known(&self) -> MutexGuard<'_, HashMap<Key, Known>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// What the node on this host is called as long as nothing else is known about it.
const OWN: &str = "the node on this host";

impl SourceKind {
    /// What people call it.
    pub(crate) fn noun(self) -> &'static str {
        match self {
            Self::Metrics => "metrics",
            Self::HotKeys => "hot keys",
        }
    }
}

impl SourceState {
    fn unknown((source, entry): &Key, node: String) -> Self {
        let is_own = entry.is_empty();
        Self { source: *source, node, ok: false, needs_attention: false, error: None, is_own, cause: Cause::Other }
    }
}

impl Problem {
    /// `last` is the way in which the metrics came before.
    fn of_metrics(snapshot: &Snapshot, source: &MetricsSource, last: Option<&Way>, all: &[(&Way, Failure)]) -> Self {
        let is_daemon = |way: &Way| matches!(way, Way::Daemon(_));
        if let Some((way, _)) = all.iter().find(|(way, failure)| !is_daemon(way) && failure.refusal().is_some()) {
            let has_token = snapshot.additions.node_metrics_token_file.is_some();
            let what = if has_token { "refuses the token in" } else { "wants a token, and there is no" };
            let message = format!("{way} {what} node_metrics.token_file");
            return Self { message, cause: Cause::Token, needs_attention: has_token.then_some(true) };
        }
        let has_none = |(way, failure): &(&Way, Failure)| is_daemon(way) && failure.status == Some(404);
        let sentence = |failed: &(&Way, Failure)| match failed {
            (way, _) if has_none(failed) => format!("{way} is older, or has no node_metrics.url"),
            (way, Failure { reason: Reason::Refused, .. }) => format!("{way} refuses the connection"),
            (way, failure) => format!("{way}: {}", failure.said.as_ref().unwrap_or(&failure.message)),
        };
        // Nothing is broken if the configuration has no such way any more, or if the other daemon was replaced by an older one.
        let is_broken =
            source.is_own && !all.is_empty() || all.iter().any(|failed| Some(failed.0) == last && !has_none(failed));
        Self {
            message: all.iter().map(sentence).collect::<Vec<_>>().join("; "),
            cause: if all.iter().any(has_none) { Cause::DaemonHasNone } else { Cause::Other },
            needs_attention: (!is_broken).then_some(false),
        }
    }
}

fn metrics_key(source: &MetricsSource) -> Key {
    let other = source.node.as_ref().filter(|_| !source.is_own);
    (SourceKind::Metrics, other.map(|node| node.name.clone()).unwrap_or_default())
}

fn hot_keys_key(snapshot: &Snapshot, node: &Arc<Node>) -> Key {
    let is_own = snapshot.local.as_ref().is_some_and(|local| Arc::ptr_eq(local, node));
    (SourceKind::HotKeys, if is_own { String::new() } else { node.name.clone() })
}

/// The nodes whose hot keys the configuration wants.
fn with_hot_keys(snapshot: &Snapshot) -> Vec<Arc<Node>> {
    if snapshot.config.history.hot_keys { snapshot.each_once() } else { Vec::new() }
}
