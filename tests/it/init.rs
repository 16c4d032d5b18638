//! `keyviz-fanout init` with a real process that has the arguments of a node. The tests name it with `--pid`, so that they never
//! find a real node of this machine. The search has its tests in `src/cli/init/process`.

#![expect(clippy::unwrap_used, reason = "a panic in a test helper fails the test")]

use std::{
    collections::BTreeMap,
    fs,
    io::Read,
    os::unix::fs::{MetadataExt, PermissionsExt},
    path::PathBuf,
    process::{Child, Command, Stdio},
};

use base64::{Engine, prelude::BASE64_STANDARD};
use keyviz_fanout::config::load;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::{
    running::{DaemonProcess, HEAD, keyviz},
    tls::authority::Authority,
};

const PACKAGED: &str = include_str!("../../packaging/deb/config.toml");
const TOKEN: &str = "canary-of-the-token";

/// As the manual of elastickv makes it, in two lines.
fn key(fill: u8) -> String {
    let line = BASE64_STANDARD.encode([fill; 64]);
    format!("{}\n{}\n", &line[..76], &line[76..])
}

/// A folder with `config.toml`, and below it the working folder of a node, with its key in the file `key`.
struct Host {
    folder: TempDir,
    node: Option<Child>,
}

impl Host {
    fn new(config: &str, flags: &str) -> Self {
        let mut host = Self { folder: tempfile::tempdir().unwrap(), node: None };
        fs::create_dir(host.path("node")).unwrap();
        host.write("config.toml", config);
        host.write("node/key", &key(1));
        host.start(flags, &[]);
        host
    }

    /// The shell ends when its input is closed.
    fn start(&mut self, flags: &str, variables: &[(&str, &str)]) {
        self.stop();
        let mut node = Command::new("/bin/sh");
        node.args(["-c", "echo; read -r _", "--raftId", "n1", "--adminEnabled", "--adminSessionSigningKeyFile=key"]);
        node.args(flags.split_whitespace()).env_clear().envs(variables.iter().copied()).current_dir(self.path("node"));
        let mut node = node.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        node.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
        self.node = Some(node);
    }

    fn stop(&mut self) {
        if let Some(mut node) = self.node.take() {
            node.wait().unwrap();
        }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    fn write(&self, name: &str, text: &str) {
        fs::write(self.path(name), text).unwrap();
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).unwrap()
    }

    /// Runs `init`, expects this exit code, and returns what it printed, in which there is no secret.
    #[track_caller]
    fn init(&self, options: &str, code: i32) -> String {
        let pid = self.node.as_ref().unwrap().id().to_string();
        let mut init = keyviz(&["init", "--config", self.path("config.toml").to_str().unwrap(), "--pid", &pid]);
        // The only `systemctl` that it can find is that of the test.
        init.args(options.split_whitespace()).current_dir(self.path("node")).env("PATH", self.path("node"));
        let output = init.output().unwrap();
        let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert_eq!(output.status.code(), Some(code), "{printed}");
        assert!((1..=3).all(|fill| !printed.contains(&key(fill)[..12])) && !printed.contains("canary"), "{printed}");
        printed
    }

    fn effective(&self) -> Value {
        load(&self.read("config.toml"), None).unwrap().effective()
    }

    /// The files in the folder of the configuration, each with its inode: one that is written gets another.
    fn files(&self) -> BTreeMap<String, u64> {
        let entries = fs::read_dir(self.folder.path()).unwrap().flatten().filter(|entry| entry.path().is_file());
        entries.map(|entry| (entry.file_name().into_string().unwrap(), entry.metadata().unwrap().ino())).collect()
    }

    fn daemon(&self) -> DaemonProcess {
        DaemonProcess::with_file(tempfile::tempdir().unwrap(), &self.path("config.toml"))
    }
}

impl Drop for Host {
    fn drop(&mut self) {
        self.stop();
    }
}

/// The package's file, with a socket that no real service has.
fn packaged() -> String {
    PACKAGED.replace("/run/keyviz-fanout/", "")
}

/// Flags of a node at which a running daemon finds nobody.
const NOBODY: &str = "--adminListen 127.0.0.1:1 --address 127.0.0.1:2 --metricsAddress=";

