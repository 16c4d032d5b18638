//! The state of this process: for `keyviz-fanout status`, `systemctl status` and `/admin/api/v1/keyviz/config`.

use std::{
    collections::BTreeMap,
    fmt::{self, Write},
    sync::Arc,
    time::Duration,
};

use async_std::future::timeout;
use futures_util::future::{join, join_all, join4};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{
    configuration::{Active, Attempt, Counts},
    drift::{self, OtherHost},
    hints::{Checked, Hint},
    in_use,
    peer_view::PeerView,
    service::Service,
    watch::Watching,
};
use crate::{
    config::{Adjusted, Origin, Pending, SharedSettings, Source},
    matrix::Series,
    metrics::{Current, Format, Naming},
    nodes::{MemberSource, Role},
    query::Assessment,
    questions::lacks_labels,
    recorder::{Recording, SourceState},
    signals::Subject,
};

/// How long `/metrics` waits for the node on this host. Prometheus gives up after ten seconds.
const OWN_NODE_TIMEOUT: Duration = Duration::from_secs(3);

/// What `keyviz-fanout status` prints.
#[derive(Serialize, Deserialize)]
pub struct Status {
    pub(crate) version: String,
    pub(crate) pid: u32,
    instance: String,
    started_at: Timestamp,
    pub(crate) uptime_s: u64,
    /// The address that the server listens on.
    pub(crate) listen: String,
    pub(crate) draining: bool,
    /// The node on this host, if no peer is known to be that node.
    pub(crate) local: Option<PeerView>,
    /// Ids of members of the cluster that are not asked.
    #[serde(default)]
    pub(crate) unlisted: Vec<String>,
    /// `None` without a history: then nobody watches the traffic.
    #[serde(default)]
    pub(crate) traffic: Option<Traffic>,
    /// Which nodes tell their metrics and their hot keys. Earlier daemons don't tell.
    #[serde(default)]
    pub(crate) sources: Vec<SourceState>,
    /// What could be better. Earlier daemons don't tell.
    #[serde(default)]
    pub(crate) hints: Vec<Hint>,
    /// The daemons of other hosts whose settings could be compared with ours.
    #[serde(default)]
    other_hosts: Vec<OtherHost>,
    #[serde(flatten)]
    pub(crate) running: Introspection,
}

/// What the daemon noticed in the traffic when it last looked.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Traffic {
    /// How many warnings last.
    pub(crate) warnings: usize,
    /// Whether the newest window has writes of users.
    pub(crate) has_writes: bool,
    /// Whether one of the warnings is about a node. Earlier daemons don't tell.
    #[serde(default)]
    pub(crate) names_a_node: bool,
}

impl From<&Assessment> for Traffic {
    fn from(findings: &Assessment) -> Self {
        let writes = findings.hottest.iter().find(|hottest| hottest.series == Series::Writes);
        Self {
            warnings: findings.incidents().filter(|finding| finding.is_urgent()).count(),
            // Without a complete window, nobody knows.
            has_writes: writes.is_none_or(|hottest| hottest.rate > 0.0),
            names_a_node: findings
                .incidents()
                .any(|it| it.is_urgent() && matches!(it.subject, Some(Subject::Node { .. }))),
        }
    }
}

impl Status {
    /// For the answer of an earlier version, which did not check its nodes: takes the result of the last request to each.
    pub(crate) fn with_last_results(mut self) -> Self {
        for node in self.local.iter_mut().chain(&mut self.running.peers) {
            let failed = node.last_error.as_ref().map(|error| error.at);
            node.answers = (node.last_success.is_some() || failed.is_some()).then(|| node.last_success > failed);
        }
        self
    }
}

/// The answer of `/admin/api/v1/keyviz/config`. `keyviz-fanout status` prints most of it too.
#[derive(Serialize, Deserialize)]
pub(crate) struct Introspection {
    /// The number of the configuration in use. It starts at 1 and grows with each applied edit.
    pub(crate) generation: u64,
    /// The file. `None` if the configuration was made in code.
    pub(crate) source: Option<Source>,
    pub(crate) loaded_at: Timestamp,
    pub(crate) last_attempt: Arc<Attempt>,
    pub(crate) counts: Counts,
    #[serde(skip_deserializing)]
    effective: Value,
    #[serde(skip_deserializing)]
    origins: BTreeMap<&'static str, Origin>,
    /// The keys whose value in use is not the configured one.
    #[serde(default)]
    pub(crate) adjusted: Vec<Adjusted>,
    /// The hash of the settings that should be equal on all hosts.
    #[serde(default)]
    shared_hash: String,
    pub(crate) pending_restart: Vec<Pending>,
    /// `None` if there is no file to watch.
    pub(crate) watch: Option<Arc<Watching>>,
    pub(crate) peers: Vec<PeerView>,
    /// Where members were looked for, and what was found.
    #[serde(default)]
    pub(crate) membership: Vec<MemberSource>,
    /// How recording goes.
    #[serde(default)]
    pub(crate) history: Recording,
}

