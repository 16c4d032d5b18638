//! What is unusual in the cluster: gets all series, and gives them to [`findings`](crate::findings).

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use async_std::task;
use jiff::Timestamp;
use serde::{Deserialize, Deserializer, Serialize, de};

use super::{
    commands::recorded_commands,
    coverage::{Coverage, Made},
    matrix::{Asked, NoRecorded, read, recorded_answer, reserve},
    returning,
};
use crate::{
    findings::{self, Background, Election, Finding, Found, Group, Input, Kind, Member, Returning, Traffic},
    history::{self, Counted, Event, History, Leader, NodeEventKind, Wanted},
    matrix::{InvalidQuery, MAX_ROWS, MatrixQuery, Series, Sum, first, series},
    merge::Merged,
    node_metrics::Commands,
    nodes::{Context, FanoutBlock, Memory, Snapshot},
    questions::{
        NoMatrix,
        cluster::{raft_groups, raft_ports},
        cluster_matrix,
    },
};

/// The path of the findings.
pub const FINDINGS_PATH: &str = "/admin/api/v1/keyviz/findings";

/// This time before and after the wanted range is looked at, too. So it is known what is usual, and what has ended.
/// Milliseconds.
const AROUND_MS: i64 = 6 * 3_600_000;

/// A daemon notices a new leader within this time: it asks once per window, which is usually a minute. Milliseconds.
const NOTICED_MS: i64 = 65_000;

/// Restarts are news for this time. Milliseconds.
const NEWS_MS: i64 = 3_600_000;

/// A caller's query for findings.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FindingsQuery {
    /// What to look at. `None`: everything.
    pub series: Option<Series>,
    /// Only what lasted until this time, Unix milliseconds. `None`: the last 24 hours.
    pub from_unix_ms: Option<i64>,
    /// Only what began before this time, Unix milliseconds.
    pub to_unix_ms: Option<i64>,
}

impl FindingsQuery {
    /// Parses the query string of a URL, by the rules of [`MatrixQuery::parse`].
    pub fn parse(query: &str) -> Result<Self, InvalidQuery> {
        let MatrixQuery { from_unix_ms, to_unix_ms, .. } = MatrixQuery::parse(&format!("by=&{query}"))?;
        let series = first(query, "series").map(|_| series(query)).transpose()?;
        Ok(Self { series, from_unix_ms, to_unix_ms })
    }

    /// The times to look at.
    fn around(&self) -> (Option<i64>, Option<i64>) {
        let from = self.from_unix_ms.map(|from| from.saturating_sub(AROUND_MS));
        (from, self.to_unix_ms.map(|to| to.saturating_add(AROUND_MS)))
    }

    /// Whether there is more data after the time that is looked at, or nothing recorded. `newest` is the end of the last column in it.
    fn ends_before_next(&self, newest: Option<i64>, step_ms: Option<i64>) -> bool {
        let (to, now) = (self.around().1, Timestamp::now().as_millisecond());
        let is_next = |(to, last): (i64, i64)| to.saturating_sub(last) <= 2 * step_ms.unwrap_or_default();
        to.is_some_and(|to| to < now) || to.zip(newest).is_some_and(is_next)
    }

    fn includes(&self, finding: &Finding) -> bool {
        self.series.is_none_or(|wanted| wanted == finding.series)
            && self.from_unix_ms.is_none_or(|from| finding.until_unix_ms.is_none_or(|until| from <= until))
            && self.to_unix_ms.is_none_or(|to| finding.since_unix_ms < to)
    }
}

/// The answer as JSON.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Findings {
    /// When the answer was made.
    pub generated_at: Timestamp,
    /// Width of the columns that were looked at, milliseconds.
    pub step_ms: Option<i64>,
    /// Whether all nodes responded.
    pub complete: bool,
    /// The most important one first. Kinds that only a newer daemon knows are left out.
    #[serde(deserialize_with = "known_findings")]
    pub findings: Vec<Finding>,
    /// The hottest range of each series, for the metrics.
    #[serde(default)]
    pub hottest: Vec<Hottest>,
}