#[test]
fn the_edit_is_shown_first_and_written_once() {
    let flags = "--adminListen :8081 --raftGroups 1=192.0.2.1:50061,2=192.0.2.1:50062 --metricsAddress 192.0.2.1:9091";
    let host = Host::new(&packaged(), &format!("{flags} --metricsToken {TOKEN}"));
    let before = host.files();
    let shown = host.init("", 0);
    assert!(
        shown.contains("- local.url = \"http://127.0.0.1:8080\"\n+ local.url = \"http://127.0.0.1:8081\"\n"),
        "{shown}"
    );
    assert_eq!(host.files(), before);

    assert!(host.init("--write", 0).contains("No daemon answers"));
    let config = host.effective();
    assert_eq!(config["membership"]["raft"], json!(["192.0.2.1:50061", "192.0.2.1:50062"]));
    assert_eq!(
        config["node_metrics"],
        json!({"url": "http://{host}:9091/metrics", "token_file": "node-metrics.token"})
    );
    assert_eq!(config["server"]["listen"], "127.0.0.1:8090");
    assert_eq!((host.read("node-session.key"), host.read("node-metrics.token")), (key(1), format!("{TOKEN}\n")));
    assert_eq!(fs::metadata(host.path("node-session.key")).unwrap().mode() & 0o137, 0);
    let comments = |text: &str| text.lines().filter(|line| line.starts_with('#')).collect::<Vec<_>>().join("\n");
    assert_eq!(comments(&host.read("config.toml")), comments(PACKAGED));

    let written = host.files();
    assert!(host.init("--write", 0).contains("nothing to change"));
    assert_eq!(host.files(), written);
}

#[test]
fn values_and_files_of_the_user_stay() {
    let own = "local.source = 'http'\nlocal.url = 'http://localhost:8081' # mine\nmembership.raft = []\nnode_metrics.url = ''\n\
               auth.signing_key_file = 'session.key'\n";
    let host = Host::new(own, &format!("--metricsToken {TOKEN}"));
    host.write("session.key", &key(1).replace('\n', ""));
    let before = host.files();
    assert!(host.init("--write", 0).contains("your local.url is kept, although \"http://127.0.0.1:8080\" would fit"));
    host.write("node/key", &key(2));
    assert!(host.init("--write", 1).contains("your file in auth.signing_key_file is kept, but does not hold"));
    assert_eq!(host.files(), before);
}

#[test]
fn a_running_daemon_follows_each_step_of_a_change_of_the_key() {
    let mut host = Host::new(&format!("{HEAD}fanout.peers = ['127.0.0.1:1']\n"), NOBODY);
    let daemon = host.daemon();
    let write = |host: &Host| {
        assert!(host.init("--write", 0).contains("The daemon uses this configuration."));
        assert_eq!(daemon.ask_socket("reload")["result"], "unchanged");
    };
    write(&host);
    host.write("node/next", &key(2));
    host.start(&format!("{NOBODY} --adminSessionSigningKeyFile next --adminSessionSigningKeyPreviousFile key"), &[]);
    write(&host);
    assert_eq!((host.read("node-session.key"), host.read("node-previous-session.key")), (key(2), key(1)));
    host.start(&format!("{NOBODY} --adminSessionSigningKeyFile next"), &[]);
    write(&host);
    assert_eq!(host.effective()["auth"]["previous_key_file"], "");
    assert_eq!(host.files().into_keys().collect::<Vec<_>>(), ["config.toml", "node-session.key"]);
}

#[test]
fn the_key_is_taken_from_the_file_else_the_environment_else_the_flag() {
    let mut host = Host::new("", "");
    let (flag, variable) = (format!("--adminSessionSigningKey {}", key(3).replace('\n', "")), key(2));
    let variables = [("ELASTICKV_ADMIN_SESSION_SIGNING_KEY", &*variable)];
    let without_file = format!("{flag} --adminSessionSigningKeyFile=");
    for (flags, variables, fill) in
        [(&flag, &variables[..], 1), (&without_file, &variables, 2), (&without_file, &[], 3)]
    {
        host.start(flags, variables);
        host.init("--write", 0);
        assert_eq!(host.read("node-session.key").replace('\n', ""), key(fill).replace('\n', ""));
    }
}

