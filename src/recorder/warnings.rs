//! One line in the log when a warning begins, and one when it ends. Its symptoms get none.

use log::Level;

use crate::{
    findings::{Found, MAX_NAME, cut, name_of_range},
    query::Assessment,
    text::{escape, moment},
};

/// The warnings that have begun, and not ended.
#[derive(Default)]
pub(super) struct Warnings(Vec<Found>);

impl Warnings {
    /// The lines for what has changed. Logs go to other people and places than the page, so they name user keys only `with_keys`.
    pub(super) fn update(&mut self, now: &Assessment, with_keys: bool) -> Vec<(Level, String)> {
        // Its start can move by a window.
        let is_same = |a: &Found, b: &Found| (a.kind, a.series, &a.name) == (b.kind, b.series, &b.name);
        let what = |found: &Found| {
            let name = if with_keys { found.name.clone() } else { name_of_range(found) };
            format!("{} {}", found.kind, cut(&escape(&name), MAX_NAME)).trim_end().to_owned()
        };
        let mut lines = Vec::new();
        for ended in self.0.extract_if(.., |known| !now.findings.iter().any(|it| it.is_urgent() && is_same(it, known)))
        {
            let latest = now.findings.iter().find(|found| is_same(found, &ended));
            let how = if latest.map_or(!now.complete, |found| found.may_still_last) {
                "is not measured any more"
            } else {
                "has ended"
            };
            lines.push((Level::Info, format!("a warning {how}: {}", what(&ended))));
        }
        for found in now.incidents().filter(|found| found.is_urgent()) {
            if !self.0.iter().any(|known| is_same(known, found)) {
                let since = moment(found.since_unix_ms);
                lines.push((
                    Level::Warn,
                    format!("unusual since {since}: {}; `keyviz-fanout findings` says more", what(found)),
                ));
                self.0.push(found.clone());
            }
        }
        lines
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn hot_key(since_unix_ms: i64, until_unix_ms: Option<i64>) -> Assessment {
        let finding = json!({
            "kind": "hot_key", "severity": "warning", "series": "writes", "since_unix_ms": since_unix_ms,
            "until_unix_ms": until_unix_ms, "start": "bA==", "end": "bQ==", "bucket_ids": ["route:10"], "share": 0.5, "rate": 60.0,
            "usual_rate": 1.0, "top_keys": ["login:ada"], "name": "login:ada", "summary": "", "advice": [],
        });
        serde_json::from_value(json!({"generated_at": "2026-12-17T12:00:00Z", "complete": true, "findings": [finding]}))
            .unwrap()
    }

    #[test]
    fn a_warning_is_logged_when_it_begins_and_when_it_ends_without_its_key() {
        let mut warnings = Warnings::default();
        let answers = [hot_key(0, None), hot_key(60_000, None), hot_key(0, Some(1)), hot_key(0, Some(1))];
        let lines: Vec<_> = answers.iter().flat_map(|now| warnings.update(now, false)).map(|(_, line)| line).collect();
        let began = "unusual since 1970-01-01 00:00 UTC: hot_key one key in l–m; `keyviz-fanout findings` says more";
        assert_eq!(lines, [began, "a warning has ended: hot_key one key in l–m"]);
        assert!(warnings.update(&hot_key(0, None), true)[0].1.contains("hot_key login:ada"));
    }
}
