//! Keeps the file small: packs many small parts into one, makes old data coarser, and deletes what is too old.

use std::{collections::BTreeMap, fmt};

use serde::{Deserialize, Serialize};

use super::{
    COLUMNS_PER_PART, MAX_STEP_MS, TIMES,
    file::{Counted, HistoryError, Store, Stored, Writer},
    keys::KeyCounts,
};
use crate::{
    config,
    matrix::{Sum, Table},
    times::{DAY_MS, MINUTE_MS},
};

/// Older data has wider columns: from this age on, at least this wide. Milliseconds.
const WIDTHS: [(i64, i64); 2] = [(DAY_MS, MINUTE_MS), (7 * DAY_MS, 10 * MINUTE_MS)];

/// Most parts that are packed in one go, so that readers don't wait long.
const PACKED_AT_ONCE: usize = 16;

/// Only so many keys keep a row of their own when parts are packed.
const MAX_KEYS: usize = 256;

/// The same for the hottest keys of each column. Names that begin with the time are new in each column, so no key among them is
/// hot for long. A node's list has eight of them.
const KEYS_OF_COLUMN: usize = 16;

/// The columns that become one part when they are packed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(crate) struct Group {
    pub(crate) counted: Counted,
    /// The start of its time, Unix milliseconds.
    pub(crate) from_ms: i64,
    /// The width of the columns, milliseconds.
    pub(crate) step_ms: i64,
}

impl fmt::Display for Group {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}:{}", self.counted, self.from_ms, self.step_ms)
    }
}

impl Group {
    /// Reads what `Display` writes.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let mut parts = text.splitn(3, ':');
        let counted = Counted::parse(parts.next()?)?;
        let (from_ms, step_ms) = (parts.next()?.parse().ok()?, parts.next()?.parse().ok()?);
        Some(Self { counted, from_ms, step_ms }).filter(Self::is_possible)
    }

    /// A group that begins within a part would replace all of this part, also its columns after the group's end.
    pub(super) fn is_possible(&self) -> bool {
        TIMES.contains(&self.from_ms)
            && (1..=MAX_STEP_MS).contains(&self.step_ms)
            && self.from_ms % (COLUMNS_PER_PART * self.step_ms) == 0
    }

    /// The one that has the column that ends at `end`.
    pub(crate) fn of(counted: Counted, end: i64, step_ms: i64) -> Self {
        Self { counted, from_ms: start_of_part(end, step_ms), step_ms }
    }

    /// The end of its last column, Unix milliseconds.
    pub(crate) fn end_ms(&self) -> i64 {
        self.from_ms.saturating_add(COLUMNS_PER_PART.saturating_mul(self.step_ms))
    }

    /// For adding up its columns.
    pub(super) fn columns(&self) -> Sum {
        Sum::new(self.step_ms, self.from_ms + self.step_ms, self.end_ms())
    }
}

impl Store {
    /// How many cells are in memory at once when the parts that are due are packed.
    pub(crate) fn cells_to_pack(&self, now_ms: i64) -> Result<u64, HistoryError> {
        let groups = self.groups_to_pack(self.confirmed_time(now_ms)?)?;
        let rows = groups.values().map(|parts| self.count_rows(parts, usize::MAX)).collect::<Result<Vec<_>, _>>()?;
        Ok(rows.into_iter().max().unwrap_or_default() as u64 * COLUMNS_PER_PART.unsigned_abs())
    }

    /// Does what is due at `now_ms`. Returns whether there may be more to do.
    pub(crate) fn tidy(&mut self, limits: &config::History, now_ms: i64) -> Result<bool, HistoryError> {
        let now_ms = self.confirmed_time(now_ms)?;
        let oldest = now_ms.saturating_sub(self.stays_ms(limits.keep));
        // This comes first, because it works even if the disk is full.
        if self.free(oldest, limits.max_size)? {
            return Ok(true);
        }
        let groups = self.groups_to_pack(now_ms)?;
        for (&group, parts) in &groups {
            self.change(|writer| writer.pack(group, parts))?;
            self.has_unused_ranges = true;
        }
        if groups.len() >= PACKED_AT_ONCE {
            return Ok(true);
        }
        self.db.prepare_cached("DELETE FROM event WHERE unix_ms < ?1 AND event NOT GLOB 'led:*'")?.execute([oldest])?;
        if self.has_unused_ranges {
            self.forget_ranges()?;
        }
        Ok(false)
    }

