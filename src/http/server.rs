//! tide over hyper: accepts connections up to a limit, and finishes open requests at shutdown.

use std::{
    future::poll_fn,
    io,
    panic::AssertUnwindSafe,
    pin::pin,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    task::Poll,
    time::{Duration, Instant},
};

use async_std::{
    future::timeout,
    net::{TcpListener, TcpStream},
    task::{self, JoinHandle},
};
use event_listener::{Event, IntoNotification};
use futures_rustls::rustls::ServerConfig;
use futures_util::{
    FutureExt,
    future::{BoxFuture, Shared, join_all, pending},
    select_biased,
    stream::{FuturesUnordered, StreamExt},
};
use prometheus_client::metrics::{counter::Counter, gauge::Gauge};
use socket2::SockRef;
use tide::http;

use super::connection;
use crate::process_limits::CONNECTIONS;

/// Connections that the kernel holds until they are accepted. It drops further ones, and their clients try again only
/// after a second.
const BACKLOG: i32 = 4096;
/// Most connections over the limit at once. Each gets one answer.
const MAX_REFUSED: usize = 64;
/// How long a connection has to be idle before it may be closed for a new one. A client that just connected needs time
/// to send its request.
const MIN_IDLE: Duration = Duration::from_secs(1);
/// Pause after a failed accept. Without it, the loop would spin while there are no file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);
/// How long to wait for cancelled connections. A handler that blocks its thread can't be cancelled.
const CANCEL_TIMEOUT: Duration = Duration::from_secs(1);

type Tasks = FuturesUnordered<JoinHandle<()>>;
/// Resolves once shutdown began.
type Stop = Shared<BoxFuture<'static, ()>>;
type App = Box<dyn Fn(http::Request) -> BoxFuture<'static, http::Result<http::Response>> + Send + Sync>;

/// Limits and identity of a server. It asks for them at each connection, so they can change while it runs.
#[derive(Clone, Debug)]
pub struct ServeOptions {
    /// Most connections open at once. At the limit, the one that is idle longest, and for at least a second, is closed
    /// for a new one. If none is idle, the new one gets a 503.
    pub max_connections: usize,
    /// Paths that are answered to GET and HEAD even over the limit.
    pub always_answered: &'static [&'static str],
    /// Time for a TLS handshake, and then for the head of each request. It limits how long a connection is idle, too.
    pub header_timeout: Duration,
    /// Time that a client may take nothing of its answer.
    pub write_timeout: Duration,
    /// Time for requests in flight once shutdown began.
    pub grace: Duration,
    /// With it, the server speaks HTTPS only, and answers 400 to plain HTTP.
    pub tls: Option<Arc<ServerConfig>>,
    /// Headers (name and value) of answers that don't come from the app, such as a 503 at the limit.
    pub refusal_headers: Vec<(&'static str, String)>,
    /// Where connections are counted. The server takes it once, when it starts.
    pub metrics: Connections,
}

impl Default for ServeOptions {
    fn default() -> Self {
        Self {
            max_connections: CONNECTIONS,
            always_answered: &[],
            header_timeout: Duration::from_secs(10),
            write_timeout: Duration::from_secs(30),
            grace: Duration::from_secs(10),
            tls: None,
            refusal_headers: Vec::new(),
            metrics: Connections::default(),
        }
    }
}

/// Counts the connections of a server. Clones share their values.
#[derive(Clone, Debug, Default)]
pub struct Connections {
    /// Open now.
    pub open: Gauge,
    /// Accepted within the limit.
    pub accepted: Counter,
    /// Refused, because there were too many.
    pub refused: Counter,
    /// Closed for a new connection while they were idle.
    pub evicted: Counter,
    /// Closed because the client did not read its answer.
    pub stalled: Counter,
    /// Failed attempts to accept a connection.
    pub accept_errors: Counter,
}

/// What all connections share.
pub(super) struct Server {
    pub(super) app: App,
    pub(super) options: Box<dyn Fn() -> ServeOptions + Send + Sync>,
    pub(super) metrics: Connections,
    slots: Arc<Slots>,
    /// For connections over the limit. An idle one is closed at once for a new one.
    refused: Arc<Slots>,
    /// When a message about the limit, or about a failed accept, was logged last.
    last_warning: Mutex<Option<Instant>>,
}

/// What a connection may do.
#[derive(Clone)]
pub(super) struct Terms {
    /// Ends the connection after the current answer.
    pub(super) stop: Stop,
    /// Without it, the connection gets one answer.
    pub(super) keep_alive: bool,
    /// The answer is 503, except on paths that are always answered.
    pub(super) over_limit: bool,
}