/// Everything that was found. Programs that use this crate construct [`Findings`] with all its fields, so what was added since is
/// here.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct FindingsAnswer {
    /// What is unusual.
    #[serde(flatten)]
    pub unusual: Findings,
    /// What comes at the same time each day or each week. Earlier daemons don't tell.
    #[serde(default, deserialize_with = "known_returning")]
    pub returning: Vec<Returning>,
    /// Who did not answer: the ids of the nodes, or their names if the ids are not known.
    #[serde(default)]
    pub missing_nodes: BTreeSet<String>,
    /// Which nodes restarted in this time, or in the last hour. `None` if none did. It may have been planned, so it is no finding.
    /// But if clients had errors, this is probably why.
    #[serde(default)]
    pub restarts: Option<Restarts>,
}

/// Nodes that forgot their windows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Restarts {
    /// Their ids, ascending.
    pub nodes: Vec<String>,
    /// When the last one began to count again, Unix milliseconds.
    pub since_unix_ms: i64,
    /// For example `n1, n2 restarted, the last one at 13:59 UTC`.
    pub summary: String,
}

impl Restarts {
    /// From what happened to nodes, the oldest first.
    fn new(events: &[Event], query: &FindingsQuery, now_ms: i64) -> Option<Self> {
        /// So many are named.
        const MOST: usize = 3;
        let to = query.to_unix_ms.unwrap_or(i64::MAX);
        let from = query.from_unix_ms.unwrap_or_else(|| to.min(now_ms).saturating_sub(NEWS_MS));
        let is_wanted = |event: &&Event| event.what == NodeEventKind::Restarted && (from..to).contains(&event.unix_ms);
        let since_unix_ms = events.iter().rfind(is_wanted)?.unix_ms;
        let nodes: BTreeSet<_> = events.iter().filter(is_wanted).map(|event| event.node.clone()).collect();
        let nodes: Vec<_> = nodes.into_iter().collect();
        let who = if nodes.len() > MOST { format!("{} nodes", nodes.len()) } else { nodes.join(", ") };
        let last = if nodes.len() > 1 { ", the last one" } else { "" };
        let summary = format!("{who} restarted{last} at {}", findings::time(since_unix_ms, now_ms));
        Some(Self { nodes, since_unix_ms, summary })
    }
}

/// Those that this version understands.
fn known_returning<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<Returning>, D::Error> {
    let all = Vec::<serde_json::Value>::deserialize(deserializer)?;
    Ok(all.into_iter().filter_map(|one| Returning::deserialize(one).ok()).collect())
}

fn known_findings<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<Finding>, D::Error> {
    let all = Vec::<serde_json::Value>::deserialize(deserializer)?;
    let is_known = |finding: &serde_json::Value| Kind::deserialize(&finding["kind"]).is_ok();
    all.into_iter().filter(is_known).map(|finding| Finding::deserialize(finding).map_err(de::Error::custom)).collect()
}

impl Findings {
    /// The most important finding of each incident.
    pub fn incidents(&self) -> impl Iterator<Item = &Finding> {
        self.findings.iter().filter(|finding| finding.part_of.is_none())
    }
}

/// The range with the most traffic in the newest complete column, without bookkeeping.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Hottest {
    /// What was counted.
    pub series: Series,
    /// Its rate per second.
    pub rate: f64,
    /// Its share of the series, from 0 to 1.
    pub share: f64,
}

