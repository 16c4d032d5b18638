//! The daemon's own certificate (`server.tls_cert_file`).

use std::{
    fs,
    io::{Read, Write},
    net::{SocketAddr, TcpStream},
    os::unix::fs::PermissionsExt,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    thread,
    time::{Duration, Instant},
};

use async_std::task;
use keyviz_fanout::{
    http::{
        HyperClient, Trust,
        rustls::{
            ClientConfig, ClientConnection, RootCertStore, StreamOwned,
            pki_types::{CertificateDer, pem::PemObject},
        },
    },
    questions::MATRIX_PATH,
};
use surf::http::{Request, Url};
use tempfile::TempDir;

use super::authority::{Authority, Pair};
use crate::{
    daemon::sample,
    running::{DaemonProcess, config_text, keyviz},
    stub::Stub,
    support::eventually,
};

const PAIR: &str = "server.tls_cert_file = 'cert.pem'\nserver.tls_key_file = 'key.pem'\ntls.ca_file = 'roots.pem'\n";

/// A daemon with one healthy node. Its folder has `cert.pem`, `key.pem` and `roots.pem`.
struct Setup {
    authority: Authority,
    node: Stub,
    daemon: DaemonProcess,
}

impl Setup {
    fn new(keys: &str) -> Self {
        let (authority, node) = (Authority::new("roots"), Stub::node("n1", &sample(1)));
        let folder = folder(&authority, &authority.pair(&["localhost"]));
        let file = folder.path().join("config.toml");
        fs::write(&file, config_text(&format!("{keys}fanout.peers = ['{}']\n", node.name()))).unwrap();
        Self {
            daemon: DaemonProcess::with_command(folder, &file, keyviz(&["run", "--config", file.to_str().unwrap()])),
            authority,
            node,
        }
    }

    fn edit(&self, keys: &str) {
        self.daemon.edit(&format!("{keys}fanout.peers = ['{}']\n", self.node.name()));
        let reload = self.daemon.command(&["reload"]);
        assert!(reload.status.success(), "{}", String::from_utf8_lossy(&reload.stderr));
    }

    /// Replaces the certificate and its key, and reloads.
    fn replace_pair(&self, pair: &Pair) {
        pair.write(self.daemon.file.parent().unwrap());
        assert!(self.daemon.command(&["reload"]).status.success());
    }

    fn url(&self) -> String {
        format!("https://localhost:{}", self.daemon.address.port())
    }

    fn ask(&self, authority: &Authority) -> Result<u16, String> {
        ask(self.daemon.address, &trust(authority))
    }
}

fn folder(authority: &Authority, pair: &Pair) -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("roots.pem"), &authority.pem).unwrap();
    pair.write(folder.path());
    folder
}

fn trust(authority: &Authority) -> Trust {
    Trust::with_roots(authority.pem.as_bytes()).unwrap()
}

/// A connection for several requests.
struct KeepAlive(StreamOwned<ClientConnection, TcpStream>);

impl KeepAlive {
    fn new(address: SocketAddr, authority: &Authority) -> Self {
        let mut roots = RootCertStore::empty();
        roots.add(CertificateDer::from_pem_slice(authority.pem.as_bytes()).unwrap()).unwrap();
        let config = ClientConfig::builder().with_root_certificates(roots).with_no_client_auth();
        let client = ClientConnection::new(Arc::new(config), "localhost".try_into().unwrap()).unwrap();
        Self(StreamOwned::new(client, TcpStream::connect(address).unwrap()))
    }

    fn assert_answers(&mut self) {
        self.0.write_all(b"GET /admin/healthz HTTP/1.1\r\nHost: localhost\r\n\r\n").unwrap();
        let mut answer = Vec::new();
        while !answer.ends_with(b"\r\n\r\nok\n") {
            let mut byte = [0];
            self.0.read_exact(&mut byte).unwrap();
            answer.push(byte[0]);
        }
        assert!(answer.starts_with(b"HTTP/1.1 200 "));
    }
}

/// Asks for the matrix over TLS, with these trusted roots. Returns the status.
fn ask(address: SocketAddr, trust: &Trust) -> Result<u16, String> {
    let url = format!("https://localhost:{}{MATRIX_PATH}", address.port());
    let mut request = Request::get(Url::parse(&url).unwrap());
    request.ext_mut().insert(trust.clone());
    let answer = async {
        let mut response = surf::Client::with_http_client(HyperClient).send(request).await?;
        response.body_bytes().await?;
        Ok::<_, surf::Error>(response.status().into())
    };
    task::block_on(answer).map_err(|error| error.to_string())
}

