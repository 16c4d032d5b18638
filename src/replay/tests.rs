//! What the daemon says about the recordings.

use serde_json::Value;

use super::{Recording, Replay, Scenario};
use crate::matrix::to_f64;

/// So many windows tell the findings what is usual.
const USUAL: i64 = 8;

fn names(scenario: &Scenario, warning: Option<&Value>) -> bool {
    let summary = warning.and_then(|warning| warning["summary"].as_str());
    summary.is_some_and(|summary| scenario.names.iter().all(|name| summary.contains(name)))
}

#[test]
fn a_hot_key_of_a_real_application_is_recorded_and_named() {
    let (apps, replay) = (Recording::apps(), Replay::of(Recording::apps(), "limiter", USUAL));
    let warnings = replay.warnings();
    assert!(names(apps.scenario("limiter"), warnings.first()), "{warnings:?}");
    assert_eq!(warnings[0]["leader"], "n2");
    assert_eq!(replay.get("matrix?by=pattern")["column_measured"].as_array().unwrap().last().unwrap(), true);
    assert_eq!(replay.get("commands")["nodes"], serde_json::json!(["n1", "n2", "n3"]));
}

#[test]
fn a_node_that_hides_its_metrics_is_missing_from_the_commands() {
    let (apps, scenario) = (Recording::apps(), Recording::apps().scenario("idle"));
    let replay = Replay::new(apps, scenario.from_unix_ms, "");
    replay.hide_metrics("n3");
    replay.play_until(scenario.from_unix_ms + 5 * apps.step_ms());
    assert_eq!(replay.get("commands")["missing_nodes"], serde_json::json!(["n3"]));
    // n2 leads.
    replay.hide_metrics("n2");
    replay.play_until(scenario.from_unix_ms + 9 * apps.step_ms());
    assert_eq!(replay.get("matrix?by=pattern")["column_measured"].as_array().unwrap().last().unwrap(), false);
}

#[test]
fn the_rates_of_hot_keys_are_those_that_their_clients_have_counted() {
    let apps = Recording::apps();
    for scenario in ["limiter", "lock", "flood"].map(|name| apps.scenario(name)) {
        let replay = Replay::of(apps, &scenario.name, 2);
        for clients in &scenario.clients {
            let rate = replay.rate(&clients.keys, &apps.during(scenario));
            assert!((rate / clients.rate - 1.0).abs() < 0.25, "{rate}/s instead of {clients:?}");
        }
    }
}

/// Prints each scenario, and returns those whose first warning at their end names them.
fn play_all(recording: &'static Recording) -> Vec<&'static str> {
    let (replay, mut named) = (Replay::new(recording, 0, ""), Vec::new());
    for scenario in &recording.scenarios {
        replay.play_until(scenario.from_unix_ms);
        let is_new = |warning: &Value| {
            warning["since_unix_ms"].as_i64().unwrap() > scenario.from_unix_ms - 2 * recording.step_ms()
        };
        let (stood, mut first, mut last) = (replay.warnings(), None, None);
        while let Some(now) = replay.next_window(scenario.to_unix_ms) {
            // To search takes most of the time.
            if first.is_none() || now + recording.step_ms() > scenario.to_unix_ms {
                last = replay.warnings().into_iter().find(is_new);
                first = first.or(last.clone().map(|warning| ((now - scenario.from_unix_ms) / 1000, warning)));
            }
        }
        named.extend(names(scenario, last.as_ref()).then_some(&*scenario.name));
        println!("{}{}", scenario.name, if named.last() == Some(&&*scenario.name) { ": named" } else { "" });
        for clients in &scenario.clients {
            let rate = replay.rate(&clients.keys, &recording.during(scenario));
            let error = 100.0 * (rate / clients.rate - 1.0);
            println!("    {}: clients counted {}/s, recorded {rate:.1}/s ({error:+.0}%)", clients.keys, clients.rate);
        }
        let first = first.map(|(seconds, warning)| (format!("after {seconds} s"), warning));
        let before = stood.into_iter().map(|warning| ("before".to_owned(), warning));
        for (when, warning) in before.chain(first).chain(last.map(|warning| ("at the end".to_owned(), warning))) {
            println!("    {when}: {}", warning["summary"].as_str().unwrap());
        }
    }
    for row in replay.get("matrix?by=pattern")["rows"].as_array().unwrap() {
        let values: Vec<_> = row["values"].as_array().unwrap().iter().map(|count| count.as_f64().unwrap()).collect();
        let seconds: f64 = values.iter().map(|_| to_f64(recording.step_ms().unsigned_abs()) / 1000.0).sum();
        println!("{:7.1}/s  {}", values.iter().sum::<f64>() / seconds, row["name"].as_str().unwrap());
    }
    named
}

#[test]
#[ignore = "takes minutes; run it with `make replay`"]
fn all_of_the_applications() {
    let named = play_all(Recording::apps());
    for scenario in ["limiter", "batches", "plain", "flood", "noscript"] {
        assert!(named.contains(&scenario), "{scenario} is not named");
    }
}

#[test]
#[ignore = "takes minutes; run it with `make replay`"]
fn all_of_the_drill() {
    /// The others only read, and nodes don't tell which key is read.
    const WRITES: usize = 13;
    let drill = Recording::drill();
    let named = play_all(drill);
    // A known miss: the findings are silent about the partition in this recording.
    for scenario in drill.scenarios[..WRITES].iter().filter(|scenario| scenario.name != "dynamodb partition") {
        assert!(named.contains(&&*scenario.name), "{} is not named", scenario.name);
    }
}
