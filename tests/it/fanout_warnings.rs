//! Warnings about nodes whose matrix is used, and answers that are too large to be used.

#![expect(clippy::unwrap_used, reason = "a panic in a test helper fails the test")]

use std::time::{Duration, SystemTime};

use jiff::Timestamp;
use keyviz_fanout::{
    matrix::{Matrix, Row},
    questions::MATRIX_PATH,
};

use crate::{
    daemon::{Answer, Daemon, config, sample},
    merge_support::{node, row, row_without_identity, with_start},
    network::{A, B, C, Network, NodeAnswer},
    support::in_own_process,
};

const NONE: [&str; 0] = [];

/// The answer of a daemon with a healthy local node and this peer.
fn ask(peer: &Matrix, more: &str) -> Answer {
    let network = Network::of(&[A, B]);
    network.set_answer(B, MATRIX_PATH, NodeAnswer::matrix(peer));
    let answer = Daemon::with_client(network, &config(Some(A), &[B], more)).matrix("");
    answer.assert_responded(2, 2);
    assert_eq!(answer.warnings(A), NONE, "the local node has no warnings");
    answer
}

fn message(answer: &Answer) -> String {
    answer.report(B)["warnings"][0]["message"].as_str().unwrap().to_owned()
}

/// The matrix of a node whose clock is off by `offset`.
fn with_clock_off_by(offset: Duration, behind: bool) -> Matrix {
    let now = SystemTime::now();
    let at = if behind { now - offset } else { now + offset };
    Matrix { generated_at: Some(Timestamp::try_from(at).unwrap().to_string()), ..sample(2) }
}

#[test]
fn a_normal_answer_has_an_empty_list_of_warnings() {
    let answer = ask(&with_clock_off_by(Duration::ZERO, true), "");
    assert_eq!(answer.warnings(B), NONE);
    let report = answer.report(B);
    for (field, value) in [("rows", 2), ("columns", 4)] {
        assert_eq!(report[field], value, "{report}");
    }
    assert!(report["generated_at"].is_string() && report.get("error").is_none() && report.get("reason").is_none());
}

#[test]
fn a_clock_that_is_off_by_more_than_half_a_step_causes_a_warning() {
    for (offset, behind, word) in [(40, true, "behind"), (40, false, "ahead"), (86_400, true, "behind")] {
        let answer = ask(&with_clock_off_by(Duration::from_secs(offset), behind), "");
        assert_eq!(answer.warnings(B), ["clock_skew"]);
        assert!(message(&answer).contains(word), "{}", message(&answer));
    }
    for behind in [true, false] {
        assert_eq!(
            ask(&with_clock_off_by(Duration::from_secs(20), behind), "").warnings(B),
            NONE,
            "this is less than half a step"
        );
    }
}

#[test]
fn an_answer_with_as_many_rows_as_the_limit_causes_a_warning() {
    let rows = |n: usize| (0..n).map(|i| row(&format!("route:{i}"), &[1, 1, 1, 1])).collect::<Vec<_>>();
    let columns = sample(2).column_unix_ms;
    assert_eq!(ask(&node(&columns, rows(1024)), "").warnings(B), ["row_limit_reached"]);
    assert_eq!(ask(&node(&columns, rows(1023)), "").warnings(B), NONE);
}

#[test]
fn a_step_that_differs_from_the_merge_step_causes_a_warning() {
    let start = 1_700_000_000_000;
    let every = |step: i64| node(&[start, start + step, start + 2 * step], [row("route:1", &[1, 2, 3])]);
    let network = Network::of(&[A, B, C]);
    network.set_answer(B, MATRIX_PATH, NodeAnswer::matrix(&every(30_000)));
    let answer = Daemon::with_client(network, &config(Some(A), &[B, C], "")).matrix("");
    assert_eq!(answer.warnings(B), ["step_mismatch"]);
    assert!(message(&answer).contains("30000 ms") && message(&answer).contains("60000 ms"), "{}", message(&answer));
    let network = Network::of(&[A, B, C]);
    network.set_answer(B, MATRIX_PATH, NodeAnswer::matrix(&every(62_000)));
    assert_eq!(Daemon::with_client(network, &config(Some(A), &[B, C], "")).matrix("").warnings(B), NONE);
}

#[test]
fn writes_without_group_or_term_cause_a_warning() {
    let strip = |row: Row| row_without_identity(&row.meta.bucket_id, &row.values);
    let peer = Matrix { rows: sample(2).rows.into_iter().map(strip).collect(), ..sample(2) };
    let answer = ask(&peer, "");
    assert_eq!(answer.warnings(B), ["identity_missing"]);
    answer.assert_merge_of(&[&sample(1), &peer]);
}

#[test]
fn a_row_with_another_start_key_causes_a_warning() {
    let columns = sample(2).column_unix_ms;
    let peer = node(&columns, [row("route:7", &[1, 1, 1, 1]), with_start(b"other", row("route:1", &[1, 1, 1, 1]))]);
    let answer = ask(&peer, "");
    assert_eq!(answer.warnings(B), ["catalog_divergence"]);
    assert!(message(&answer).contains("1 rows") && message(&answer).contains("route:1"), "{}", message(&answer));
    answer.assert_merge_of(&[&sample(1), &peer]);
}

#[test]
fn an_answer_can_have_several_warnings() {
    let columns = [1_700_000_187_000, 1_700_000_067_000, 1_700_000_127_000];
    let made = with_clock_off_by(Duration::from_hours(1), true);
    let peer =
        Matrix { generated_at: made.generated_at, ..node(&columns, [row_without_identity("route:1", &[3, 1, 2])]) };
    let mut codes = ask(&peer, "merge.step = \"60s\"\n").warnings(B);
    codes.sort();
    assert_eq!(codes, ["clock_skew", "columns_unordered", "identity_missing"]);
}

#[test]
fn a_node_that_makes_the_result_too_large_is_left_out() {
    in_own_process(|| {
        let columns: Vec<i64> = (1..=200_000).map(|minute| 1_700_000_000_000 + minute * 60_000).collect();
        let long = node(&columns, [row("route:1", &vec![2; columns.len()])]);
        let rows =
            |names: std::ops::Range<u32>| node(&columns[..1], names.map(|name| row(&format!("route:{name}"), &[1])));
        let network = Network::of(&[A, B, C]);
        for (address, matrix) in [(A, &long), (B, &rows(2..202)), (C, &rows(2..12))] {
            network.set_answer(address, MATRIX_PATH, NodeAnswer::matrix(matrix));
        }
        let daemon = Daemon::with_client(network, &config(Some(A), &[B, C], "fanout.timeout = \"1m\"\n"));
        let answer = daemon.matrix("");
        answer.assert_responded(2, 3);
        let (reason, error) = answer.failure(B);
        assert_eq!(reason, "too_large");
        assert!(error.contains("too many for fanout.memory_budget") && error.contains("shorter range"), "{error}");
        let peers = daemon.ask("/admin/api/v1/keyviz/config").json()["peers"].clone();
        assert_eq!(peers[0]["last_error"]["reason"], "too_large", "{peers}");
        let columns = format!("from_unix_ms={}&to_unix_ms={}", columns[0], columns[200]);
        daemon.matrix(&columns).assert_responded(3, 3);
    });
}
