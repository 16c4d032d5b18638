//! Compares two times, such as the last hour and the same hour yesterday: the matrix of both, and what changed most.
//!
//! Both are read from the history. What is not recorded is unknown, so rates are about the columns that are recorded at both
//! times, with the same nodes. What has no counts there had no traffic. The counts of a column that lacks a node are too low. So they
//! can show that something has more traffic than at the other time, but not that it has less.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet, HashMap, HashSet},
    mem,
    sync::Arc,
    thread,
};

use async_std::task;
use bytes::Bytes;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::{
    counts::{sum, to_f64},
    elastickv::{Requests, Scope, is_read, parse_name},
    findings::per_second,
    history::{Answer, Counted, History, HistoryError, Rows, Store, Wanted, is_key},
    matrix::{
        Cells, Extras, Frame, InvalidQuery, MAX_ROWS, MatrixQuery, Note, RowMeta, Series, Sum, Table, Unit, first,
        keep_hottest,
    },
    node_metrics::Commands,
    nodes::{Answers, Context, FanoutBlock, LATEST_MS, Memory},
    patterns::{Compared, Picture, at_two_times},
    query::{Coverage, Made, NotReserved, about_history, reserve, who_answers},
    times::DAY_MS,
    words::words,
};

/// The path of comparisons.
pub(crate) const COMPARE_PATH: &str = "/admin/api/v1/keyviz/compare";

/// Smaller changes are usual.
const MIN_FACTOR: f64 = 1.5;
/// A change must be at least this part of all traffic.
const MIN_SHARE: f64 = 0.01;
/// For [`Whole::chance`]. A few requests more or less are chance, and each can write twelve stored keys.
const CHANCE: f64 = 100.0;
/// The same for counts of samples: 3.5 standard deviations of the difference, so that 30 patterns rarely have one by chance.
const CHANCE_OF_SAMPLES: f64 = 25.0;
/// A default node looks at one of so many writes, and tells so many stored keys in a window.
const SAMPLE_RATE: f64 = 16.0;
const SAMPLED_KEYS: f64 = 64.0;
/// Most changes of an answer.
const MAX_CHANGES: usize = 50;

/// Which times to compare.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ComparisonQuery {
    matrix: MatrixQuery,
    /// How much earlier the other time is.
    shift_ms: i64,
    /// The rows are key patterns, not ranges.
    pub(crate) by_pattern: bool,
}

impl ComparisonQuery {
    /// Parses the query string of a URL, by the rules of [`MatrixQuery::parse`].
    pub(crate) fn parse(query: &str) -> Result<Self, InvalidQuery> {
        let message =
            "shift_ms must say how much earlier the other time is, in milliseconds, such as 86400000 for a day";
        let shift_ms = first(query, "shift_ms").map_or(Ok(DAY_MS), |text| text.parse());
        let shift_ms =
            shift_ms.ok().filter(|shift_ms| *shift_ms > 0).ok_or_else(|| InvalidQuery(message.to_owned()))?;
        let by_pattern = first(query, "by").as_deref() == Some("pattern");
        let matrix =
            if by_pattern { MatrixQuery::parse_by(query)?.0 } else { MatrixQuery::parse(&format!("by=&{query}"))? };
        Ok(Self { matrix, shift_ms, by_pattern })
    }

    /// What to read: now, and before.
    fn wanted(&self, counted: Counted, now_ms: i64) -> [Wanted; 2] {
        let to = self.matrix.to_unix_ms.unwrap_or(now_ms.saturating_add(LATEST_MS));
        let end = self.matrix.to_unix_ms.unwrap_or(now_ms);
        let from = self.matrix.from_unix_ms.unwrap_or(end.saturating_sub(self.shift_ms.min(DAY_MS)));
        [0, self.shift_ms].map(|shift_ms| Wanted {
            from_unix_ms: Some(from.saturating_sub(shift_ms)),
            to_unix_ms: Some(to.saturating_sub(shift_ms)),
            ..Wanted::all(counted, now_ms)
        })
    }
}

words! {
    /// What has changed. The first one says most about the cause.
    #[derive(PartialOrd, Ord)]
    pub(crate) enum Subject {
        /// A key of a user.
        Key = "key",
        /// A key pattern, with its hot keys. Earlier versions can't read this word, so without `by=pattern` these changes have a list of their own.
        Pattern = "pattern",
        /// A `DynamoDB` table.
        Table = "table",
        /// A key range.
        Range = "range",
        /// What a node leads.
        Node = "node",
    }
}

words! {
    /// How it has changed.
    pub(crate) enum ChangeKind {
        /// It had no traffic before.
        New = "new",
        /// It has no traffic any more.
        Gone = "gone",
        /// It has more traffic than before.
        Grown = "grown",
        /// It has less traffic than before.
        Shrunk = "shrunk",
    }
}

/// Something with much more or much less traffic than before. Rates are per second: requests of clients for keys, patterns and
/// tables, otherwise what the series counts.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Change {
    pub(crate) kind: ChangeKind,
    pub(crate) of: Subject,
    /// What people call it.
    pub(crate) name: String,
    /// Its row in the answer, or in the matrix of the keys.
    pub(crate) bucket_id: Option<String>,
    pub(crate) rate: f64,
    pub(crate) rate_before: f64,
    /// Whether the smaller rate can be less: the key was not one of the hottest then, or the pattern's keys may be in another row.
    pub(crate) at_most: bool,
    /// The difference as a part of all traffic. Earlier daemons don't tell.
    #[serde(default)]
    pub(crate) share: f64,
    /// What the rates count. Earlier daemons don't tell.
    pub(crate) unit: Option<Unit>,
    /// All of this in words.
    pub(crate) summary: String,
}