#[test]
fn nothing_is_written_if_the_key_or_the_configuration_is_wrong() {
    let host = Host::new("fanout.timout = '1s'\n", "");
    let before = host.files();
    assert!(host.init("--write", 1).contains("config.toml:1:8: fanout.timout: unknown key"));
    host.write("config.toml", "");
    host.write("node/key", "root:canary:19000\n");
    assert!(host.init("--write", 1).contains("--adminSessionSigningKeyFile key: the file must have only the key"));
    assert!(host.init("--write --listen 0.0.0.0:8090", 2).contains("--tls-cert"));
    assert_eq!(host.files(), before);
}

#[test]
fn an_edit_that_the_daemon_refuses_is_taken_back() {
    let text = format!("{HEAD}fanout.peers = ['127.0.0.1:1']\nserver.metrics_token_file = 'token'\n");
    let host = Host::new(&text, NOBODY);
    host.write("token", TOKEN);
    let _daemon = host.daemon();
    fs::remove_file(host.path("token")).unwrap();
    assert!(host.init("--write", 1).contains("the daemon refuses the result"));
    assert_eq!(host.read("config.toml"), text);
    assert!(!host.path("node-session.key").exists());
    host.write("node-session.key", "an earlier copy");
    host.init("--write", 1);
    assert_eq!(host.read("node-session.key"), "an earlier copy");
}

#[test]
fn the_certificate_of_the_node_is_trusted_only_through_the_named_authority() {
    let host =
        Host::new(&packaged(), "--adminListen 0.0.0.0:8080 --adminTLSCertFile cert.pem --adminTLSKeyFile key.pem");
    let authority = Authority::new("cluster");
    authority.pair(&["localhost"]).write(&host.path("node"));
    assert!(host.init("--write", 1).contains("with --ca-file"));
    assert_eq!(host.effective()["local"]["url"], "https://localhost:8080");
    assert_eq!(host.files().into_keys().collect::<Vec<_>>(), ["config.toml", "node-session.key"]);
    host.write("node/other.pem", &Authority::new("other").pem);
    host.init("--ca-file other.pem", 1);
    host.write("node/ca.pem", &(authority.own_pair().key + &authority.pem));
    host.init("--write --ca-file ca.pem", 0);
    assert_eq!(host.read("init-ca.crt"), authority.pem, "the key of the authority is not copied");
    assert!(host.init("--write --ca-file other.pem", 1).contains("nothing was changed"));
    assert!(host.init("", 0).contains("nothing to change"));
    Authority::of_hosts("self-signed", &["localhost"], 2000, 4000).own_pair().write(&host.path("node"));
    assert!(host.init("", 1).contains("with --ca-file"));
    host.init("--ca-file cert.pem", 0);
    host.write("node/cert.pem", include_str!("../fixtures/p521.crt"));
    assert!(host.init("--ca-file cert.pem", 1).contains("the key of the certificate has to be RSA"));
}

#[test]
fn a_new_address_restarts_the_daemon_only_if_it_is_the_service() {
    let host = Host::new(&format!("{HEAD}fanout.peers = ['127.0.0.1:1']\n"), NOBODY);
    let (daemon, pair) = (host.daemon(), Authority::new("cluster").pair(&["localhost"]));
    pair.write(&host.path("node"));
    for (main_pid, said, is_restarted) in
        [(0, "restart it for that", false), (daemon.child.id(), "has restarted", true)]
    {
        // A shell writes the script. If we did, another thread's child could inherit the open file, and it could not be run.
        let script = format!("#!/bin/sh\n[ $1 = show ] && echo {main_pid} || echo $* > restarted\n");
        let mut shell = Command::new("/bin/sh");
        assert!(
            shell
                .args(["-c", "printf %s \"$0\" > \"$1\"", &script])
                .arg(host.path("node/systemctl"))
                .status()
                .unwrap()
                .success()
        );
        fs::set_permissions(host.path("node/systemctl"), fs::Permissions::from_mode(0o755)).unwrap();
        let printed = host.init("--write --listen 127.0.0.2:0 --tls-cert cert.pem --tls-key key.pem", 0);
        assert!(printed.contains(said), "{printed}");
        assert_eq!(host.path("node/restarted").exists(), is_restarted);
    }
    assert_eq!(host.read("node/restarted"), "restart keyviz-fanout\n");
    assert_eq!((host.read("init-tls.crt"), host.read("init-tls.key")), (pair.chain, pair.key));
}
