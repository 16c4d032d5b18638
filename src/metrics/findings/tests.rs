use std::sync::Arc;

use jiff::Timestamp;
use serde_json::{Value as Json, json};

use super::*;
use crate::{
    metrics::{Current, Format, Metrics},
    query::Assessment,
};

/// A hot key that began at 11:52 UTC, with some fields replaced.
fn finding(fields: &Json) -> Found {
    let mut finding = json!({
        "kind": "hot_key", "severity": "warning", "series": "writes", "since_unix_ms": 1_797_508_320_000_i64,
        "until_unix_ms": null, "start": "bA==", "end": "bQ==", "bucket_ids": ["route:10"], "share": 0.54, "rate": 60.0,
        "usual_rate": 1.0, "raft_group_id": 1, "leader": "n2", "shape": "one_key", "top_keys": ["session:42"],
        "name": "session:42", "summary": "", "advice": [],
    });
    for (key, value) in fields.as_object().unwrap() {
        finding[key] = value.clone();
    }
    serde_json::from_value(finding).unwrap()
}

/// The lines of the metric, without its name.
fn shown(findings: &[Found], naming: Naming) -> Vec<String> {
    let answer = json!({"generated_at": Timestamp::now(), "complete": true, "findings": findings});
    let answer: Assessment = serde_json::from_value(answer).unwrap();
    let current = Current { findings: Some(Arc::new(answer)), naming, ..Current::default() };
    let text = Metrics::default().render(Format::Text, &current).unwrap();
    text.lines().filter_map(|line| line.strip_prefix("keyviz_fanout_finding_share")).map(str::to_owned).collect()
}

fn with_keys() -> Naming {
    Naming { user_keys: true, public_url: Some("https://n1.example:8090".parse().unwrap()) }
}

#[test]
fn an_alert_can_say_what_is_hot_and_link_to_it() {
    assert_eq!(
        shown(&[finding(&json!({}))], with_keys()),
        ["{kind=\"hot_key\",severity=\"warning\",series=\"writes\",name=\"session:42\",leader=\"n2\",\
          since=\"2026-12-17 11:52 UTC\",\
          link=\"https://n1.example:8090/admin/keyviz/#finding=hot_key%3Awrites%3A1797508320000%3Aroute%3A10\"} 0.54"]
    );
}

#[test]
fn user_keys_are_shown_only_if_somebody_allowed_it() {
    for (fields, expected) in [
        (json!({}), "name=\"one key in l–m\""),
        (json!({"kind": "hot_range", "name": "keys that begin with session:4"}), "name=\"l–m\""),
        (
            json!({"start": "", "end": "YQ==", "bucket_ids": ["route:1:dynamo#5"]}),
            "name=\"one key in DynamoDB tables\"",
        ),
        (json!({"kind": "drop", "start": "", "end": "", "bucket_ids": []}), "name=\"all keys\""),
    ] {
        let lines = shown(&[finding(&fields)], Naming::default());
        assert!(lines.len() == 1 && lines[0].contains(expected) && !lines[0].contains("session"), "{lines:?}");
        assert!(lines[0].contains("link=\"/admin/keyviz/#finding="), "{lines:?}");
    }
}

#[test]
fn any_key_is_a_valid_label() {
    let key = "\"quoted\" \\ two\nlines \u{1b}[31m \u{202e}".to_owned() + &"ü".repeat(1000);
    let lines = shown(&[finding(&json!({ "name": key, "leader": "n\n2" }))], with_keys());
    assert_eq!(lines.len(), 1);
    assert!(lines[0].contains(r#"name="\"quoted\" \\ two\\nlines \\u{1b}[31m \\u{202e}ü"#), "{lines:?}");
    assert!(lines[0].contains("ü…\",leader=\"n\\\\n2\"") && lines[0].len() < 600, "{lines:?}");
}

#[test]
fn each_incident_has_one_series() {
    let key = finding(&json!({}));
    let range = json!({"kind": "hot_range", "series": "write_bytes", "part_of": key.id()});
    assert_eq!(shown(&[key.clone(), finding(&range)], with_keys()).len(), 1);
    // The range is still hot, but not because of this key.
    let ended = Found { until_unix_ms: Some(1_797_508_920_000), ..key };
    let lines = shown(&[ended, finding(&range)], with_keys());
    assert!(lines.len() == 1 && lines[0].contains("hot_range"), "{lines:?}");
}

#[test]
fn there_are_few_series_even_if_everything_is_unusual() {
    let many = (0..1000).map(|number| finding(&json!({"name": format!("key {number}")})));
    let lines = shown(&many.collect::<Vec<_>>(), with_keys());
    assert!(lines.len() == NAMED && lines.iter().any(|line| line.contains("key 0\"")), "{lines:?}");
}

#[test]
fn a_symptom_of_a_kind_that_old_alert_rules_lack_keeps_its_own_alert() {
    let kinds = |cause: &str| {
        let cause = finding(&json!({"kind": cause}));
        let slow = finding(&json!({"kind": "slow", "part_of": cause.id()}));
        shown(&[cause, slow], with_keys()).len()
    };
    assert_eq!([kinds("node_down"), kinds("hot_key")], [2, 1]);
}