/// The matrix of both times and the changes, as JSON. The keys of users are in it only if the caller `may_see_keys`.
pub(crate) async fn comparison(
    context: &Context,
    history: &Arc<History>,
    query: ComparisonQuery,
    may_see_keys: bool,
) -> Result<Vec<Bytes>, NotReserved> {
    let series = query.matrix.series;
    let (mut changes, fanout) = (Vec::new(), who_answers(context, query.matrix.to_unix_ms).await);
    // One after the other, because each needs much memory.
    if may_see_keys && series == Series::Writes {
        let (mut pair, _memory) = read(context, history, &query, Counted::Keys).await?;
        changes.extend(task::spawn_blocking(move || pair.certain(Pair::changes_of_keys)).await);
    }
    if matches!(series, Series::Reads | Series::Writes) {
        let (pair, _memory) = read(context, history, &query, Counted::Commands).await?;
        let members = pair.coverage(context, &query, &fanout).each_ref().map(Coverage::members);
        changes.extend(task::spawn_blocking(move || pair.changes_of_tables(series, members)).await);
    }
    let (mut of_patterns, mut picture) = (None, None);
    if may_see_keys && series == Series::Writes {
        let (mut pair, memory) = read(context, history, &query, Counted::Patterns).await?;
        let given = context.snapshot.additions.patterns.clone();
        (of_patterns, picture) = task::spawn_blocking(move || {
            let found = pair.certain(|pair| pair.changes_of_patterns(&given));
            let found = Some(found).filter(|found| pair.is_known() || !found.is_empty());
            (found, query.by_pattern.then(|| (pair.into_picture(query.matrix.rows), memory)))
        })
        .await;
    }
    let (pair, [memory, _more_memory]) = match picture {
        Some(picture) => picture,
        None => read(context, history, &query, series.into()).await?,
    };
    let mut of_patterns = of_patterns.map(|found| without_repeats(found, &changes));
    // Who asks for patterns knows them.
    changes.extend(of_patterns.take_if(|_| query.by_pattern).unwrap_or_default());
    let mut pair = Pair { coverage: pair.coverage(context, &query, &fanout), fanout, of_patterns, ..pair };
    let (_core, another) = (context.snapshot.limits.core().await, context.snapshot.limits.free_core());
    let threads = 1 + usize::from(another.is_some());
    let json = task::spawn_blocking(move || pair.encode(&query.matrix, changes, threads));
    Ok(memory.hold(json.await.into_iter().map(Bytes::from).collect()))
}

/// A table is also a pattern, and so is a key without siblings.
fn without_repeats(mut of_patterns: Vec<Change>, others: &[Change]) -> Vec<Change> {
    let named: HashSet<_> = others.iter().map(|change| parse_name(&change.name)).collect();
    of_patterns.retain(|change| !named.contains(&parse_name(&change.name)));
    arranged(of_patterns)
}

async fn read(
    context: &Context,
    history: &Arc<History>,
    query: &ComparisonQuery,
    counted: Counted,
) -> Result<(Pair, [Memory; 2]), NotReserved> {
    let [now, before] = query.wanted(counted, context.snapshot.clock().now_ms());
    // Each node has many rows of commands, most of them with few requests.
    let most = if counted == Counted::Commands { usize::MAX } else { MAX_ROWS };
    let (_, mut rows_before) = history.run(move |store| store.size(&before, most)).await?;
    if counted == Counted::Patterns {
        // With room for all, no pattern is added to the rest at one time only.
        let (_, rows) = history.run(move |store| store.size(&now, most)).await?;
        rows_before = 2 * rows.max(rows_before) + 1;
    }
    // Both times get the rows of either.
    let (memory, rows) = reserve(context, history, now, (0, rows_before), most, 4).await?;
    let (more_memory, rows_before) = reserve(context, history, before, (0, rows), most, 4).await?;
    let _core = context.snapshot.limits.core().await;
    let limit = rows.min(rows_before);
    let answers = history.run(move |store| answers(store, [now, before], limit)).await?;
    let shift_ms = query.shift_ms;
    Ok((task::spawn_blocking(move || Pair::new(answers, counted, shift_ms)).await, [memory, more_memory]))
}

/// Reads both times. A row can be one of the hottest at one of them only. It is read at the other one, too.
fn answers(store: &mut Store, [now, before]: [Wanted; 2], limit: usize) -> Result<[Answer; 2], HistoryError> {
    let read = |store: &mut Store, rows: Rows<'_>| {
        // Older columns are wider.
        let before = store.answer(&before, rows, &mut ())?;
        let min_step_ms = before.step_ms.unwrap_or(now.min_step_ms);
        Ok::<_, HistoryError>([store.answer(&Wanted { min_step_ms, ..now }, rows, &mut ())?, before])
    };
    let hottest = read(store, Rows::Hottest(limit))?;
    let dropped = hottest.iter().map(|answer| answer.rows_dropped).max().unwrap_or_default();
    if dropped == 0 {
        return Ok(hottest);
    }
    let tables = hottest.iter().map(|answer| &answer.table);
    let rows = tables.flat_map(|table| table.rows.iter().enumerate().map(move |(row, meta)| (table.counts(row), meta)));
    let mut rows: Vec<_> = rows.map(|(counts, meta)| (sum(counts.iter().copied()), &meta.bucket_id)).collect();
    rows.sort_unstable_by(|a, b| b.cmp(a));
    let mut known = HashSet::new();
    rows.retain(|(_, bucket_id)| known.insert(*bucket_id));
    let chosen: Vec<String> = rows.into_iter().take(limit).map(|(_, bucket_id)| bucket_id.clone()).collect();
    drop(hottest);
    Ok(read(store, Rows::Only(&chosen))?.map(|answer| Answer { rows_dropped: dropped, ..answer }))
}

/// Two tables of the same series: now, and before. Their columns are equally wide.
struct Pair {
    answers: [Answer; 2],
    counted: Counted,
    step_ms: i64,
    /// A whole number of columns.
    shift_ms: i64,
    rows: Vec<PairRow>,
    /// The columns of each table that are compared.
    columns: Columns,
    /// For each table, the columns of both in which that one lacks no node.
    with_whole: [Columns; 2],
    /// The nodes that are in each table.
    coverage: [Coverage; 2],
    /// The nodes that answer now.
    fanout: FanoutBlock,
    /// For the answer. `None` if the patterns are not known at both times, or if the caller may not see them.
    of_patterns: Option<Vec<Change>>,
}

/// Places in both tables.
type Columns = [Vec<usize>; 2];

struct PairRow {
    meta: Arc<RowMeta>,
    /// Its place in both tables. A table without it has no traffic there.
    places: [Option<usize>; 2],
    rates: [f64; 2],
}

/// Requests or counts per second.
#[derive(Clone, Copy)]
struct Rate {
    value: f64,
    /// It can be less.
    at_most: bool,
}

impl From<f64> for Rate {
    fn from(value: f64) -> Self {
        Self { value, at_most: false }
    }
}