impl Status {
    /// The state at this moment. It first checks every node, because the last request to them may be hours old.
    pub(crate) async fn now(service: &Service) -> Self {
        if service.is_draining() {
            return Self::of_this_host(service).await;
        }
        let (mut status, other_hosts) =
            join(Self::of_this_host(service), drift::compare_with_others(&service.snapshot())).await;
        status.hints.extend(drift::hints(&other_hosts));
        Self { other_hosts, ..status }
    }

    async fn of_this_host(service: &Service) -> Self {
        let active = service.active();
        let snapshot = &active.snapshot;
        let (mut running, mut local) = Introspection::with_local(service, &active);
        let (mut found, mut has_no_labels) = (service.recorder.findings(), false);
        // A daemon that is ending has no time for this.
        if !service.is_draining() {
            let own = active.own();
            let context = own.context();
            context.ask_for_ids().await;
            let checks = join_all(running.peers.iter_mut().chain(&mut local).map(|node| node.check(&context)));
            let findings = timeout(context.deadline.remaining(), Box::pin(service.recorder.findings_now(&own)));
            // Of a source that takes longer, the result before is shown.
            let sources = timeout(context.deadline.remaining(), Box::pin(service.recorder.sources.check(&own)));
            let (_, now, _, labels) = join4(checks, findings, sources, lacks_labels(&context)).await;
            (found, has_no_labels) = (now.unwrap_or(found), labels);
        }
        let (nodes, sources) =
            (local.iter().chain(&running.peers).collect(), service.recorder.sources.states(snapshot));
        let checked = Checked {
            active: &active,
            nodes,
            recording: &running.history,
            sources: &sources,
            lacks_labels: has_no_labels,
        };
        let hints = checked.hints();
        Self {
            version: env!("CARGO_PKG_VERSION").into(),
            pid: std::process::id(),
            instance: service.nodes.instance().to_owned(),
            started_at: service.started_at,
            uptime_s: Timestamp::now().duration_since(service.started_at).as_secs().unsigned_abs(),
            listen: snapshot.listen.unwrap_or(snapshot.config.server.listen).to_string(),
            draining: service.is_draining(),
            local,
            unlisted: snapshot.unlisted(),
            traffic: found.map(|found| Traffic::from(&*found)),
            sources,
            hints,
            other_hosts: Vec::new(),
            running,
        }
    }
}

impl Introspection {
    /// Also returns the node on this host, if no peer is known to be that node. So the node is always in exactly one of
    /// the two results.
    pub(super) fn with_local(service: &Service, active: &Active) -> (Self, Option<PeerView>) {
        let (snapshot, candidate) = (&active.snapshot, &active.candidate);
        // Ask this first. Otherwise it could become true after the roles were read, and these would be outdated.
        let is_settled = snapshot.is_settled();
        let own = snapshot.local.as_ref();
        // If an entry is the local node, it is called as `local`. So the state is there.
        let asked = |peer, role| own.filter(|_| role == Role::Own).unwrap_or(peer);
        let peers = snapshot.listed().map(|(peer, is)| PeerView::new(peer, asked(peer, is.role), is.role, is.why));
        let peers: Vec<_> = peers.collect();
        let local = own.filter(|_| peers.iter().all(|peer| peer.role != Role::Own)).map(|local| {
            let known = if is_settled { "is it" } else { "is known to be it yet" };
            PeerView::new(local, local, Role::Own, format!("no entry of fanout.peers {known}"))
        });
        let (effective, adjusted) = in_use::values(active, &service.host);
        let introspection = Self {
            generation: snapshot.generation,
            source: candidate.source.clone(),
            loaded_at: active.loaded_at,
            last_attempt: Arc::clone(&active.last_attempt),
            counts: active.counts,
            effective,
            adjusted,
            shared_hash: format!("{:012x}", SharedSettings::of(&snapshot.config).hash()),
            origins: candidate.loaded.origins.clone(),
            pending_restart: active.pending.clone(),
            watch: active.watching.clone(),
            peers,
            membership: snapshot.member_sources(),
            history: service.recorder.recording(),
        };
        (introspection, local)
    }
}

/// One line for `systemctl status`: the generation, the state of the peers, and why the last edit is not in use.
pub(crate) fn status_line(service: &Service) -> String {
    let active = service.active();
    let (snapshot, last) = (&active.snapshot, &active.last_attempt);
    let mut line = format!("generation {}, {}", snapshot.generation, peers(&active));
    if let Some(reason) = snapshot.local.as_ref().and_then(|local| local.state.get().failing) {
        let _ = write!(line, "; the node on this host fails ({reason})");
    }
    if !active.pending.is_empty() {
        let keys: Vec<_> = active.pending.iter().map(|pending| &*pending.key).collect();
        let _ = write!(line, "; waits for a restart: {}", keys.join(", "));
    }
    if let Some(error) = service.recorder.recording().error {
        let _ = write!(line, "; nothing is recorded: {error}");
    }
    if service.recorder.history().is_some_and(|history| !history.is_checked()) {
        line += "; checks the history for damage";
    }
    if let Some(path) = active.watching.as_ref().and_then(|watching| watching.lost.first()) {
        let _ = write!(line, "; edits of {path} don't arrive");
    }
    if !last.ok {
        let path = active.candidate.path().display().to_string();
        let first = last.errors.first().map_or_else(String::new, |error| error.in_file(&path));
        let _ = write!(line, "; last edit REFUSED: {first}");
        if last.errors.len() > 1 {
            let _ = write!(line, " (and {} more)", last.errors.len() - 1);
        }
    }
    line
}

