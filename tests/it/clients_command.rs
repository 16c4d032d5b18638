//! The command `clients`: what it prints, and its processes. A script stands in for tcpdump, so that no test needs root.

use std::{
    fs,
    io::Read,
    os::unix::fs::PermissionsExt,
    process::{Command, Stdio},
};

use async_std::task;
use serde_json::Value;
use tempfile::TempDir;

use crate::{
    clients::{Traffic, redis},
    clients_oracle::plain_pcap,
    running::keyviz,
    support::eventually,
};

const LISTENS: &str = "trap 'echo 3 packets dropped by kernel >&2; exit' TERM
echo 'tcpdump: listening on any' >&2
cat capture
while sleep 0.05; do :; done";

/// A folder with a file `capture`.
struct Host(TempDir);

impl Host {
    fn new() -> Self {
        let mut traffic = Traffic::new();
        for _ in 0..40 {
            traffic.call(0, redis("GET cache:page:www.example.org"), "$5\r\nvalue\r\n");
        }
        let other = traffic.connect("10.0.0.6", "10.0.0.1:6379");
        traffic.call(other, redis("BZPOPMIN jobs 5"), "*-1\r\n").call(other, redis("INCR a\u{1b}[2J"), "-ERR\r\n");
        let host = Self(tempfile::tempdir().unwrap());
        host.write("capture", plain_pcap(&traffic.packets));
        host
    }

    fn write(&self, name: &str, contents: impl AsRef<[u8]>) {
        let path = self.0.path().join(name);
        fs::write(&path, contents).unwrap();
        fs::set_permissions(path, fs::Permissions::from_mode(0o700)).unwrap();
    }

    fn read(&self, name: &str) -> Vec<u8> {
        fs::read(self.0.path().join(name)).unwrap()
    }

    fn with_tcpdump(self, script: &str) -> Self {
        self.write("tcpdump", format!("#!/bin/sh\nPATH=/usr/bin:/bin\necho \"$@\" > arguments\n{script}\n"));
        self
    }

    fn command(&self, arguments: &str) -> Command {
        let mut command = keyviz(&["clients"]);
        command.args(arguments.split(' ')).current_dir(self.0.path()).env("PATH", self.0.path());
        command
    }

