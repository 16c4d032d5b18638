//! What a kind of finding needs outside of the program.

use std::fs;

use super::AnyKind;

#[test]
fn each_kind_is_explained_and_has_a_documented_alert() {
    let [findings, alerts, rules] =
        ["docs/findings.md", "docs/alerts.md", "packaging/prometheus/keyviz-fanout.rules.yml"]
            .map(|path| fs::read_to_string(path).unwrap());
    for kind in AnyKind::ALL {
        assert!(findings.contains(&format!("\n| `{kind}` |")), "docs/findings.md has no row for {kind}");
        let rule = rules.split("- alert: ").skip(1).find(|rule| rule.contains(&format!("kind=\"{kind}\"")));
        let alert = rule.and_then(|rule| rule.lines().next()).unwrap_or_else(|| panic!("{kind} has no alert"));
        assert!(alerts.contains(&format!("`{alert}`")), "docs/alerts.md does not list {alert}");
    }
}
