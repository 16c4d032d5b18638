//! The running daemon, for the commands `run`, `demo` and `open`.

use std::{io, net::SocketAddr, path::Path, sync::Arc, time::Duration};

use async_std::{future::timeout, net::TcpListener, stream::StreamExt, task};
use futures_util::{
    FutureExt,
    future::{OptionFuture, join, join_all},
    select_biased,
};
use sd_notify::NotifyState;
use serde::Serialize;
use serde_json::{Value as Json, json};
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};
use signal_hook_async_std::Signals;
use tide::Server;

use super::{
    CONFIG, CommandError, FAILED, Result,
    client::{default_socket, url},
    environment, failed,
    logging::LogLevel,
};
use crate::{
    api::{self, HEALTH_CHECK_PATHS},
    config::beside,
    daemon::{
        Background, Candidate, FollowedFile, Handle, Running, Service, Status, Step, Task, Trigger,
        control::{Command, ControlSocket},
        status_line,
    },
    http::{ServeOptions, serve},
    process_limits,
    text::is_unsafe,
};

/// How often the line in `systemctl status` is updated.
const STATUS_INTERVAL: Duration = Duration::from_secs(5);

/// If an empty blocking task takes longer than this, the process hangs.
const HANG_TIMEOUT: Duration = Duration::from_secs(2);

/// Explains how to use a port that only root may use by default.
const PRIVILEGED_PORT: &str = "; ports below 1024 need a capability: in the systemd unit, set \
                               AmbientCapabilities=CAP_NET_BIND_SERVICE, \
                               CapabilityBoundingSet=CAP_NET_BIND_SERVICE and PrivateUsers=no";

/// Lets this process receive SIGTERM, SIGINT and SIGHUP.
pub(super) fn receive_signals() -> Result<Signals> {
    Signals::new([SIGTERM, SIGINT, SIGHUP]).map_err(|error| failed(format!("receive signals: {error}")))
}

/// A service with open sockets, ready to serve.
pub(super) struct Daemon {
    pub(super) service: Arc<Service>,
    pub(super) address: SocketAddr,
    pub(super) app: Server<Arc<Service>>,
    listener: TcpListener,
    signals: Signals,
    control: Option<ControlSocket>,
    /// The configuration file, and the log level that follows it.
    file: Option<(FollowedFile, Arc<LogLevel>)>,
    background: Background,
}

impl Daemon {
    /// Opens the sockets. Without a `file`, the configuration never changes.
    pub(super) async fn bind(
        candidate: Candidate,
        signals: Signals,
        file: Option<(FollowedFile, Arc<LogLevel>)>,
    ) -> Result<Self> {
        let server = &candidate.loaded.config.server;
        process_limits::raise_limit();
        let control = match &file {
            Some((file, _)) => bind_control(server.control_socket.as_deref(), file.path()).await?,
            None => None,
        };
        let wanted = server.listen;
        let cannot = |error| failed(cannot_listen(wanted, &error));
        let listener = TcpListener::bind(wanted).await.map_err(cannot)?;
        let address = listener.local_addr().map_err(cannot)?;
        let socket = control.as_ref().map(|control| control.path().to_owned());
        let service = Service::builder(candidate).listens_on(address).in_daemon(socket).build();
        let app = api::app(Arc::clone(&service));
        Ok(Self { service, address, app, listener, signals, control, file, background: Background::default() })
    }

