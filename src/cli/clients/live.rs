//! Watches the client ports: starts tcpdump, and pipes its output to a parser without rights. This process never sees a packet.
//!
//! Both children begin as this program, so that they can ask the kernel to end them with their parent. The standard library has no
//! safe way to do that between `fork` and `exec`.

use std::{
    env,
    io::{self, BufRead, BufReader, IsTerminal, Read, Write},
    net::SocketAddr,
    os::unix::process::CommandExt,
    path::PathBuf,
    process::{self, Child, Command, Stdio},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    thread,
    time::{Duration, Instant, SystemTime},
};

use rustix::process::{Pid, Signal, kill_process};
use serde::{Deserialize, Serialize};
use signal_hook::{consts::SIGINT, flag};

use super::confine;
use crate::{
    cli::{Result, failed},
    clients::{self, Options, Report},
    text::escape,
};

pub(super) const NEEDS_ROOT: &str =
    "watching the node's ports needs root: run this with sudo. With --read FILE, it needs no rights";

/// Tells a child its [`Part`]. It is no option, because a rule of sudo that allows this command must not hand out raw packets.
const PART: &str = "KEYVIZ_FANOUT_PART";

/// The kernel hands packets to tcpdump in blocks, at the latest after a second. Those of the last block would be lost without
/// this wait. `--immediate-mode` needs none, but has room for only a hundred packets in the same memory.
const LAST_BLOCK: Duration = Duration::from_millis(1200);

/// The kernel's buffer in KiB. The default of 2 MiB overflows with a few large values.
const BUFFER: &str = "32768";

const TICK: Duration = Duration::from_millis(100);

#[derive(Serialize, Deserialize)]
enum Part {
    Capture(Vec<SocketAddr>),
    Parse(Options),
}

/// `None` unless [`watch`] has started this process.
pub(super) fn play_part() -> Option<Result> {
    let (parent, part): (u32, Part) = serde_json::from_str(&env::var(PART).ok()?).ok()?;
    Some(match part {
        Part::Capture(servers) => Err(failed(become_tcpdump(&servers, parent))),
        Part::Parse(options) => parse(&options, parent),
    })
}

/// Returns only if it fails.
fn become_tcpdump(servers: &[SocketAddr], parent: u32) -> io::Error {
    let Some(tcpdump) = tcpdump() else { return io::ErrorKind::NotFound.into() };
    if let Err(error) = confine::end_with(parent) {
        return error;
    }
    // With -w, tcpdump copies packets without looking into them. As another user, it would not end with the parent.
    let options = ["-i", "any", "-p", "-n", "-B", BUFFER, "-Z", "root", "-w", "-"];
    Command::new(tcpdump).args(options).arg(filter(servers)).env_remove(PART).exec()
}

fn parse(options: &Options, parent: u32) -> Result {
    let confined = confine::give_up_rights().and_then(|()| confine::end_with(parent));
    confined.map_err(|error| failed(format!("the parser can't give up its rights: {error}")))?;
    let report = clients::count(io::stdin().lock(), options);
    let report = report.map_err(|error| failed(format!("can't read the output of tcpdump: {error}")))?;
    io::stdout().write_all(&serde_json::to_vec(&report).map_err(failed)?)?;
    Ok(0)
}

/// Folders that are relative to the current one are left out, because root would run what anybody has put there.
fn tcpdump() -> Option<PathBuf> {
    let path = env::var_os("PATH").unwrap_or_else(|| "/usr/bin:/usr/sbin".into());
    env::split_paths(&path)
        .filter(|folder| folder.is_absolute())
        .map(|folder| folder.join("tcpdump"))
        .find(|file| file.is_file())
}

/// What a follower sends to the leader's ports does not match: it is from another port, and to another address.
fn filter(servers: &[SocketAddr]) -> String {
    let both_ways = |server: &SocketAddr| {
        ["dst", "src"].map(|way| format!("({way} host {} and tcp {way} port {})", server.ip(), server.port()))
    };
    servers.iter().flat_map(both_ways).collect::<Vec<_>>().join(" or ")
}

