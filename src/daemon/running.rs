//! What runs beside the routes, in the daemon and in a node that embeds this crate: reloads, the search for members, and the
//! recorder.

use std::{panic::AssertUnwindSafe, path::Path, sync::Arc, time::Duration};

use async_lock::OnceCell;
use async_std::{
    channel::{Sender, bounded},
    future::timeout,
    task::{self, JoinHandle},
};
use futures_util::{
    FutureExt,
    future::{join_all, select},
};

use super::{
    reload::{FollowedFile, Handle, Reloader, Step},
    service::{Builder, Service},
};
use crate::config::{Config, OpenError, Surroundings};

/// How long the start waits for the history's disk. After that, answers come from the nodes alone until it is open. systemd ends
/// a start that takes 90 seconds.
const HISTORY_PATIENCE: Duration = Duration::from_secs(30);

/// Starts a service that follows a configuration file, as the daemon does: it applies edits, looks for the members of the cluster,
/// and records the history. Give [`Running::service`] to [`mount`](crate::mount).
///
/// Without a `file`, it is looked for in [the usual places](crate::config::discover). `configure` adds what the node itself
/// provides, such as its [`LocalSource`](crate::LocalSource). This returns when the members are known, or after some seconds if
/// a source of them does not answer.
///
/// The process stays yours: this installs no signal handler and no logger, listens on no socket, and tells systemd nothing.
pub async fn start(file: Option<&Path>, configure: impl FnOnce(Builder) -> Builder) -> Result<Running, OpenError> {
    let builder = configure(Service::builder(Config::default()));
    let (file, surroundings) =
        (file.map(Path::to_owned), Surroundings { rust_log: None, has_nodes: builder.has_nodes() });
    let (file, first) = task::spawn_blocking(move || FollowedFile::open(file.as_deref(), surroundings)).await?;
    Ok(Running::start(builder.beginning_with(first).build(), Some(file), Background::default(), |_| ()).await)
}

/// A service and its background tasks, which end when this is dropped. The routes then go on with the last configuration.
#[must_use = "the background tasks end when this is dropped"]
pub struct Running {
    service: Arc<Service>,
    background: Background,
    reloads: Option<(Handle, Task)>,
    tasks: [Task; 2],
}

impl Running {
    /// Without a `file`, the configuration never changes. `tell` hears about each attempt to reload.
    pub(crate) async fn start(
        service: Arc<Service>,
        file: Option<FollowedFile>,
        background: Background,
        tell: impl Fn(Step) + Send + Sync + 'static,
    ) -> Self {
        // The first answer must show the whole cluster, and what was recorded of it.
        service.first_members().await;
        let ((opened, is_open), recording) = (bounded::<()>(1), Arc::clone(&service));
        let recorder = background.spawn("the recorder", async move {
            recording.open_history().await;
            drop(opened);
            recording.keep_history().await;
        });
        if timeout(HISTORY_PATIENCE, is_open.recv()).await.is_err() {
            log::warn!("history.dir: the history is not open after {HISTORY_PATIENCE:?}; its disk may hang");
        }
        let members = background.spawn("the search for members", Arc::clone(&service).follow_members());
        tell(Step::Started);
        let reloads = file.map(|file| {
            let (reloader, handle) = Reloader::new(Arc::clone(&service), file, tell);
            (handle, background.spawn("the reload task", reloader.run()))
        });
        Self { service, background, reloads, tasks: [recorder, members] }
    }

    /// The service, for [`mount`](crate::mount) or [`app`](crate::app).
    pub fn service(&self) -> Arc<Service> {
        Arc::clone(&self.service)
    }

    /// Waits until a background task panics, which is a bug. The service then misses edits, members or its history.
    pub async fn crashed(&self) {
        self.background.crashed().await;
    }

    /// Ends the background tasks, and waits until they have ended.
    pub async fn stop(self) {
        join_all(self.reloads.map(|(_, task)| task).into_iter().chain(self.tasks).map(Task::stop)).await;
    }

    /// Hands out the reload task, so that it can be asked for reloads and be stopped before the others.
    pub(crate) fn take_reloads(&mut self) -> Option<(Handle, Task)> {
        self.reloads.take()
    }
}

/// Starts background tasks and notices when one panics.
#[derive(Clone, Default)]
pub(crate) struct Background {
    crashed: Arc<OnceCell<()>>,
}

/// A background task. It ends when this is dropped.
pub(crate) struct Task {
    goes_on: Sender<()>,
    ended: JoinHandle<()>,
}

impl Background {
    /// Starts a task. `name` is for the log.
    pub(crate) fn spawn(&self, name: &'static str, work: impl Future<Output = ()> + Send + 'static) -> Task {
        let ((goes_on, stopped), crashed) = (bounded(1), Arc::clone(&self.crashed));
        let work = Box::pin(async move {
            if AssertUnwindSafe(work).catch_unwind().await.is_err() {
                log::error!("{name} crashed because of a bug");
                // It may be set already.
                let _ = crashed.set(()).await;
            }
        });
        Task { goes_on, ended: task::spawn(async move { drop(select(stopped.recv().boxed(), work).await) }) }
    }

    pub(crate) async fn crashed(&self) {
        self.crashed.wait().await;
    }

    pub(crate) fn has_crashed(&self) -> bool {
        self.crashed.is_initialized()
    }
}

impl Task {
    pub(crate) async fn stop(self) {
        drop(self.goes_on);
        self.ended.await;
    }
}
