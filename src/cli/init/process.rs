//! Finds the node among the processes of this host, and reads files as the node sees them.
//!
//! This runs as root, and any user can start a process with the arguments of a node. Such a process would decide which files are
//! copied, and where sessions are sent. So a process counts only if root has started it and it owns its admin port, or if the
//! user names it.

use std::{
    fs::{self, File},
    io::{self, Read},
    net::{IpAddr, SocketAddr},
    os::fd::{AsFd, AsRawFd},
    path::{Path, PathBuf},
};

use rustix::{
    fs::{Mode, OFlags, ResolveFlags, openat2},
    io::Errno,
};

use super::flags::{Address, Flags};
use crate::text::escape;

/// Most processes that a message lists.
const LISTED_MAX: usize = 10;

/// What `init` advises if there is no node.
pub(super) const WITHOUT_NODE: &str =
    "On a host without a node, list the nodes in fanout.peers instead: see keyviz-fanout.toml(5).";

/// A process with the arguments of a node.
pub(super) struct Process {
    pub(super) pid: u32,
    pub(super) flags: Flags,
    /// `/proc/PID`. Everything is read through this handle, which stays with the process even if another one gets its number.
    folder: File,
}

/// The process that the user has named. `proc` is `/proc`.
pub(super) fn named(proc: &Path, pid: u32) -> Result<Process, String> {
    let process = Process::open(proc, pid).map_err(|error| match error.kind() {
        io::ErrorKind::NotFound => format!("there is no process {pid}"),
        _ => format!("process {pid} can't be read: {error}"),
    })?;
    if !process.flags.are_of_a_node() {
        return Err(format!(
            "process {pid} has no --raftId, so it is not a node; for a container, `docker inspect --format '{{{{.State.Pid}}}}' \
             elastickv` prints the number"
        ));
    }
    Ok(process)
}

/// The nodes of this host with their admin addresses, and why other processes are ignored.
type Found = (Vec<(Process, Address)>, Vec<String>);

pub(super) fn all(proc: &Path) -> Result<Found, String> {
    let entries = fs::read_dir(proc).map_err(|error| format!("read {}: {error}", proc.display()))?;
    let mut pids: Vec<u32> = entries.flatten().filter_map(|entry| entry.file_name().to_str()?.parse().ok()).collect();
    pids.sort_unstable();
    let listeners = listeners_of_root(proc);
    let (mut nodes, mut ignored) = (Vec::new(), Vec::new());
    // Processes may end while we look.
    for process in pids.into_iter().filter_map(|pid| Process::open(proc, pid).ok()) {
        match process.flags.are_of_a_node().then(|| process.verify(&listeners)) {
            Some(Ok(admin)) => nodes.push((process, admin)),
            Some(Err(why)) => ignored.push(format!("\n  process {} is ignored: it {why}", process.pid)),
            None => {}
        }
    }
    Ok((nodes, ignored))
}

/// The only node of this host. The error says how to go on.
pub(super) fn find(proc: &Path) -> Result<Process, String> {
    let (mut nodes, mut ignored) = all(proc)?;
    if nodes.len() > 1 {
        let line = |(node, admin): &(Process, Address)| format!("\n  --pid {}: {} at {admin}", node.pid, node.name());
        let lines: String = nodes.iter().map(line).collect();
        return Err(format!("{} nodes run on this host; choose one, and it finds the others:{lines}", nodes.len()));
    }
    ignored.truncate(LISTED_MAX);
    nodes.pop().map(|(node, _)| node).ok_or_else(|| {
        format!(
            "no elastickv node was found on this host{}\nStart the node, or name its process with --pid if you know that it is \
             yours. {WITHOUT_NODE}",
            ignored.concat()
        )
    })
}

impl Process {
    fn open(proc: &Path, pid: u32) -> io::Result<Self> {
        let folder = File::open(proc.join(pid.to_string()))?;
        let flags = Flags::parse(&fs::read(path_of(&folder).join("cmdline"))?);
        Ok(Self { pid, flags, folder })
    }

    /// Such as `node n1`.
    pub(super) fn name(&self) -> String {
        self.flags.get("raftId").map_or_else(|| "a node".into(), |id| format!("node {}", escape(id)))
    }

    fn path(&self, name: &str) -> PathBuf {
        path_of(&self.folder).join(name)
    }

    /// The admin address, or why this process can't be trusted.
    fn verify(&self, listeners: &[Listener]) -> Result<Address, String> {
        // The first id is the real one. Any user gets the effective id 0 by starting a program such as `passwd`.
        let status = fs::read(self.path("status")).map_err(unreadable)?;
        let status = String::from_utf8_lossy(&status);
        let user = status.lines().find_map(|line| line.strip_prefix("Uid:")?.split_whitespace().next());
        if user != Some("0") {
            return Err(format!("belongs to user {}, not to root", user.unwrap_or("?")));
        }
        let admin = self.flags.admin()?;
        let open = fs::read_dir(self.path("fd")).map_err(unreadable)?;
        let open: Vec<_> = open.flatten().filter_map(|file| fs::read_link(file.path()).ok()).collect();
        if listeners.iter().any(|listener| listener.is_at(&admin) && open.contains(&listener.link)) {
            return Ok(admin);
        }
        Err(format!("does not listen on {admin} (--adminListen) in this host's network"))
    }