#[test]
fn clients_and_commands_that_trust_the_certificate_get_answers() {
    let setup = Setup::new(PAIR);
    assert!(setup.daemon.log().contains("listening on https://"));
    assert_eq!(setup.ask(&setup.authority), Ok(200));
    let refused = setup.ask(&Authority::new("others")).unwrap_err();
    assert!(refused.contains("not signed by a trusted root"), "{refused}");
    let query = setup.daemon.command(&["query", "--format", "json", "--url", &setup.url()]);
    assert!(query.status.success(), "{}", String::from_utf8_lossy(&query.stderr));
    let by_address = format!("https://{}", setup.daemon.address);
    let query = setup.daemon.command(&["query", "--url", &by_address]);
    let printed = String::from_utf8_lossy(&query.stderr);
    let message = "the certificate is for localhost, not 127.0.0.1; use one of its names in the URL";
    assert!(!query.status.success() && printed.contains(message), "{printed}");
}

#[test]
fn commands_reach_the_daemon_of_their_host_whatever_names_its_certificate_has() {
    let setup = Setup::new(PAIR);
    for name in ["n1.example", "*.nodes.example"] {
        setup.replace_pair(&Authority::new("unknown").pair(&[name]));
        let query = setup.daemon.command(&["query"]);
        assert!(query.status.success(), "{name}: {}", String::from_utf8_lossy(&query.stderr));
    }
}

#[test]
fn a_plain_http_request_gets_a_hint_to_use_https() {
    let setup = Setup::new(PAIR);
    let answer = setup.daemon.get(MATRIX_PATH);
    assert_eq!((answer.status, answer.json()["error"].as_str()), (400, Some("invalid_query")));
    assert!(answer.body.contains("https://"), "{}", answer.body);
}

#[test]
fn a_tls_1_1_client_gets_an_alert() {
    const ALERT: u8 = 0x15;
    const FATAL: u8 = 2;
    const PROTOCOL_VERSION: u8 = 70;
    let setup = Setup::new(PAIR);
    let (suites, signatures) = ([0, 2, 0xc0, 0x13, 1, 0], [0, 8, 0, 13, 0, 4, 0, 2, 4, 3]);
    let hello = [[3, 2].as_slice(), &[7; 32], &[0], &suites, &signatures].concat();
    let message = [&[1, 0, 0, u8::try_from(hello.len()).unwrap()], hello.as_slice()].concat();
    let record = [&[0x16, 3, 1, 0, u8::try_from(message.len()).unwrap()], message.as_slice()].concat();
    let mut client = TcpStream::connect(setup.daemon.address).unwrap();
    client.write_all(&record).unwrap();
    let mut answer = Vec::new();
    client.read_to_end(&mut answer).unwrap();
    assert_eq!((answer[0], &answer[5..]), (ALERT, [FATAL, PROTOCOL_VERSION].as_slice()));
}

#[test]
fn a_renewed_certificate_is_used_without_a_failed_request() {
    let setup = Setup::new(PAIR);
    let renewed = Authority::new("renewed roots");
    let both = Trust::with_roots((setup.authority.pem.clone() + &renewed.pem).as_bytes()).unwrap();
    let (over, answered) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicUsize::new(0)));
    let load = {
        let (over, answered, address) = (Arc::clone(&over), Arc::clone(&answered), setup.daemon.address);
        thread::spawn(move || {
            while !over.load(Ordering::SeqCst) {
                assert_eq!(ask(address, &both), Ok(200));
                answered.fetch_add(1, Ordering::SeqCst);
            }
        })
    };
    let wait_for_more_answers = || {
        let before = answered.load(Ordering::SeqCst);
        let enough = async || (load.is_finished() || answered.load(Ordering::SeqCst) > before + 3).then_some(());
        task::block_on(eventually("more answers", enough));
    };
    let mut open = KeepAlive::new(setup.daemon.address, &setup.authority);
    open.assert_answers();
    wait_for_more_answers();
    setup.replace_pair(&renewed.pair(&["localhost"]));
    wait_for_more_answers();
    open.assert_answers();
    assert_eq!(setup.ask(&renewed), Ok(200));
    assert!(setup.ask(&setup.authority).is_err());
    over.store(true, Ordering::SeqCst);
    load.join().unwrap();
}

#[test]
fn the_daemon_answers_to_the_names_in_its_certificate() {
    let setup = Setup::new(PAIR);
    let status = || {
        let mut client = KeepAlive::new(setup.daemon.address, &setup.authority);
        client.0.write_all(b"GET /admin/healthz HTTP/1.1\r\nHost: keyviz.example:8090\r\n\r\n").unwrap();
        let mut start = [0; 12];
        client.0.read_exact(&mut start).unwrap();
        String::from_utf8_lossy(&start[9..]).into_owned()
    };
    assert_eq!(status(), "421");
    setup.replace_pair(&setup.authority.pair(&["localhost", "keyviz.example"]));
    task::block_on(eventually("an answer to the new name", async || (status() == "200").then_some(())));
}