/// Looks for everything unusual in the time of `query`. If the caller may not see user keys, the findings are the same, but
/// name only key ranges.
pub(crate) async fn cluster_findings(
    context: &Context,
    history: Option<&Arc<History>>,
    query: FindingsQuery,
    may_see_keys: bool,
) -> Result<FindingsAnswer, NoMatrix> {
    let now_ms = context.snapshot.clock().now_ms();
    let hot_keys = hot_keys(context, history, query).await;
    let (commands, _commands_memory) = commands(context, history, query, now_ms).await.unzip();
    let (groups, background) = groups(context).await;
    // The rates of keys are corrected by the requests of all clients. A node that is down has none.
    let running = context.snapshot.each_once().iter().filter(|node| !node.is_failing()).count();
    let of_all = commands.clone().filter(|commands| commands.nodes().count() >= running);
    let background = Background { commands: of_all, hides_keys: !may_see_keys, ..background };
    let elections = background.leads_since_unix_ms.values().map(|since| since - NOTICED_MS..=*since).collect();
    let answer =
        Findings { generated_at: Timestamp::now(), step_ms: None, complete: true, findings: vec![], hottest: vec![] };
    let mut search = Search {
        query,
        hot_keys,
        background,
        commands,
        elections,
        found: Vec::new(),
        missing_nodes: BTreeSet::new(),
        events: Vec::new(),
        answer,
    };
    let (mut is_known, mut unknown) = (false, None);
    // Reads come first: they tell whether writes fail.
    let is_wanted = |series: &Series| {
        query.series.is_none_or(|wanted| wanted == *series || wanted.is_write() && *series == Series::Reads)
    };
    // One after the other, because each needs much memory.
    for series in Series::ALL.into_iter().filter(is_wanted) {
        let (from_unix_ms, to_unix_ms) = query.around();
        let range = MatrixQuery { series, from_unix_ms, to_unix_ms, ..MatrixQuery::default() };
        // A node that hangs uses up the whole time of a series.
        let context = &context.with_new_deadline();
        // The first series tells which nodes are down.
        let asked = if is_known { Asked::WithNew } else { Asked::All };
        match look(context, history, range, asked).await {
            Ok(looked) => {
                is_known = true;
                let groups = groups.clone();
                let nodes = context.snapshot.each_once().len();
                search = context.compute(move || search.with(looked, nodes, groups)).await;
            }
            Err(none) if none.refused.is_some() => return Err(none),
            Err(none) => unknown = Some(none),
        }
    }
    let has_all = unknown.is_none();
    // If the nodes have at least one series, this is useful.
    if let Some(none) = unknown.filter(|_| !is_known) {
        return Err(none);
    }
    let answer = Findings { complete: search.answer.complete && has_all, ..search.answer.clone() };
    let Some(history) = history else { return Ok(search.finish(None, now_ms, answer, has_all)) };
    // This reads at most a day at a time. If there is no memory soon, it goes on all the same: somebody may have to be woken.
    let day = Wanted::all(Counted::Writes, now_ms);
    let _memory = match search.found[..] {
        [] => None,
        _ => reserve(context, history, day, (0, 0), MAX_ROWS, 5).await.ok(),
    };
    let history = Arc::clone(history);
    Ok(context.compute(move || search.finish(Some(&history), now_ms, answer, has_all)).await)
}

/// The matrix of one series, and who led the Raft groups.
pub(crate) struct Looked {
    pub(crate) merged: Merged,
    complete: bool,
    missing_nodes: BTreeSet<String>,
    pub(crate) leaders: Vec<Leader>,
    /// What happened to nodes in this time.
    pub(crate) events: Vec<Event>,
    /// Which nodes are in the matrix.
    pub(crate) coverage: Coverage,
    /// Reserved for all of this.
    pub(crate) _memory: Memory,
}

/// What is known and what was found, while one series after the other is searched.
struct Search {
    query: FindingsQuery,
    hot_keys: Option<(Merged, Memory)>,
    background: Background,
    /// The requests of clients, on the nodes that tell them.
    commands: Option<Arc<Commands>>,
    elections: Vec<Election>,
    found: Vec<Found>,
    missing_nodes: BTreeSet<String>,
    /// What happened to nodes. Every series has the same.
    events: Vec<Event>,
    /// Without findings until the end.
    answer: Findings,
}

