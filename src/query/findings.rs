//! What is unusual in the cluster: gets all series, and gives them to [`findings`](crate::findings).

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use async_std::task;
use jiff::Timestamp;

use super::{
    Assessment, EarlierDays, Hottest, Restarts,
    asked_nodes::AskedNodes,
    coverage::{Coverage, Made},
    earlier::KEY_ROWS,
    matrix::{Asked, NoRecorded, read, recorded_answer, reserve},
    metrics::{RecordedMetrics, last_day},
    returning,
};
use crate::{
    findings::{self, Background, Found, Group, Input, Member, Metrics, Search, Traffic},
    history::{self, Counted, Event, History, Leader, Wanted},
    matrix::{InvalidQuery, MAX_ROWS, MatrixQuery, Series, Sum, Table, first, series},
    merge::Merged,
    nodes::{Context, FanoutBlock, Memory, Snapshot},
    questions::{
        NoMatrix,
        cluster::{raft_groups, raft_ports},
        cluster_matrix,
    },
    times::{DAY_MS, HOUR_MS},
};

/// The path of the findings.
pub const FINDINGS_PATH: &str = "/admin/api/v1/keyviz/findings";

/// This time before and after the wanted range is looked at, too. So it is known what is usual, and what has ended.
/// Milliseconds.
const AROUND_MS: i64 = 6 * HOUR_MS;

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

    fn includes(&self, finding: &Found) -> bool {
        self.series.is_none_or(|wanted| wanted == finding.series)
            && self.from_unix_ms.is_none_or(|from| finding.until_unix_ms.is_none_or(|until| from <= until))
            && self.to_unix_ms.is_none_or(|to| finding.since_unix_ms < to)
    }
}

/// Looks for everything unusual in the time of `query`. If the caller may not see user keys, the findings are the same, but
/// name only key ranges.
pub(crate) async fn cluster_findings(
    context: &Context,
    (history, days): (Option<&Arc<History>>, &EarlierDays),
    query: FindingsQuery,
    may_see_keys: bool,
) -> Result<Assessment, NoMatrix> {
    let (groups, background) = groups(context).await;
    let additions = &context.snapshot.additions;
    let (ignored, limits) = (additions.ignored.clone(), additions.limits.clone());
    let mut background = Background { ignored, limits, hides_keys: !may_see_keys, ..background };
    let (mut hot_keys, mut memory) = (None, Vec::new());
    if let Some(history) = history {
        let (from, to) = query.around();
        let to = to.unwrap_or(i64::MAX).min(context.snapshot.clock().now_ms());
        background.earlier = days.before(context, history, (from.unwrap_or(to.saturating_sub(DAY_MS)), to)).await;
        hot_keys = read_keys(&context.with_new_deadline(), history, query, &mut background, &mut memory).await;
    }
    let cluster = findings::Cluster { nodes: context.snapshot.each_once().len(), groups };
    let mut asking = Asking { query, cluster, hot_keys, search: Search::new(background), ..Asking::default() };
    let (mut is_known, mut unknown) = (false, None);
    // Reads tell whether writes fail.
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
        match look(context, history, range, if is_known { Asked::WithNew } else { Asked::All }).await {
            Ok(looked) => (is_known, asking) = (true, context.compute(move || asking.with(looked)).await),
            Err(none) if none.refused.is_some() => return Err(none),
            Err(none) => unknown = Some(none),
        }
    }
    asking.lacks_a_series = unknown.is_some();
    // If the nodes have at least one series, this is useful.
    match unknown.filter(|_| !is_known) {
        Some(none) => Err(none),
        None => Ok(asking.finish(&context.with_new_deadline(), history).await),
    }
}

/// The matrix of one series, and who led the Raft groups.
pub(crate) struct Looked {
    pub(crate) merged: Merged,
    /// How it went with the nodes that were asked for it.
    block: FanoutBlock,
    pub(crate) leaders: Vec<Leader>,
    /// What happened to nodes in this time.
    pub(crate) events: Vec<Event>,
    /// Which nodes are in the matrix.
    pub(crate) coverage: Coverage,
    /// Reserved for all of this.
    pub(crate) _memory: Memory,
}

