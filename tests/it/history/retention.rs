//! A lowered `history.keep` hides data at once, and deletes it only a day later.

use super::{Node, add_seconds, config, start, total, wait_for, wait_for_columns, wait_for_recorder};
use crate::running::DaemonProcess;

fn output(daemon: &DaemonProcess, arguments: &[&str]) -> String {
    let output = daemon.command(arguments);
    assert_eq!(output.status.code(), Some(0), "{output:?}");
    String::from_utf8_lossy(&output.stdout).split_whitespace().collect::<Vec<_>>().join(" ")
}

#[test]
fn three_minutes_instead_of_three_months_lose_nothing_until_somebody_says_so() {
    let (folder, node, start) = (tempfile::tempdir().unwrap(), Node::start("n1"), start());
    add_seconds(&node, start - 600_000, 0..5, |_| 100);
    add_seconds(&node, start, 0..5, |_| 1);
    let with = |keep: &str| config(folder.path(), &[&node], &format!("history.keep = '{keep}'\n"));
    let daemon = DaemonProcess::start(&with("30days"));
    wait_for_columns(&daemon, 10);
    output(&daemon, &["note", "--at", "9m", "Deployed 4.2"]);
    node.forget_before(start);
    add_seconds(&node, start, 5..7, |_| 0);

    daemon.edit(&with("3m"));
    assert!(output(&daemon, &["check"]).contains("this is 3 minutes; for months, write \"3months\""));
    for command in ["check", "reload", "status"] {
        let said = output(&daemon, &[command]);
        assert!(said.contains("and 1 note. This is hidden, and will be deleted at 20"), "{said}");
    }
    wait_for_recorder(&daemon);
    wait_for(&daemon, "", "only the newest columns", |matrix| total(matrix) == 5);
    assert!(!output(&daemon, &["note"]).contains("Deployed"));

    drop(daemon);
    let daemon = DaemonProcess::start(&with("3m"));
    wait_for_recorder(&daemon);
    let reload = |keep, more: &[&str]| {
        daemon.edit(&with(keep));
        output(&daemon, &[&["reload"], more].concat())
    };
    assert!(!reload("3months", &[]).contains("delete"));
    wait_for(&daemon, "", "all columns", |matrix| total(matrix) == 505);
    assert!(output(&daemon, &["note"]).contains("Deployed"));

    assert!(reload("3m", &["--delete-now"]).contains("deleted: the history from 20"));
    reload("3months", &[]);
    assert_eq!(total(&super::matrix(&daemon, "")), 5);
    assert!(!output(&daemon, &["note"]).contains("Deployed"));
}