#[test]
fn a_key_that_does_not_fit_is_refused_and_the_old_certificate_stays() {
    let setup = Setup::new(PAIR);
    let folder = setup.daemon.file.parent().unwrap();
    let other = setup.authority.pair(&["localhost"]);
    fs::write(folder.join("key.pem"), &other.key).unwrap();
    let reload = setup.daemon.command(&["reload"]);
    let message = String::from_utf8_lossy(&reload.stderr).into_owned() + &String::from_utf8_lossy(&reload.stdout);
    assert_eq!(reload.status.code(), Some(1), "{message}");
    assert!(message.contains("server.tls_key_file: the key is not that of the certificate"), "{message}");
    assert_eq!(setup.ask(&setup.authority), Ok(200));
    assert_no_key(&setup.daemon.log(), &other);
    assert_no_key(&message, &other);
}

/// Checks that no line of the key is in `text`.
fn assert_no_key(text: &str, Pair { key, .. }: &Pair) {
    let mut lines = key.lines().filter(|line| !line.starts_with("-----"));
    assert!(lines.all(|line| !line.is_empty() && !text.contains(line)));
}

#[test]
fn tls_can_be_turned_on_and_off_without_a_restart() {
    let setup = Setup::new("");
    let plain_http = || setup.daemon.get(MATRIX_PATH).status;
    assert_eq!(plain_http(), 200);
    assert!(setup.ask(&setup.authority).is_err());
    setup.edit(PAIR);
    assert_eq!(plain_http(), 400);
    assert_eq!(setup.ask(&setup.authority), Ok(200));
    setup.edit("");
    assert_eq!(plain_http(), 200);
}

#[test]
fn an_expired_certificate_and_a_readable_key_cause_warnings() {
    let setup = Setup::new("");
    let pair = setup.authority.pair_for_years(&["localhost"], 2000, 2001);
    let folder = setup.daemon.file.parent().unwrap();
    pair.write(folder);
    fs::set_permissions(folder.join("key.pem"), fs::Permissions::from_mode(0o644)).unwrap();
    setup.edit(PAIR);
    assert!(setup.ask(&setup.authority).unwrap_err().contains("the certificate expired at 2001-01-01"));
    let log = setup.daemon.log();
    let warned = |what: &str| log.lines().any(|line| line.contains("WARN") && line.contains(what));
    assert!(warned("server.tls_cert_file: the certificate expired at 2001-01-01"), "{log}");
    assert!(warned("server.tls_key_file: everybody on this host may read"), "{log}");
    assert_no_key(&log, &pair);
}

#[test]
fn files_with_the_wrong_contents_are_refused() {
    let authority = Authority::new("roots");
    let pair = authority.pair(&["localhost"]);
    let garbled = pair.chain.replace("-----END", "-----AND");
    for (file, text, message) in [
        ("cert.pem", pair.key.as_str(), ":4:24: server.tls_cert_file: there is no certificate in the file"),
        ("cert.pem", &garbled, ":4:24: server.tls_cert_file: the file is not PEM"),
        ("key.pem", &pair.chain, ":5:23: server.tls_key_file: there is no private key in the file"),
        ("roots.pem", "", ":6:15: tls.ca_file: there is no certificate in the file"),
    ] {
        let folder = folder(&authority, &pair);
        let config = folder.path().join("config.toml");
        fs::write(&config, config_text(&format!("{PAIR}fanout.peers = ['a:1']\n"))).unwrap();
        let check = || keyviz(&["check", config.to_str().unwrap()]).output().unwrap();
        assert!(check().status.success());
        fs::write(folder.path().join(file), text).unwrap();
        let out = check();
        let out = (out.status.code(), String::from_utf8(out.stdout).unwrap());
        assert!(out.0 == Some(1) && out.1.contains(message), "{out:?}");
        assert_no_key(&out.1, &pair);
    }
}

#[test]
fn a_client_without_a_handshake_does_not_delay_the_shutdown() {
    let mut setup = Setup::new(&format!("server.shutdown_grace = '1h'\n{PAIR}"));
    let _silent = TcpStream::connect(setup.daemon.address).unwrap();
    assert_eq!(setup.ask(&setup.authority), Ok(200), "the daemon has accepted the silent connection, which came first");
    let began = Instant::now();
    setup.daemon.signal("-TERM");
    assert!(setup.daemon.child.wait().unwrap().success());
    assert!(began.elapsed() < Duration::from_secs(8), "this is less than the timeout of a handshake");
}

/// Beyond loopback, `auth.mode = "forward"` without TLS would send session cookies unencrypted.
#[test]
fn with_a_certificate_the_daemon_may_listen_beyond_loopback() {
    let authority = Authority::new("roots");
    let folder = folder(&authority, &authority.pair(&["localhost"]));
    let config = folder.path().join("config.toml");
    for (keys, valid) in [(PAIR, true), ("", false)] {
        fs::write(&config, format!("server.listen = '0.0.0.0:0'\nfanout.peers = ['https://a:1']\n{keys}")).unwrap();
        let out = keyviz(&["check", config.to_str().unwrap()]).output().unwrap();
        assert_eq!(out.status.success(), valid, "{}", String::from_utf8_lossy(&out.stdout));
    }
}