/// What is known and what was found, while one series after the other is searched.
#[derive(Default)]
struct Asking {
    query: FindingsQuery,
    /// With the current leaders.
    cluster: findings::Cluster,
    hot_keys: Option<Merged>,
    search: Search,
    step_ms: Option<i64>,
    hottest: Vec<Hottest>,
    lacks_a_series: bool,
    /// Whether some windows are in the wanted time.
    has_data: bool,
    nodes: AskedNodes,
    /// What happened to nodes. Every series has the same.
    events: Vec<Event>,
}

impl Asking {
    /// Searches one more series.
    fn with(mut self, looked: Looked) -> Self {
        let (merged, mut cluster) = (&looked.merged, self.cluster.clone());
        self.nodes.add(&looked.block, self.cluster.nodes);
        let newest = merged.column_unix_ms.last().copied();
        let is_past = self.nodes.no_node_answers || self.query.ends_before_next(newest, merged.step_ms);
        for group in cluster.groups.values_mut().filter(|_| is_past) {
            group.leader = None;
        }
        for Leader { raft_group_id, term, node } in looked.leaders {
            cluster.groups.entry(raft_group_id).or_default().leaders.insert(term, node);
        }
        let hot_keys = self.hot_keys.as_ref().map(Traffic::from);
        self.search.add(&Input { series: vec![Traffic::from(merged)], hot_keys, cluster, is_past });
        let wanted = self.query.from_unix_ms.unwrap_or(i64::MIN)..self.query.to_unix_ms.unwrap_or(i64::MAX);
        let starts = |end: i64| end.saturating_sub(merged.step_ms.unwrap_or_default());
        self.has_data |= merged.column_unix_ms.iter().any(|end| wanted.start <= *end && starts(*end) < wanted.end);
        self.events = looked.events;
        self.hottest.extend(hottest(merged));
        self.step_ms = self.step_ms.or(merged.step_ms);
        self
    }

    /// Adds what the metrics of the nodes tell, and separates what comes each day or week.
    async fn finish(mut self, context: &Context, history: Option<&Arc<History>>) -> Assessment {
        let now_ms = context.snapshot.clock().now_ms();
        let Some(history) = history.cloned() else { return self.answer(None, now_ms) };
        let times = last_day(self.query.around(), now_ms);
        let mut _memory = Vec::new();
        if let Ok(recorded) = RecordedMetrics::read(context, &history, times).await {
            (self, _memory) = context.compute(move || self.with_metrics(recorded, now_ms)).await;
        } else {
            self.lacks_a_series = true;
        }
        // This reads at most a day at a time. If there is no memory soon, it goes on all the same: somebody may have to be woken.
        let day = Wanted::all(Counted::Writes, now_ms);
        let _days =
            if self.search.is_empty() { None } else { reserve(context, &history, day, (0, 0), MAX_ROWS, 4).await.ok() };
        context.compute(move || self.answer(Some(&history), now_ms)).await
    }

    fn with_metrics(mut self, recorded: RecordedMetrics, now_ms: i64) -> (Self, Vec<Memory>) {
        /// Nodes are asked for their metrics once per column, and the newest column is not over yet. If there were none for so many
        /// columns, nothing is known about now.
        const OLD: i64 = 4;
        let (metrics, memory) = recorded.for_findings(false);
        let (newest, step_ms) = (metrics.signals.newest_unix_ms(), metrics.commands.step_ms);
        if let Some(end) = newest {
            let is_old = self.nodes.no_node_answers || now_ms - end > OLD * step_ms;
            let is_past = is_old || self.query.ends_before_next(newest, Some(step_ms));
            self.search.add_metrics(Metrics { is_past, ..metrics }, &self.cluster);
        }
        (self, memory)
    }