impl Pair {
    fn new(answers: [Answer; 2], counted: Counted, shift_ms: i64) -> Self {
        let mut answers = answers.map(Answer::only_requests);
        let step_ms = answers.iter().filter_map(|answer| answer.step_ms).max().unwrap_or(60_000);
        let is_joined = join_split(&mut answers);
        for Answer { table, step_ms: own, .. } in &mut answers {
            if is_joined || *own != Some(step_ms) {
                *table = with_step(table, step_ms);
                *own = Some(step_ms);
            }
        }
        let shift_ms = ((shift_ms.saturating_add(step_ms / 2)).div_euclid(step_ms)).max(1) * step_ms;
        if let Some(last) = answers[0].table.ends.last().filter(|_| counted == Counted::Keys) {
            // All columns of keys are compared. Those without a partner yet can already have what has changed.
            answers[1].table = answers[1].table.only(i64::MIN..last - shift_ms + 1);
        }
        let [now, before] = [&answers[0].table, &answers[1].table];
        let place = |(column, end): (usize, &i64)| Some((column, before.ends.binary_search(&(end - shift_ms)).ok()?));
        let mut both: Vec<(usize, usize)> = now.ends.iter().enumerate().filter_map(place).collect();
        // Some nodes report the newest columns later than others.
        while let [.., (last, _), (newest, _)] = both[..]
            && now.nodes[newest].len() < now.nodes[last].len()
        {
            both.pop();
        }
        let (columns, with_whole) = comparable(&answers, counted, &both);
        let mut rows: Vec<PairRow> = Vec::new();
        let mut known: HashMap<&str, usize> = HashMap::new();
        for (side, table) in [now, before].into_iter().enumerate() {
            for (row, meta) in table.rows.iter().enumerate() {
                let place = *known.entry(&meta.bucket_id).or_insert(rows.len());
                if place == rows.len() {
                    rows.push(PairRow { meta: Arc::clone(meta), places: [None; 2], rates: [0.0; 2] });
                }
                rows[place].places[side] = Some(row);
            }
        }
        let (coverage, fanout) = (Default::default(), Answers::<()>::nobody().into_block());
        let (none, of_patterns) = (Columns::default(), None);
        let mut pair = Self {
            counted,
            step_ms,
            shift_ms,
            rows,
            columns: none,
            with_whole,
            answers,
            coverage,
            fanout,
            of_patterns,
        };
        pair.compare(columns);
        pair
    }

    /// The same patterns in at most `limit` rows, which are the same at both times.
    fn into_picture(mut self, limit: usize) -> Self {
        let tables = self.answers.iter().map(|answer| &answer.table);
        let rows =
            tables.flat_map(|table| table.rows.iter().enumerate().map(move |(row, meta)| (meta, table.counts(row))));
        let sums: Vec<_> = rows.map(|(meta, counts)| (Arc::clone(meta), sum(counts.iter().copied()))).collect();
        let picture = Picture::new(&sums, limit);
        for Answer { table, .. } in &mut self.answers {
            picture.rename(table);
            *table = with_step(table, self.step_ms);
        }
        Self::new(self.answers, self.counted, self.shift_ms)
    }

    /// What keys and patterns count. Requests are compared with estimates only as estimates.
    fn unit_of_keys(&self) -> Unit {
        Unit::of_requests(self.answers.iter().all(|answer| Unit::of_keys(&answer.measured) == Unit::Requests))
    }

    /// Compares these columns from now on. Returns those before.
    fn compare(&mut self, columns: Columns) -> Columns {
        let (before, mut rows) = (mem::replace(&mut self.columns, columns), mem::take(&mut self.rows));
        for row in &mut rows {
            row.rates = self.rates([0, 1].map(|side| self.counts(row, side)));
        }
        self.rows = rows;
        before
    }

    /// The changes that `find` tells, as far as no missing node can be their reason.
    fn certain(&mut self, find: impl Fn(&Self) -> Vec<Change>) -> Vec<Change> {
        if self.with_whole.iter().all(|columns| *columns == self.columns) {
            return find(self);
        }
        let mut changes = Vec::new();
        for side in [0, 1] {
            let usual = self.compare(self.with_whole[side].clone());
            let has_less = |change: &Change| (change.rate < change.rate_before) == (side == 0);
            changes.extend(find(self).into_iter().filter(has_less));
            self.compare(usual);
        }
        changes
    }

    /// The nodes at both times. `fanout` has those that answer now.
    fn coverage(&self, context: &Context, query: &ComparisonQuery, fanout: &FanoutBlock) -> [Coverage; 2] {
        let ([now, before], snapshot) = (&self.answers, &context.snapshot);
        let nobody = Answers::<()>::nobody().into_block();
        // The earlier table has columns whose partners are still to come.
        let end_before = now.table.ends.last().map_or(0, |end| end - self.shift_ms + 1);
        let made = if self.counted == Counted::Patterns { Made::Keys } else { Made::Recorded };
        [
            Coverage::new(now, made, snapshot, fanout, query.matrix.to_unix_ms),
            Coverage::new(before, made, snapshot, &nobody, Some(end_before)),
        ]
    }

    fn counts(&self, row: &PairRow, side: usize) -> Option<&[u64]> {
        row.places[side].map(|place| self.answers[side].table.counts(place))
    }

    /// How many seconds of each time are compared.
    fn seconds(&self) -> [f64; 2] {
        let step = to_f64(self.step_ms.unsigned_abs()) / 1000.0;
        self.columns.each_ref().map(|columns| to_f64(columns.len() as u64) * step)
    }

    /// Whether something is recorded that can be compared.
    fn is_known(&self) -> bool {
        self.columns.iter().all(|columns| !columns.is_empty())
    }

    fn whole(&self, series: Series, of: Subject, total: [f64; 2]) -> Whole {
        let [seconds, seconds_before] = self.seconds();
        let unit = match of {
            Subject::Key | Subject::Pattern => self.unit_of_keys(),
            Subject::Table => Unit::Requests,
            Subject::Range | Subject::Node => Unit::of_ranges(series),
        };
        Whole { series, of, unit, total, seconds: seconds.min(seconds_before), chance: CHANCE }
    }

    /// The rates of both times. `counts` has a count for each column.
    fn rates(&self, counts: [Option<&[u64]>; 2]) -> [f64; 2] {
        [0, 1].map(|side| {
            let counts = counts[side].map(|counts| match self.columns[side][..] {
                // Mostly, no column is missing in between. This is much faster.
                [first, .., last] if last - first < self.columns[side].len() => {
                    sum(counts[first..=last].iter().copied())
                }
                ref columns => sum(columns.iter().map(|column| counts[*column])),
            });
            to_f64(counts.unwrap_or_default()) / self.seconds()[side].max(1.0)
        })
    }

    /// The rates of all rows together.
    fn total(&self) -> [f64; 2] {
        let add = |[now, before]: [f64; 2], [more, more_before]: [f64; 2]| [now + more, before + more_before];
        self.rows.iter().map(|row| row.rates).fold([0.0; 2], add)
    }

