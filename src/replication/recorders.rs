//! The daemons that record. With one on each of a hundred hosts, nodes would otherwise answer each question a hundred times.
//!
//! Two record: those beside the nodes with the lowest ids, as far as they can. Each daemon finds out for itself whether it is one
//! of them, by asking the others in this order. So there is no vote, and nothing to store. If two daemons disagree for a moment,
//! one more records. This does no harm, because each has a history of its own.

use std::{cmp::Reverse, future::ready, sync::Arc};

use futures_util::{StreamExt, stream};
use serde::de::DeserializeOwned;
use surf::http::Response;

use super::{
    needs::Needs,
    other::{GET, Other, Sent, body},
};
use crate::{
    config::host_and_port,
    nodes::{AskedFor, Caller, Endpoint, INSTANCE_HEADER, Node, Own, Snapshot},
    session::Role,
    times::HOUR_MS,
};

/// How many daemons record.
pub(crate) const ENOUGH: usize = 2;

/// No cluster has more daemons.
const MOST: usize = 1000;

/// How much time the history of a daemon covers, milliseconds. Only daemons that can record send this header.
pub(crate) const RECORDED_HEADER: &str = "X-Keyviz-Recorded-Ms";

/// A daemon with an open history sends this header, also if it can't record.
pub(crate) const HISTORY_HEADER: &str = "X-Keyviz-Has-History";

/// A daemon that records itself asks another one only if that one's history is longer by this. Milliseconds.
const MARGIN_MS: i64 = HOUR_MS;

/// Daemons in the order of their nodes' ids. `None` is this one.
#[derive(Debug, Default)]
pub(crate) struct Recorders(pub(crate) Vec<Option<Arc<Other>>>);

impl Recorders {
    /// Finds the daemons that record. `can_record`: this one can.
    pub(crate) async fn find(snapshot: &Snapshot, can_record: bool) -> Self {
        let needs = if can_record { Needs::of(snapshot) } else { Needs::default() };
        Self::find_first(ENOUGH, snapshot, (can_record, needs), |other| other.recorded_ms.is_some()).await
    }

    /// Finds all daemons with a history, for one that records.
    pub(crate) async fn find_all(snapshot: &Snapshot) -> Self {
        Self::find_first(MOST, snapshot, (true, Needs::default()), |_| true).await
    }

    /// Finds the first `count` daemons that have a history and are wanted, and asks as many at once.
    async fn find_first(
        count: usize,
        snapshot: &Snapshot,
        (can_record, needs): (bool, Needs),
        is_wanted: fn(&Other) -> bool,
    ) -> Self {
        let own = snapshot.local.clone().filter(|_| can_record).map(|local| (local, None));
        let others = snapshot.other_daemons().into_iter().map(|(node, daemon)| (node, Some(daemon)));
        let mut daemons: Vec<_> = own.into_iter().chain(others).collect();
        daemons.sort_by_cached_key(|(node, _)| order(node));
        let ask = async |(node, daemon): (Arc<Node>, Option<Endpoint>)| {
            let Some(daemon) = daemon else { return Some(None) };
            let answer = snapshot.ask_whether_ready(&node, &daemon, &needs.to_string(), snapshot.timeout()).await?;
            let header = |name| answer.header(name).map(|values| values.last().as_str());
            if header(INSTANCE_HEADER) == Some(snapshot.instance()) {
                // Without a local node, the one on this host is a peer like the others.
                return (can_record && snapshot.local.is_none()).then_some(None);
            }
            header(RECORDED_HEADER).or(header(HISTORY_HEADER))?;
            let recorded_ms = header(RECORDED_HEADER).and_then(|ms| ms.parse().ok());
            let other = Other::new(node.name.clone(), host_and_port(&daemon.url), recorded_ms);
            is_wanted(&other).then(|| Some(Arc::new(other)))
        };
        Self(stream::iter(daemons).map(ask).buffered(count).filter_map(ready).take(count).collect().await)
    }

