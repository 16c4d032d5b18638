//! Compares the documentation with the program. For the table of keys, the example `documents` does this.

use std::fs;

use keyviz_fanout::{
    config::load,
    nodes::{Reason, WarningCode},
};

#[test]
fn every_configuration_example_is_valid() {
    for path in ["README.md", "docs/configuration.md", "docs/containers.md"] {
        let text = fs::read_to_string(path).unwrap();
        let examples: Vec<_> = text.split("```toml\n").skip(1).map(|rest| rest.split("```").next().unwrap()).collect();
        assert!(!examples.is_empty(), "{path}");
        for example in examples {
            assert!(load(example, None).is_ok(), "{path}: {:?}\n{example}", load(example, None));
        }
    }
}

#[test]
fn the_daemon_in_a_pod_listens_where_the_kubelet_and_prometheus_ask() {
    let guide = fs::read_to_string("docs/containers.md").unwrap();
    let text = guide.split_once("config.toml: |\n").unwrap().1.split_once("---").unwrap().0;
    let server = load(text, None).unwrap().config.server;
    assert!(server.listen.ip().is_unspecified() && server.metrics_token_file.is_some());
    let probe = guide.lines().find(|line| line.contains("httpGet")).unwrap();
    assert!(probe.contains("scheme: HTTPS") && !probe.contains("host:"), "{probe}");
}

#[test]
fn every_reason_and_every_warning_is_documented() {
    let guide = fs::read_to_string("docs/http-api.md").unwrap();
    let codes = Reason::ALL.iter().map(ToString::to_string).chain(WarningCode::ALL.iter().map(ToString::to_string));
    for code in codes {
        assert!(guide.contains(&format!("\n| `{code}` |")), "{code}");
    }
}