    fn changes_of_ranges(&self, series: Series) -> Vec<Change> {
        let all = self.whole(series, Subject::Range, self.total());
        let range = |PairRow { meta, rates, .. }: &PairRow| all.change_of_row(meta, rates.map(Rate::from));
        let ranges = self.rows.iter().filter_map(range);
        let mut nodes: BTreeMap<&str, [f64; 2]> = BTreeMap::new();
        for side in [0, 1] {
            self.led(side).into_iter().for_each(|(node, rate)| nodes.entry(node).or_default()[side] = rate);
        }
        // Where the leader is not known, it can be any of them.
        let [unknown, unknown_before] = nodes.remove("").unwrap_or_default();
        let is_known = unknown <= MIN_SHARE * all.total[0] && unknown_before <= MIN_SHARE * all.total[1];
        let all = Whole { of: Subject::Node, ..all };
        let nodes = nodes.into_iter().filter(|_| is_known);
        let nodes = nodes.filter_map(|(node, rates)| all.change(node.to_owned(), None, rates.map(Rate::from)));
        ranges.chain(nodes).collect()
    }

    /// The rate that each node leads. The name of unknown leaders is empty.
    fn led(&self, side: usize) -> BTreeMap<&str, f64> {
        let Answer { table, leaders, .. } = &self.answers[side];
        let mut rates = vec![0.0; table.notes.len()];
        let seconds = self.seconds()[side].max(1.0);
        for row in &self.rows {
            let Some(cells) = row.places[side].map(|place| table.cells(place, 0..table.ends.len())) else { continue };
            let [first, others @ ..] = cells.marks else { continue };
            // Mostly, a range has the same leader all the time.
            if others.iter().fold(0, |different, mark| different | (mark ^ first)) == 0 {
                rates[*first as usize] += row.rates[side];
                continue;
            }
            for &column in &self.columns[side] {
                rates[cells.marks[column] as usize] += to_f64(cells.values[column]) / seconds;
            }
        }
        let mut nodes = BTreeMap::new();
        for (note, rate) in table.notes.iter().zip(rates).filter(|(_, rate)| *rate > 0.0) {
            let leader = leaders.iter().find(|leader| (leader.raft_group_id, leader.term) == (note.group, note.term));
            *nodes.entry(leader.map_or("", |leader| &leader.node)).or_default() += rate;
        }
        nodes
    }

    fn changes_of_keys(&self) -> Vec<Change> {
        let all = self.whole(Series::Writes, Subject::Key, self.total());
        let coldest = [0, 1].map(|side| self.coldest_key(side));
        let change = |PairRow { meta, rates, .. }: &PairRow| {
            let rate = |side: usize| match rates[side] {
                rate if rate < coldest[side] => Rate { value: coldest[side], at_most: true },
                rate => rate.into(),
            };
            all.change_of_row(meta, [rate(0), rate(1)])
        };
        self.rows.iter().filter(|row| self.is_known() && is_key(&row.meta)).filter_map(change).collect()
    }

    fn changes_of_patterns(&self, given: &[String]) -> Vec<Change> {
        let all = self.whole(Series::Writes, Subject::Pattern, self.total());
        // The keys of a busy cluster are many more than nodes tell, so each of those stands for many requests.
        let window = to_f64(self.step_ms.min(60_000).unsigned_abs()) / 1000.0;
        let per_sample = (all.total[0].max(all.total[1]) * window / SAMPLED_KEYS).max(SAMPLE_RATE);
        let all = Whole { chance: CHANCE_OF_SAMPLES * per_sample, ..all };
        let rows: Vec<_> = self.rows.iter().map(|row| (&*row.meta, row.rates)).collect();
        let change = |Compared { meta, rates, at_most }: Compared<'_>| {
            let rate = |side: usize| match at_most[side] {
                most if rates[side] < rates[1 - side] && most > rates[side] => Rate { value: most, at_most: true },
                _ => rates[side].into(),
            };
            all.change_of_row(meta, [rate(0), rate(1)])
        };
        at_two_times(&rows, given).into_iter().filter_map(change).collect()
    }

    /// The most that a key can have had if it was not one of the hottest. Each column has at least the hottest 16 keys, and the
    /// sum of the others.
    fn coldest_key(&self, side: usize) -> f64 {
        const KEYS_OF_COLUMN: usize = 16;
        let table = &self.answers[side].table;
        let count = |column: &usize| {
            let counts = |(row, meta): (usize, &Arc<RowMeta>)| (is_key(meta), table.counts(row)[*column]);
            let rows = || table.rows.iter().enumerate().map(counts);
            let mut keys: Vec<u64> = rows().filter(|(is_key, _)| *is_key).map(|(_, count)| count).collect();
            let has_others = rows().any(|(is_key, count)| !is_key && count > 0);
            if !has_others || keys.len() < KEYS_OF_COLUMN {
                return 0;
            }
            *keys.select_nth_unstable_by_key(KEYS_OF_COLUMN - 1, |count| Reverse(*count)).1
        };
        to_f64(sum(self.columns[side].iter().map(count))) / self.seconds()[side].max(1.0)
    }

    /// The metrics of nodes tell how often clients asked for each table. `members` says how many nodes there were at each time.
    fn changes_of_tables(mut self, series: Series, members: [usize; 2]) -> Vec<Change> {
        let commands = self.answers.each_mut().map(|answer| Commands::new(mem::take(&mut answer.table), self.step_ms));
        // Only the leader counts the requests to a table, and it can be any node that did not tell its requests.
        let nodes = commands.each_ref().map(Commands::column_nodes);
        let has_all = |side: usize, column: usize| nodes[side][column] as usize >= members[side];
        let [now, before] = &self.columns;
        let both = now.iter().zip(before).map(|(&now, &before)| (now, before));
        let both = both.filter(|&(now, before)| has_all(0, now) && has_all(1, before));
        self.columns = both.unzip::<_, _, Vec<_>, Vec<_>>().into();
        let rates = |is_wanted: &dyn Fn(&Requests) -> bool| {
            let is_wanted =
                |requests: &Requests| is_read(&requests.command) != series.is_write() && is_wanted(requests);
            let counts = commands.each_ref().map(|commands| commands.counts(is_wanted));
            self.rates([Some(&counts[0]), Some(&counts[1])])
        };
        let total = rates(&|requests| !matches!(requests.scope, Scope::Table(_)));
        let all = self.whole(series, Subject::Table, total);
        let tables: BTreeSet<&str> = commands.iter().flat_map(Commands::tables).collect();
        let change = |table: &str| {
            let rates = rates(&|requests| matches!(&requests.scope, Scope::Table(name) if name == table));
            all.change(format!("table {table}"), None, rates.map(Rate::from))
        };
        tables.into_iter().filter_map(change).collect()
    }

    /// The matrix of now, and what changed: the ranges, and these `changes`. Each row also has its counts before. The rows are
    /// encoded by so many threads. The answer is all parts, one after the other.
    fn encode(&mut self, query: &MatrixQuery, mut changes: Vec<Change>, threads: usize) -> Vec<Vec<u8>> {
        if self.counted != Counted::Patterns {
            changes.extend(self.certain(|pair| pair.changes_of_ranges(query.series)));
        }
        let [now, before] = &self.answers;
        let (ends, columns) = (&now.table.ends, now.table.ends.len());
        let frame = Frame {
            series: query.series,
            column_unix_ms: ends,
            column_nodes: now.table.column_nodes(),
            step_ms: now.step_ms,
            rows_dropped: now.rows_dropped,
            extras: Extras {
                generated_at: &Timestamp::now().to_string(),
                identity: query.identity,
                fanout: &serde_json::to_vec(&self.fanout).unwrap_or_default(),
                more: "",
            },
        };
        let (no_counts, no_marks, no_notes) = (vec![0; columns], vec![0; columns], [Note::default()]);
        let no_counts_before = vec![0; before.table.ends.len()];
        let is_partial = |place: &usize| {
            let [some, whole] = &self.with_whole;
            some[1].binary_search(place).is_ok() && whole[1].binary_search(place).is_err()
        };
        let place =
            |end: &i64| before.table.ends.binary_search(&(end - self.shift_ms)).ok().filter(|at| !is_partial(at));
        let places: Vec<Option<usize>> = ends.iter().map(place).collect();
        // Columns that are neighbours at both times are written together, which is much faster.
        let is_next = |a: &Option<usize>, b: &Option<usize>| a.is_some_and(|place| *b == Some(place + 1));
        let runs: Vec<_> = places.chunk_by(is_next).map(|run| run[0].map(|first| first..first + run.len())).collect();
        let metas: Vec<&RowMeta> = self.rows.iter().map(|row| &*row.meta).collect();
        let rows = keep_hottest(&metas, query.rows, |row| {
            let counts = [0, 1].into_iter().filter_map(|side| self.counts(&self.rows[row], side));
            counts.flatten().map(|&count| u128::from(count)).sum()
        });
        let rows_per_part = rows.len().div_ceil(threads).max(1);
        let encode = &|(part, rows): (usize, &[usize])| {
            let mut json = frame.start(rows.len() * 2, false);
            for (index, &row) in rows.iter().enumerate() {
                let row = &self.rows[row];
                let empty = Cells { meta: &row.meta, values: &no_counts, marks: &no_marks, notes: &no_notes };
                let cells = row.places[0].map_or(empty, |place| now.table.cells(place, 0..columns));
                frame.row(&mut json, part * rows_per_part + index, cells);
                json.add_to_row("before", &runs, self.counts(row, 1).unwrap_or(&no_counts_before));
            }
            json.0
        };
        let rows: Vec<_> = rows.chunks(rows_per_part).enumerate().collect();
        let mut parts = vec![Vec::new(); rows.len()];
        thread::scope(|scope| {
            for (rows, part) in rows.into_iter().zip(&mut parts) {
                scope.spawn(move || *part = encode(rows));
            }
        });
        let [rate, rate_before] = self.total().map(|rate| Some(rate).filter(|_| self.is_known()));
        let unit = if self.counted == Counted::Patterns { self.unit_of_keys() } else { Unit::of_ranges(query.series) };
        let more = [
            ("unit", json!(unit)),
            ("pattern_changes", json!(self.of_patterns)),
            ("coverage_before", json!(self.coverage[1])),
            ("shift_ms", json!(self.shift_ms)),
            ("rate", json!(rate)),
            ("rate_before", json!(rate_before)),
            ("changes", json!(arranged(changes))),
        ];
        let more =
            about_history(now, &self.coverage[0]) + &more.map(|(name, value)| format!(",\"{name}\":{value}")).concat();
        let more = if self.counted == Counted::Patterns { more + ",\"approximate\":true" } else { more };
        let (start, mut end) = (frame.start(0, true), frame.start(0, false));
        Frame { extras: Extras { more: &more, ..frame.extras }, ..frame }.end(&mut end);
        [start.0].into_iter().chain(parts).chain([end.0]).collect()
    }
}