    fn answer(mut self, history: Option<&History>, now_ms: i64) -> Assessment {
        let nodes = self.nodes.presence();
        let quiet = self.search.quiet(&nodes, self.has_data, !self.lacks_a_series && self.query.series.is_none());
        let baselines = std::mem::take(&mut self.search.baselines);
        let returns = |found: &Found| returning::returns(history?, found, now_ms);
        let (findings, returning) = self.search.finish(&nodes, |found| self.query.includes(found), returns);
        Assessment {
            generated_at: Timestamp::now(),
            step_ms: self.step_ms,
            complete: !self.nodes.is_incomplete && !self.lacks_a_series,
            findings,
            hottest: self.hottest,
            returning,
            missing_nodes: nodes.missing,
            no_node_answers: nodes.no_node_answers,
            restarts: Restarts::new(&self.events, self.query.from_unix_ms, self.query.to_unix_ms, now_ms),
            quiet: Some(quiet),
            baselines: Some(baselines),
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
            Ok((_, block, _)) if asked == Asked::All && query.to_unix_ms.is_none() && block.has_no_answer() => {
                return Err(NoMatrix { refused: None, block, failure: None });
            }
            Ok((answer, block, memory)) => {
                let coverage = Coverage::new(&answer, Made::WithNodes, &context.snapshot, &block, query.to_unix_ms);
                let history::Answer { table, step_ms, leaders, events, .. } = answer;
                let merged = context.compute(move || table.to_merged(query.series, step_ms, query.rows)).await;
                return Ok(Looked { merged, block, leaders, events, coverage, _memory: memory });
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
    let (block, coverage) = (matrix.block.clone(), Coverage::default().or_asked(&matrix.block));
    let merged = context.compute(move || matrix.merge.to_merged()).await;
    Ok(Looked { merged, block, leaders: Vec::new(), events: Vec::new(), coverage, _memory: memory })
}

/// The recorded hot keys. The patterns, and what nodes have repeated, go to the `background`. What can't be read now is left out: the
/// ranges still tell what is hot.
async fn read_keys(
    context: &Context,
    history: &Arc<History>,
    query: FindingsQuery,
    background: &mut Background,
    held: &mut Vec<Memory>,
) -> Option<Merged> {
    // The search of each series needs memory, too. If there is little, it knows fewer keys.
    let (keys, mut memory) = read(context, history, Counted::Keys, query.around(), (MAX_ROWS, 3)).await.ok()?;
    let repeated = read(context, history, Counted::Repeated, query.around(), (MAX_ROWS, 1)).await.ok();
    let patterns = read(context, history, Counted::Patterns, query.around(), (KEY_ROWS, 1)).await.ok();
    let all = task::spawn_blocking(move || {
        let keys = keys.only_requests();
        let merged = |table: &Table, step_ms| {
            Some(table.to_merged(Series::Writes, step_ms, usize::MAX)).filter(|merged| !merged.rows.is_empty())
        };
        let writes = repeated.and_then(|(repeated, _)| merged(&with_repeated(&keys, &repeated)?, keys.step_ms));
        [merged(&keys.table, keys.step_ms), writes, patterns.and_then(|(it, _)| merged(&it.table, it.step_ms))]
    });
    let all = all.await;
    memory.shrink(
        all.iter().flatten().map(|it| (it.rows.len() * it.column_unix_ms.len() * size_of::<u64>()) as u64).sum(),
    );
    held.push(memory);
    let keys;
    [keys, background.key_writes, background.patterns] = all;
    keys
}

/// How often nodes have written each key. `None` if they have repeated nothing.
fn with_repeated(keys: &history::Answer, repeated: &history::Answer) -> Option<Table> {
    let mut sum = Sum::new(keys.step_ms?, *keys.table.ends.first()?, *keys.table.ends.last()?);
    (!repeated.table.rows.is_empty() && repeated.step_ms <= keys.step_ms).then(|| {
        sum.add(&repeated.table);
        sum.add(&keys.table);
        sum.finish()
    })
}

/// The Raft groups, each with its current leader and its members, and what else is known about them.
async fn groups(context: &Context) -> (BTreeMap<u64, Group>, Background) {
    let (groups, now) = (raft_groups(context).await, Timestamp::now());
    // Other nodes may still name a leader that is down.
    let is_down = |id: &str| context.snapshot.all().any(|node| node.is_failing() && node.id().as_deref() == Some(id));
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
