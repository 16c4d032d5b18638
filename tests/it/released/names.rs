//! The names that scripts and dashboards use: commands and their options, HTTP routes, JSON fields, metrics.

use std::{collections::BTreeMap, fs};

use keyviz_fanout::cli;
use serde_json::Value;

use super::FIXTURES;
use crate::{
    merge_support::{node, row},
    running::DaemonProcess,
    stub::Stub,
};

/// Each command of the released versions, with its options.
const COMMANDS: [(&str, &str); 15] = [
    ("run", ""),
    ("check", "json print"),
    ("demo", "nodes listen seed"),
    ("login", "url"),
    ("query", "url session timeout series node rows from to compare format"),
    ("keys", "url session timeout from to"),
    ("findings", "url session timeout from to json"),
    ("top", "url session timeout series"),
    ("note", "url session timeout at delete"),
    ("report", "url session timeout at output"),
    ("export", "url session timeout from to format"),
    ("open", "listen"),
    ("peers", "url session"),
    ("reload", "socket json"),
    ("status", "socket json"),
];

#[test]
fn every_released_command_has_its_options() {
    let command = cli::command();
    assert!(command.get_arguments().any(|argument| argument.get_long() == Some("config")));
    for (name, options) in COMMANDS {
        let command = command.find_subcommand(name).unwrap_or_else(|| panic!("no command {name}"));
        for option in options.split_whitespace() {
            assert!(command.get_arguments().any(|known| known.get_long() == Some(option)), "{name} --{option}");
        }
    }
}

/// Other tests compare this description with the routes and with real answers. The list is from the description of the newest
/// released version, which has everything that earlier ones had.
#[test]
fn every_released_route_and_field_is_in_the_description_of_the_api() {
    let description: Value = serde_json::from_str(&fs::read_to_string("src/api/openapi.json").unwrap()).unwrap();
    let released = fs::read_to_string(format!("{FIXTURES}/2082c16/api.txt")).unwrap();
    let missing: Vec<_> = released.lines().filter(|name| description.pointer(name).is_none()).collect();
    assert_eq!(missing, [""; 0]);
}

/// Each metric of the released versions, with its labels. Two are gone with what they measured: `merge_duration_seconds`,
/// because nodes are asked while others are merged, and `answers_given_up_total`.
const METRICS: &str = "
    requests_total path status
    fanout_duration_seconds_count
    fanouts_in_flight
    fanouts_waiting
    calls_in_flight
    calls_waiting
    memory_bytes kind
    memory_in_use_bytes
    peer_duration_seconds_count node
    peer_results_total node reason
    peer_body_bytes_total node
    peer_breaker_open node
    unlisted_members
    members source
    members_read_timestamp_seconds source
    config_generation
    config_hash
    config_last_reload_successful
    config_last_reload_success_timestamp_seconds
    config_reloads_total trigger result
    connections
    connections_max
    connections_accepted_total
    connections_refused_total reason
    connections_evicted_total
    connections_stalled_total
    accept_errors_total
    history_size_bytes
    history_oldest_timestamp_seconds
    history_last_write_timestamp_seconds
    history_failing";

#[test]
fn every_released_metric_has_its_labels() {
    let node = Stub::node("n1", &node(&[60_000], vec![row("a", &[1])]));
    let peers = format!("fanout.peers = ['{}']\n", node.name());
    let text = format!("{peers}membership.raft = ['127.0.0.1:1']\nhistory.dir = 'history'\n");
    let daemon = DaemonProcess::start(&text);
    assert_eq!(daemon.matrix().status, 200);
    let text = daemon.get("/metrics").body;
    let mut shown = BTreeMap::new();
    for line in text.lines().filter(|line| !line.starts_with('#')) {
        let (series, _) = line.rsplit_once(' ').unwrap();
        let (name, labels) = series.split_once('{').unwrap_or((series, ""));
        shown.insert(name, labels);
    }
    for metric in METRICS.lines().map(str::trim).filter(|line| !line.is_empty()) {
        let mut words = metric.split(' ');
        let name = format!("keyviz_fanout_{}", words.next().unwrap());
        let labels = shown.get(&*name).unwrap_or_else(|| panic!("no {name} in {text}"));
        for label in words {
            assert!(labels.contains(&format!("{label}=\"")), "{name} has no {label}: {labels}");
        }
    }
    for name in ["process_open_fds", "process_max_fds"] {
        assert!(shown.contains_key(name), "{name}");
    }
}