impl Search {
    /// Searches one more series. `groups` are the Raft groups with their current leaders.
    fn with(mut self, looked: Looked, nodes: usize, mut groups: BTreeMap<u64, Group>) -> Self {
        let merged = &looked.merged;
        let is_past = self.query.ends_before_next(merged.column_unix_ms.last().copied(), merged.step_ms);
        for group in groups.values_mut().filter(|_| is_past) {
            group.leader = None;
        }
        for Leader { raft_group_id, term, node } in looked.leaders {
            groups.entry(raft_group_id).or_default().leaders.insert(term, node);
        }
        let hot_keys = self.hot_keys.as_ref().map(|(keys, _)| Traffic::from(keys));
        let cluster = findings::Cluster { nodes, groups };
        let input = Input { series: vec![Traffic::from(merged)], hot_keys, cluster, is_past };
        let found = findings::find_with(&input, &mut self.background);
        self.found.extend(found.into_iter().filter(|found| self.query.includes(&found.finding)));
        if self.commands.is_some() {
            self.elections.extend(findings::elections(&Traffic::from(merged)));
        }
        self.missing_nodes.extend(looked.missing_nodes);
        self.events = looked.events;
        self.answer.hottest.extend(hottest(merged));
        self.answer.complete &= looked.complete;
        self.answer.step_ms = self.answer.step_ms.or(merged.step_ms);
        self
    }

    /// Separates what comes each day or week, and adds what the commands of clients tell. `has_all`: all series were searched.
    fn finish(self, history: Option<&History>, now_ms: i64, answer: Findings, has_all: bool) -> FindingsAnswer {
        /// Nodes are asked for their requests once per column, and the newest column is not over yet. If there were none for so
        /// many columns, nothing is known about now.
        const OLD: i64 = 4;
        let step_ms = self.answer.step_ms.unwrap_or_default();
        let (mut findings, mut returning) = returning::divide(history, self.found, now_ms);
        arrange(&mut findings, step_ms);
        if let Some(commands) = &self.commands {
            let newest = commands.ends().last().copied();
            let is_past = self.query.ends_before_next(newest, Some(commands.step_ms))
                || newest.is_none_or(|newest| now_ms - newest > OLD * commands.step_ms);
            // A write that nobody has looked for may be the reason why commands are slow.
            let usual: Vec<_> = returning.iter().map(|one| one.finding.clone()).collect();
            let usual = Some(&usual[..]).filter(|_| self.query.series.is_none() && has_all);
            let known = findings.len();
            findings::add_commands(&mut findings, usual, commands, &self.elections, is_past);
            let new = findings.split_off(known).into_iter().filter(|finding| self.query.includes(finding));
            let new = new.map(Found::from).collect();
            let (new, more) = returning::divide(history, new, now_ms);
            findings.extend(new);
            returning.extend(more);
            arrange(&mut findings, step_ms);
            findings::add_effects(&mut findings, commands);
        }
        FindingsAnswer {
            unusual: Findings { findings, ..answer },
            returning: findings::returning(returning, step_ms),
            missing_nodes: self.missing_nodes,
            restarts: Restarts::new(&self.events, &self.query, now_ms),
        }
    }
}

#[expect(clippy::cast_precision_loss, reason = "a rate need not be exact")]
fn hottest(merged: &Merged) -> Option<Hottest> {
    // The newest columns can be incomplete.
    let newest = merged.column_nodes.iter().enumerate().rev().take(3);
    let (column, _) = newest.max_by_key(|(column, nodes)| (**nodes, *column))?;
    let users = merged.rows.iter().filter(|row| !row.meta.bookkeeping).map(|row| row.values[column]);
    let (sum, most) = users.fold((0, 0), |(sum, most), value| (sum + u128::from(value), value.max(most)));
    let seconds = merged.step_ms? as f64 / 1000.0;
    Some(Hottest { series: merged.series, rate: most as f64 / seconds, share: most as f64 / (sum.max(1)) as f64 })
}

