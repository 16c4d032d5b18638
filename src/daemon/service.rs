//! The running service. A new configuration replaces the old one in a single step.

use std::{
    collections::BTreeSet,
    net::SocketAddr,
    path::{Path, PathBuf},
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};

use arc_swap::ArcSwap;
use async_std::{future::timeout, task};
use futures_util::future::join;
use jiff::Timestamp;

use super::{
    configuration::{Active, Attempt, Candidate, Counts, Trigger, Verdict},
    in_use::{Host, Program},
    matrices::Matrices,
};
use crate::{
    config::{Change, NamedFiles, Pending, Problem, changes, over_running},
    http::rustls::ServerConfig,
    metrics::Metrics,
    nodes::{Membership, Nodes, Snapshot},
    questions::{Local, LocalSource, selected_nodes},
    recorder::{MIN_PAUSE, Recorder},
    replication::Needs,
    session::Attempts,
};

/// How often members are looked for while nothing happens.
const MEMBERS_PERIOD: Duration = Duration::from_secs(30);
/// How long the start waits for the members: enough with the default `fanout.timeout`. With a long one and a source that hangs,
/// systemd would end the start.
const FIRST_MEMBERS: Duration = Duration::from_secs(7);
/// The shortest pause between two searches, even if nodes fail all the time.
const MEMBERS_PAUSE: Duration = Duration::from_secs(1);

/// Everything that the HTTP API needs: the nodes, the configuration in use, and the metrics.
pub struct Service {
    pub(crate) nodes: Arc<Nodes>,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) sign_ins: Attempts,
    pub(super) matrices: Matrices,
    pub(super) recorder: Recorder,
    pub(super) started_at: Timestamp,
    pub(super) host: Host,
    active: ArcSwap<Active>,
    /// Held while the configuration in use is read, changed and replaced. So two changes at the same time don't overwrite
    /// each other.
    change_lock: Mutex<()>,
    draining: AtomicBool,
}

/// What changed when a configuration was applied.
#[derive(Debug)]
pub struct Applied {
    /// The number of this configuration. The first one has 1.
    pub generation: u64,
    /// Keys whose value changed.
    pub changes: Vec<Change>,
    /// Keys that name the same file as before, but its content changed.
    pub contents: Vec<&'static str>,
    /// Edited keys that need a restart to take effect.
    pub pending: Vec<Pending>,
}

impl Service {
    /// Builds a service with its first configuration. This is a [`Candidate`] from a file, or a
    /// [`Config`](crate::Config) made in code.
    pub fn builder(first: impl Into<Candidate>) -> Builder {
        Builder { nodes: Nodes::default(), first: first.into(), host: Host::default() }
    }

    /// Replaces the configuration in use by `candidate`. If there is an error, nothing changes.
    ///
    /// Requests in flight keep the old configuration. Keys that need a restart keep their old value. The known state of
    /// a peer is kept if the peer stays in the list.
    ///
    /// This also takes the newest list of peers from [`Membership`].
    pub fn apply(&self, candidate: impl Into<Candidate>) -> Result<Applied, Vec<Problem>> {
        let candidate = candidate.into();
        self.attempt(Trigger::Control, candidate.sha256(), Ok(candidate))
    }

    /// Applies the file with this hash, or notes why there is no `candidate`.
    pub(super) fn attempt(
        &self,
        trigger: Trigger,
        sha256: Option<String>,
        candidate: Result<Candidate, Vec<Problem>>,
    ) -> Result<Applied, Vec<Problem>> {
        let outcome = self.change(|active| {
            let outcome = candidate.and_then(|candidate| self.activate(candidate, active));
            let verdict = if outcome.is_ok() { Verdict::Applied } else { Verdict::Rejected };
            let errors = outcome.as_ref().err().cloned().unwrap_or_default();
            active.note((trigger, verdict), sha256, errors, &self.metrics);
            outcome
        });
        // The new configuration may name other sources of members.
        self.nodes.members_may_have_changed.notify(usize::MAX);
        outcome
    }