/// How many peers answered the last time, and how many members the cluster has. If there are no peers, says why.
fn peers(active: &Active) -> String {
    let snapshot = &active.snapshot;
    let states: Vec<_> = snapshot.others().iter().map(|peer| peer.state.get()).collect();
    let sources = snapshot.member_sources();
    if states.is_empty() {
        return no_peers(active, &sources);
    }
    let found = sources.iter().filter(|source| source.at.is_some());
    let found: String = found.map(|found| format!(", {} members by {}", found.members.len(), found.source)).collect();
    let all = states.len();
    let ok = states.iter().filter(|state| state.is_ok()).count();
    let peers = if all == 1 { "peer" } else { "peers" };
    let answered = match states.iter().filter(|state| state.is_unasked()).count() {
        0 => format!("{ok} of {all} {peers} ok"),
        unasked if unasked == all => format!("{all} {peers}, none asked yet"),
        unasked => format!("{ok} of {all} {peers} ok, {unasked} not asked yet"),
    };
    answered + &found
}

fn no_peers(active: &Active, sources: &[MemberSource]) -> String {
    let source = active.candidate.source.as_ref();
    let file = source.map_or_else(|| "the configuration".to_owned(), |source| source.path.display().to_string());
    match sources.iter().find(|source| !source.ok).or(sources.first()) {
        Some(MemberSource { source, error: Some(error), .. }) => {
            format!(
                "no other nodes found ({source}: {error}): start the node on this host, or correct membership.raft or \
                 fanout.peers in {file}"
            )
        }
        Some(MemberSource { members, .. }) if members.len() == 1 => {
            "the node on this host is the only member of the cluster".into()
        }
        Some(MemberSource { source, members, .. }) => format!(
            "{source} lists {} members, but all have the same admin address: correct membership.admin_url in {file}",
            members.len()
        ),
        None => format!("no peers yet: name them in fanout.peers of {file}"),
    }
}

impl Service {
    /// The metrics of this process as text.
    pub(crate) async fn render_metrics(&self, active: &Active, format: Format) -> Result<String, fmt::Error> {
        let snapshot = &active.snapshot;
        let (requests, calls) = (&snapshot.limits.requests, &snapshot.limits.calls);
        let mut numbers = vec![
            ("fanouts_waiting", "Requests that wait until they may ask the nodes", requests.waiting()),
            ("calls_in_flight", "Calls to nodes that run", calls.running()),
            ("calls_waiting", "Calls to nodes that wait until others have ended", calls.waiting()),
        ];
        let lost = active.watching.as_ref().map_or(0, |watching| watching.lost.len() as u64);
        let shared_hash = SharedSettings::of(&snapshot.config).hash();
        numbers.extend([
            ("config_lost_mounts", "Mounted files and folders that were replaced, so that no edit reaches them", lost),
            ("config_shared_hash", "Hash of the settings that should be equal on all hosts", shared_hash),
        ]);
        // This is asked now, so that it is true also if nobody has asked for a long time. Peers have a breaker for this.
        if let Some(is_up) = snapshot.is_local_up(OWN_NODE_TIMEOUT).await {
            numbers.push(("own_node_up", "1 if the node on this host answers, 0 if not", is_up.into()));
        }
        let Recording { dir, size, from_unix_ms, last_write, error, .. } = self.recorder.recording();
        if dir.is_some() {
            let oldest = from_unix_ms.map_or(0, |ms| ms.div_euclid(1000).unsigned_abs());
            let written = last_write.map_or(0, |at| at.as_second().unsigned_abs());
            let help = "When the nodes' windows were recorded the last time";
            numbers.extend([
                ("history_size_bytes", "Size of the history on disk", size),
                ("history_oldest_timestamp_seconds", "The oldest column of the history", oldest),
                ("history_last_write_timestamp_seconds", help, written),
                ("history_failing", "1 if the last attempt to record failed", error.is_some().into()),
            ]);
        }
        let breakers = snapshot.listed().map(|(peer, _)| (peer.name.clone(), peer.state.get().breaker.is_open()));
        let (user_keys, public_url) = (snapshot.additions.metrics_user_keys, snapshot.additions.public_url.clone());
        let current = Current {
            breakers: breakers.collect(),
            usage: snapshot.limits.usage(),
            sources: snapshot.member_sources(),
            unlisted: snapshot.unlisted().len(),
            numbers,
            node_sources: self.recorder.sources.states(snapshot),
            findings: self.recorder.findings(),
            naming: Naming { user_keys, public_url },
        };
        self.metrics.render(format, &current)
    }
}