pub(crate) async fn look(
    context: &Context,
    history: Option<&Arc<History>>,
    query: MatrixQuery,
    asked: Asked,
) -> Result<Looked, NoMatrix> {
    if let Some(history) = history {
        match recorded_answer(context, history, query, asked).await {
            // The history alone does not tell what is so now.
            Ok((_, block, _))
                if asked == Asked::All && query.to_unix_ms.is_none() && block.responded == 0 && block.expected > 0 =>
            {
                return Err(NoMatrix { refused: None, block, failure: None });
            }
            Ok((answer, block, memory)) => {
                let coverage = Coverage::new(&answer, Made::WithNodes, &context.snapshot, &block, query.to_unix_ms);
                let history::Answer { table, step_ms, leaders, events, .. } = answer;
                let merged = context.compute(move || table.to_merged(query.series, step_ms, query.rows)).await;
                let (complete, missing_nodes) = (block.complete, missing_nodes(&block));
                return Ok(Looked { merged, complete, missing_nodes, leaders, events, coverage, _memory: memory });
            }
            Err(NoRecorded::NoMatrix(none)) => return Err(none),
            Err(NoRecorded::History(error)) => log::error!("{error}"),
        }
    }
    let matrix = cluster_matrix(context, query).await?;
    let memory = match matrix.reserve(context).await {
        Ok(memory) => memory,
        Err(failure) => {
            return Err(NoMatrix { refused: None, block: matrix.block.without_answers(&failure), failure: None });
        }
    };
    let (complete, missing_nodes) = (matrix.block.complete, missing_nodes(&matrix.block));
    let coverage = Coverage::default().or_asked(&matrix.block);
    let merged = context.compute(move || matrix.merge.to_merged()).await;
    Ok(Looked { merged, complete, missing_nodes, leaders: Vec::new(), events: Vec::new(), coverage, _memory: memory })
}

fn missing_nodes(block: &FanoutBlock) -> BTreeSet<String> {
    let missing = block.nodes.iter().filter(|node| node.counts && !node.ok);
    missing.map(|node| node.node_id.as_ref().unwrap_or(&node.node).clone()).collect()
}

/// The most important one first. Those of the same incident know each other.
fn arrange(findings: &mut Vec<Finding>, step_ms: i64) {
    findings.sort_by_cached_key(Finding::importance);
    findings::mark_same_incident(findings, step_ms);
}

/// How clients used the commands, and the memory of it. `None` if no node tells.
async fn commands(
    context: &Context,
    history: Option<&Arc<History>>,
    query: FindingsQuery,
    now_ms: i64,
) -> Option<(Arc<Commands>, Memory)> {
    let (commands, memory) = recorded_commands(context, history?, query.around(), now_ms).await.ok().flatten()?;
    Some((Arc::new(commands), memory))
}

/// The recorded hot keys, and their memory. `None` if there are none, or if they can't be read now: the ranges still tell what is
/// hot.
async fn hot_keys(context: &Context, history: Option<&Arc<History>>, query: FindingsQuery) -> Option<(Merged, Memory)> {
    // The search of each series needs memory, too. If there is little, it knows fewer keys.
    let (answer, mut memory) = read(context, history?, Counted::Keys, query.around(), (MAX_ROWS, 4)).await.ok()?;
    let mut answer = answer.only_requests();
    let repeated = read(context, history?, Counted::Repeated, query.around(), (MAX_ROWS, 1)).await.ok();
    if let Some((repeated, _memory)) = repeated {
        add_repeated(&mut answer, &repeated);
    }
    let merged = task::spawn_blocking(move || answer.table.to_merged(Series::Writes, answer.step_ms, usize::MAX)).await;
    memory.shrink((merged.rows.len() * merged.column_unix_ms.len() * size_of::<u64>()) as u64);
    Some((merged, memory)).filter(|(merged, _)| !merged.rows.is_empty())
}