/// Watches for so long, or until Ctrl-C.
pub(super) fn watch(mut options: Options, time: Duration) -> Result<Report> {
    if tcpdump().is_none() {
        return Err(failed("this needs tcpdump, which is not in PATH; on Debian and Ubuntu: sudo apt install tcpdump"));
    }
    let mut capture = Running::start(&Part::Capture(options.servers.clone()), Stdio::null())?;
    let (Some(packets), Some(messages)) = (capture.0.stdout.take(), capture.0.stderr.take()) else {
        return Err(failed("tcpdump has no pipes"));
    };
    let mut messages = BufReader::new(messages);
    wait_until_it_listens(&mut messages)?;
    let began = Instant::now();
    options.until = SystemTime::UNIX_EPOCH.elapsed().ok().map(|now| now + time);
    let mut parser = Running::start(&Part::Parse(options), packets.into())?;
    let is_complete = wait(&mut capture, began, time + LAST_BLOCK)?;
    let (watched, has_ended) = (began.elapsed().min(time), capture.interrupt());

    let (result, said) = (all_of(parser.0.stdout.take()), all_of(Some(messages)));
    let mut report: Report = serde_json::from_str(&result).map_err(|_| {
        let parser = in_one_line(all_of(parser.0.stderr.take()).trim_start_matches("keyviz-fanout: "));
        failed(format!("the parser has ended without a result: {parser}\ntcpdump said: {}", in_one_line(&said)))
    })?;
    let too_early = || failed(format!("tcpdump has ended too early: {}", in_one_line(&said)));
    report.unread.dropped_packets = dropped_packets(&said).filter(|_| !has_ended).ok_or_else(too_early)?;
    // After Ctrl-C, the last block is missing. The packets tell how much of that time was seen.
    let surely_seen = if is_complete { watched } else { watched.saturating_sub(LAST_BLOCK) };
    report.seconds = report.seconds.max(surely_seen.as_secs_f64()).min(watched.as_secs_f64());
    Ok(report)
}

/// Empty if it can't be read, which the caller notices as a missing result.
fn all_of(pipe: Option<impl Read>) -> String {
    pipe.and_then(|pipe| io::read_to_string(pipe).ok()).unwrap_or_default()
}

fn wait_until_it_listens(messages: &mut impl BufRead) -> Result<()> {
    let mut said = String::new();
    while messages.read_line(&mut said).map_err(failed)? > 0 {
        if said.contains("listening on") {
            return Ok(());
        }
    }
    let is_refused = said.contains("permission") || said.contains("not permitted");
    let advice = match (is_refused, rustix::process::geteuid().is_root()) {
        (true, false) => return Err(failed(NEEDS_ROOT)),
        (true, true) => "; in a container, it needs the capability NET_RAW",
        (false, _) => "",
    };
    Err(failed(format!("tcpdump does not start: {}{advice}", in_one_line(&said))))
}

/// Shows the progress on a terminal. Returns whether the whole time has passed. A second Ctrl-C ends the program.
fn wait(capture: &mut Running, began: Instant, time: Duration) -> Result<bool> {
    let is_stopped = Arc::new(AtomicBool::new(false));
    flag::register_conditional_default(SIGINT, is_stopped.clone()).map_err(failed)?;
    flag::register(SIGINT, is_stopped.clone()).map_err(failed)?;
    let show = |text: &str| {
        if io::stderr().is_terminal() {
            let _only_progress = write!(io::stderr(), "\r{text}\u{1b}[K");
        }
    };
    while let Some(left) = time.checked_sub(began.elapsed())
        && !is_stopped.load(Ordering::Relaxed)
        && !capture.has_ended()
    {
        let seconds = left.saturating_sub(LAST_BLOCK).as_secs_f64().ceil();
        show(&if seconds > 0.0 {
            format!("Watching the clients, {seconds} s left. Ctrl-C stops early.")
        } else {
            "Counting.".into()
        });
        thread::sleep(TICK.min(left));
    }
    show("");
    Ok(began.elapsed() >= time)
}

/// Reads the statistics that tcpdump prints at its end, such as `3 packets dropped by kernel`. `None` if there are none.
fn dropped_packets(said: &str) -> Option<u64> {
    let counts = said
        .lines()
        .filter(|line| line.contains(" dropped by "))
        .filter_map(|line| line.split(' ').next()?.parse().ok());
    counts.reduce(u64::saturating_add)
}

fn in_one_line(said: &str) -> String {
    let line = said.split_whitespace().collect::<Vec<_>>().join(" ");
    if line.is_empty() { "no reason was given".into() } else { escape(&line).into_owned() }
}

/// A child, which is killed when this is dropped.
struct Running(Child);

impl Running {
    fn start(part: &Part, input: Stdio) -> Result<Self> {
        let part = serde_json::to_string(&(process::id(), part)).map_err(failed)?;
        // This path leads to the running program even if an upgrade has replaced its file.
        let mut command = Command::new("/proc/self/exe");
        command.arg0("keyviz-fanout").arg("clients").env_clear().env(PART, part);
        command.envs(env::var_os("PATH").map(|path| ("PATH", path)));
        // It gets no handle of the terminal, and in a group of its own no Ctrl-C.
        command.stdin(input).stdout(Stdio::piped()).stderr(Stdio::piped()).process_group(0);
        command.spawn().map(Self).map_err(|error| failed(format!("can't start a child process: {error}")))
    }

    fn has_ended(&mut self) -> bool {
        !matches!(self.0.try_wait(), Ok(None))
    }

    /// Tells it to end. Returns whether it had ended before.
    fn interrupt(&mut self) -> bool {
        self.has_ended() || kill_process(Pid::from_child(&self.0), Signal::TERM).is_err()
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let _may_have_ended = self.0.kill().and_then(|()| self.0.wait());
    }
}
