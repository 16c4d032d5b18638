//! The daemon also watches files that the configuration refers to, such as the metrics token.

use std::{
    fs,
    net::SocketAddr,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
};

use super::{
    keys::own_address,
    setup::Setup,
    write_methods::{SOON, update_volume, write_and_rename},
};
use crate::{
    running::{get, keyviz},
    support::left_out,
};

/// On loopback, metrics need no token. So the daemon listens on all addresses.
const HEAD: &str =
    "server.listen = '0.0.0.0:0'\nserver.allow_insecure = true\nserver.control_socket = 'control.sock'\n";

/// Edits the token at `path` three times. After each edit, only the new token gives access to the metrics. `prepare`
/// writes the first token.
#[track_caller]
fn check_token_edits(path: &str, prepare: fn(&Path), edit: fn(&Path, &str, u64)) {
    let Some(address) = own_address() else {
        return left_out("this host has no address but loopback");
    };
    let configured = |root: &Path, text: &str| -> PathBuf {
        prepare(root);
        fs::write(root.join("config.toml"), text).unwrap();
        root.join("config.toml")
    };
    let head = format!("{HEAD}server.metrics_token_file = '{path}'\n");
    let mut setup = Setup::launch(head, configured, |file| keyviz(&["run", "--config", file.to_str().unwrap()]));
    let at = SocketAddr::new(address, setup.daemon.address.port());
    let status =
        |number: u64| get(at, "/metrics", &format!("Authorization: Bearer token-{number}\r\n")).unwrap().status;
    assert_eq!((status(1), status(2)), (200, 401));
    for number in 2..=4 {
        setup.edit_named(|root| edit(root, &format!("token-{number}\n"), number));
        assert_eq!((status(number - 1), status(number)), (401, 200));
    }
    setup.assert_applied("watch", SOON);
    setup.end();
}

fn plain(root: &Path) {
    fs::write(root.join("token"), "token-1\n").unwrap();
}

#[test]
fn a_token_that_is_written_in_place() {
    check_token_edits("token", plain, |root, token, _| fs::write(root.join("token"), token).unwrap());
}

#[test]
fn a_token_that_is_replaced_with_a_rename() {
    check_token_edits("token", plain, |root, token, _| write_and_rename(&root.join("token"), token));
}

#[test]
fn a_token_behind_a_symlink_that_is_replaced() {
    let linked = |root: &Path| {
        fs::create_dir(root.join("secrets")).unwrap();
        fs::write(root.join("secrets/1"), "token-1\n").unwrap();
        symlink("secrets/1", root.join("token")).unwrap();
    };
    check_token_edits("token", linked, |root, token, number| {
        fs::write(root.join(format!("secrets/{number}")), token).unwrap();
        symlink(format!("secrets/{number}"), root.join("new")).unwrap();
        fs::rename(root.join("new"), root.join("token")).unwrap();
    });
}

#[test]
fn a_token_in_a_kubernetes_volume() {
    let mounted = |root: &Path| {
        fs::create_dir(root.join("volume")).unwrap();
        update_volume(&root.join("volume"), "token", "token-1\n", 1);
    };
    check_token_edits("volume/token", mounted, |root, token, number| {
        update_volume(&root.join("volume"), "token", token, number);
    });
}
