//! What the daemon says about the recordings.

use jiff::Timestamp;
use serde_json::Value;

use super::{Recording, Replay, Scenario};
use crate::{counts::to_f64, query::Assessment, session::Role};

/// So many windows tell the findings what is usual.
const USUAL: i64 = 8;

/// Whether the first warnings name what has happened. Each key that was hot may have its own.
fn names(scenario: &Scenario, warnings: &[Value]) -> bool {
    let first = warnings.iter().take(scenario.clients.len().max(1));
    // Of many keys, examples are enough.
    let examples =
        |warning: &Value| if warning["kind"] == "hot_range" { warning["top_keys"].to_string() } else { String::new() };
    let said: String = first.map(|warning| warning["summary"].to_string() + &examples(warning)).collect();
    !said.is_empty() && scenario.names.iter().all(|name| said.contains(name))
}

#[test]
fn a_hot_key_of_a_real_application_is_recorded_and_named() {
    let (apps, replay) = (Recording::apps(), Replay::of(Recording::apps(), "limiter", USUAL));
    let warnings = replay.warnings();
    assert!(names(apps.scenario("limiter"), &warnings), "{warnings:?}");
    assert_eq!(warnings[0]["leader"], "n2");
    assert_eq!(replay.get("matrix?by=pattern")["column_measured"].as_array().unwrap().last().unwrap(), true);
    assert_eq!(replay.get("commands")["nodes"], serde_json::json!(["n1", "n2", "n3"]));
}

#[test]
fn nobody_is_sent_to_a_dead_leader_and_without_nodes_nothing_is_said_to_last() {
    let replay = Replay::of(Recording::apps(), "limiter", USUAL);
    // Without an end, the daemon refuses to answer if no node does.
    let ask = || replay.get(&format!("findings?to_unix_ms={}", Timestamp::now().as_millisecond()));
    let hot_key = |answer: &Value| {
        answer["findings"].as_array().unwrap().iter().find(|found| found["kind"] == "hot_key").unwrap().clone()
    };
    let advice = || hot_key(&ask())["advice"].to_string();
    assert!(advice().contains("run this on n2."), "{}", advice());
    replay.stop("n2");
    assert!(advice().contains("run this on the leader."), "{}", advice());
    assert!(hot_key(&ask())["until_unix_ms"].is_null());

    replay.stop("n1");
    replay.stop("n3");
    let (status, refusal) = replay.ask("findings", Role::Full);
    assert!(status == 503 && refusal.contains("findings --to 0s"), "{refusal}");
    let (answer, found) = (ask(), hot_key(&ask()));
    assert!(found["may_still_last"] == true && found["summary"].to_string().contains("was still so at"), "{found}");
    assert!(serde_json::from_value::<Assessment>(answer).unwrap().has_warning());
}

/// Just after recording, only the node that is down is asked for new windows.
#[test]
fn one_node_that_is_down_ends_no_finding() {
    let (apps, scenario) = (Recording::apps(), Recording::apps().scenario("limiter"));
    let replay = Replay::new(apps, scenario.from_unix_ms - USUAL * apps.step_ms(), "");
    replay.play_until(scenario.from_unix_ms + apps.step_ms());
    replay.stop("n3");
    replay.play_until(scenario.to_unix_ms);
    for target in ["findings".to_owned(), format!("findings?to_unix_ms={}", scenario.to_unix_ms - apps.step_ms())] {
        let answer = replay.get(&target);
        assert_eq!((&answer["missing_nodes"][0], &answer["no_node_answers"]), (&"n3".into(), &false.into()));
    }
    let kinds: Vec<_> = replay.warnings().iter().map(|warning| warning["kind"].clone()).collect();
    assert!(kinds.contains(&"node_down".into()) && kinds.contains(&"hot_key".into()), "{kinds:?}");
}

#[test]
fn the_findings_of_the_alerts_can_be_had_without_a_search() {
    let replay = Replay::new(Recording::apps(), Recording::apps().scenario("limiter").from_unix_ms, "");
    assert_eq!(replay.ask("findings?recent=true", Role::Full).0, 204);
    replay.next_window(i64::MAX);
    let [first, second] = [(); 2].map(|()| replay.get("findings?recent=true"));
    assert_eq!((&first, &first["quiet"]["known"]), (&second, &false.into()));
    assert_eq!(replay.ask("findings?recent=true", Role::ReadOnly).0, 204, "they name user keys");
    assert_ne!(first["generated_at"], replay.get("findings")["generated_at"]);
    assert_eq!(replay.ask("findings?recent=true&series=reads", Role::Full).0, 204);
    assert_eq!(replay.ask("matrix?by=pattern&node=n1", Role::Full).0, 400);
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

/// Prints each scenario and all findings, and returns the scenarios whose first warnings at their end name them.
fn play_all(recording: &'static Recording) -> Vec<&'static str> {
    let (replay, mut named) = (Replay::new(recording, 0, ""), Vec::new());
    for scenario in &recording.scenarios {
        // The clients of some have stopped a few seconds before their end.
        replay.play_until(scenario.to_unix_ms - 4000);
        let mut warnings = replay.warnings();
        warnings.retain(|it| it["since_unix_ms"].as_i64().unwrap() >= scenario.from_unix_ms - 2 * recording.step_ms());
        named.extend(names(scenario, &warnings).then_some(&*scenario.name));
        println!("{}{}", scenario.name, if named.last() == Some(&&*scenario.name) { ": named" } else { "" });
        for clients in &scenario.clients {
            let rate = replay.rate(&clients.keys, &recording.during(scenario));
            let error = 100.0 * (rate / clients.rate - 1.0);
            println!("    {}: clients counted {}/s, recorded {rate:.1}/s ({error:+.0}%)", clients.keys, clients.rate);
        }
        for warning in &warnings {
            println!("    {}", warning["summary"].as_str().unwrap());
        }
    }
    for found in replay.get("findings")["findings"].as_array().unwrap().iter().rev() {
        let since = found["since_unix_ms"].as_i64().unwrap();
        let is_then = |it: &&Scenario| (it.from_unix_ms - 2 * recording.step_ms()..it.to_unix_ms).contains(&since);
        let scenario = recording.scenarios.iter().find(is_then).map_or("BETWEEN SCENARIOS", |scenario| &scenario.name);
        let part = if found["part_of"].is_null() { "" } else { "part of it: " };
        println!("{scenario}: {part}{}", found["summary"].as_str().unwrap());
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
    // Nodes don't tell which key is read, and have no metrics for the reads of S3.
    let can_be_named =
        |scenario: &&Scenario| !scenario.names.is_empty() && !["stampede", "s3-get"].contains(&&*scenario.name);
    for scenario in Recording::apps().scenarios.iter().filter(can_be_named) {
        assert!(named.contains(&&*scenario.name), "{} is not named", scenario.name);
    }
}

#[test]
#[ignore = "takes minutes; run it with `make replay`"]
fn all_of_the_drill() {
    /// The others only read, and nodes don't tell which key is read.
    const WRITES: usize = 13;
    let drill = Recording::drill();
    let named = play_all(drill);
    for scenario in &drill.scenarios[..WRITES] {
        assert!(named.contains(&&*scenario.name), "{} is not named", scenario.name);
    }
}