    fn activate(&self, mut candidate: Candidate, active: &mut Active) -> Result<Applied, Vec<Problem>> {
        candidate.read_files(active.candidate.path())?;
        let (loaded, pending) = over_running(candidate.loaded, &active.candidate.loaded)?;
        let candidate = Candidate { loaded, ..candidate };
        let applied = Applied {
            generation: active.snapshot.generation + 1,
            changes: changes(&active.candidate.loaded, &candidate.loaded),
            contents: active.candidate.files.differing(&candidate.files),
            pending: pending.clone(),
        };
        active.pending = pending;
        self.install(candidate, active);
        Ok(applied)
    }

    /// After a refused attempt, gives the configuration in use the `newer` contents of its files: a token or a certificate must
    /// not expire because of a mistake elsewhere. Returns the keys whose file is renewed. The attempt stays refused, and also
    /// lists the files that are `unreadable` or can't be used.
    pub(super) fn renew(&self, trigger: Trigger, newer: &NamedFiles, unreadable: Vec<Problem>) -> Vec<&'static str> {
        self.change(|active| {
            let (candidate, unusable) = active.candidate.renewed(newer);
            let errors = &mut Arc::make_mut(&mut active.last_attempt).errors;
            let mut known: BTreeSet<_> = errors.iter().map(|known| known.key.clone()).collect();
            let more = unreadable.into_iter().chain(unusable).filter(|problem| known.insert(problem.key.clone()));
            // Their lines would be those of the file as it was.
            errors.extend(more.map(|Problem { key, message, .. }| Problem::of_file(format!("{key}: {message}"))));
            let renewed = active.candidate.files.differing(&candidate.files);
            if !renewed.is_empty() {
                self.install(candidate, active);
                active.counts.applied += 1;
                self.metrics.reloaded(trigger.as_str(), Verdict::Applied.as_str());
            }
            renewed
        })
    }

    /// Makes `candidate` the next generation.
    fn install(&self, candidate: Candidate, active: &mut Active) {
        active.snapshot = snapshot(&self.nodes, active.snapshot.generation + 1, &candidate, Some(&active.snapshot));
        active.candidate = Arc::new(candidate);
        active.loaded_at = Timestamp::now();
        active.announce(&self.metrics);
    }

    pub(super) fn change<T>(&self, change: impl FnOnce(&mut Active) -> T) -> T {
        let _lock = self.change_lock.lock().unwrap_or_else(PoisonError::into_inner);
        let mut active = Active::clone(&self.active.load());
        let result = change(&mut active);
        self.active.store(Arc::new(active));
        result
    }

    /// The configuration in use.
    pub(crate) fn active(&self) -> Arc<Active> {
        self.active.load_full()
    }

    /// The configuration and the nodes that requests use now.
    pub fn snapshot(&self) -> Arc<Snapshot> {
        Arc::clone(&self.active.load().snapshot)
    }

    /// The server's TLS configuration. `None` if it speaks plain HTTP.
    pub(crate) fn tls(&self) -> Option<Arc<ServerConfig>> {
        self.active().candidate.materials.identity.as_ref().map(|identity| Arc::clone(&identity.config))
    }

    /// Headers of every answer, as name and value.
    pub fn headers(&self) -> Vec<(&'static str, String)> {
        self.active().headers(self.nodes.instance())
    }

    /// Lets `/admin/readyz` say that the process is shutting down.
    pub fn drain(&self) {
        self.draining.store(true, Ordering::Relaxed);
    }

    pub(crate) fn is_draining(&self) -> bool {
        self.draining.load(Ordering::Relaxed)
    }

    /// Finds out who the members of the cluster are now. Takes some seconds if a source does not answer.
    ///
    /// A change is applied like a new configuration: requests in flight keep their nodes, and the known state of a peer
    /// is kept if the peer stays.
    pub async fn refresh_members(&self) {
        self.nodes.refresh_members(&self.snapshot().config).await;
        self.change(|active| {
            let before = &active.snapshot;
            let after = snapshot(&self.nodes, before.generation, &active.candidate, Some(before));
            if !before.peers.iter().map(Arc::as_ptr).eq(after.peers.iter().map(Arc::as_ptr)) {
                log::info!("the list of peers changed:{}", difference(before, &after));
                self.metrics.keep_nodes(after.all().map(|node| node.name.as_str()));
                active.snapshot = after;
            }
        });
        let active = self.active();
        if active.candidate.materials.sessions.is_some() {
            // Keeps the metric `unlisted_members` up to date while nobody uses the
            // page. If other daemons record, the node on this host is enough: otherwise, each node would be asked by all daemons.
            let mut context = active.own().context();
            if self.recorder.recording().stands_by {
                context.snapshot = context.snapshot.select_unidentified();
            }
            context.ask_for_ids().await;
        }
    }

    /// Begins [`Service::refresh_members`], and waits for it only as long as a start may be delayed.
    pub(crate) async fn first_members(self: &Arc<Self>) {
        let service = Arc::clone(self);
        let _ = timeout(FIRST_MEMBERS, task::spawn(async move { service.refresh_members().await })).await;
    }

    /// Calls [`Service::refresh_members`] every 30 seconds, and soon after a node became unreachable or the configuration
    /// changed. Runs until it is dropped.
    pub async fn follow_members(self: Arc<Self>) {
        let mut changed = self.nodes.members_may_have_changed.listen();
        loop {
            let _ = timeout(MEMBERS_PERIOD, changed).await;
            // Listen again before the search, so that a change during the search is not missed.
            changed = self.nodes.members_may_have_changed.listen();
            self.refresh_members().await;
            task::sleep(MEMBERS_PAUSE).await;
        }
    }

    /// How much time the history covers, milliseconds. `None` if this daemon does not record, or not what the `query` wants. If the
    /// query names a node, another daemon asks, and this one answers also if it only could record: if both recorders are lost, the
    /// two that replace them must be known at once. Otherwise, all others would start.
    pub(crate) fn recorded_ms(&self, query: &str) -> Option<i64> {
        let snapshot = self.snapshot();
        let nodes = selected_nodes(query);
        let is_ours = nodes.is_empty() || nodes.iter().any(|address| snapshot.has_node_at(address));
        let has_all = Needs::parse(query).is_some_and(|needs| Needs::of(&snapshot).covers(&needs));
        let recorded_ms = if nodes.is_empty() { self.recorder.recorded_ms() } else { self.recorder.covered_ms() };
        recorded_ms.filter(|_| is_ours && has_all)
    }

    /// Opens the history that the configuration names, and closes the one before.
    pub async fn open_history(&self) {
        let active = self.active();
        self.recorder.open(active.history_folder(), &active.snapshot).await;
    }

    /// Whether there is a history for a daemon whose `query` names one of our nodes.
    pub(crate) fn has_history_for(&self, query: &str) -> bool {
        let snapshot = self.snapshot();
        self.recorder.history().is_some() && selected_nodes(query).iter().any(|address| snapshot.has_node_at(address))
    }

    /// Records until it is dropped.
    pub async fn keep_history(self: Arc<Self>) {
        self.open_history().await;
        // Daemons that are started together should not all ask the nodes for everything.
        let _ = timeout(self.snapshot().timeout(), self.find_recorders()).await;
        // A search takes long if other daemons can't be reached.
        let search = async {
            loop {
                let (generation, next) = self.find_recorders().await;
                self.wait(generation, next).await;
            }
        };
        let record = async {
            loop {
                let active = self.active();
                self.recorder.open(active.history_folder(), &active.snapshot).await;
                let next = self.recorder.record(&active.own()).await;
                self.wait(active.snapshot.generation, next).await;
            }
        };
        // Not between two recordings, because a source that hangs would delay the next one.
        let refresh = async {
            loop {
                let active = self.active();
                self.recorder.sources.refresh(&active.own()).await;
                self.wait(active.snapshot.generation, Instant::now() + 10 * MIN_PAUSE).await;
            }
        };
        join(join(search, record), refresh).await;
    }

    /// One round of the recorder, for a replay and for the past of the demo.
    pub(crate) async fn record_once(&self) {
        self.recorder.record(&self.active().own()).await;
    }

    async fn find_recorders(&self) -> (u64, Instant) {
        let active = self.active();
        (active.snapshot.generation, self.recorder.find_others(&active.own()).await)
    }

    /// Waits until `next`, or until there is a new configuration: it may correct an error, or name another folder.
    async fn wait(&self, generation: u64, next: Instant) {
        while self.snapshot().generation == generation
            && let Some(rest) = next.checked_duration_since(Instant::now())
        {
            task::sleep(rest.min(MIN_PAUSE)).await;
        }
    }
}