/// Serves `app` on `listener` until `shutdown` resolves. Then it waits for requests in flight, for at most
/// [`ServeOptions::grace`], and drops the rest. Returns whether all of them finished.
///
/// During that time a new connection gets one answer, so that a readiness probe hears that the server is stopping.
///
/// No client and no failed accept ends it.
pub async fn serve<S>(
    listener: TcpListener,
    app: tide::Server<S>,
    options: impl Fn() -> ServeOptions + Send + Sync + 'static,
    shutdown: impl Future<Output = ()> + Send + 'static,
) -> bool
where
    S: Clone + Send + Sync + 'static,
{
    // If this fails, the backlog is shorter.
    let _ = SockRef::from(&listener).listen(BACKLOG);
    let server = Arc::new(Server::new(app, options));
    let stop = shutdown.boxed().shared();
    let mut open = Tasks::new();
    let terms = Terms { stop: stop.clone(), keep_alive: true, over_limit: false };
    server.accept(&listener, &terms, &mut open, stop).await;

    let grace = (server.options)().grace;
    let mut late = Tasks::new();
    let drained = timeout(grace, async {
        let terms = Terms { stop: pending().boxed().shared(), keep_alive: false, over_limit: false };
        server.accept(&listener, &terms, &mut late, finished(&mut open)).await;
        drop(listener);
        finished(&mut late).await;
    });
    if drained.await.is_ok() {
        return true;
    }
    let cancelled: Vec<_> = open.into_iter().chain(late).map(JoinHandle::cancel).collect();
    let grace = humantime::format_duration(grace);
    log::warn!("{} connections were still busy after {grace} and are dropped", cancelled.len());
    let _ = timeout(CANCEL_TIMEOUT, join_all(cancelled)).await;
    false
}

async fn finished(tasks: &mut Tasks) {
    while tasks.next().await.is_some() {}
}

impl Server {
    fn new<S>(app: tide::Server<S>, options: impl Fn() -> ServeOptions + Send + Sync + 'static) -> Self
    where
        S: Clone + Send + Sync + 'static,
    {
        let respond = move |request| {
            let app = app.clone();
            async move { app.respond(request).await }.boxed()
        };
        let metrics = options().metrics;
        Self {
            app: Box::new(respond),
            slots: Arc::new(Slots { metrics: metrics.clone(), min_idle: MIN_IDLE, close: Event::new() }),
            refused: Arc::default(),
            metrics,
            options: Box::new(options),
            last_warning: Mutex::default(),
        }
    }

    /// Accepts connections until `end`, and adds their tasks to `tasks`.
    async fn accept(
        self: &Arc<Self>,
        listener: &TcpListener,
        terms: &Terms,
        tasks: &mut Tasks,
        end: impl Future<Output = ()>,
    ) {
        let mut end = pin!(end.fuse());
        let mut incoming = listener.incoming().fuse();
        loop {
            select_biased! {
                () = end => return,
                () = tasks.select_next_some() => {}
                accepted = incoming.select_next_some() => match accepted {
                    Ok(socket) => tasks.push(self.admit(socket, terms).await),
                    Err(error) => self.accept_failed(&error).await,
                },
            }
        }
    }

    /// Serves a connection in a task of its own, with all requests or only one answer.
    async fn admit(self: &Arc<Self>, socket: TcpStream, terms: &Terms) -> JoinHandle<()> {
        let max = (self.options)().max_connections;
        if let Some(slot) = self.slots.take(max) {
            self.metrics.accepted.inc();
            return self.spawn(socket, slot, terms.clone());
        }
        self.metrics.refused.inc();
        self.warn(|| format!("{max} connections are busy, further ones are refused"));
        let terms = Terms { keep_alive: false, over_limit: true, ..terms.clone() };
        loop {
            if let Some(slot) = self.refused.take(MAX_REFUSED) {
                return self.spawn(socket, slot, terms);
            }
            // None of them is idle: they are sending their short answers, or have not started yet.
            task::sleep(Duration::from_millis(1)).await;
        }
    }

    fn spawn(self: &Arc<Self>, socket: TcpStream, slot: Slot, terms: Terms) -> JoinHandle<()> {
        let (server, slot) = (Arc::clone(self), Arc::new(slot));
        task::spawn(async move {
            let connection = connection::run(server, socket, Arc::clone(&slot), terms);
            if AssertUnwindSafe(slot.run(connection)).catch_unwind().await.is_err() {
                log::error!("a connection is dropped, because its task panicked");
            }
        })
    }

    async fn accept_failed(&self, error: &io::Error) {
        self.metrics.accept_errors.inc();
        self.warn(|| format!("accept a connection: {error}"));
        // There may be no file descriptor left. An idle connection can give its own.
        self.slots.close_idle();
        task::sleep(ACCEPT_PAUSE).await;
    }

    /// Logs at most one message a second, because a client can cause any number of them.
    fn warn(&self, message: impl FnOnce() -> String) {
        let mut last = self.last_warning.lock().unwrap_or_else(PoisonError::into_inner);
        if last.is_none_or(|last| last.elapsed() >= Duration::from_secs(1)) {
            *last = Some(Instant::now());
            log::warn!("{}", message());
        }
    }
}

/// The slots of a server. The limit is an argument of [`Slots::take`], because it can change.
#[derive(Default)]
pub(super) struct Slots {
    /// How many are in use, and how many connections were closed for others.
    metrics: Connections,
    /// How long a connection has to be idle before it may be closed.
    min_idle: Duration,
    /// Connections that may be closed listen to this. It tells the one that has listened longest.
    close: Event,
}

/// The slot of one connection, free again when it is dropped.
pub(super) struct Slot {
    slots: Arc<Slots>,
    phase: Mutex<Phase>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    /// The client has sent no complete head since then.
    Idle(Instant),
    /// The app makes an answer.
    Answering,
    /// The answer is complete, but not sent to its end.
    Answered,
}

/// Exists until the app's answer is complete.
pub(super) struct Answering(Arc<Slot>);

impl Slots {
    /// Takes a slot if less than `max` are in use, or if an idle connection can be closed.
    pub(super) fn take(self: &Arc<Self>, max: usize) -> Option<Slot> {
        let is_full = usize::try_from(self.metrics.open.get()).is_ok_and(|open| open >= max);
        if is_full && !self.close_idle() {
            return None;
        }
        self.metrics.open.inc();
        Some(Slot { slots: Arc::clone(self), phase: Mutex::new(Phase::Idle(Instant::now())) })
    }

