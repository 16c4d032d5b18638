//! What is unusual now, for the alerts.

use std::sync::atomic::AtomicU64;

use prometheus_client::{
    metrics::{family::Family, gauge::Gauge},
    registry::Registry,
};
use url::{Url, form_urlencoded::byte_serialize};

use crate::{
    findings::{Found, cut, name_of_range, utc},
    query::Assessment,
    text::escape,
};

/// How many findings are named. An alert needs one, and each new finding is a new series for Prometheus.
const NAMED: usize = 20;

/// Longer names are cut. Keys can have any length.
const MAX_NAME: usize = 120;

/// How findings are named.
#[derive(Clone, Debug, Default)]
pub(crate) struct Naming {
    /// Whether user keys may be in the metrics. Everybody who can read the metrics or gets an alert then sees them.
    pub(crate) user_keys: bool,
    /// Where people reach the web page. `None`: links have only a path.
    pub(crate) public_url: Option<Url>,
}

/// Names and values.
type Labels<const N: usize> = [(&'static str, String); N];

pub(super) fn register(findings: &Assessment, naming: &Naming, registry: &mut Registry) {
    let lasting = || findings.findings.iter().filter(|finding| finding.until_unix_ms.is_none());
    let count = Family::<Labels<3>, Gauge>::default();
    registry.register("findings", "What is unusual now; findings that have ended don't count", count.clone());
    for finding in lasting() {
        count.get_or_create(&labels(finding)).inc();
    }
    // One alert for each incident is enough. But a symptom needs its own if its cause has ended, or if that is of a kind for which
    // earlier alert rules have none.
    let explained = |finding: &&Found| {
        let alerts_for_it = |cause: &Found| cause.kind.is_released() || !finding.kind.is_released();
        lasting().all(|other| finding.part_of != Some(other.id()) || !alerts_for_it(other))
    };
    let named = Family::<Labels<7>, Gauge<f64, AtomicU64>>::default();
    let help = "Each incident that lasts, with its name; the value is its share of the series, from 0 to 1";
    registry.register("finding_share", help, named.clone());
    let incidents: Vec<_> = lasting().filter(explained).take(NAMED).collect();
    // Without user keys, two findings can have the same labels. Then the more important one is shown.
    for finding in incidents.into_iter().rev() {
        named.get_or_create(&naming.labels(finding, findings)).set(finding.share);
    }
    let [rate, share] = [(); 2].map(|()| Family::<Labels<1>, Gauge<f64, AtomicU64>>::default());
    registry.register("hottest_range_rate", "Traffic of the hottest range of user data, per second", rate.clone());
    registry.register("hottest_range_share", "Its share of the series, from 0 to 1", share.clone());
    for hottest in &findings.hottest {
        let labels = [("series", hottest.series.to_string())];
        rate.get_or_create(&labels).set(hottest.rate);
        share.get_or_create(&labels).set(hottest.share);
    }
}

fn labels(finding: &Found) -> Labels<3> {
    [
        ("kind", finding.kind.to_string()),
        ("severity", finding.severity.to_string()),
        ("series", finding.series.to_string()),
    ]
}

impl Naming {
    fn labels(&self, finding: &Found, all: &Assessment) -> Labels<7> {
        let [kind, severity, series] = labels(finding);
        let name =
            if self.user_keys && !finding.name.is_empty() { finding.name.clone() } else { name_of_range(finding) };
        let leader = finding.leader.as_deref().unwrap_or_default();
        let since = utc(finding.since_unix_ms);
        // The link must not tell more than the name does.
        let link = if name == finding.name && name.len() <= MAX_NAME { all.link(finding) } else { finding.id() };
        let id: String = byte_serialize(link.as_bytes()).collect();
        let base = self.public_url.as_ref().map_or("", Url::as_str).trim_end_matches('/');
        [
            kind,
            severity,
            series,
            ("name", cut(&escape(&name), MAX_NAME)),
            ("leader", cut(&escape(leader), MAX_NAME)),
            ("since", since.strftime("%Y-%m-%d %H:%M UTC").to_string()),
            ("link", format!("{base}/admin/keyviz/#finding={id}")),
        ]
    }
}

#[cfg(test)]
mod tests;