    /// Serves until SIGTERM or SIGINT, or until a background task panics. Then it finishes the requests in flight. A
    /// second signal stops the process immediately. Returns the exit code.
    pub(super) async fn serve(self) -> u8 {
        let Self { service, app, listener, signals, control, file, background, .. } = self;
        let (file, level) = file.unzip();
        let tell = announce_steps(Arc::clone(&service), level);
        let mut running = Running::start(Arc::clone(&service), file, background.clone(), tell).await;
        let (handle, reloads) = running.take_reloads().unzip();
        let control_answer = {
            let (service, handle) = (Arc::clone(&service), handle.clone());
            move |command| control_answer(Arc::clone(&service), handle.clone(), command).boxed()
        };
        let tasks = [
            control.map(|control| {
                background.spawn("the control socket", async move { control.serve(control_answer).await })
            }),
            Some(background.spawn("the systemd status", keep_status(Arc::clone(&service)))),
            Some(background.spawn("the systemd watchdog", keep_alive())),
        ];
        let options = serve_options(Arc::clone(&service));
        let end = {
            let background = background.clone();
            async move {
                wait_for_shutdown(signals, handle, background).await;
                // During shutdown, the configuration must not change, and systemd must not be told about reloads.
                OptionFuture::from(reloads.map(Task::stop)).await;
                tell_systemd(&[NotifyState::Stopping]);
                service.drain();
            }
        };
        let finished = serve(listener, app, options, end).await;
        join(running.stop(), join_all(tasks.into_iter().flatten().map(Task::stop))).await;
        log::info!("stopped{}", if finished { "" } else { ", some requests were cancelled" });
        // The daemon needs all of its tasks. After this exit code, systemd restarts it.
        if background.has_crashed() { FAILED } else { 0 }
    }
}

/// What only the daemon does about reloads: it tells systemd, and follows `log.level`.
fn announce_steps(service: Arc<Service>, level: Option<Arc<LogLevel>>) -> impl Fn(Step) + Send + Sync {
    move |step| match step {
        Step::Begins => {
            // Without the time, systemd would ignore the next READY=1.
            let began = NotifyState::monotonic_usec_now().ok();
            tell_systemd(&[NotifyState::Reloading].into_iter().chain(began).collect::<Vec<_>>());
        }
        Step::Applied => level.iter().for_each(|level| level.set(&service.snapshot().config.log.level)),
        Step::Started | Step::Ended => tell_ready(&service),
    }
}

/// If the file names no socket, the daemon opens one where `status` finds it. It can serve without that one.
async fn bind_control(named: Option<&Path>, file: &Path) -> Result<Option<ControlSocket>> {
    if let Some(socket) = named {
        let bound = ControlSocket::bind(&beside(file, socket)).await;
        return bound.map(Some).map_err(|error| {
            let code = if error.is_lasting { CONFIG } else { FAILED };
            CommandError { code, ..failed(error) }
        });
    }
    let Some(socket) = default_socket(file) else { return Ok(None) };
    Ok(ControlSocket::bind(&socket).await.inspect_err(|error| log::info!("{error}")).ok())
}

fn cannot_listen(wanted: SocketAddr, error: &io::Error) -> String {
    let is_privileged = error.kind() == io::ErrorKind::PermissionDenied && (1..1024).contains(&wanted.port());
    let hint = if is_privileged { PRIVILEGED_PORT } else { "" };
    format!("listen on {wanted} (server.listen): {error}{hint}")
}

/// The server calls the result for each connection. So it always uses the current configuration.
fn serve_options(service: Arc<Service>) -> impl Fn() -> ServeOptions + Send + Sync {
    move || ServeOptions {
        always_answered: HEALTH_CHECK_PATHS,
        grace: service.snapshot().config.server.shutdown_grace,
        tls: service.tls(),
        refusal_headers: service.headers(),
        metrics: service.metrics.connections(),
        ..ServeOptions::default()
    }
}

/// Answers a command of the control socket.
async fn control_answer(service: Arc<Service>, handle: Option<Handle>, command: Command) -> Json {
    match (command, handle) {
        (Command::Status, _) => json_of(&Status::now(&service).await),
        (Command::Address, _) => {
            let snapshot = service.snapshot();
            let listen = snapshot.listen.unwrap_or(snapshot.config.server.listen);
            json!({ "url": url(listen, service.tls().is_some()) })
        }
        (Command::Reload | Command::DeleteNow, Some(handle)) => match handle.reload(Trigger::Control).await {
            Ok(report) => match service.with_cut_off(report, command == Command::DeleteNow).await {
                Ok(report) => json_of(&report),
                Err(error) => json!({ "error": error.to_string() }),
            },
            Err(error) => json!({ "error": error }),
        },
        (Command::Reload | Command::DeleteNow, None) => json!({ "error": "this daemon has no file to reload" }),
    }
}