/// The columns in which both tables have the same nodes, and [`Pair::with_whole`]. `both` are those that are recorded at both times.
///
/// A node that is missing at both times does not count, because it can be down for weeks.
fn comparable(answers: &[Answer; 2], counted: Counted, both: &[(usize, usize)]) -> (Columns, [Columns; 2]) {
    let missing = missing_nodes(answers);
    let is_whole = |side: usize, (now, before): (usize, usize)| {
        let at = [&missing[0][now], &missing[1][before]];
        counted == Counted::Commands || at[side].is_subset(at[1 - side])
    };
    if counted != Counted::Keys {
        let only = |sides: &[usize]| -> Columns {
            let whole = both.iter().copied().filter(|pair| sides.iter().all(|side| is_whole(*side, *pair)));
            whole.unzip::<_, _, Vec<_>, Vec<_>>().into()
        };
        return (only(&[0, 1]), [only(&[0]), only(&[1])]);
    }
    // The keys of short windows are recorded only now and then, which need not be at the same minute.
    let all: Columns = missing.each_ref().map(|columns| (0..columns.len()).collect());
    let [now, before] = [0, 1].map(|side| {
        let is_always_missing = |node: &u32| missing[1 - side].iter().all(|nodes| nodes.contains(node));
        all[side]
            .iter()
            .copied()
            .filter(|column| missing[side][*column].iter().all(is_always_missing))
            .collect::<Vec<_>>()
    });
    let [all_now, all_before] = all;
    ([now.clone(), before.clone()], [[now, all_before], [all_now, before]])
}

/// The members that are not complete in each column of both tables.
fn missing_nodes(answers: &[Answer; 2]) -> [Vec<BTreeSet<u32>>; 2] {
    let roster = &answers[0].roster;
    let seen = answers.iter().flat_map(|answer| answer.table.nodes.iter().flatten()).copied();
    let with_id = roster.nodes().map(|(number, _)| number).filter(|number| roster.membership(*number).is_some());
    let nodes: Vec<_> =
        seen.chain(with_id).collect::<BTreeSet<_>>().into_iter().map(|node| (node, roster.membership(node))).collect();
    answers.each_ref().map(|Answer { table, .. }| {
        let missing = |(end, complete): (&i64, &Vec<u32>)| {
            let members =
                nodes.iter().filter(|(_, is_member)| is_member.as_ref().is_none_or(|is_member| is_member(*end)));
            members.map(|(node, _)| *node).filter(|node| !complete.contains(node)).collect()
        };
        table.ends.iter().zip(&table.nodes).map(missing).collect()
    })
}