    /// A variable of the environment that the process was started with. `None` if it is missing or blank.
    pub(super) fn variable(&self, name: &str) -> Result<Option<String>, String> {
        let all =
            fs::read(self.path("environ")).map_err(|error| format!("process {} {}", self.pid, unreadable(error)))?;
        let all = String::from_utf8_lossy(&all);
        let value = all.split('\0').find_map(|pair| pair.strip_prefix(name)?.strip_prefix('='));
        Ok(value.map(str::trim).filter(|value| !value.is_empty()).map(str::to_owned))
    }

    /// Reads a regular file of at most `max` bytes. Neither `..` nor a link leads out of the root folder of the process.
    pub(super) fn read(&self, path: &Path, max: u64) -> io::Result<Vec<u8>> {
        let root = File::open(self.path("root"))?;
        let path = if path.is_absolute() { path.to_owned() } else { self.working_folder()?.join(path) };
        // With `PATH`, the file is not really opened yet. A pipe would block, and a device might act.
        let inside = ResolveFlags::IN_ROOT | ResolveFlags::NO_MAGICLINKS;
        let found = openat2(&root, path, OFlags::PATH | OFlags::CLOEXEC, Mode::empty(), inside);
        let found = File::from(found.map_err(|error| match error {
            Errno::NOENT => io::Error::other("there is no such file inside the node's root folder"),
            Errno::NOSYS => io::Error::other("this needs Linux 5.6 or later"),
            other => other.into(),
        })?);
        let about = found.metadata()?;
        if !about.is_file() || !(0..=max).contains(&about.len()) {
            return Err(io::Error::other(format!("it is not a regular file of at most {max} bytes")));
        }
        let mut bytes = Vec::new();
        // Files such as `/proc/kmsg` look regular and empty, but never end.
        File::open(path_of(&found))?.take(about.len()).read_to_end(&mut bytes)?;
        Ok(bytes)
    }

    /// As the process would write it. The kernel shows it below the root folder if that was changed with `chroot`.
    fn working_folder(&self) -> io::Result<PathBuf> {
        let (root, folder) = (fs::read_link(self.path("root"))?, fs::read_link(self.path("cwd"))?);
        let inside =
            folder.strip_prefix(root).map_err(|_| io::Error::other("the node works outside its root folder"))?;
        Ok(inside.to_owned())
    }
}

/// A path that leads to this very file.
fn path_of(file: &impl AsFd) -> PathBuf {
    format!("/proc/self/fd/{}", file.as_fd().as_raw_fd()).into()
}

#[expect(clippy::needless_pass_by_value, reason = "it is an argument of `map_err`")]
fn unreadable(error: io::Error) -> String {
    match error.kind() {
        io::ErrorKind::PermissionDenied => "can't be read by you; run this with sudo".into(),
        _ => format!("can't be read: {error}"),
    }
}

/// A TCP socket that accepts connections.
struct Listener {
    address: SocketAddr,
    /// What the link in `/proc/PID/fd` says.
    link: PathBuf,
}

/// The listeners in our own network namespace: in another one, anybody can have any port. They must also be made by root, because
/// a user can hand a socket to a program that makes root its real user, such as `su`.
fn listeners_of_root(proc: &Path) -> Vec<Listener> {
    const LISTENS: &str = "0A";
    let listener = |line: &str| {
        let fields: Vec<_> = line.split_whitespace().collect();
        let [_, local, _, LISTENS, _, _, _, "0", _, inode, ..] = fields[..] else { return None };
        Some(Listener { address: socket_address(local)?, link: format!("socket:[{inode}]").into() })
    };
    // Without IPv6, there is no second file.
    let tables = ["net/tcp", "net/tcp6"].map(|table| fs::read_to_string(proc.join(table)).unwrap_or_default());
    tables.iter().flat_map(|table| table.lines()).filter_map(listener).collect()
}

/// The kernel writes `0100007F:1F90`: the address in words of four bytes, each in the byte order of the machine.
fn socket_address(text: &str) -> Option<SocketAddr> {
    let (ip, port) = text.split_once(':')?;
    let word = |at| Some(u32::from_str_radix(ip.get(at..at + 8)?, 16).ok()?.to_ne_bytes());
    let bytes = (0..ip.len()).step_by(8).map(word).collect::<Option<Vec<_>>>()?.concat();
    let ip =
        <[u8; 4]>::try_from(&bytes[..]).map(IpAddr::from).or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from));
    Some(SocketAddr::new(ip.ok()?.to_canonical(), u16::from_str_radix(port, 16).ok()?))
}

impl Listener {
    fn is_at(&self, address: &Address) -> bool {
        // For `0.0.0.0`, a node listens on `::`. What a name means inside its container is not known here.
        let is_same = |ip: IpAddr| ip == self.address.ip() || ip.is_unspecified() && self.address.ip().is_unspecified();
        self.address.port() == address.port && address.ip().is_none_or(is_same)
    }
}

#[cfg(test)]
mod tests;