/// What nodes have to do is the attempts, so these decide whether a key is hot.
fn add_repeated(keys: &mut history::Answer, repeated: &history::Answer) {
    let (Some(step_ms), Some(&first), Some(&last)) = (keys.step_ms, keys.table.ends.first(), keys.table.ends.last())
    else {
        return;
    };
    if !repeated.table.rows.is_empty() && repeated.step_ms <= keys.step_ms {
        let mut sum = Sum::new(step_ms, first, last);
        sum.add(&repeated.table);
        sum.add(&keys.table);
        keys.table = sum.finish();
    }
}

/// The Raft groups, each with its current leader and its members, and what else is known about them.
async fn groups(context: &Context) -> (BTreeMap<u64, Group>, Background) {
    let (groups, now) = (raft_groups(context).await, Timestamp::now());
    // Other nodes may still name a leader that is down.
    let is_down = |node: &str| {
        let mut nodes = context.snapshot.all().map(|node| (node.id(), node.state.get().failing.is_some()));
        nodes.any(|(id, is_failing)| is_failing && id.as_deref() == Some(node))
    };
    let hosts = hosts(&context.snapshot);
    let mut background = Background { routes: context.snapshot.routes(), ..Background::default() };
    let groups = groups.iter().filter_map(|group| {
        let id = group["group_id"].as_u64()?;
        let leader = group["leader_id"].as_str().filter(|node| !node.is_empty()).map(str::to_owned);
        let settled = leader.as_ref().filter(|node| !is_down(node));
        let since = settled.and_then(|node| context.snapshot.leaders().since(id, node, now));
        background.leads_since_unix_ms.extend(since.map(|since| (id, since.as_millisecond())));
        let members = group["members"].as_array().into_iter().flatten().filter_map(|member| member.as_str());
        let member = |node: &str| Member { node: node.to_owned(), host: hosts.get(node).cloned() };
        let members = members.map(member).collect();
        Some((id, Group { leader, leaders: BTreeMap::new(), members }))
    });
    let groups: BTreeMap<u64, Group> = groups.collect();
    let leaders: BTreeSet<_> = groups.values().filter_map(|group| group.leader.clone()).collect();
    if leaders.len() > 1 {
        background.raft_ports = raft_ports(context, &groups).await;
    }
    (groups, background)
}

/// The host of each node, by the node's id. The local node's own address is often useless for others.
fn hosts(snapshot: &Snapshot) -> BTreeMap<String, String> {
    let peers = snapshot.others().into_iter().filter_map(|peer| Some((peer.id()?, peer.url()?.host_str()?.to_owned())));
    let members = snapshot.member_sources().into_iter().flat_map(|source| source.members);
    let members = members.filter_map(|member| Some((member.node_id?, member.address.rsplit_once(':')?.0.to_owned())));
    peers.chain(members).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn restarts_of_the_last_hour_or_of_the_wanted_time_are_named() {
        const MINUTE: i64 = 60_000;
        let restart = |(minute, node): &(i64, &str)| Event {
            unix_ms: minute * MINUTE,
            node: (*node).to_owned(),
            what: NodeEventKind::Restarted,
        };
        let events: Vec<_> = [(10, "n9"), (100, "n2"), (110, "n1"), (119, "n2")].iter().map(restart).collect();
        let named = |events: &[Event], from: Option<i64>, to: Option<i64>| {
            let [from_unix_ms, to_unix_ms] = [from, to].map(|minute| minute.map(|minute| minute * MINUTE));
            let query = FindingsQuery { from_unix_ms, to_unix_ms, series: None };
            Restarts::new(events, &query, 120 * MINUTE).map(|restarts| restarts.summary)
        };
        let both = "n1, n2 restarted, the last one at 01:59 UTC";
        assert_eq!(named(&events, None, None).as_deref(), Some(both));
        assert_eq!(named(&events, None, Some(30)).as_deref(), Some("n9 restarted at 00:10 UTC"));
        assert_eq!(named(&events, Some(30), Some(90)), None);
        let all: Vec<_> = (0..5).map(|node| Event { node: format!("n{node}"), ..events[1].clone() }).collect();
        assert_eq!(named(&all, None, None).as_deref(), Some("5 nodes restarted, the last one at 01:40 UTC"));
    }
}