/// What the things are a part of that are compared.
#[derive(Clone, Copy)]
struct Whole {
    series: Series,
    of: Subject,
    unit: Unit,
    /// The rates of all of them together.
    total: [f64; 2],
    seconds: f64,
    /// A difference of counts is chance if its square is at most so many times the larger count.
    chance: f64,
}

impl Whole {
    fn change_of_row(&self, meta: &RowMeta, rates: [Rate; 2]) -> Option<Change> {
        Self { unit: self.unit.of_row(meta.label.as_deref()), ..*self }.change(
            meta.place().text(),
            Some(&meta.bucket_id),
            rates,
        )
    }

    /// `None` if such a difference is usual.
    fn change(&self, name: String, bucket_id: Option<&str>, [now, before]: [Rate; 2]) -> Option<Change> {
        let (less, more) = if now.value < before.value { (now, before) } else { (before, now) };
        let difference = more.value - less.value;
        let share = difference / self.total[0].max(self.total[1]);
        let is_chance = difference * difference * self.seconds <= self.chance * more.value;
        if self.seconds == 0.0 || is_chance || more.at_most || share < MIN_SHARE || more.value < MIN_FACTOR * less.value
        {
            return None;
        }
        let kind = match (now.value < before.value, less.value > 0.0) {
            (false, false) => ChangeKind::New,
            (true, false) => ChangeKind::Gone,
            (false, true) => ChangeKind::Grown,
            (true, true) => ChangeKind::Shrunk,
        };
        let text = |rate: Rate| match rate.value {
            0.0 => "nothing".to_owned(),
            ..0.05 => "almost nothing".to_owned(),
            rate => with_unit(rate, self.series, self.unit),
        };
        let most = |rate: Rate| if rate.at_most { "at most " } else { "" };
        let who = if self.of == Subject::Node { "led by " } else { "" };
        let summary = format!("{who}{name}: {}{}, before {}{}", most(now), text(now), most(before), text(before));
        let (bucket_id, at_most) = (bucket_id.map(str::to_owned), less.at_most);
        let (of, rate, rate_before) = (self.of, now.value, before.value);
        Some(Change { kind, of, name, bucket_id, rate, rate_before, at_most, share, unit: Some(self.unit), summary })
    }
}

/// Such as `12 stored writes/s` or `1.5 MB/s`.
pub(crate) fn with_unit(rate: f64, series: Series, unit: Unit) -> String {
    let rate = per_second(rate, series);
    if unit == Unit::Bytes { rate } else { rate.replace("/s", &format!(" {unit}/s")) }
}

/// The largest changes first. If a key has about the same change as its range and its node, it comes before them, because it is
/// their cause.
pub(crate) fn arranged(mut changes: Vec<Change>) -> Vec<Change> {
    let size = |change: &Change| change.share.log2().round();
    changes.sort_by(|a, b| size(b).total_cmp(&size(a)).then(a.of.cmp(&b.of)).then(b.share.total_cmp(&a.share)));
    changes.truncate(MAX_CHANGES);
    changes
}

/// Ranges that were split in between become one row. A range has the same id as long as it has the same limits.
fn join_split(answers: &mut [Answer; 2]) -> bool {
    let mut ranges: Vec<(Arc<RowMeta>, usize, usize)> = Vec::new();
    for (side, answer) in answers.iter().enumerate() {
        let rows = answer.table.rows.iter().enumerate();
        let rows = rows.filter(|(_, meta)| meta.bucket_id.starts_with("route:") && !meta.aggregate);
        ranges.extend(rows.map(|(row, meta)| (Arc::clone(meta), side, row)));
    }
    ranges.sort_by(|(a, ..), (b, ..)| (&a.label, a.start_bytes()).cmp(&(&b.label, b.start_bytes())));
    let (mut rest, mut is_joined) = (&ranges[..], false);
    while let Some((first, ..)) = rest.first() {
        let (mut end, mut length) = (first.end_bytes(), 0);
        for (meta, ..) in rest {
            let overlaps = meta.label == first.label && (end.is_empty() || meta.start_bytes() < end);
            if !overlaps && length > 0 {
                break;
            }
            // An empty end is later than all others.
            end = if end.is_empty() || meta.end_bytes().is_empty() { &[] } else { end.max(meta.end_bytes()) };
            length += 1;
        }
        let (group, others) = rest.split_at(length);
        rest = others;
        let of_side = |side: usize| group.iter().filter(move |(_, of, _)| *of == side).map(|(meta, ..)| meta);
        let [now, before] = [0, 1].map(|side| of_side(side).map(|meta| &meta.bucket_id).collect::<BTreeSet<_>>());
        let Some(newest) = of_side(0).next().filter(|_| !before.is_empty() && now != before) else { continue };
        let joined = RowMeta {
            start: first.start.clone(),
            end: Some(end.to_vec()),
            aggregate: true,
            route_count: now.len() as u64,
            route_ids: None,
            split_unix_ms: None,
            ..RowMeta::clone(newest)
        };
        let joined = Arc::new(joined);
        for (_, side, row) in group {
            answers[*side].table.rows[*row] = Arc::clone(&joined);
        }
        is_joined = true;
    }
    is_joined
}

/// The same counts in columns of this width. Rows with the same id become one.
fn with_step(table: &Table, step_ms: i64) -> Table {
    let (Some(first), Some(last)) = (table.ends.first(), table.ends.last()) else { return Table::default() };
    let [first, last] = [first, last].map(|end| -(-end).div_euclid(step_ms) * step_ms);
    let mut sum = Sum::new(step_ms, first, last);
    sum.add(table);
    sum.finish()
}

#[cfg(test)]
mod tests {
    use std::time::Instant;

    use serde_json::Value;

    use super::*;
    use crate::{history::measured_window, times::MINUTE_MS};

    const START: i64 = 1_795_392_000_000;

    fn route(id: u32, start: &str, end: &str) -> RowMeta {
        let [start, end] = [start, end].map(|key| Some(key.as_bytes().to_vec()));
        RowMeta { bucket_id: format!("route:{id}"), start, end, route_count: 1, ..RowMeta::default() }
    }

    fn key(name: &str) -> RowMeta {
        let bucket_id = format!("key:{name}");
        RowMeta { bucket_id, label: Some("hash".into()), start: Some(name.into()), ..RowMeta::default() }
    }

    /// Stores a minute of the second day, or of the first one.
    fn add(history: &History, counted: Counted, (day, minute): (i64, i64), rows: Vec<(RowMeta, u64)>) {
        let column = Table::column(START + day * DAY_MS + minute * MINUTE_MS, vec![1], rows);
        history.store().add(counted, MINUTE_MS, &column, &[]).unwrap();
    }

