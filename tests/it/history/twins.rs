//! One node at two addresses, while no id tells so.

use async_std::task;
use keyviz_fanout::questions::CLUSTER_PATH;

use super::{Node, add_seconds, assert_responded, config, row, start, wait_for, wait_for_columns};
use crate::{running::DaemonProcess, stub::response, support::eventually};

/// Two addresses with the same windows. The first one does not tell its id.
fn twins(start: i64) -> [Node; 2] {
    let twins = [Node::start("n1"), Node::start("n1")];
    twins[0].stub.answer(CLUSTER_PATH, response("404 Not Found", "no route yet"));
    for node in &twins {
        add_seconds(node, start, 1..11, |_| 1);
    }
    twins
}

#[test]
fn a_node_that_is_listed_twice_is_stored_once() {
    let (folder, start) = (tempfile::tempdir().unwrap(), start());
    let [proxy, node] = twins(start);
    let text = config(folder.path(), &[&proxy, &node], "");
    let daemon = DaemonProcess::start(&text);
    let reads = wait_for(&daemon, "series=reads", "recorded reads", |matrix| matrix["history"]["columns"] == 10);
    assert_eq!(row(&reads, "a"), [3; 10]);
    assert_responded(&reads, 1, 2, false);
    assert_eq!(daemon.ask_socket("status")["peers"][1]["last_error"]["reason"], "aggregate");

    // The history knows the node only by the address that is taken away.
    daemon.edit(&config(folder.path(), &[&node], ""));
    daemon.wait_for_config("one peer", |config| config["peers"].as_array().is_some_and(|peers| peers.len() == 1));
    add_seconds(&node, start, 11..13, |_| 1);
    let reads = wait_for(&daemon, "series=reads", "more reads", |matrix| matrix["history"]["columns"] == 12);
    assert_eq!(row(&reads, "a"), [3; 12]);
}

#[test]
fn a_recorded_node_at_a_new_address_waits_for_its_id_and_the_answer_says_so() {
    let (folder, start) = (tempfile::tempdir().unwrap(), start());
    let [proxy, node] = twins(start);
    let daemon = DaemonProcess::start(&config(folder.path(), &[&node], ""));
    wait_for_columns(&daemon, 10);
    add_seconds(&proxy, start, 11..13, |_| 1);
    daemon.edit(&config(folder.path(), &[&proxy], ""));
    let unclear =
        wait_for(&daemon, "", "the new address", |matrix| matrix["fanout"]["nodes"][0]["node"] == proxy.name());
    assert_eq!((row(&unclear, "a"), &unclear["fanout"]["nodes"][0]["may_be_duplicate"]), (vec![1; 10], &true.into()));
    assert_responded(&unclear, 0, 1, false);
    let is_named =
        async || (daemon.ask_socket("status")["peers"][0]["last_error"]["reason"] == "aggregate").then_some(());
    task::block_on(eventually("status to name the node", is_named));

    proxy.stub.set_cluster("n1", &[]);
    assert_eq!(row(&wait_for_columns(&daemon, 12), "a"), [1; 12]);
}
