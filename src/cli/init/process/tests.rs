//! These use a folder that looks like `/proc`, so that they need no root.

use std::{io::Write, os::unix::fs::symlink};

use rustix::fs::{CWD, FileType, mknodat};
use tempfile::TempDir;

use super::*;

const NODE: &str = "/app --raftId n1 --adminEnabled --adminListen 0.0.0.0:8080 --metricsToken canary";
const ROOT: &str = "0\t0\t0\t0";

struct Host(TempDir);

impl Host {
    fn new() -> Self {
        let host = Self(tempfile::tempdir().unwrap());
        fs::create_dir_all(host.proc().join("net")).unwrap();
        fs::create_dir_all(host.container().join("etc")).unwrap();
        host
    }

    fn proc(&self) -> PathBuf {
        self.0.path().join("proc")
    }

    fn container(&self) -> PathBuf {
        self.0.path().join("container")
    }

    /// A process that has the socket with this number open. `users` are its real, effective, saved and file system ids.
    fn start(&self, pid: u32, users: &str, command: &str, socket: u32) {
        let folder = self.proc().join(pid.to_string());
        fs::create_dir_all(folder.join("fd")).unwrap();
        fs::write(folder.join("cmdline"), format!("{command} ").replace(' ', "\0")).unwrap();
        fs::write(folder.join("status"), format!("Name:\tapp\nUid:\t{users}\n")).unwrap();
        symlink(format!("socket:[{socket}]"), folder.join("fd/3")).unwrap();
        symlink(self.container(), folder.join("root")).unwrap();
        symlink(self.container().join("etc"), folder.join("cwd")).unwrap();
    }

    /// A socket on all addresses, in the state `0A` if it listens.
    fn socket(&self, number: u32, port: u16, state: &str, user: u32) {
        let mut table = File::options().create(true).append(true).open(self.proc().join("net/tcp6")).unwrap();
        let any = "0".repeat(32);
        writeln!(table, "0: {any}:{port:04X} {any}:0000 {state} 0:0 00:0 0 {user} 0 {number} 1 0 100").unwrap();
    }

    fn find(&self) -> Result<u32, String> {
        find(&self.proc()).map(|node| node.pid)
    }
}

#[test]
fn an_imitation_of_an_unprivileged_user_is_ignored_unless_it_is_named() {
    for users in ["1000\t1000\t1000\t1000", "1000\t0\t0\t0"] {
        let host = Host::new();
        host.start(7, users, NODE, 70);
        host.socket(70, 8080, "0A", 0);
        let error = host.find().unwrap_err();
        assert!(error.contains("process 7 is ignored: it belongs to user 1000, not to root"), "{error}");
        assert!(error.contains("--pid") && !error.contains("canary"), "{error}");
        assert_eq!(named(&host.proc(), 7).map(|node| node.pid), Ok(7));
        host.start(9, ROOT, &NODE.replace("8080", "8081"), 90);
        host.socket(90, 8081, "0A", 0);
        assert_eq!(host.find(), Ok(9));
    }
}

#[test]
fn a_process_of_root_must_own_the_listener_of_its_admin_address() {
    let not_its_own = [(71, 8080, "0A", 0), (70, 8081, "0A", 0), (70, 8080, "01", 0), (70, 8080, "0A", 1000)];
    for (number, port, state, user) in not_its_own {
        let host = Host::new();
        host.start(7, ROOT, NODE, 70);
        host.socket(number, port, state, user);
        let error = host.find().unwrap_err();
        assert!(error.contains("does not listen on 0.0.0.0:8080"), "{error}");
    }
    let host = Host::new();
    host.start(7, ROOT, &NODE.replace("0.0.0.0", "10.0.0.1"), 70);
    host.socket(70, 8080, "0A", 0);
    assert!(host.find().unwrap_err().contains("does not listen on 10.0.0.1:8080"));
}

#[test]
fn with_no_node_or_several_the_message_says_how_to_go_on() {
    let host = Host::new();
    host.start(1, ROOT, "/sbin/init", 10);
    assert!(host.find().unwrap_err().starts_with("no elastickv node was found on this host\nStart the node"));
    host.start(5, ROOT, "/app --raftId n0", 50);
    assert!(host.find().unwrap_err().contains("process 5 is ignored: it runs without --adminEnabled"));
    for (pid, port) in [(7, 8080), (9, 8081)] {
        host.start(pid, ROOT, &NODE.replace("8080", &port.to_string()), pid);
        host.socket(pid, port, "0A", 0);
    }
    let error = host.find().unwrap_err();
    assert!(error.ends_with("--pid 7: node n1 at 0.0.0.0:8080\n  --pid 9: node n1 at 0.0.0.0:8081"), "{error}");
    assert!(named(&host.proc(), 1).err().unwrap().contains("it is not a node"));
    assert_eq!(named(&host.proc(), 2).err().unwrap(), "there is no process 2");
}

#[test]
fn no_path_and_no_link_leads_out_of_the_container() {
    let host = Host::new();
    host.start(7, ROOT, NODE, 70);
    let (outside, etc) = (host.0.path().join("secret"), host.container().join("etc"));
    fs::write(&outside, "of the host").unwrap();
    symlink(&outside, etc.join("absolute")).unwrap();
    symlink("../../secret", etc.join("relative")).unwrap();
    symlink(host.0.path(), etc.join("folder")).unwrap();
    let node = named(&host.proc(), 7).unwrap();
    for path in ["etc/absolute", "etc/relative", "etc/folder/secret", "../secret"] {
        assert!(fs::read(node.path("root").join(path)).is_ok(), "{path} leads out if it is opened in the usual way");
        let error = node.read(&Path::new("/").join(path), 100).unwrap_err().to_string();
        assert!(error.contains("no such file inside"), "{path}: {error}");
    }
    fs::write(etc.join("key"), "of the node").unwrap();
    symlink("/etc/key", etc.join("link")).unwrap();
    for path in ["/etc/key", "/etc/link", "key", "../../../etc/link"] {
        assert_eq!(node.read(Path::new(path), 100).unwrap(), b"of the node", "{path}");
    }
}

#[test]
fn only_a_small_regular_file_is_read() {
    let host = Host::new();
    host.start(7, ROOT, NODE, 70);
    fs::write(host.container().join("large"), [0; 101]).unwrap();
    mknodat(CWD, host.container().join("pipe"), FileType::Fifo, Mode::RUSR, 0).unwrap();
    for path in ["/large", "/pipe", "/etc"] {
        let error = named(&host.proc(), 7).unwrap().read(Path::new(path), 100).unwrap_err();
        assert_eq!(error.to_string(), "it is not a regular file of at most 100 bytes", "{path}");
    }
}

#[test]
fn the_kernels_own_table_of_sockets_is_understood() {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let table = fs::read_to_string("/proc/net/tcp").unwrap();
    let mut addresses = table.lines().filter_map(|line| socket_address(line.split_whitespace().nth(1)?));
    assert!(addresses.any(|address| address == listener.local_addr().unwrap()));
}