    /// Closes the connection that is idle longest. Returns false if there is none.
    fn close_idle(&self) -> bool {
        self.close.notify(1.additional()) > 0
    }
}

impl Slot {
    /// Runs a connection until it ends, or until it is closed for another.
    async fn run(&self, connection: impl Future<Output = ()>) {
        let mut connection = pin!(connection);
        let (mut phase, mut closed) = (Phase::Answering, None);
        poll_fn(|cx| {
            // First the connection, so that a request that has arrived is read and not lost.
            if connection.as_mut().poll(cx).is_ready() {
                return Poll::Ready(());
            }
            let now = *self.phase();
            if phase != now {
                phase = now;
                // Dropping a listener that was told to close tells the next one instead.
                closed = matches!(phase, Phase::Idle(_)).then(|| self.closed_for_another().boxed());
            }
            closed.as_mut().map_or(Poll::Pending, |closed| closed.poll_unpin(cx))
        })
        .await;
    }

    async fn closed_for_another(&self) {
        task::sleep(self.slots.min_idle).await;
        self.slots.close.listen().await;
        self.slots.metrics.evicted.inc();
    }

    /// A request has come. It is in progress until the returned guard is dropped and the answer is sent.
    pub(super) fn begin(self: &Arc<Self>) -> Answering {
        *self.phase() = Phase::Answering;
        Answering(Arc::clone(self))
    }

    /// Everything that was written is sent.
    pub(super) fn flushed(&self) {
        let mut phase = self.phase();
        if *phase == Phase::Answered {
            *phase = Phase::Idle(Instant::now());
        }
    }

    /// Whether no request is in progress.
    pub(super) fn is_idle(&self) -> bool {
        matches!(*self.phase(), Phase::Idle(_))
    }

    fn phase(&self) -> MutexGuard<'_, Phase> {
        self.phase.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        self.slots.metrics.open.dec();
    }
}

impl Drop for Answering {
    fn drop(&mut self) {
        *self.0.phase() = Phase::Answered;
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use super::*;

    fn take(slots: &Arc<Slots>, max: usize) -> Option<Arc<Slot>> {
        slots.take(max).map(Arc::new)
    }

    /// Whether the connection was closed. `run` is its future, which ends then. This polls it once.
    fn is_closed(run: &mut (impl Future<Output = ()> + Unpin)) -> bool {
        run.now_or_never().is_some()
    }

    #[test]
    fn the_connection_that_is_idle_longest_is_closed() {
        let slots = Arc::default();
        let [first, second] = [(); 2].map(|()| take(&slots, 2).unwrap());
        let [mut first_run, mut second_run] = [&first, &second].map(|slot| Box::pin(slot.run(pending())));
        assert!(!is_closed(&mut first_run) && !is_closed(&mut second_run));
        // The first gets a request and answers it, so the second is idle longer.
        drop(first.begin());
        first.flushed();
        assert!(!is_closed(&mut first_run));
        let _new = take(&slots, 2).unwrap();
        assert!(!is_closed(&mut first_run) && is_closed(&mut second_run));
    }

    #[test]
    fn if_a_request_arrives_at_the_last_moment_another_idle_connection_is_closed() {
        let slots = Arc::default();
        let [late, idle] = [(); 2].map(|()| take(&slots, 2).unwrap());
        let mut begun = None;
        let mut polls = 0;
        let request_on_second_poll = poll_fn(|_| {
            polls += 1;
            begun = (polls == 2).then(|| late.begin());
            Poll::Pending
        });
        let [mut idle_run, mut late_run] =
            [idle.run(pending()).boxed_local(), late.run(request_on_second_poll).boxed_local()];
        assert!(!is_closed(&mut late_run) && !is_closed(&mut idle_run));
        let _new = take(&slots, 2).unwrap();
        assert!(!is_closed(&mut late_run) && is_closed(&mut idle_run));
    }

    #[test]
    fn a_busy_connection_is_never_closed_for_a_new_one() {
        let slots = Arc::default();
        let busy = take(&slots, 1).unwrap();
        let _answering = busy.begin();
        let mut run = Box::pin(busy.run(pending()));
        assert!(!is_closed(&mut run));
        assert!(take(&slots, 1).is_none());
    }
}
