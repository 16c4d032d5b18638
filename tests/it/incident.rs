//! Saving an incident in a file, and showing the file without a cluster.

use std::{
    fs,
    io::{BufRead, Read},
    net::SocketAddr,
    path::Path,
};

use keyviz_fanout::{
    demo::{Cluster, Options},
    matrix::Series,
    questions::MATRIX_PATH,
};
use serde_json::{Value, json};

use crate::{
    cli::RunningCommand,
    daemon::{Daemon, config},
    merge_support::{node, row},
    openapi::assert_described,
    running::{DaemonProcess, get, keyviz},
    stub::Stub,
    support::LONG_TIMEOUT,
};

const EXPORT_PATH: &str = "/admin/api/v1/keyviz/export";

fn cluster() -> Cluster {
    Cluster::start(Options { nodes: 2, outages: None, ..Options::default() }).unwrap()
}

/// Runs `open` for a file. Returns the address of the page.
pub(crate) fn open(file: &Path) -> (RunningCommand, SocketAddr) {
    let mut command = RunningCommand::start(keyviz(&["open", file.to_str().unwrap()]));
    let line = command.out.by_ref().lines().map(Result::unwrap).find(|line| line.starts_with("Open")).unwrap();
    let address = line.split('/').nth(2).unwrap().parse().unwrap();
    (command, address)
}

pub(crate) fn json_at(address: SocketAddr, target: &str) -> (u16, Value) {
    let answer = get(address, target, "").unwrap();
    (answer.status, serde_json::from_str(&answer.body).unwrap())
}

#[test]
fn a_saved_incident_is_shown_without_a_cluster() {
    let cluster = cluster();
    let [first, second] = cluster.addresses()[..] else { panic!("two nodes") };
    let local = format!("local.source = 'http'\nlocal.url = 'http://{first}'\n");
    let daemon = DaemonProcess::start(&format!("{local}{LONG_TIMEOUT}fanout.peers = ['{second}', '127.0.0.1:1']\n"));
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("incident.json");
    let export = daemon.command(&["export", file.to_str().unwrap(), "--from", "5m"]);
    let [out, err] = [export.stdout, export.stderr].map(|text| String::from_utf8(text).unwrap());
    assert!(out.starts_with("saved 20") && out.contains(" UTC in "), "{out}{err}");
    assert!(err.contains("127.0.0.1:1"), "the missing node is named: {err}");
    drop((daemon, cluster));

    let mut saved: Value = serde_json::from_slice(&fs::read(&file).unwrap()).unwrap();
    let columns = saved["matrices"][0]["column_unix_ms"].as_array().unwrap().len();
    // Time passes while the file is written.
    assert!((145..=155).contains(&columns), "{columns}");
    // Marks that the simulated nodes never have.
    let row = &mut saved["matrices"][1]["rows"][0];
    (row["split_unix_ms"], row["bookkeeping"], row["conflict"]) = (json!(5), json!(true), json!(true));
    row["conflicts"] = (0..row["values"].as_array().unwrap().len()).map(|column| column == 12).collect();
    fs::write(&file, saved.to_string()).unwrap();

    let (_open, address) = open(&file);
    for matrix in saved["matrices"].as_array().unwrap() {
        let series = matrix["series"].as_str().unwrap();
        assert_eq!(json_at(address, &format!("{MATRIX_PATH}?series={series}")), (200, matrix.clone()));
    }
    assert_eq!(json_at(address, "/admin/api/v1/cluster"), (200, saved["cluster"].clone()));
    assert_eq!(get(address, "/admin/keyviz/", "").unwrap().status, if cfg!(feature = "page") { 200 } else { 404 });
    check_part(address, &saved["matrices"][1]);
    for (target, status, code) in [
        (format!("{MATRIX_PATH}?node=n1"), 400, "invalid_query"),
        (format!("{MATRIX_PATH}?series=x"), 400, "invalid_query"),
        ("/admin/api/v1/keyviz/cell".to_owned(), 404, "not_found"),
        (EXPORT_PATH.to_owned(), 404, "not_found"),
    ] {
        let (found, error) = json_at(address, &target);
        assert_eq!((found, error["error"].as_str().unwrap()), (status, code), "{target}");
    }
}

/// Asks for ten columns and three rows.
fn check_part(address: SocketAddr, whole: &Value) {
    let times = whole["column_unix_ms"].as_array().unwrap();
    let query =
        format!("series={}&from_unix_ms={}&to_unix_ms={}", whole["series"].as_str().unwrap(), times[10], times[20]);
    let all = json_at(address, &format!("{MATRIX_PATH}?{query}")).1;
    assert_eq!(all["column_unix_ms"].as_array().unwrap()[..], times[10..20]);
    assert_eq!(all["column_nodes"].as_array().unwrap()[..], whole["column_nodes"].as_array().unwrap()[10..20]);
    for (part, whole) in all["rows"].as_array().unwrap().iter().zip(whole["rows"].as_array().unwrap()) {
        for field in ["values", "raft_group_ids", "leader_terms", "conflicts"] {
            let cells = |row: &Value| row[field].as_array().cloned().unwrap_or_default();
            assert!(cells(whole).is_empty() || cells(part)[..] == cells(whole)[10..20], "{field} of {part}");
        }
    }
    let three = json_at(address, &format!("{MATRIX_PATH}?{query}&rows=3")).1;
    let dropped = all["rows"].as_array().unwrap().len() - 3;
    assert_eq!((three["rows"].as_array().unwrap().len(), &three["rows_dropped"]), (3, &json!(dropped)));
}

