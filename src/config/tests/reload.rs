//! What a reload compares, combines and reports.

use std::{collections::BTreeSet, fs, sync::Arc};

use crate::config::*;

fn loaded(text: &str) -> Loaded {
    load(text, None).unwrap_or_else(|problems| panic!("{text}\n{problems:?}"))
}

fn shown_changes(before: &str, after: &str) -> Vec<String> {
    let peers = "fanout.peers = ['a:1', 'b:1']\n";
    let with_peers = |text: &str| if text.contains("peers") { text.to_owned() } else { format!("{peers}{text}") };
    let changes = changes(&loaded(&with_peers(before)), &loaded(&with_peers(after)));
    changes.iter().map(ToString::to_string).collect()
}

#[test]
fn a_change_shows_the_old_and_the_new_value() {
    assert_eq!(shown_changes("", "fanout.timeout = '3s'"), ["fanout.timeout \"2s\" → \"3s\""]);
    assert_eq!(shown_changes("merge.step = '1m'", ""), ["merge.step \"1m\" → \"auto\""]);
    assert_eq!(shown_changes("", "server.allow_insecure = true"), ["server.allow_insecure false → true"]);
    assert_eq!(shown_changes("# one", "# two\nfanout.timeout = '2000ms'"), [""; 0]);
}

#[test]
fn a_changed_list_shows_what_was_added_and_removed() {
    let peers = "fanout.peers = ['c:1', 'a:1', 'b:1', 'b:1']";
    assert_eq!(shown_changes("fanout.peers = ['a:1', 'b:1']", peers), ["fanout.peers +\"c:1\" +\"b:1\""]);
    assert_eq!(shown_changes(peers, "fanout.peers = ['b:1']"), ["fanout.peers -\"c:1\" -\"a:1\" -\"b:1\""]);
    assert_eq!(
        shown_changes("fanout.peers = ['a:1', 'b:1']", "fanout.peers = ['b:1', 'a:1']"),
        ["fanout.peers in another order"]
    );
    let many: Vec<_> = (0..20).map(|i| format!("'p{i}:1'")).collect();
    let many = shown_changes("fanout.peers = ['p0:1']", &format!("fanout.peers = [{}]", many.join(", ")));
    assert!(many[0].ends_with("+\"p8:1\" +11 more"), "{many:?}");
}

/// So the log can show changed values: none of them can contain a password.
#[test]
fn a_peer_with_a_password_is_refused_without_showing_it() {
    let problems = load("fanout.peers = ['http://user:canary@a:1']", None).unwrap_err();
    assert!(problems.iter().all(|problem| !problem.message.contains("canary")), "{problems:?}");
}

#[test]
fn keys_that_need_a_restart_keep_their_running_value() {
    let running = loaded("fanout.peers = ['a:1']\nserver.listen = '127.0.0.1:1'");
    let edited = loaded("fanout.peers = ['b:1']\n\nserver.listen = '127.0.0.1:2'");
    let (combined, pending) = over_running(edited, &running).unwrap();
    assert_eq!(combined.config.server.listen.port(), 1);
    assert_eq!(combined.config.fanout.peers[0].entry, "b:1");
    assert_eq!(combined.origins["server.listen"], Origin::File(2), "the place of the running value");
    let on_disk = "127.0.0.1:2".into();
    assert_eq!(pending, [Pending { key: "server.listen".into(), running: "127.0.0.1:1".into(), on_disk }]);

    let (_, pending) = over_running(running.clone(), &combined).unwrap();
    assert_eq!(pending, [], "the file was put back");
}

#[test]
fn an_edit_that_is_unsafe_until_the_next_restart_is_refused() {
    let running = loaded("fanout.peers = ['a:1']\nserver.listen = '0.0.0.0:1'\nserver.allow_insecure = true");
    let edited = loaded("fanout.peers = ['a:1']\nserver.listen = '127.0.0.1:1'\n  auth.mode = 'none'");
    let problems = over_running(edited, &running).unwrap_err();
    assert_eq!(problems.len(), 1);
    let Problem { line, column, key, message } = &problems[0];
    assert_eq!((*line, *column, key.as_str()), (Some(3), Some(15), "auth.mode"));
    assert!(message.contains("server.listen stays \"0.0.0.0:1\" until a restart"), "{message}");

    let edited = loaded("fanout.peers = ['a:1']\nserver.listen = '127.0.0.1:1'");
    let problems = over_running(edited, &running).unwrap_err();
    assert_eq!((problems[0].line, problems[0].key.as_str()), (Some(2), "server.listen"), "plain HTTP beyond loopback");
}

#[test]
fn every_key_can_be_copied() {
    let from = loaded(include_str!("../../../tests/fixtures/config/bounds_high.good.toml"));
    let mut copy = Loaded::from(Config::default());
    for key in KEYS {
        (key.copy)(&mut copy, &from);
        assert_eq!(key.show(&copy), key.show(&from), "{}", key.name);
    }
    assert_eq!((copy.config, copy.additions), (from.config, from.additions));
}