/// Everything that requests need under the configuration of `candidate`.
fn snapshot(nodes: &Arc<Nodes>, generation: u64, candidate: &Candidate, before: Option<&Snapshot>) -> Arc<Snapshot> {
    let Candidate { loaded, materials, .. } = candidate;
    let additions = (loaded.additions.clone(), materials.for_metrics.clone());
    let config = Arc::new(loaded.config.clone());
    Arc::new(nodes.snapshot_with(generation, config, additions, materials.trust.clone(), before))
}

/// Who joined and who left: ` +10.0.0.4:8080 -10.0.0.2:8080`.
fn difference(before: &Snapshot, after: &Snapshot) -> String {
    /// A cluster can have a thousand members.
    const NAMED: usize = 8;
    let names = |snapshot: &Snapshot| snapshot.peers.iter().map(|peer| peer.name.clone()).collect::<BTreeSet<_>>();
    let (before, after) = (names(before), names(after));
    let joined = after.difference(&before).map(|name| format!(" +{name}"));
    let mut all: Vec<_> = joined.chain(before.difference(&after).map(|name| format!(" -{name}"))).collect();
    if all.len() > NAMED {
        let more = all.len() - NAMED;
        all.truncate(NAMED);
        all.push(format!(" and {more} more"));
    }
    all.concat()
}