    /// Ten minutes of the second day, and the same minutes of the first one.
    fn compare(history: &History, counted: Counted) -> Pair {
        let from = START + DAY_MS + 1;
        let query = format!("from_unix_ms={from}&to_unix_ms={}", from + 10 * MINUTE_MS);
        let wanted = ComparisonQuery::parse(&query).unwrap().wanted(counted, START + 2 * DAY_MS);
        Pair::new(answers(&mut history.store(), wanted, MAX_ROWS).unwrap(), counted, DAY_MS)
    }

    fn summaries(changes: Vec<Change>) -> Vec<String> {
        arranged(changes).into_iter().map(|change| change.summary).collect()
    }

    #[test]
    fn a_node_that_is_missing_at_one_time_is_no_change() {
        for (day_without, more_on_day, expected) in
            [(0, 0, &[ChangeKind::Shrunk][..]), (0, 1, &[]), (1, 1, &[ChangeKind::Grown])]
        {
            let folder = tempfile::tempdir().unwrap();
            let history = History::open(folder.path(), None).unwrap();
            for (day, minute) in (0..2).flat_map(|day| (1..=10).map(move |minute| (day, minute))) {
                let nodes = if day == day_without { vec![1] } else { vec![1, 2] };
                let counts = [if day == more_on_day { 6000 } else { 600 }, 6000];
                let rows = [route(1, "a", "m"), route(2, "m", "")].into_iter().zip(counts).take(nodes.len());
                let column = Table::column(START + day * DAY_MS + minute * MINUTE_MS, nodes, rows);
                history.store().add(Counted::Writes, MINUTE_MS, &column, &[]).unwrap();
            }
            let mut pair = compare(&history, Counted::Writes);
            let changes = pair.certain(|pair| pair.changes_of_ranges(Series::Writes));
            assert_eq!(changes.iter().map(|change| change.kind).collect::<Vec<_>>(), expected);
            assert!(!pair.is_known());
        }
    }

    #[test]
    fn keys_that_were_recorded_as_stored_writes_are_not_compared() {
        let folder = tempfile::tempdir().unwrap();
        let history = History::open(folder.path(), None).unwrap();
        add(&history, Counted::Keys, (0, 1), vec![(RowMeta { label: Some("redis".into()), ..key("cart") }, 72_000)]);
        add(&history, Counted::Keys, (1, 1), vec![(key("cart"), 6000)]);
        let pair = compare(&history, Counted::Keys);
        assert!(!pair.is_known() && pair.changes_of_keys().is_empty());
    }

    #[test]
    fn split_ranges_are_compared_as_a_whole_and_missing_minutes_not_at_all() {
        let folder = tempfile::tempdir().unwrap();
        let history = History::open(folder.path(), None).unwrap();
        for minute in 1..=10 {
            if minute != 4 {
                let rows = vec![(route(1, "a", "m"), 600), (route(2, "m", "t"), 1200), (route(3, "t", ""), 60)];
                add(&history, Counted::Writes, (0, minute), rows);
            }
            // In the fourth minute, there is much more traffic. But nobody knows whether that was so the day before.
            let split = if minute == 4 { 60_000 } else { 1200 };
            let rows = vec![(route(4, "a", "c"), split), (route(5, "c", "m"), 600), (route(2, "m", "t"), 1200)];
            add(&history, Counted::Writes, (1, minute), rows);
        }
        let mut pair = compare(&history, Counted::Writes);
        assert_eq!(
            summaries(pair.changes_of_ranges(Series::Writes)),
            ["a … m: 30 stored writes/s, before 10 stored writes/s", "from t on: nothing, before 1 stored writes/s"]
        );
        let json: Value =
            serde_json::from_slice(&pair.encode(&MatrixQuery::default(), Vec::new(), 2).concat()).unwrap();
        let row = |index: usize| (&json["rows"][index]["values"], &json["rows"][index]["before"]);
        assert_eq!(
            row(0),
            (
                &json!([1800, 1800, 1800, 60_600, 1800, 1800, 1800, 1800, 1800, 1800]),
                &json!([600, 600, 600, null, 600, 600, 600, 600, 600, 600])
            )
        );
        assert_eq!(row(2), (&json!(vec![0; 10]), &json!([60, 60, 60, null, 60, 60, 60, 60, 60, 60])));
        assert_eq!(
            (&json["rate"], &json["rate_before"], &json["shift_ms"]),
            (&json!(50.0), &json!(31.0), &json!(DAY_MS))
        );
    }

    #[test]
    fn a_key_that_was_not_among_the_hottest_had_at_most_as_much_as_these() {
        let folder = tempfile::tempdir().unwrap();
        let history = History::open(folder.path(), None).unwrap();
        let keys = || (0..20).map(|nth| (key(&format!("k{nth}")), 600 - 10 * nth));
        let others = RowMeta { bucket_id: "other:1:hash".to_owned(), ..RowMeta::default() };
        add(&history, Counted::Keys, (0, 1), keys().chain([(others, 9000)]).collect());
        add(&history, Counted::Keys, (1, 1), keys().chain([(key("new"), 60_000)]).collect());
        let changes = compare(&history, Counted::Keys).changes_of_keys();
        assert_eq!(
            summaries(changes),
            ["new (hash): 1,000 estimated requests/s, before at most 7.5 estimated requests/s"]
        );
    }

    #[test]
    fn keys_are_not_compared_with_minutes_whose_partners_are_still_to_come() {
        let folder = tempfile::tempdir().unwrap();
        let history = History::open(folder.path(), None).unwrap();
        for (time, count) in [((0, 1), 6000), ((0, 2), 600_000), ((1, 1), 6000)] {
            add(&history, Counted::Keys, time, vec![(key("cart"), count)]);
        }
        let pair = compare(&history, Counted::Keys);
        assert!(pair.is_known() && pair.changes_of_keys().is_empty());
    }

    /// The changes of patterns that have these rates, yesterday and today. A `key:` is a hot key.
    fn of_patterns(rates: &[(&str, [u64; 2])], given: &[&str], is_measured: bool) -> (Vec<String>, Pair) {
        let folder = tempfile::tempdir().unwrap();
        let history = History::open(folder.path(), None).unwrap();
        for (day, minute) in (0..2).flat_map(|day| (1..=10).map(move |minute| (day, minute))) {
            let row = |(name, rates): &(&str, [u64; 2])| {
                let meta = name.strip_prefix("key:").map_or_else(
                    || RowMeta {
                        bucket_id: format!("pattern:{name}"),
                        start: Some((*name).into()),
                        ..RowMeta::default()
                    },
                    key,
                );
                (meta, rates[usize::from(day == 1)] * 60)
            };
            add(&history, Counted::Patterns, (day, minute), rates.iter().map(row).collect());
            let window = measured_window(START + day * DAY_MS + minute * MINUTE_MS, vec![1], is_measured || day == 1);
            history.store().add(Counted::Measured, MINUTE_MS, &window, &[]).unwrap();
        }
        let (pair, given) = (compare(&history, Counted::Patterns), given.iter().map(|one| (*one).to_owned()));
        (summaries(pair.changes_of_patterns(&given.collect::<Vec<_>>())), pair)
    }

