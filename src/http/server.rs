//! tide over hyper: accepts connections up to a limit, and finishes open requests at shutdown.

use std::{
    io,
    panic::AssertUnwindSafe,
    pin::pin,
    sync::{Arc, Mutex, PoisonError},
    time::{Duration, Instant},
};

use async_std::{
    future::timeout,
    net::{TcpListener, TcpStream},
    task::{self, JoinHandle},
};
use futures_util::{
    FutureExt,
    future::{join_all, pending},
    select_biased,
    stream::{FuturesUnordered, StreamExt},
};
use socket2::SockRef;

use super::{
    connection::{self, Handler, Terms},
    options::ServeOptions,
    slots::{Slot, Slots},
};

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

struct Server {
    handler: Arc<Handler>,
    slots: Arc<Slots>,
    /// For connections over the limit. An idle one is closed at once for a new one.
    refused: Arc<Slots>,
    /// When a message about the limit, or about a failed accept, was logged last.
    last_warning: Mutex<Option<Instant>>,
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
    let server = Server::new(app, options);
    let stop = shutdown.boxed().shared();
    let mut open = Tasks::new();
    let terms = Terms { stop: stop.clone(), keep_alive: true, over_limit: false };
    server.accept(&listener, &terms, &mut open, stop).await;

    let grace = (server.handler.options)().grace;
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
            slots: Arc::new(Slots::new(metrics.clone(), MIN_IDLE)),
            refused: Arc::default(),
            handler: Arc::new(Handler { app: Box::new(respond), options: Box::new(options), metrics }),
            last_warning: Mutex::default(),
        }
    }

    /// Accepts connections until `end`, and adds their tasks to `tasks`.
    async fn accept(&self, listener: &TcpListener, terms: &Terms, tasks: &mut Tasks, end: impl Future<Output = ()>) {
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
    async fn admit(&self, socket: TcpStream, terms: &Terms) -> JoinHandle<()> {
        let max = (self.handler.options)().max_connections;
        if let Some(slot) = self.slots.take(max) {
            self.handler.metrics.accepted.inc();
            return self.spawn(socket, slot, terms.clone());
        }
        self.handler.metrics.refused.inc();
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

    fn spawn(&self, socket: TcpStream, slot: Slot, terms: Terms) -> JoinHandle<()> {
        let (handler, slot) = (Arc::clone(&self.handler), Arc::new(slot));
        task::spawn(async move {
            let connection = connection::run(handler, socket, Arc::clone(&slot), terms);
            if AssertUnwindSafe(slot.run(connection)).catch_unwind().await.is_err() {
                log::error!("a connection is dropped, because its task panicked");
            }
        })
    }

    async fn accept_failed(&self, error: &io::Error) {
        self.handler.metrics.accept_errors.inc();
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