/// Builds a [`Service`].
#[must_use]
pub struct Builder {
    nodes: Nodes,
    first: Candidate,
    host: Host,
}

impl Builder {
    /// For a node in this process: takes the local matrix from `source`, not from `local.url`.
    pub fn local(self, source: impl LocalSource) -> Self {
        Self { nodes: self.nodes.with_in_process(Local(source)), host: Host { has_node: true, ..self.host }, ..self }
    }

    /// Calls nodes with `client`. Tests use this to avoid sockets.
    pub fn client(self, client: surf::Client) -> Self {
        Self { nodes: self.nodes.with_client(client), ..self }
    }

    /// Takes the list of peers from `membership`, not from the configuration.
    pub fn membership(self, membership: impl Membership + 'static) -> Self {
        Self { nodes: self.nodes.with_membership(membership), host: Host { has_peers: true, ..self.host }, ..self }
    }

    /// The address that the server listens on. It helps to find this process in the list of peers if `server.listen`
    /// has port 0.
    pub fn listens_on(self, address: SocketAddr) -> Self {
        self.nodes.listens_on(address);
        self
    }

    /// The service runs in the daemon, which follows `[server]` and `[log]`.
    pub(crate) fn in_daemon(self, control_socket: Option<PathBuf>) -> Self {
        Self { host: Host { program: Program::Daemon(control_socket), ..self.host }, ..self }
    }

    /// Whether there is somebody to ask even if the configuration names nobody.
    pub(super) fn has_nodes(&self) -> bool {
        self.host.has_node || self.host.has_peers
    }

    pub(super) fn beginning_with(self, first: Candidate) -> Self {
        Self { first, ..self }
    }

    /// Builds the service. If a configuration made in code names a file that can't be used, this is logged, and the
    /// service works without that file. For example, without the signing key it accepts no session.
    pub fn build(self) -> Arc<Service> {
        let Self { nodes, first: mut candidate, host } = self;
        for problem in candidate.read_files(Path::new("")).err().into_iter().flatten() {
            log::error!("{}: {}", problem.key, problem.message);
        }
        let (nodes, metrics, now) = (Arc::new(nodes), Arc::new(Metrics::default()), Timestamp::now());
        let start =
            Attempt { at: now, trigger: Trigger::Start, ok: true, sha256: candidate.sha256(), errors: Vec::new() };
        let active = Active {
            snapshot: snapshot(&nodes, 1, &candidate, None),
            candidate: Arc::new(candidate),
            loaded_at: now,
            pending: Vec::new(),
            last_attempt: Arc::new(start),
            counts: Counts { applied: 1, ..Counts::default() },
            watching: None,
        };
        active.announce(&metrics);
        metrics.reloaded(Trigger::Start.as_str(), Verdict::Applied.as_str());
        metrics.last_attempt(true, now.as_second());
        Arc::new(Service {
            matrices: Matrices::new(Arc::clone(&metrics)),
            nodes,
            metrics,
            sign_ins: Attempts::default(),
            recorder: Recorder::default(),
            started_at: now,
            host,
            active: ArcSwap::from_pointee(active),
            change_lock: Mutex::default(),
            draining: AtomicBool::new(false),
        })
    }
}
