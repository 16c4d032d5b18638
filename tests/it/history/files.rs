//! The file of the history: deleted, foreign, too small for a day, and nodes that are written in another way.

use std::fs;

use keyviz_fanout::questions::CLUSTER_PATH;
use rusqlite::Connection;

use super::{Node, add_seconds, columns, config, matrix, row, start, wait_for, wait_for_columns, wait_for_recorder};
use crate::{running::DaemonProcess, stub::response, support::side_by_side};

#[test]
fn a_deleted_file_is_noticed_and_a_new_history_begins() {
    let (folder, start, node) = (tempfile::tempdir().unwrap(), start(), Node::start("n1"));
    add_seconds(&node, start, 1..11, |_| 1);
    let daemon = DaemonProcess::start(&config(folder.path(), &[&node], ""));
    wait_for_columns(&daemon, 10);
    for file in fs::read_dir(folder.path()).unwrap().flatten() {
        fs::remove_file(file.path()).unwrap();
    }
    wait_for(&daemon, "", "a new file", |_| folder.path().join("history.db").exists());
    // The node still remembers everything.
    wait_for_columns(&daemon, 10);
    assert!(daemon.log().contains("was deleted or replaced"), "{}", daemon.log());
}

#[test]
fn the_database_of_another_program_stays_as_it_is() {
    let (folder, start, node) = (tempfile::tempdir().unwrap(), start(), Node::start("n1"));
    add_seconds(&node, start, 1..11, |_| 1);
    let file = folder.path().join("history.db");
    let other = Connection::open(&file).unwrap();
    other
        .execute_batch("CREATE TABLE urls (url TEXT); INSERT INTO urls VALUES ('a'); PRAGMA user_version = 7")
        .unwrap();
    drop(other);
    let before = fs::read(&file).unwrap();
    for is_database in [true, false] {
        let daemon = DaemonProcess::start(&config(folder.path(), &[&node], ""));
        assert_eq!(row(&matrix(&daemon, ""), "a"), [1; 10]);
        assert!(daemon.log().contains("not a history of keyviz-fanout"), "{}", daemon.log());
        if is_database {
            assert!(fs::read(&file).unwrap() == before);
            fs::write(&file, "some text that is long enough for a header, ".repeat(100)).unwrap();
        }
    }
    assert!(fs::read_to_string(&file).unwrap().starts_with("some text"));
}

#[test]
fn nodes_have_more_than_a_small_history() {
    let (folder, start, node) = (tempfile::tempdir().unwrap(), start() - 600_000, Node::start("n1"));
    add_seconds(&node, start, 1..601, |_| 1);
    let daemon = DaemonProcess::start(&config(folder.path(), &[&node], "history.keep = '2m'"));
    let is_small = |matrix: &serde_json::Value| matrix["history"]["from_unix_ms"].as_i64() > Some(start + 300_000);
    wait_for(&daemon, "series=reads", "a short history", is_small);
    let all = wait_for(&daemon, "", "a short history", is_small);
    assert_eq!((row(&all, "a"), columns(&all)), (vec![1; 600], 600));
    let before = matrix(&daemon, &format!("from_unix_ms={}&to_unix_ms={}", start + 10_000, start + 20_000));
    assert_eq!(row(&before, "a"), [1; 10]);
}

#[test]
fn a_node_that_is_written_in_another_way_is_the_same_node() {
    side_by_side([true, false], |tells_id| {
        let (folder, start, node) = (tempfile::tempdir().unwrap(), start(), Node::start("n1"));
        add_seconds(&node, start, 1..11, |_| 1);
        let text = config(folder.path(), &[&node], "");
        let daemon = DaemonProcess::start(&text);
        wait_for(&daemon, "series=read_bytes", "the last series", |matrix| matrix["history"]["columns"] == 10);
        if !tells_id {
            node.stub.answer(CLUSTER_PATH, response("500 Internal Server Error", "{}"));
        }
        daemon.edit(&text.replace("127.0.0.1", "localhost"));
        daemon.wait_for_config("the new name", |config| config["peers"][0]["entry"].to_string().contains("localhost"));
        add_seconds(&node, start, 11..13, |_| 1);
        wait_for_columns(&daemon, 12);
        wait_for_recorder(&daemon);
        let after = matrix(&daemon, "");
        assert_eq!((row(&after, "a"), &after["history"]["events"]), (vec![1; 12], &serde_json::json!([])));
    });
}