#[test]
fn every_key_that_names_a_file_is_in_the_list_of_files() {
    let mut loaded = Loaded::from(Config::default());
    let name = |key: &str| Some(std::path::PathBuf::from(key));
    loaded.additions.node_metrics_token_file = name("node_metrics.token_file");
    let Config { server, auth, tls, .. } = &mut loaded.config;
    server.control_socket = name("control.sock");
    server.tls_cert_file = name("server.tls_cert_file");
    server.tls_key_file = name("server.tls_key_file");
    server.metrics_token_file = name("server.metrics_token_file");
    auth.signing_key_file = name("auth.signing_key_file");
    auth.previous_key_file = name("auth.previous_key_file");
    tls.ca_file = name("tls.ca_file");
    let keys = KEYS.iter().map(|key| key.name).filter(|name| name.ends_with("_file"));
    assert_eq!(loaded.files().map(|(key, _)| key).collect::<BTreeSet<_>>(), keys.collect());
    assert!(loaded.files().all(|(key, path)| path.to_str() == Some(key)));
}

/// A folder with a configuration file, and a file with a token that it names.
fn with_token() -> (tempfile::TempDir, Found) {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("config.toml");
    let token = folder.path().join("token");
    fs::write(&token, "canary").unwrap();
    fs::write(&path, format!("fanout.peers = ['a:1']\nserver.metrics_token_file = {token:?}\n")).unwrap();
    let found = Found { path, found_by: FoundBy::Flag, searched: Vec::new() };
    (folder, found)
}

fn take(found: &Found) -> Reading {
    Reading::take(found.clone(), &Surroundings::default(), Access::Again, None)
}

#[test]
fn the_fingerprint_changes_if_and_only_if_a_file_changes() {
    let (folder, found) = with_token();
    let first = take(&found);
    let read = first.fingerprint;
    let opened = first.finish().unwrap();
    assert_eq!(fingerprint(Some(&opened.source), &opened.files), read);
    assert_eq!(take(&found).fingerprint, read);

    fs::write(folder.path().join("token"), "another").unwrap();
    let other = take(&found);
    assert_ne!(other.fingerprint, read);
    assert_eq!(other.finish().unwrap().files.differing(&opened.files), ["server.metrics_token_file"]);

    fs::remove_file(folder.path().join("token")).unwrap();
    assert_ne!(take(&found).fingerprint, read);
    fs::remove_file(&found.path).unwrap();
    assert_ne!(take(&found).fingerprint, read);
}

#[test]
fn only_a_changed_file_is_checked_again() {
    let (folder, found) = with_token();
    let first = Arc::clone(take(&found).text().unwrap());
    let again = || Reading::take(found.clone(), &Surroundings::default(), Access::Again, Some(Arc::clone(&first)));
    fs::write(folder.path().join("token"), "another").unwrap();
    assert!(Arc::ptr_eq(&first, again().text().unwrap()));
    assert_eq!(again().fingerprint, take(&found).fingerprint, "the files that it names are read again");
    fs::write(&found.path, "fanout.peers = 7").unwrap();
    assert!(again().finish().is_err());
}

#[test]
fn if_a_named_file_cannot_be_read_the_error_names_its_key() {
    let (folder, found) = with_token();
    let token = folder.path().join("token");
    fs::remove_file(&token).unwrap();
    let reading = take(&found);
    assert_eq!(reading.paths(), [found.path.clone(), token.clone()], "the missing file is watched, too");
    let Err(OpenError::Invalid { problems, .. }) = reading.finish() else { panic!("a missing file must be an error") };
    assert_eq!((problems[0].line, problems[0].key.as_str()), (Some(2), "server.metrics_token_file"));
    assert!(problems[0].message.starts_with(&format!("read {}: ", token.display())), "{problems:?}");
}

#[test]
fn debug_output_hides_the_contents_of_named_files() {
    let (_folder, found) = with_token();
    assert!(!format!("{:?}", take(&found).finish().unwrap()).contains("canary"));
}

#[test]
fn a_file_that_is_still_being_written_is_recognized() {
    let (folder, found) = with_token();
    for (text, unfinished) in [
        ("", true),
        (" \n", true),
        ("fanout.peers = ['a:1', 'b", true),
        ("fanout.peers = ['a:1']\nfanout.time", true),
        ("fanout.peers = ['a:1']\nfanout.timeuot = '3s'\n", false),
        ("fanout.peers = ['a:1']\n", false),
        ("fanout.peers = ['a:1']", false),
    ] {
        fs::write(&found.path, text).unwrap();
        assert_eq!(take(&found).seems_unfinished, unfinished, "{text:?}");
    }
    drop(folder);
    assert!(take(&found).seems_unfinished, "a deleted file may come back");
}

#[test]
fn during_a_reload_a_pipe_is_refused_at_once() {
    let (folder, _) = with_token();
    let path = folder.path().join("pipe");
    assert!(std::process::Command::new("mkfifo").arg(&path).status().unwrap().success());
    let found = Found { path, found_by: FoundBy::Flag, searched: Vec::new() };
    assert!(take(&found).finish().unwrap_err().to_string().contains("is a pipe"));
}