#[test]
fn a_file_that_can_t_be_shown_is_refused_with_the_reason() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("incident.json");
    let error = || {
        let output = keyviz(&["open", file.to_str().unwrap()]).output().unwrap();
        (output.status.code(), String::from_utf8(output.stderr).unwrap())
    };
    assert!(error().1.contains("incident.json: No such file"), "{:?}", error());
    let matrix = json!({
        "series": "writes", "column_unix_ms": [1, 2], "column_nodes": [1], "rows": [], "rows_dropped": 0,
        "step_ms": null, "generated_at": "", "fanout": {}
    });
    let mut same_rows = matrix.clone();
    (same_rows["column_nodes"], same_rows["rows"]) =
        (json!([1, 1]), json!(vec![json!({ "bucket_id": "a", "values": [1, 2] }); 2]));
    for (text, message) in [
        ("{}".to_owned(), "not a saved incident: missing field"),
        (json!({ "incident": 2, "parts": [] }).to_string(), "made by a newer version"),
        (
            json!({ "incident": 1, "cluster": null, "matrices": [matrix] }).to_string(),
            "damaged: the matrix of writes: a list does not have 2 entries",
        ),
        (
            json!({ "incident": 1, "cluster": null, "matrices": [same_rows] }).to_string(),
            "damaged: the matrix of writes: the bucket_id \"a\" is missing or not unique",
        ),
    ] {
        fs::write(&file, text).unwrap();
        let (code, error) = error();
        assert!(code == Some(2) && error.contains(message), "{error}");
    }
}

#[test]
fn the_file_is_described_and_has_a_name() {
    let cluster = cluster();
    let addresses: Vec<_> = cluster.addresses().iter().map(ToString::to_string).collect();
    let peers: Vec<_> = addresses.iter().map(String::as_str).collect();
    let daemon = Daemon::start(&config(None, &peers, LONG_TIMEOUT));
    let answer = daemon.ask(&format!("{EXPORT_PATH}?from_unix_ms={}", jiff::Timestamp::now().as_millisecond() - 9_000));
    assert_eq!(answer.status, 200, "{}", answer.text());
    assert_described(EXPORT_PATH, &answer);
    let name = answer.header("Content-Disposition").unwrap();
    assert!(name.starts_with("attachment; filename=\"keyviz-20") && name.ends_with("Z.json\""), "{name}");

    let nobody = Daemon::start(&config(None, &["127.0.0.1:1"], "")).ask(EXPORT_PATH);
    assert_eq!((nobody.status, nobody.code()), (503, "no_node_answered".into()));
    assert_described(EXPORT_PATH, &nobody);
}

#[test]
fn if_the_nodes_fail_in_the_middle_no_file_is_written() {
    // This node has only the first series.
    let mut reads = node(&[1000], [row("route:1", &[1])]);
    reads.series = Series::ALL[0];
    let stub = Stub::node("n1", &reads);
    let daemon = DaemonProcess::start(&format!("fanout.peers = ['{}']\n", stub.name()));
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("incident.json");
    let export = daemon.command(&["export", file.to_str().unwrap()]);
    assert_eq!((export.status.code(), file.exists()), (Some(1), false), "{}", String::from_utf8_lossy(&export.stderr));
}

#[test]
fn a_saved_incident_has_its_hot_keys() {
    let folder = tempfile::tempdir().unwrap();
    fs::copy("tests/fixtures/released/42c856e/history.db", folder.path().join("history.db")).unwrap();
    let history = format!("history.dir = '{}'\nhistory.keep = '10years'\n", folder.path().display());
    // No node answers, so everything is from the file.
    let daemon = DaemonProcess::start(&format!("fanout.peers = ['127.0.0.1:1']\n{history}"));
    let keys = format!("{MATRIX_PATH}?series=writes&by=key&from_unix_ms=1");
    let rows = daemon.get(&keys).json()["rows"].clone();
    let file = folder.path().join("incident.json");
    assert!(daemon.command(&["export", file.to_str().unwrap()]).status.success());
    let (_open, address) = open(&file);
    let (status, saved) = json_at(address, &keys);
    assert_eq!((status, &saved["rows"], &saved["approximate"]), (200, &rows, &true.into()));
    assert!(!rows.as_array().unwrap().is_empty());
}