fn json_of(answer: &impl Serialize) -> Json {
    serde_json::to_value(answer).unwrap_or_else(|error| json!({ "error": error.to_string() }))
}

/// Waits for SIGTERM, SIGINT or the panic of a background task. SIGHUP reloads the configuration.
async fn wait_for_shutdown(mut signals: Signals, handle: Option<Handle>, background: Background) {
    loop {
        select_biased! {
            signal = signals.next().fuse() => if signal != Some(SIGHUP) { break },
            () = background.crashed().fuse() => break,
        }
        match handle.clone() {
            // Don't wait for the reload, because the next signal may be SIGTERM.
            Some(handle) => drop(task::spawn(async move { handle.reload(Trigger::Signal).await })),
            None => log::info!("SIGHUP: there is no file to reload"),
        }
    }
    log::info!("stopping after the requests in flight");
    task::spawn(async move {
        while let Some(signal) = signals.next().await {
            if signal != SIGHUP {
                std::process::exit(i32::from(FAILED));
            }
        }
    });
}

/// Tells systemd the state of the daemon (`sd_notify(3)`). If systemd did not start this process, it does nothing.
fn tell_systemd(states: &[NotifyState<'_>]) {
    if environment("NOTIFY_SOCKET").is_some_and(|socket| !socket.is_empty())
        && let Err(error) = sd_notify::notify(states)
    {
        log::warn!("notify systemd: {error}");
    }
}

/// The start or a reload is complete. After a reload, systemd waits for this even if the reload failed.
fn tell_ready(service: &Service) {
    tell_systemd(&[NotifyState::Ready, NotifyState::Status(&one_line(&status_line(service)))]);
}

/// Updates the line that `systemctl status` shows.
async fn keep_status(service: Arc<Service>) {
    loop {
        task::sleep(STATUS_INTERVAL).await;
        tell_systemd(&[NotifyState::Status(&one_line(&status_line(&service)))]);
    }
}

/// Pings the watchdog of systemd, if the unit has one. If the daemon hangs, there are no pings, and systemd restarts it.
async fn keep_alive() {
    // This checks the threads for blocking work. The executor works too, because it polls this function.
    let is_alive = || async { timeout(HANG_TIMEOUT, task::spawn_blocking(|| ())).await.is_ok() };
    if let Some(limit) = sd_notify::watchdog_enabled().filter(|limit| !limit.is_zero()) {
        ping_while(is_alive, limit / 3, || tell_systemd(&[NotifyState::Watchdog])).await;
    }
}

/// Checks `alive` after every `pause`. Calls `ping` if it returns true within that time.
async fn ping_while<F: Future<Output = bool>>(alive: impl Fn() -> F, pause: Duration, ping: impl Fn()) {
    loop {
        if timeout(pause, alive()).await == Ok(true) {
            ping();
        } else {
            log::warn!("this process seems to hang: no progress within {pause:?}; systemd may restart it");
        }
        task::sleep(pause).await;
    }
}

/// Most bytes of a status line.
const STATUS_MAX: usize = 900;

/// Removes line ends and other control characters, because systemd would read a new line as another assignment. Cuts
/// long texts.
fn one_line(text: &str) -> String {
    let line: String = text.trim().chars().map(|c| if is_unsafe(c) { ' ' } else { c }).collect();
    if line.len() <= STATUS_MAX {
        return line;
    }
    let cut = line.floor_char_boundary(STATUS_MAX - '…'.len_utf8());
    format!("{}…", &line[..cut])
}

#[cfg(test)]
mod tests {
    use std::{
        io::{Read, Write},
        net::{TcpListener, TcpStream},
        sync::atomic::{AtomicU32, Ordering},
        thread,
    };

    use super::*;
    use crate::config::{AuthMode, Config};

    fn get(address: SocketAddr, path: &str) -> String {
        let mut client = TcpStream::connect(address).unwrap();
        write!(client, "GET {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n").unwrap();
        let mut answer = String::new();
        client.read_to_string(&mut answer).unwrap();
        answer
    }

    #[test]
    fn if_a_background_task_panics_the_daemon_finishes_its_requests_and_stops_with_an_error() {
        let peer = TcpListener::bind("127.0.0.1:0").unwrap();
        let mut config = Config::default();
        config.server.listen = ([127, 0, 0, 1], 0).into();
        config.auth.mode = AuthMode::None;
        config.fanout.timeout = Duration::from_mins(1);
        config.fanout.peers = vec![peer.local_addr().unwrap().to_string().parse().unwrap()];
        let signals = Signals::new([SIGHUP]).unwrap();
        let daemon = task::block_on(Daemon::bind(config.into(), signals, None)).unwrap();
        let address = daemon.address;

        let request = thread::spawn(move || get(address, "/admin/api/v1/keyviz/matrix"));
        let (crash, crashed) = async_std::channel::bounded::<()>(1);
        let _task = daemon.background.spawn("a test", async move { panic!("{:?}", crashed.recv().await) });
        let node = thread::spawn(move || {
            let call = peer.accept().unwrap();
            drop(crash);
            // During shutdown, the daemon is not ready.
            while !get(address, "/admin/readyz").contains(" 503 ") {
                thread::sleep(Duration::from_millis(10));
            }
            drop(call);
        });
        assert_eq!(task::block_on(daemon.serve()), FAILED);
        node.join().unwrap();
        assert!(request.join().unwrap().contains("no_node_answered"));
    }

    #[test]
    fn the_error_for_a_privileged_port_explains_how_to_allow_it() {
        let message =
            |port, error: i32| cannot_listen(([127, 0, 0, 1], port).into(), &io::Error::from_raw_os_error(error));
        let (denied, taken) = (13, 98);
        assert!(message(80, denied).starts_with("listen on 127.0.0.1:80 (server.listen): Permission denied"));
        assert!(message(80, denied).contains("AmbientCapabilities=CAP_NET_BIND_SERVICE"));
        for other in [message(80, taken), message(8090, denied), message(0, denied)] {
            assert!(!other.contains("CAP_"), "{other}");
        }
    }

    #[test]
    fn a_status_is_one_short_line() {
        assert_eq!(one_line("config.toml:7:\r\u{1b}[31mbad\u{202e}\nREADY=1\n"), "config.toml:7:  [31mbad  READY=1");
        assert_eq!(one_line(&"x".repeat(STATUS_MAX)), "x".repeat(STATUS_MAX));
        for text in ["x".repeat(STATUS_MAX + 1), "é".repeat(STATUS_MAX), "€".repeat(STATUS_MAX)] {
            let line = one_line(&text);
            assert!(line.len() <= STATUS_MAX && line.len() > STATUS_MAX - 6, "{}", line.len());
            assert!(line.strip_suffix('…').is_some_and(|kept| text.starts_with(kept)));
        }
    }

    #[test]
    fn the_watchdog_is_pinged_only_while_the_process_is_alive() {
        let (checks, pings) = (AtomicU32::new(0), AtomicU32::new(0));
        let (done, all_checked) = async_std::channel::bounded(1);
        // The first two checks return true, the third returns false, the fourth hangs, the fifth ends the test.
        let alive = || {
            let check = checks.fetch_add(1, Ordering::Relaxed);
            let done = done.clone();
            async move {
                match check {
                    0 | 1 => true,
                    2 => false,
                    3 => std::future::pending().await,
                    _ => done.send(()).await.is_err(),
                }
            }
        };
        let ping = || {
            pings.fetch_add(1, Ordering::Relaxed);
        };
        let pinging = ping_while(alive, Duration::from_millis(10), ping);
        let watched = futures_util::future::select(Box::pin(pinging), Box::pin(all_checked.recv()));
        task::block_on(timeout(Duration::from_secs(30), watched)).unwrap();
        assert_eq!(pings.into_inner(), 2);
    }
}
