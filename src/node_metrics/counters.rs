//! The counters of one node as its daemon passes them on to other daemons. Nodes serve their metrics on loopback by default, so only
//! the daemon on the same host can read them.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::{
    counts::sum,
    elastickv::{Groups, Health, Metrics},
};

/// Most counters of a node. It reports at most 512 tables with ten operations and three outcomes, which are 15,360 counters, and
/// about 200 commands with 16 times and three outcomes, which are 9,600. All others are about 1,500.
const MAX_COUNTERS: usize = 32_768;
/// Most bytes of a node's id, and of a counter's name. The name of a table has at most 255.
const MAX_NAME: usize = 320;
/// Most requests of a node: a million per second for 30 years. Sums over many nodes can't overflow with this.
const MAX_REQUESTS: u64 = 1_000_000_000_000_000;

/// How many requests a node has had since its start, what they cost, and how its Raft groups are doing. Nothing else of its metrics leaves the host.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Counters {
    node_id: String,
    /// By names such as `redis:SET:done:2500`.
    requests: BTreeMap<String, u64>,
    /// Earlier daemons neither send nor read it.
    #[serde(skip_serializing_if = "Option::is_none")]
    health: Option<HealthCounters>,
}

#[derive(Debug, Serialize, Deserialize)]
struct HealthCounters {
    /// By names such as `time:redis:SET`.
    counts: BTreeMap<String, u64>,
    groups: Groups,
}

/// Why counters are neither passed on nor accepted.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum InvalidCounters {
    #[error("there are more than {MAX_COUNTERS} counters")]
    TooMany,
    #[error("the node's id or the name of a counter is empty, or longer than {MAX_NAME} bytes")]
    Name,
    #[error("the counters add up to more requests than a node can have had")]
    TooHigh,
}

impl Counters {
    fn check(&self) -> Result<(), InvalidCounters> {
        let names = || self.requests.keys().chain(self.health.iter().flat_map(|health| health.counts.keys()));
        if names().count() + self.health.as_ref().map_or(0, |health| health.groups.len()) > MAX_COUNTERS {
            Err(InvalidCounters::TooMany)
        } else if names().chain([&self.node_id]).any(|name| !(1..=MAX_NAME).contains(&name.len())) {
            Err(InvalidCounters::Name)
        } else if sum(self.requests.values().copied()) > MAX_REQUESTS {
            Err(InvalidCounters::TooHigh)
        } else {
            Ok(())
        }
    }
}

impl TryFrom<Metrics> for Counters {
    type Error = InvalidCounters;

    fn try_from(metrics: Metrics) -> Result<Self, InvalidCounters> {
        let requests = metrics.requests.into_iter().map(|(requests, count)| (requests.to_string(), count)).collect();
        let health = metrics.health.map(|Health { counts, groups }| HealthCounters {
            counts: counts.into_iter().map(|(counter, count)| (counter.to_string(), count)).collect(),
            groups,
        });
        let counters = Self { node_id: metrics.node.unwrap_or_default(), requests, health };
        counters.check().map(|()| counters)
    }
}

impl TryFrom<Counters> for Metrics {
    type Error = InvalidCounters;

    /// Counters that only a newer daemon knows are left out.
    fn try_from(counters: Counters) -> Result<Self, InvalidCounters> {
        counters.check()?;
        // In the history, this sign separates the name from the node's id.
        let requests = counters.requests.into_iter().filter(|(name, _)| !name.contains('@'));
        let requests = requests.filter_map(|(name, count)| Some((name.parse().ok()?, count))).collect();
        let health = counters.health.map(|HealthCounters { counts, groups }| Health {
            counts: counts.into_iter().filter_map(|(name, count)| Some((name.parse().ok()?, count))).collect(),
            groups,
        });
        Ok(Self { node: Some(counters.node_id), requests, members: Vec::new(), health })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn received(json: Value) -> Result<Metrics, InvalidCounters> {
        serde_json::from_value::<Counters>(json).unwrap().try_into()
    }

    #[test]
    fn counters_arrive_as_they_were_sent_without_those_of_a_newer_daemon() {
        let known = json!({"node_id": "n2", "requests": {"redis:SET:done:2500": 7, "table:GetItem:failed:orders": 1}});
        let mut newer = known.clone();
        newer["requests"]["sqs:SendMessage:done:2500"] = json!(3);
        newer["requests"]["table:GetItem:done:orders@n1"] = json!(3);
        let sent_again = Counters::try_from(received(newer).unwrap()).unwrap();
        assert_eq!(serde_json::to_value(sent_again).unwrap(), known);
    }

    #[test]
    fn costs_and_raft_groups_are_passed_on() {
        let recorded = include_str!("../../tests/fixtures/metrics/applications.txt").lines().take(120);
        let text = recorded.map(|line| ["elastickv_", line].concat()).collect::<Vec<_>>().join("\n");
        let read = || Metrics { node: Some("n2".to_owned()), ..Metrics::read(&text) };
        assert!(read().health.is_some_and(|health| health.counts.len() > 5 && health.groups[&1].term.is_some()));
        let mut sent = serde_json::to_value(Counters::try_from(read()).unwrap()).unwrap();
        sent["health"]["counts"]["raft:newer"] = json!(3);
        assert_eq!(received(sent), Ok(read()));
    }

    #[test]
    fn counters_over_a_limit_are_refused_as_a_whole() {
        let many: BTreeMap<_, _> = (0..=MAX_COUNTERS).map(|nth| (format!("table:Scan:done:{nth}"), 1)).collect();
        let high = json!({"redis:GET:done:1000": u64::MAX, "redis:SET:done:1000": 2});
        for (node_id, requests, error) in [
            ("n2".to_owned(), json!(many), InvalidCounters::TooMany),
            ("n2".to_owned(), high, InvalidCounters::TooHigh),
            (String::new(), json!({}), InvalidCounters::Name),
            ("n".repeat(MAX_NAME + 1), json!({}), InvalidCounters::Name),
        ] {
            assert_eq!(received(json!({"node_id": node_id, "requests": requests})), Err(error));
        }
    }
}
