//! What released versions left on people's disks.

use std::{fs, path::Path};

use keyviz_fanout::{cli::check, config::load};
use serde_json::Value;

use super::FIXTURES;
use crate::{
    incident,
    merge_support::{node, row},
    running::{DaemonProcess, HEAD, config_text, get},
    stub::Stub,
};

const VERSIONS: [&str; 4] = ["c54217f", "42c856e", "83463ee", "2082c16"];

/// The sample file, and the one of the package.
#[test]
fn every_released_configuration_file_is_valid() {
    for version in VERSIONS {
        for name in ["example.toml", "packaged.toml"] {
            let file = format!("{FIXTURES}/{version}/{name}");
            let mut out = Vec::new();
            let code = check::check(Some(Path::new(&file)), &|_| None, check::Format::Human, false, &mut out).unwrap();
            assert_eq!(code, check::VALID, "{}", String::from_utf8_lossy(&out));
        }
    }
}

#[test]
fn the_daemon_starts_with_an_old_file_and_says_once_what_to_change() {
    let node = Stub::node("n1", &node(&[60_000], vec![row("a", &[1])]));
    let text = fs::read_to_string(format!("{FIXTURES}/c54217f/example.toml")).unwrap();
    let text = text
        .replace("listen = \"127.0.0.1:8090\"", "listen = \"127.0.0.1:0\"")
        .replace("127.0.0.1:8080", &node.name())
        .replace("name = \"\"", "name = \"first\"")
        .replace("mode = \"forward\"", "mode = \"none\"");
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("config.toml");
    fs::write(&file, &text).unwrap();
    let daemon = DaemonProcess::with_file(folder, &file);
    assert_eq!(daemon.matrix().json()["fanout"]["nodes"][0]["node"], "first");
    let log = daemon.log();
    for key in ["server.max_connections", "fanout.max_cells", "fanout.max_concurrent", "fanout.row_limit"] {
        let line = text.lines().position(|line| line.starts_with(key.split('.').next_back().unwrap())).unwrap() + 1;
        let warnings: Vec<_> = log.lines().filter(|line| line.contains(key)).collect();
        assert_eq!(warnings.len(), 1, "{key}: {log}");
        assert!(warnings[0].contains(&format!("config.toml:{line}:1: {key}: has no effect")), "{warnings:?}");
        assert!(warnings[0].contains("delete this line"), "{warnings:?}");
    }
}

/// A daemon with a copy of this version's history. No node answers, so everything is from the file.
fn daemon_with_history(version: &str) -> DaemonProcess {
    let folder = tempfile::tempdir().unwrap();
    fs::copy(format!("{FIXTURES}/{version}/history.db"), folder.path().join("history.db")).unwrap();
    let file = folder.path().join("config.toml");
    fs::write(&file, config_text("fanout.peers = ['127.0.0.1:1']\nhistory = { dir = '.', keep = '10years' }")).unwrap();
    DaemonProcess::with_file(folder, &file)
}

fn fixture(name: &str) -> Value {
    serde_json::from_str(&fs::read_to_string(format!("{FIXTURES}/{name}")).unwrap()).unwrap()
}

/// The sums that the released version had in its file.
#[test]
fn a_released_history_is_opened_as_a_whole() {
    let daemon = daemon_with_history("42c856e");
    for (query, sum) in [
        ("series=writes", 2_625_200),
        ("series=reads", 13_418_400),
        ("series=write_bytes", 262_520_000),
        ("series=read_bytes", 313_096_000),
        ("series=writes&by=key", 820),
    ] {
        let answer = daemon.get(&format!("/admin/api/v1/keyviz/matrix?{query}&from_unix_ms=1"));
        assert_eq!(answer.status, 200, "{query}: {}", answer.body);
        let matrix = answer.json();
        let rows = matrix["rows"].as_array().unwrap();
        let counts = rows.iter().flat_map(|row| row["values"].as_array().unwrap());
        assert_eq!(counts.filter_map(Value::as_u64).sum::<u64>(), sum, "{query}");
    }
}