    #[test]
    fn a_pattern_is_new_since_the_release() {
        let rates = [("cache:*", [100, 104]), ("flags:*", [0, 40]), ("rare:*", [1, 3])];
        let (changes, pair) = of_patterns(&rates, &[], true);
        assert_eq!(changes, ["flags:*: 40 requests/s, before nothing"]);
        assert_eq!(of_patterns(&rates, &[], false).0, ["flags:*: 40 estimated requests/s, before nothing"]);
        let picture = pair.into_picture(3);
        let rows: BTreeMap<_, _> = picture.rows.iter().map(|row| (row.meta.place().text(), row.rates)).collect();
        let expected = [("all other keys", [3.0, 1.0]), ("cache:*", [104.0, 100.0]), ("flags:*", [40.0, 0.0])];
        assert_eq!(rows, expected.map(|(name, rates)| (name.to_owned(), rates)).into());
    }

    #[test]
    fn keys_that_are_only_counted_in_another_row_are_no_change() {
        for (rates, given) in [
            ([("cart:*", [100, 20]), ("key:cart:7", [0, 80])], &[][..]),
            ([("job:*", [100, 20]), ("job:*:lock", [0, 80])], &[]),
            ([("job:*", [20, 100]), ("job:*:lock", [80, 0])], &[]),
            ([("tenant:*:cart", [100, 20]), ("tenant:acme:*", [0, 80])], &["tenant:acme:*"]),
        ] {
            assert_eq!(of_patterns(&rates, given, true).0, [""; 0], "{rates:?}");
        }
        let (changes, _) = of_patterns(&[("job:*", [10, 10]), ("job:*:lock", [0, 200])], &[], true);
        assert_eq!(changes, ["job:*:lock: 200 requests/s, before at most 10 requests/s"]);
    }

    #[test]
    fn a_range_without_columns_has_no_changes() {
        let folder = tempfile::tempdir().unwrap();
        let history = History::open(folder.path(), None).unwrap();
        add(&history, Counted::Writes, (0, 1), vec![(route(1, "a", "m"), 600)]);
        add(&history, Counted::Writes, (1, 1), vec![(route(1, "a", "m"), 600)]);
        // The answer for less than a column has rows, but no columns.
        let mut answers = [0, 1].map(|day| {
            let from = START + day * DAY_MS + 1;
            let wanted = Wanted {
                from_unix_ms: Some(from),
                to_unix_ms: Some(from + 10 * MINUTE_MS),
                ..Wanted::all(Counted::Writes, START + 2 * DAY_MS)
            };
            history.store().answer(&wanted, Rows::Hottest(MAX_ROWS), &mut ()).unwrap()
        });
        for Answer { table, .. } in &mut answers {
            table.ends.clear();
            table.nodes.clear();
            table.values.clear();
            table.marks.clear();
        }
        assert!(Pair::new(answers, Counted::Writes, DAY_MS).changes_of_ranges(Series::Writes).is_empty());
    }

    #[test]
    fn nothing_is_known_about_a_time_that_was_not_recorded() {
        let folder = tempfile::tempdir().unwrap();
        let history = History::open(folder.path(), None).unwrap();
        add(&history, Counted::Writes, (1, 1), vec![(route(1, "a", "m"), 600)]);
        let mut pair = compare(&history, Counted::Writes);
        assert!(pair.changes_of_ranges(Series::Writes).is_empty());
        let json: Value =
            serde_json::from_slice(&pair.encode(&MatrixQuery::default(), Vec::new(), 2).concat()).unwrap();
        assert_eq!((&json["rows"][0]["before"], &json["rate"]), (&json!([null]), &Value::Null));
    }

    #[test]
    #[ignore = "a benchmark"]
    fn two_days_of_1024_ranges() {
        let folder = tempfile::tempdir().unwrap();
        let history = History::open(folder.path(), None).unwrap();
        let rows: Vec<_> =
            (0..1024).map(|id| Arc::new(route(id, &format!("{id:04}"), &format!("{:04}", id + 1)))).collect();
        let mut random = fastrand::Rng::with_seed(1);
        for hour in 0..48 {
            let ends: Vec<i64> = (1..=60).map(|minute| START + (hour * 60 + minute) * MINUTE_MS).collect();
            let values: Vec<u64> = (0..1024 * 60).map(|cell| 10 + cell / 60 + random.u64(..100)).collect();
            let (marks, nodes) = (vec![1; values.len()], vec![vec![1, 2, 3]; 60]);
            let led = vec![Note::default(), Note { term: 7, group: 1, conflict: false }];
            let table = Table { ends, nodes, rows: rows.clone(), values, marks, notes: led };
            history.store().add(Counted::Writes, MINUTE_MS, &table, &[]).unwrap();
        }
        let query = format!("from_unix_ms={}&to_unix_ms={}", START + DAY_MS + 1, START + 2 * DAY_MS + 1);
        let query = ComparisonQuery::parse(&query).unwrap();
        let wanted = query.wanted(Counted::Writes, START + 2 * DAY_MS);
        let show = || {
            let answer = history.store().answer(&wanted[0], Rows::Hottest(MAX_ROWS), &mut ()).unwrap();
            crate::query::encode(&answer, &query.matrix, &Answers::<()>::nobody().into_block(), &Coverage::default())
                .len()
        };
        let compare = || {
            let mut pair = Pair::new(answers(&mut history.store(), wanted, MAX_ROWS).unwrap(), Counted::Writes, DAY_MS);
            pair.encode(&query.matrix, Vec::new(), 2).iter().map(Vec::len).sum()
        };
        // On a busy machine, the fastest run says most.
        let fastest = |work: &dyn Fn() -> usize| {
            let time = |_| {
                let started = Instant::now();
                assert!(work() > 1 << 20);
                started.elapsed()
            };
            (0..30).map(time).min().unwrap_or_default()
        };
        println!("show a day: {:?}, compare it with the day before: {:?}", fastest(&show), fastest(&compare));
    }

    #[test]
    fn without_times_the_last_period_is_compared_with_the_one_before() {
        let wanted = ComparisonQuery::parse("shift_ms=60000").unwrap().wanted(Counted::Writes, START);
        assert_eq!(wanted.map(|wanted| wanted.from_unix_ms), [1, 2].map(|nth| Some(START - nth * MINUTE_MS)));
    }
}