    /// The exit code, and standard output and standard error together.
    fn run(&self, arguments: &str) -> (i32, String) {
        let output = self.command(arguments).output().unwrap();
        (output.status.code().unwrap(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
    }
}

#[test]
fn a_sentence_and_a_table_say_who_sends_what() {
    let expected = "\
10.0.0.5 sends GET for cache:page:www.example.org, 48 times a second: 95% of the 42 requests in 830 ms, 98% of the time
waited and 97% of the bytes.

CLIENT    COMMAND   KEY                         REQ/S  SENT/S  GOT/S  WAITED   EACH  ERRORS
10.0.0.5  GET       cache:page:www.example.org     48  2.2 kB  530 B  400 ms  10 ms       0
10.0.0.6  INCR      0x611b5b324a                  1.2    30 B    7 B   10 ms  10 ms       1
10.0.0.6  BZPOPMIN  jobs                          1.2    42 B    6 B    idle      -       0

idle: these requests wait until there is something to read, which is no sign of a slow node.
";
    let host = Host::new();
    assert_eq!(host.run("--read capture"), (0, expected.into()));
    let (_, by_errors) = host.run("--read capture --sort errors --rows 1");
    assert!(by_errors.starts_with("10.0.0.6 sends INCR") && by_errors.contains("2 quieter rows"), "{by_errors}");
    assert!(host.run("--read capture user:*").1.starts_with("None of the 42 requests in 830 ms was for user:*."));
    assert!(host.run("--read capture --address 10.0.0.2:6379").1.starts_with("The capture has no request"));
}

#[test]
fn a_broken_file_is_read_as_far_as_it_goes() {
    let host = Host::new();
    let capture = host.read("capture");
    for (contents, code, expected) in [
        (&capture[..capture.len() - 9], 0, "Not read: the end of the file"),
        (&capture[..30], 2, "can't read file: it is damaged or cut off before its first request"),
        (b"", 2, "it is empty"),
        (b"\x1f\x8b\x08\0", 2, "zcat FILE |"),
        (b"12:00:00.000 IP 10.0.0.5.40000 > 10.0.0.1.6379", 2, "`tcpdump -w FILE` writes one"),
    ] {
        host.write("file", contents);
        let said = host.run("--read file");
        assert!(said.0 == code && said.1.contains(expected), "{said:?}");
    }
}

#[test]
fn tcpdump_watches_only_the_client_ports_and_its_losses_are_told() {
    let host = Host::new().with_tcpdump(LISTENS);
    let (code, said) = host.run("--address 10.0.0.1:6379 --for 500ms --format json");
    let result: Value = serde_json::from_str(&said).expect(&said);
    assert_eq!((code, &result["seconds"], &result["requests"]), (0, &0.5.into(), &42.into()));
    assert_eq!(result["unread"]["dropped_packets"], 3);
    let filter = "(dst host 10.0.0.1 and tcp dst port 6379) or (src host 10.0.0.1 and tcp src port 6379)";
    assert_eq!(
        String::from_utf8(host.read("arguments")).unwrap(),
        format!("-i any -p -n -B 32768 -Z root -w - {filter}\n")
    );
}

#[test]
fn followers_are_marked_also_if_the_ports_are_named() {
    let host = Host::new().with_tcpdump(LISTENS);
    let node_of_first_row = |arguments: &str| {
        let (_, said) = host.run(&format!("--address 10.0.0.1:6379 --format json {arguments}"));
        serde_json::from_str::<Value>(&said).expect(&said)["rows"][0]["node"].clone()
    };
    let flags = ["-c", "echo; read -r _", "--raftId=n1", "--raftBootstrapMembers=n1=10.0.0.1:50051,n5=10.0.0.5:50051"];
    let mut node = Command::new("sh").args(flags).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    node.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
    assert_eq!(node_of_first_row(&format!("--for 500ms --pid {}", node.id())), "n5");
    node.wait().unwrap();
    assert_eq!(node_of_first_row("--read capture --address 10.0.0.5:6379"), "10.0.0.5");
    assert_eq!(node_of_first_row("--read capture"), Value::Null);
}

#[test]
fn a_missing_refused_or_dying_tcpdump_is_explained() {
    for (script, expected) in [
        (None, &["apt install tcpdump"][..]),
        (Some("echo \"any: You don't have permission\" >&2; exit 1"), &["run this with sudo", "capability NET_RAW"]),
        (Some("echo listening on any >&2; cat capture; echo it went down >&2"), &["ended too early: it went down"]),
    ] {
        let host = script.into_iter().fold(Host::new(), Host::with_tcpdump);
        let said = host.run("--address 10.0.0.1:6379");
        assert!(said.0 == 1 && expected.iter().any(|text| said.1.contains(text)), "{said:?}");
    }
}

#[test]
fn the_parser_has_no_rights_and_both_children_end_with_a_killed_parent() {
    let host = Host::new().with_tcpdump(LISTENS);
    let mut parent = host.command("--address 10.0.0.1:6379 --for 1h").stdout(Stdio::null()).spawn().unwrap();
    let of = |pid: &str, file: &str| fs::read_to_string(format!("/proc/{pid}/{file}")).unwrap_or_default();
    let is_child = |pid: &String| of(pid, "status").contains(&format!("\nPPid:\t{}\n", parent.id()));
    let has_no_files = |pid: &&String| {
        of(pid, "limits").lines().any(|line| line.split_whitespace().eq(["Max", "open", "files", "0", "0", "files"]))
    };
    let (children, parser) = task::block_on(eventually("the parser", async || {
        let all = fs::read_dir("/proc").unwrap().filter_map(|entry| entry.ok()?.file_name().into_string().ok());
        let children: Vec<_> = all.filter(is_child).collect();
        let parser = of(children.iter().find(has_no_files)?, "status");
        Some((children, parser))
    }));
    parent.kill().unwrap();
    parent.wait().unwrap();
    assert_eq!(children.len(), 2);
    assert!(!parser.contains("Uid:\t0\t") && parser.contains("CapPrm:\t0000000000000000"), "{parser}");
    let has_ended =
        |pid: &String| !of(pid, "status").lines().any(|line| line.starts_with("State:") && !line.contains('Z'));
    task::block_on(eventually("the end of the children", async || children.iter().all(has_ended).then_some(())));
}