/// `answers.json` has what that version answered. Old columns become wider with age, so rows are compared by their sums.
#[test]
fn a_released_history_keeps_its_keys_commands_notes_and_events() {
    let (daemon, released) = (daemon_with_history("2082c16"), fixture("2082c16/answers.json"));
    let get = |target: &str| daemon.get(&format!("/admin/api/v1/keyviz/{target}")).json();
    let sums = |matrix: &Value| -> Value {
        let sum = |row: &Value| row["values"].as_array().unwrap().iter().filter_map(Value::as_u64).sum::<u64>();
        matrix["rows"].as_array().unwrap().iter().map(|row| (row["bucket_id"].as_str().unwrap(), sum(row))).collect()
    };
    for (query, rows) in released["sums"].as_object().unwrap() {
        assert_eq!(&sums(&get(&format!("matrix?{query}&from_unix_ms=1"))), rows, "{query}");
    }
    let history = &get("matrix?from_unix_ms=1")["history"];
    assert_eq!((&history["leaders"], &history["events"]), (&released["leaders"], &released["events"]));
    assert_eq!(get("notes?from_unix_ms=1")["notes"], released["notes"]);
    let requests = |answer: &Value, nth: usize| {
        let rates = answer["commands"][nth]["rate"].as_array().unwrap().iter().filter_map(Value::as_f64);
        rates.sum::<f64>() * answer["step_ms"].as_f64().unwrap()
    };
    let commands = get("commands?from_unix_ms=1");
    for (nth, command) in released["commands"]["commands"].as_array().unwrap().iter().enumerate() {
        assert_eq!(commands["commands"][nth]["command"], command["command"]);
        // Rates are rounded.
        assert!((requests(&commands, nth) / requests(&released["commands"], nth) - 1.0).abs() < 0.01, "{commands}");
    }
}

#[test]
fn a_released_incident_is_shown() {
    for version in ["42c856e", "2082c16"] {
        let saved = fixture(&format!("{version}/incident.json"));
        let (_open, address) = incident::open(Path::new(&format!("{FIXTURES}/{version}/incident.json")));
        let shown = |target: &str| get(address, &format!("/admin/api/v1/keyviz/{target}"), "").unwrap().json();
        for matrix in saved["matrices"].as_array().unwrap() {
            let shown = shown(&format!("matrix?series={}", matrix["series"].as_str().unwrap()));
            for field in ["column_unix_ms", "column_nodes", "step_ms", "rows", "fanout", "generated_at"] {
                assert!(shown[field] == matrix[field], "{version}: {field} of {}", matrix["series"]);
            }
        }
        if version == "2082c16" {
            for part in ["findings", "commands", "notes"] {
                assert_eq!(shown(part)[part], saved[part][part], "{part}");
            }
            assert_eq!(shown("matrix?by=key")["rows"], saved["keys"]["rows"]);
        }
    }
}

/// A folder with the name `~` was made by earlier versions.
#[test]
fn a_history_in_a_folder_with_the_name_of_a_tilde_stays_there() {
    let folder = tempfile::tempdir().unwrap();
    let old = folder.path().join("~/history");
    fs::create_dir_all(&old).unwrap();
    fs::copy(format!("{FIXTURES}/42c856e/history.db"), old.join("history.db")).unwrap();
    let file = folder.path().join("config.toml");
    let text =
        "auth.mode = 'none'\nfanout.peers = ['127.0.0.1:1']\nhistory = { dir = '~/history', keep = '10years' }\n";
    assert!(load(text, None).is_ok());
    fs::write(&file, format!("{HEAD}{text}")).unwrap();
    let daemon = DaemonProcess::with_file(folder, &file);
    assert_eq!(daemon.config()["history"]["dir"], old.to_str().unwrap());
    assert_eq!(daemon.matrix().status, 200);
}
