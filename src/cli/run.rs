//! The commands that start a daemon: `run` with the configuration file, `demo` with a simulated cluster, and `open` with a
//! saved incident.

use std::{
    env,
    fs::{self, DirBuilder, File},
    io::{self, Write},
    net::SocketAddr,
    os::unix::fs::DirBuilderExt,
    path::{Path, PathBuf},
    time::Duration,
};

use async_std::task;

use super::{
    CONFIG, CommandError, Result,
    args::{DemoArgs, OpenArgs},
    environment, failed, logging, misused,
    serve::{Daemon, receive_signals},
    view::text::{clock, date},
};
use crate::{
    api::show_saved,
    config::{AdminUrl, AuthMode, Config, Loaded, Local, NotAnAddress, OpenError, PeerEntry, Surroundings},
    daemon::FollowedFile,
    demo::{Cluster, METRICS_PATH, Options},
    incident::Incident,
};

/// `keyviz-fanout run`
pub(super) fn run(config: Option<&Path>) -> Result {
    // Do this first. Before it, a SIGHUP would stop the process.
    let signals = receive_signals()?;
    let (file, candidate) = FollowedFile::open(config, Surroundings::of_daemon(&environment))?;
    let level = logging::start(&candidate.loaded.config.log.level);
    logging::warn_of_invalid_rust_log();
    task::block_on(async {
        let path = file.path().display().to_string();
        let daemon = Daemon::bind(candidate, signals, Some((file, level))).await?;
        let peers = daemon.service.snapshot().peers.len();
        let scheme = if daemon.service.tls().is_some() { "https" } else { "http" };
        log::info!("listening on {scheme}://{}, fanout.peers: {peers}, configuration: {path}", daemon.address);
        Ok(daemon.serve().await)
    })
}

/// The message lists all problems of the configuration.
impl From<OpenError> for CommandError {
    fn from(error: OpenError) -> Self {
        // With the other exit codes, systemd would not try again.
        let is_timeout = error.is_timeout();
        let OpenError::Invalid { origin, problems } = error else {
            return if is_timeout { failed(error) } else { misused(error) };
        };
        let lines: Vec<_> = problems.iter().map(|problem| problem.in_file(&origin.path)).collect();
        if is_timeout {
            return failed(lines.join("\n"));
        }
        Self { code: CONFIG, message: format!("{} is not valid\n{}", origin.path.display(), lines.join("\n")) }
    }
}

/// `keyviz-fanout open`
pub(super) fn open(args: &OpenArgs) -> Result {
    let file = args.file.display();
    let opened = File::open(&args.file).map_err(|error| misused(format!("{file}: {error}")))?;
    let incident = Incident::read(&opened).map_err(|error| misused(format!("{file}: {error}")))?;
    log_warnings();
    let signals = receive_signals()?;
    task::block_on(async {
        let mut daemon = Daemon::bind(without_sign_in(args.listen).into(), signals, None).await?;
        let mut out = io::stdout().lock();
        writeln!(out, "A saved incident: {}", times(&incident))?;
        writeln!(out, "Open   http://{}/admin/keyviz/#range=all", daemon.address)?;
        writeln!(out, "Ctrl-C stops it.")?;
        out.flush()?;
        drop(out);
        show_saved(&mut daemon.app, incident);
        Ok(daemon.serve().await)
    })
}

pub(super) fn times(incident: &Incident) -> String {
    let time = |unix_ms| format!("{} {}", date(unix_ms), clock(unix_ms));
    match incident.times() {
        Some((first, last)) => format!("{} to {} UTC", time(first), time(last)),
        None => "no traffic".to_owned(),
    }
}

/// Requests need no session, so everybody who can connect to the port can read. By default, only this host can.
fn without_sign_in(listen: SocketAddr) -> Config {
    let mut config = Config::default();
    config.server.listen = listen;
    config.server.allow_insecure = true;
    config.auth.mode = AuthMode::None;
    config
}

/// What these commands print is for people, so the log has only what matters to them.
fn log_warnings() {
    logging::start(&env::var("RUST_LOG").unwrap_or_else(|_| "warn".into()));
}

/// `keyviz-fanout demo`
pub(super) fn demo(args: &DemoArgs) -> Result {
    log_warnings();
    let signals = receive_signals()?;
    let options = Options { nodes: args.nodes.into(), seed: args.seed, ..Options::default() };
    let start = if args.one_range { Cluster::with_one_range } else { Cluster::start };
    let cluster = start(options).map_err(|error| failed(format!("start a node: {error}")))?;
    let folder = TemporaryFolder::new().map_err(|error| failed(format!("make a folder: {error}")))?;
    let mut loaded = Loaded::from(config_of_demo(args, &cluster, &folder).map_err(failed)?);
    let host = if args.one_range { "{host}" } else { "127.0.0.1" };
    loaded.additions.node_metrics_url =
        cluster.addresses().first().map(|node| AdminUrl(format!("http://{host}:{}{METRICS_PATH}", node.port())));
    task::block_on(async {
        let daemon = Daemon::bind(loaded.into(), signals, None).await?;
        if args.one_range {
            writeln!(io::stderr(), "Recording the last minutes…")?;
            daemon.service.open_history().await;
            cluster.play_past(async || daemon.service.record_once().await).await;
        }
        print_welcome(&format!("http://{}", daemon.address), &cluster)?;
        Ok(daemon.serve().await)
    })
}

/// The first simulated node is the one on this host, and the others are its peers.
fn config_of_demo(args: &DemoArgs, cluster: &Cluster, folder: &TemporaryFolder) -> Result<Config, NotAnAddress> {
    let mut nodes = cluster.addresses().into_iter().map(|address| address.to_string().parse::<PeerEntry>());
    let mut config = without_sign_in(args.listen);
    config.local = nodes.next().transpose()?.map_or_else(Local::default, |node| Local::at(node.url));
    config.fanout.peers = nodes.collect::<Result<_, _>>()?;
    config.history.dir = Some(folder.0.clone());
    // The daemon reads all of it once a minute.
    config.history.keep = Duration::from_hours(3);
    Ok(config)
}

/// Keeps the history until the demo ends.
struct TemporaryFolder(PathBuf);

impl TemporaryFolder {
    fn new() -> io::Result<Self> {
        let path = env::temp_dir().join(format!("keyviz-fanout-demo-{}", uuid::Uuid::new_v4().simple()));
        DirBuilder::new().mode(0o700).create(&path)?;
        Ok(Self(path))
    }
}

impl Drop for TemporaryFolder {
    fn drop(&mut self) {
        let _deleted = fs::remove_dir_all(&self.0);
    }
}

fn print_welcome(url: &str, cluster: &Cluster) -> io::Result<()> {
    let nodes: Vec<String> = cluster.addresses().iter().map(ToString::to_string).collect();
    let program = program();
    let mut out = io::stdout().lock();
    write!(
        out,
        "A simulated cluster of {} nodes: {}
Something is wrong with its traffic. Find out what:

Open   {url}/admin/keyviz/
Try    {program} findings --url {url}
       {program} top --url {url}

Later, a node is down for 20 seconds from time to time.
Ctrl-C stops the demo.
",
        nodes.len(),
        nodes.join(" ")
    )?;
    out.flush()
}

/// The name that the user started this program with, quoted for a shell if needed.
fn program() -> String {
    let started_as = env::args_os().next().unwrap_or_default();
    let program = started_as.to_string_lossy();
    let is_plain = program.chars().all(|c| c.is_alphanumeric() || "/._-".contains(c));
    if is_plain { program.into_owned() } else { format!("'{}'", program.replace('\'', r"'\''")) }
}
