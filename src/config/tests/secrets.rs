//! A secret in the place of any value is never repeated.

use std::{fs, path::Path};

use base64::{
    Engine,
    engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD},
};

use crate::config::*;

/// Keys and tokens as the usual tools make them.
fn secrets(random: &mut fastrand::Rng) -> Vec<String> {
    let bytes: Vec<u8> = (0..64).map(|_| random.u8(..)).collect();
    let hex: String = bytes[..16].iter().map(|byte| format!("{byte:02x}")).collect();
    let key = STANDARD.encode(&bytes);
    vec![
        format!("{}\n{}\n", &key[..76], &key[76..]),
        format!("-----BEGIN PRIVATE KEY-----\n{}\n{}\n-----END PRIVATE KEY-----", &key[..64], &key[64..]),
        format!("/{}", &key[1..]),
        key,
        STANDARD.encode(&bytes[..24]),
        URL_SAFE_NO_PAD.encode(&bytes[..32]),
        uuid::Uuid::from_slice(&bytes[..16]).unwrap().to_string(),
        format!("Bearer {hex}"),
        hex,
    ]
}

/// Everything that is shown of a file that is refused. `None` if it is valid.
fn shown(path: &Path, text: &str) -> Option<String> {
    fs::write(path, text).unwrap();
    let found = Found { path: path.to_owned(), found_by: FoundBy::Flag, searched: Vec::new() };
    let reading = Reading::take(found, &Surroundings::default(), Access::Again, None);
    let paths = reading.paths();
    let Err(OpenError::Invalid { problems, .. }) = reading.finish() else { return None };
    Some(format!("{problems:?} {paths:?}"))
}

#[track_caller]
fn assert_hidden(shown: &str, secret: &str) {
    let random =
        secret.lines().filter(|line| !line.starts_with("-----")).map(|line| line.trim_start_matches("Bearer "));
    let mut pieces = random.flat_map(|line| (12..=line.len()).map(move |end| &line[end - 12..end]));
    assert!(!pieces.any(|piece| shown.contains(piece)), "{secret}\nis in\n{shown}");
}

#[test]
fn no_message_about_any_key_has_a_secret() {
    let (folder, mut random) = (tempfile::tempdir().unwrap(), fastrand::Rng::with_seed(1));
    let path = folder.path().join("config.toml");
    for key in KEYS.iter().map(|key| key.name) {
        // Without the key that it needs, a file is refused before it is looked for.
        let needed = match key {
            "server.tls_cert_file" => "server.tls_key_file = 'key'\n",
            "server.tls_key_file" => "server.tls_cert_file = 'certificate'\n",
            "auth.previous_key_file" => "auth.signing_key_file = 'key'\n",
            _ => "",
        };
        let head = if key == "fanout.peers" { "" } else { "fanout.peers = ['a:1']\n" };
        for secret in [secrets(&mut random), secrets(&mut random)].concat() {
            for value in [format!("{secret:?}"), format!("[{secret:?}]"), format!("\"{secret}\""), secret.clone()] {
                match shown(&path, &format!("{head}{needed}{key} = {value}\n")) {
                    Some(shown) => assert_hidden(&shown, &secret),
                    // A token can't be told from the id of a container, which is a fine name for a host or a folder.
                    None => assert!(!key.ends_with("_file") && !secret.contains("=="), "{key} = {value}"),
                }
            }
        }
    }
}

#[test]
fn a_secret_on_a_line_of_its_own_is_not_repeated() {
    let (folder, mut random) = (tempfile::tempdir().unwrap(), fastrand::Rng::with_seed(2));
    for secret in (0..30).flat_map(|_| secrets(&mut random)) {
        for line in [secret.clone(), format!("{secret} = 1"), format!("[{secret}]")] {
            let text = format!("fanout.peers = ['a:1']\n[auth]\n{line}\n");
            assert_hidden(&shown(&folder.path().join("config.toml"), &text).unwrap(), &secret);
        }
    }
}

#[test]
fn a_missing_file_is_named_only_if_its_name_looks_like_one() {
    let folder = tempfile::tempdir().unwrap();
    let is_named = |name: &str| {
        let text = format!("fanout.peers = ['a:1']\nnode_metrics.token_file = '{name}'");
        shown(&folder.path().join("config.toml"), &text).unwrap().contains(name)
    };
    fs::create_dir(folder.path().join("7c1e9b04d2a85f33")).unwrap();
    for name in ["metrics-token", "n1-2026.token", "/run/none/Token_v2", "7c1e9b04d2a85f33", "7c1e9b04d2a85f33/token"] {
        assert!(is_named(name), "{name}");
    }
    for secret in ["hunter2", "Tr0ub4dor&3", "correct-horse-battery-staple", "first-6f1d0c2b9a", "/etc/6f1d0c2b9a.txt"]
    {
        assert!(!is_named(secret), "{secret}");
    }
}