    /// Whether this daemon has nobody to ask.
    pub(crate) fn is_empty(&self) -> bool {
        self.others().next().is_none()
    }

    pub(crate) fn others(&self) -> impl Iterator<Item = &Arc<Other>> {
        self.0.iter().flatten()
    }

    /// Of all daemons, those that record in any case.
    pub(crate) fn first_two(&self) -> Self {
        let can_record = |daemon: &&Option<Arc<Other>>| daemon.as_ref().is_none_or(|other| other.recorded_ms.is_some());
        Self(self.0.iter().filter(can_record).take(ENOUGH).cloned().collect())
    }

    /// The addresses of the others.
    pub(crate) fn names(&self) -> Vec<String> {
        self.others().map(|other| other.name.clone()).collect()
    }

    /// Whether this daemon need not record.
    pub(crate) fn are_enough(&self) -> bool {
        self.others().count() == ENOUGH
    }

    /// Those whose history is clearly longer than `own_ms`. `None`: this daemon does not record.
    fn longer(&self, own_ms: Option<i64>) -> impl Iterator<Item = &Arc<Other>> {
        self.others().filter(move |other| other.recorded_ms > own_ms.map(|own| own.saturating_add(MARGIN_MS)))
    }

    /// Whether one of the others has a history that is clearly longer than `own_ms`.
    pub(crate) fn have_longer(&self, own_ms: Option<i64>) -> bool {
        self.longer(own_ms).next().is_some()
    }

    /// Whether all others have clearly less than `own_ms`.
    pub(crate) fn have_shorter(&self, own_ms: Option<i64>) -> bool {
        own_ms.is_some_and(|own| self.others().all(|other| other.recorded_ms < Some(own.saturating_sub(MARGIN_MS))))
    }

    /// Asks the daemon with the longest history, if that is longer than that of this one. Also
    /// returns the address of who answered.
    pub(crate) async fn ask(
        &self,
        snapshot: &Snapshot,
        own_ms: Option<i64>,
        target: (&str, &str),
        asked: (&Caller, AskedFor),
    ) -> Option<(String, Response)> {
        let mut others: Vec<_> = self.longer(own_ms).collect();
        // If they have about the same, always the same one answers.
        others.sort_by_key(|other| Reverse(other.recorded_ms.map(|ms| ms / MARGIN_MS)));
        for other in others {
            if let Some(answer) = other.send(snapshot, GET, target, asked).await.filter(|answer| answer.status() == 200)
            {
                return Some((other.name.clone(), answer));
            }
        }
        None
    }

    /// The answer of the first daemon that gives one, with any status.
    pub(crate) async fn send(
        &self,
        snapshot: &Snapshot,
        sent: Sent,
        target: (&str, &str),
        asked: (&Caller, AskedFor),
    ) -> Option<Response> {
        for other in self.others() {
            if let Some(answer) = other.send(snapshot, sent.clone(), target, asked).await {
                return Some(answer);
            }
        }
        None
    }

    /// The first daemon, unless it is this one. Only that one asks nodes for hot keys.
    pub(crate) fn first(&self) -> Option<&Arc<Other>> {
        self.0.first()?.as_ref()
    }

    /// Asks for something that this daemon itself needs.
    pub(crate) async fn ask_for_own<T: DeserializeOwned>(
        &self,
        own: &Own,
        own_ms: Option<i64>,
        path: &str,
        asked_for: AskedFor,
    ) -> Option<T> {
        let caller = own.caller(Role::Full);
        let (_, answer) = self.ask(&own.snapshot, own_ms, (path, ""), (&caller, asked_for)).await?;
        serde_json::from_slice(&body(&own.snapshot, answer).await.ok()?).ok()
    }
}

/// Nodes without an id come last.
fn order(node: &Node) -> (bool, String) {
    node.id().map_or_else(|| (true, node.name.clone()), |id| (false, id))
}
