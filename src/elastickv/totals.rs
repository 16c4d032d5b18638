//! How many write requests a node has had, by the kind of keys that they can go to. Samples only divide these totals.

use std::collections::{BTreeMap, HashSet};

use super::{
    commands::{is_batch, is_read, is_request, waits_for_data, writes},
    health::Counter,
    metrics::{Metrics, Outcome, Requests, Scope},
    name::Kind,
};
use crate::counts::to_f64;

/// The keys that some commands can write.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Target {
    /// Redis keys of the type with this name.
    Redis(&'static str),
    /// Strings that get `INCR`, which writes other stored keys than `SET`.
    Counter,
    /// Scripts, transactions and commands such as `DEL` can write any type.
    AnyRedis,
    Table(Vec<u8>),
}

impl Target {
    /// `None` if this is no type of Redis.
    pub(super) fn redis(kind: Kind) -> Option<Self> {
        (kind != Kind::Item && !writes(kind).is_empty()).then(|| Self::Redis(kind.as_str()))
    }

    fn of(Requests { scope, command, .. }: &Requests) -> Option<Self> {
        let kind = Kind::ALL.into_iter().find(|kind| writes(*kind).contains(&command.as_str()));
        match (scope, kind) {
            (Scope::Table(table), Some(_)) => Some(Self::Table(table.clone().into())),
            (Scope::Redis(_), Some(_)) if command == "INCR" => Some(Self::Counter),
            (Scope::Redis(_), Some(kind)) => Self::redis(kind),
            (Scope::Redis(_), None) if is_request(command) && !is_read(command) || is_pop(command) => {
                Some(Self::AnyRedis)
            }
            _ => None,
        }
    }
}

/// Such a command writes only if it gets something.
fn is_pop(command: &str) -> bool {
    waits_for_data(command) && command.contains("POP")
}

/// Requests that have succeeded, and those that nodes may have tried to write.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) struct Bounds {
    pub(super) least: f64,
    pub(super) most: f64,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Totals(BTreeMap<Target, Bounds>);

impl Totals {
    /// Since the node has started. Each item of a batch counts as a request to its key.
    pub(crate) fn of(metrics: &Metrics) -> Self {
        let (mut totals, mut batched) = (Self::default(), HashSet::new());
        for (requests, &count) in metrics.requests.iter().filter(|(requests, _)| requests.outcome != Outcome::Refused) {
            if let Some(target) = Target::of(requests) {
                let bounds = totals.0.entry(target).or_default();
                bounds.most += to_f64(count);
                if requests.outcome == Outcome::Done && !is_pop(&requests.command) {
                    bounds.least += to_f64(count);
                }
            } else if let Scope::Table(table) = &requests.scope
                && is_batch(&requests.command)
            {
                batched.insert(table);
            }
        }
        for table in batched {
            let target = Target::Table(table.clone().into());
            let Bounds { least, most } = totals.0.remove(&target).unwrap_or_default();
            // A daemon of an earlier version does not pass on how many items there were.
            let items =
                metrics.health.as_ref().and_then(|health| health.counts.get(&Counter::WrittenIn(table.clone())));
            let items = items.map(|items| to_f64(*items).max(least));
            totals.0.extend(items.map(|items| (target, Bounds { least: items, most: items + most - least })));
        }
        totals
    }

    /// What has come since `before`. `None` if the node has restarted meanwhile.
    pub(crate) fn since(&self, before: &Self) -> Option<Self> {
        let has_grown = |(target, old): (&Target, &Bounds)| self.get(target).is_some_and(|new| new.most >= old.most);
        let mut new = self.clone();
        new.add(before, -1.0);
        before.0.iter().all(has_grown).then_some(new)
    }

    /// Adds `other` so many times.
    pub(crate) fn add(&mut self, other: &Self, times: f64) {
        for (target, Bounds { least, most }) in &other.0 {
            let bounds = self.0.entry(target.clone()).or_default();
            *bounds = Bounds { least: bounds.least + least * times, most: bounds.most + most * times };
        }
    }

    pub(super) fn get(&self, target: &Target) -> Option<Bounds> {
        self.0.get(target).copied()
    }

    pub(super) fn targets(&self) -> impl Iterator<Item = &Target> {
        self.0.keys()
    }

    /// Whether all requests to this target are known. Nodes name only some tables.
    pub(super) fn covers(&self, target: &Target) -> bool {
        match target {
            Target::Table(_) => self.0.contains_key(target),
            _ => self.targets().any(|known| !matches!(known, Target::Table(_))),
        }
    }
}