    /// Finds finished parts of the same time, and parts that are old enough for wider columns.
    fn groups_to_pack(&self, now_ms: i64) -> Result<BTreeMap<Group, Vec<Stored>>, HistoryError> {
        let mut select = self
            .db
            .prepare_cached("SELECT id, first_ms, last_ms, step_ms, series FROM part ORDER BY series, first_ms")?;
        let parts = select.query_map([], |row| Ok((row.get::<_, String>(4)?, Stored::read(row)?)))?;
        let mut groups: BTreeMap<Group, Vec<Stored>> = BTreeMap::new();
        for part in parts {
            let (series, part) = part?;
            let Some(counted) = Counted::parse(&series) else { continue };
            let step_ms = width_at(now_ms, part);
            groups.entry(Group::of(counted, part.first_ms, step_ms)).or_default().push(part);
        }
        groups.retain(|group, parts| {
            // Nodes may still report late, but rarely.
            let is_finished = group.end_ms() <= now_ms;
            is_finished && (parts.len() > 1 || parts.iter().any(|part| part.step_ms != group.step_ms))
        });
        Ok(groups.into_iter().take(PACKED_AT_ONCE).collect())
    }
}

impl Writer<'_> {
    /// Replaces the parts of a group by one.
    fn pack(&mut self, group: Group, parts: &[Stored]) -> Result<(), HistoryError> {
        let table = self.sum(group, parts)?;
        self.replace(group, parts, table)
    }

    /// The sum of these parts in the columns of a group.
    pub(super) fn sum(&mut self, group: Group, parts: &[Stored]) -> Result<Table, HistoryError> {
        let (mut sum, mut table) = (group.columns(), Table::default());
        for &part in parts {
            self.read(part, &mut table, None)?;
            sum.add(&table);
        }
        Ok(sum.finish())
    }

    /// Stores a table in place of these parts.
    pub(super) fn replace(&mut self, group: Group, parts: &[Stored], mut table: Table) -> Result<(), HistoryError> {
        if group.counted == Counted::Keys {
            let mut counts = KeyCounts::default();
            counts.add(&table);
            let mut hot = counts.hottest(MAX_KEYS);
            hot.extend(table.hottest_in_each_column(KEYS_OF_COLUMN));
            table.fold_cold_keys(&hot);
            let mut sum = group.columns();
            sum.add(&table);
            table = sum.finish();
        }
        parts.iter().try_for_each(|part| self.delete(*part))?;
        self.insert(group.counted, group.step_ms, &table)
    }
}

/// How wide the columns of a part should be now.
fn width_at(now_ms: i64, part: Stored) -> i64 {
    let step_ms = part.step_ms;
    let wanted = WIDTHS.into_iter().rev().find_map(|(age, width)| {
        let width = step_ms * (width + step_ms - 1).div_euclid(step_ms);
        // The whole part that it becomes must be old enough.
        let end = start_of_part(part.first_ms, width) + COLUMNS_PER_PART * width;
        (end + age <= now_ms).then_some(width)
    });
    wanted.map_or(step_ms, |width| width.max(step_ms))
}

/// The start of the part that has the column that ends at `end`.
pub(super) fn start_of_part(end: i64, step_ms: i64) -> i64 {
    let part = COLUMNS_PER_PART * step_ms;
    (end - 1).div_euclid(part) * part
}

/// The end of the part that has the column that ends at `end`.
pub(super) fn end_of_part(end: i64, step_ms: i64) -> i64 {
    start_of_part(end, step_ms).saturating_add(COLUMNS_PER_PART * step_ms)
}
