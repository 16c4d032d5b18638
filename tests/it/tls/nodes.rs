//! `https://` nodes: which certificates are trusted, and the errors for the others.

use std::{fs, net::SocketAddr, sync::Arc};

use async_std::{net::TcpListener, task};
use keyviz_fanout::{
    api::{Candidate, Service},
    config::open,
    http::{Identity, ServeOptions, serve},
    matrix,
    questions::{CLUSTER_PATH, MATRIX_PATH},
};
use tide::{Response, StatusCode};

use super::authority::{Authority, Pair};
use crate::{
    daemon::{Daemon, sample},
    running::{DaemonProcess, config_text, keyviz},
    support::eventually,
};

/// A node with this sample matrix. It uses TLS if there is a certificate. It runs until the test process ends.
fn node(number: u8, pair: Option<&Pair>) -> SocketAddr {
    let identity = pair.map(|pair| Identity::from_pem(pair.chain.as_bytes(), pair.key.as_bytes()).unwrap().config);
    let mut app = tide::new();
    app.at(MATRIX_PATH).get(move |_| async move { Ok(json(matrix::encode(&sample(number)))) });
    app.at(CLUSTER_PATH).get(move |_| async move { Ok(json(format!(r#"{{"node_id":"n{number}","groups":[]}}"#))) });
    let listener = task::block_on(TcpListener::bind("127.0.0.1:0")).unwrap();
    let address = listener.local_addr().unwrap();
    let options = move || ServeOptions { tls: identity.as_ref().map(Arc::clone), ..ServeOptions::default() };
    task::spawn(serve(listener, app, options, std::future::pending()));
    address
}

fn json(body: impl Into<tide::Body>) -> Response {
    Response::builder(StatusCode::Ok).body(body).content_type("application/json").build()
}

/// A daemon with these peers that trusts `authority`.
fn daemon(authority: &Authority, peers: &[String], more: &str) -> Daemon {
    Daemon { service: Service::builder(candidate(authority, peers, more)).build() }
}

/// The configuration of such a daemon.
fn candidate(authority: &Authority, peers: &[String], more: &str) -> Candidate {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("config.toml");
    fs::write(folder.path().join("roots.pem"), &authority.pem).unwrap();
    fs::write(&file, format!("tls.ca_file = 'roots.pem'\nfanout.peers = {peers:?}\n{more}")).unwrap();
    Candidate::build(open(Some(&file), &|_| None).unwrap()).unwrap()
}

/// Long enough for a handshake on a slow machine.
const LONG: &str = "fanout.timeout = '1m'\nfanout.connect_timeout = '20s'\n";

#[test]
fn a_certificate_can_be_for_a_name_or_an_address() {
    let authority = Authority::new("roots");
    let (named, addressed) = (authority.pair(&["localhost"]), authority.pair(&["127.0.0.1"]));
    let (named, addressed) = (node(1, Some(&named)), node(2, Some(&addressed)));
    let peers = [format!("https://localhost:{}", named.port()), format!("https://{addressed}")];
    let answer = daemon(&authority, &peers, LONG).matrix("");
    answer.assert_merge_of(&[&sample(1), &sample(2)]);
    answer.assert_responded(2, 2);
}

#[test]
fn the_certificates_of_nodes_behind_a_dns_name_are_for_that_name() {
    let authority = Authority::new("roots");
    let address = node(1, Some(&authority.pair(&["localhost"])));
    let daemon = daemon(&authority, &[format!("dns+https://localhost:{}", address.port())], LONG);
    task::block_on(daemon.service.refresh_members());
    let answer = daemon.matrix("");
    answer.assert_merge_of(&[&sample(1)]);
    assert_eq!(answer.report(&address.to_string())["ok"], true);
}

#[test]
fn a_node_with_an_invalid_certificate_fails_and_opens_its_breaker() {
    let (authority, stranger) = (Authority::new("roots"), Authority::new("a stranger's roots"));
    let here = "127.0.0.1";
    for (pair, cause) in [
        (Some(authority.pair_for_years(&[here], 2000, 2001)), "the certificate expired at 2001-01-01T00:00:00Z"),
        (
            Some(authority.pair_for_years(&[here], 3000, 4000)),
            "the certificate is not valid before 3000-01-01T00:00:00Z",
        ),
        (
            Some(authority.pair(&["a.example", "10.0.0.1"])),
            "the certificate is for a.example, 10.0.0.1, not 127.0.0.1; use one of its names in the URL",
        ),
        (Some(stranger.pair(&[here])), "the certificate is not signed by a trusted root"),
        (
            Some(Authority::of_hosts("another", &[here], 2000, 4000).own_pair()),
            "the certificate is not accepted (CaUsedAsEndEntity); if it is self-signed, tls.ca_file has to name it",
        ),
        (
            Some(authority.own_pair()),
            "the certificate names no host in its subjectAltName; the common name (CN) does not count",
        ),
        (None, "the answer is not TLS; the port may speak plain HTTP"),
    ] {
        let address = node(1, pair.as_ref());
        let entry = format!("https://{address}");
        let daemon = daemon(&authority, std::slice::from_ref(&entry), &format!("{LONG}fanout.breaker_failures = 1\n"));
        let (reason, error) = daemon.matrix("").failure(&entry);
        assert_eq!((reason.as_str(), error), ("tls", format!("no TLS with {address}: {cause}")));
        let (reason, error) = daemon.matrix("").failure(&entry);
        assert!(reason == "breaker_open" && error.contains(cause), "{reason}: {error}");
    }
}

#[test]
fn adding_the_right_root_closes_an_open_breaker() {
    let (authority, stranger) = (Authority::new("roots"), Authority::new("a stranger's roots"));
    let entry = format!("https://{}", node(1, Some(&authority.pair(&["127.0.0.1"]))));
    let (entries, limits) = (std::slice::from_ref(&entry), format!("{LONG}fanout.breaker_failures = 1\n"));
    let daemon = daemon(&stranger, entries, &limits);
    assert_eq!([(); 2].map(|()| daemon.matrix("").failure(&entry).0), ["tls", "breaker_open"]);
    daemon.service.apply(candidate(&stranger, entries, &limits)).unwrap();
    assert_eq!(daemon.matrix("").failure(&entry).0, "breaker_open", "nothing has changed for this node");
    daemon.service.apply(candidate(&authority, entries, &limits)).unwrap();
    daemon.matrix("").assert_merge_of(&[&sample(1)]);
}

#[test]
fn a_root_that_the_system_gets_after_the_start_is_trusted() {
    let (old, new) = (Authority::new("old roots"), Authority::new("new roots"));
    let address = node(1, Some(&new.pair(&["127.0.0.1"])));
    let folder = tempfile::tempdir().unwrap();
    let (file, system) = (folder.path().join("config.toml"), folder.path().join("system.pem"));
    fs::write(&system, &old.pem).unwrap();
    fs::write(&file, config_text(&format!("{LONG}fanout.peers = ['https://{address}']\n"))).unwrap();
    let mut run = keyviz(&["run", "--config", file.to_str().unwrap()]);
    run.env("SSL_CERT_FILE", &system).env_remove("SSL_CERT_DIR");
    let daemon = DaemonProcess::with_command(folder, &file, run);
    assert_eq!(daemon.matrix().status, 503);
    fs::write(&system, old.pem + &new.pem).unwrap();
    let trusted = async || (daemon.matrix().status == 200).then_some(());
    task::block_on(eventually("an answer of the node", trusted));
}

/// `openssl req -x509` creates such certificates.
#[test]
fn a_self_signed_certificate_in_ca_file_is_trusted_if_name_and_dates_fit() {
    let own = |hosts: &[&str], to: i32| Authority::of_hosts("one for all", hosts, 2000, to);
    for (authority, cause) in [
        (own(&["127.0.0.1"], 4000), None),
        (
            own(&["a.example"], 4000),
            Some("the certificate is for a.example, not 127.0.0.1; use one of its names in the URL"),
        ),
        (own(&["127.0.0.1"], 2001), Some("the certificate expired at 2001-01-01T00:00:00Z")),
    ] {
        let address = node(1, Some(&authority.own_pair()));
        let entry = format!("https://{address}");
        let answer = daemon(&authority, std::slice::from_ref(&entry), LONG).matrix("");
        match cause {
            None => answer.assert_merge_of(&[&sample(1)]),
            Some(cause) => assert_eq!(answer.failure(&entry).1, format!("no TLS with {address}: {cause}")),
        }
    }
}

#[test]
fn another_self_signed_certificate_with_the_same_names_is_not_trusted() {
    let authority = Authority::of_hosts("one for all", &["127.0.0.1"], 2000, 4000);
    let another = Authority::of_hosts("one for all", &["127.0.0.1"], 2000, 4000);
    let address = node(1, Some(&another.own_pair()));
    let entry = format!("https://{address}");
    let (reason, error) = daemon(&authority, std::slice::from_ref(&entry), LONG).matrix("").failure(&entry);
    assert!(reason == "tls" && error.contains("tls.ca_file has to name it"), "{reason}: {error}");
}

#[test]
fn a_handshake_that_never_ends_takes_only_the_connect_timeout() {
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let entry = format!("https://{}", silent.local_addr().unwrap());
    let limits = "fanout.timeout = '1m'\nfanout.connect_timeout = '100ms'\n";
    let answer = daemon(&Authority::new("roots"), std::slice::from_ref(&entry), limits).matrix("");
    let (reason, error) = answer.failure(&entry);
    assert!(reason == "tls" && error.ends_with("the handshake was not over within 100ms"), "{reason}: {error}");
}

#[test]
fn status_names_the_step_for_a_closed_port_and_for_another_authority() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("config.toml");
    fs::write(folder.path().join("roots.pem"), Authority::new("other").pem).unwrap();
    let node = node(1, Some(&Authority::new("cluster").pair(&["127.0.0.1"])));
    let text = format!("tls.ca_file = 'roots.pem'\nfanout.peers = ['https://{node}', '127.0.0.1:1']");
    fs::write(&file, config_text(&text)).unwrap();
    let daemon = DaemonProcess::with_file(folder, &file);
    task::block_on(eventually("both hints", async || {
        let printed = String::from_utf8(daemon.command(&["status"]).stdout).unwrap();
        // Without a certificate, a node would not start with the advised address.
        (printed.contains("init --write --ca-file FILE") && printed.contains("ADMIN_TLS_CERT_FILE=FILE")).then_some(())
    }));
}
