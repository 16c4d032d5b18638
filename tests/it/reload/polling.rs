//! If inotify is not available, the daemon polls its files until inotify works again.

use std::{
    fs,
    path::{Path, PathBuf},
    process::{Command, Stdio},
    thread,
    time::Duration,
};

use super::{
    setup::Setup,
    write_methods::{SOON, check_slow_write, write_slowly},
};
use crate::{running::config_text, support::left_out};

/// A shell script: sets a limit of its user namespace, then runs the command in the other arguments.
const SET: &str = r#"echo "$1" > "/proc/sys/user/$0" && shift && exec "$@""#;

/// Returns a function that starts a daemon with this limit. `None` if the machine has no user namespaces.
fn start_with_limit(limit: &str, few: &str) -> Option<impl Fn() -> Setup> {
    let (limit, few) = (limit.to_owned(), few.to_owned());
    let command = move |program: &str| {
        let mut command = Command::new("unshare");
        command.args(["-Ur", "sh", "-c", SET, &limit, &few, program]).stdin(Stdio::null());
        command.env_remove("RUST_LOG").env_remove("KEYVIZ_FANOUT_CONFIG");
        command
    };
    if !command("true").output().is_ok_and(|output| output.status.success()) {
        left_out("it lowers a limit, which needs user namespaces");
        return None;
    }
    Some(move || {
        let setup = Setup::launch(config_text(""), write_file, |file| {
            let mut command = command(env!("CARGO_BIN_EXE_keyviz-fanout"));
            command.args(["run", "--config"]).arg(file);
            command
        });
        setup.wait_for_config("polling", |config| config["watch"]["mode"] == "poll");
        setup
    })
}

/// Edits a file while `limit` is too low to watch it, and again after the limit was raised.
#[track_caller]
fn check_polling(limit: &str, few: &str) {
    let Some(start) = start_with_limit(limit, few) else { return };
    let mut setup = start();
    let edit = |root: &Path, text: &str, _: u64| drop(write_file(root, text));
    assert!(setup.daemon.log().contains("can't watch all files"), "{}", setup.daemon.log());
    for _ in 0..2 {
        setup.edit(edit);
    }
    setup.assert_applied("poll", Duration::from_secs(10));
    let status = setup.daemon.command(&["status"]);
    let status = String::from_utf8(status.stdout).unwrap();
    assert!(status.contains("poll"), "{status}");

    raise(&setup, limit);
    setup.wait_for_config("watches", |config| config["watch"]["mode"] == "inotify");
    assert!(setup.daemon.log().contains("all files are watched again"), "{}", setup.daemon.log());
    for _ in 0..3 {
        setup.edit(edit);
    }
    setup.assert_applied("watch", SOON);
    setup.end();
}

fn raise(setup: &Setup, limit: &str) {
    let mut command = Command::new("nsenter");
    command.args(["--preserve-credentials", "-U", "-t", &setup.daemon.child.id().to_string()]);
    let output = command.args(["sh", "-c", SET, limit, "1000", "true"]).output().unwrap();
    assert!(output.status.success(), "{output:?}");
}

fn write_file(root: &Path, text: &str) -> PathBuf {
    let file = root.join("config.toml");
    fs::write(&file, text).unwrap();
    file
}

#[test]
fn polls_while_there_is_no_inotify_instance() {
    check_polling("max_inotify_instances", "0");
}

#[test]
fn polls_while_there_are_too_few_inotify_watches() {
    check_polling("max_inotify_watches", "0");
}

#[test]
fn a_poll_during_a_slow_write_waits_for_the_end() {
    let Some(start) = start_with_limit("max_inotify_instances", "0") else { return };
    check_slow_write("poll", start, |setup| {
        // After the first edit, the test knows when the next poll comes: write while it happens.
        setup.edit(|root, text, _| drop(write_file(root, text)));
        thread::sleep(Duration::from_millis(1700));
        write_slowly(setup, 8)
    });
}
