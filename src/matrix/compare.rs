//! Whether two matrices have the same counts in the same windows, as two answers of one node do.

use std::{cell::LazyCell, collections::HashMap, ops::Range};

use super::{CompactMatrix, MAX_ROWS};

/// What two matrices have in common.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Common {
    /// No window, or a window with different counts.
    Nothing,
    /// Windows in which nothing was counted.
    EmptyWindows,
    /// Windows with counts, all of them equal.
    Counts,
}

/// So many of the newest common windows are compared. One node's answers are equal in all of them.
const COMPARED: usize = 64;

impl CompactMatrix {
    /// The matrices may be about different times. This is quick if they have no window in common, as real nodes don't.
    pub(crate) fn common_with(&self, other: &Self) -> Common {
        let Some((ours, theirs)) = common_columns(&self.matrix.column_unix_ms, &other.matrix.column_unix_ms) else {
            return Common::Nothing;
        };
        match self.found_in(&ours, other, &theirs) {
            Common::Nothing => Common::Nothing,
            _ => other.found_in(&theirs, self, &ours),
        }
    }

    /// Whether `other` has all counts of these columns in `theirs`.
    fn found_in(&self, ours: &Range<usize>, other: &Self, theirs: &Range<usize>) -> Common {
        let rows = &other.matrix.rows;
        let places =
            LazyCell::new(|| rows.iter().map(|row| &row.meta.bucket_id).zip(0..).collect::<HashMap<_, usize>>());
        let mut common = Common::EmptyWindows;
        for (index, id) in self.matrix.rows.iter().map(|row| &row.meta.bucket_id).enumerate() {
            let Some(row) = self.row(index) else { continue };
            let counts = &row.values[ours.clone()];
            if counts.iter().all(|&count| count == 0) {
                continue;
            }
            let same_place = rows.get(index).is_some_and(|row| row.meta.bucket_id == *id).then_some(index);
            match same_place.or_else(|| places.get(id).copied()) {
                Some(place) if other.row(place).is_some_and(|row| row.values[theirs.clone()] == *counts) => {
                    common = Common::Counts;
                }
                // For another time range, other rows are the hottest.
                None if rows.len() >= MAX_ROWS => {}
                _ => return Common::Nothing,
            }
        }
        common
    }
}

/// Where the newest windows are that both have, by their ends.
fn common_columns(ours: &[i64], theirs: &[i64]) -> Option<(Range<usize>, Range<usize>)> {
    let newest = *ours.last()?.min(theirs.last()?);
    let up_to_newest = |ends: &[i64]| match ends.last() {
        // After a clock was set back, the ends are not in order.
        Some(&last) if last == newest => Some(ends.len()),
        _ => ends.binary_search(&newest).ok().map(|place| place + 1),
    };
    let (our_end, their_end) = (up_to_newest(ours)?, up_to_newest(theirs)?);
    let backwards = ours[..our_end].iter().rev().zip(theirs[..their_end].iter().rev());
    let length = backwards.take(COMPARED).take_while(|(ours, theirs)| ours == theirs).count();
    Some((our_end - length..our_end, their_end - length..their_end))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::matrix::{Matrix, Row, RowMeta, Series};

    fn matrix(ends: &[i64], rows: &[(&str, &[u64])], is_packed: bool) -> CompactMatrix {
        let row = |&(id, values): &(&str, &[u64])| {
            let meta = RowMeta { bucket_id: id.to_owned(), ..RowMeta::default() };
            let mut row = Row { meta, values: values.to_vec(), raft_group_ids: None, leader_terms: None };
            if is_packed {
                row.pack();
            }
            row
        };
        let (column_unix_ms, rows) = (ends.to_vec(), rows.iter().map(row).collect());
        let matrix = Matrix { series: Series::Reads, column_unix_ms, rows, generated_at: None, fanout_expected: None };
        CompactMatrix { matrix, is_packed }
    }

    #[test]
    fn only_common_windows_are_compared() {
        for is_packed in [false, true] {
            let one = matrix(&[10, 20, 30], &[("a", &[9, 0, 0]), ("b", &[1, 0, 3])], is_packed);
            let check = |ends: &[i64], rows: &[(&str, &[u64])], common| {
                let other = matrix(ends, rows, false);
                assert_eq!([one.common_with(&other), other.common_with(&one)], [common; 2], "{ends:?} {rows:?}");
            };
            check(&[20, 30, 40], &[("b", &[0, 3, 7])], Common::Counts);
            check(&[20], &[], Common::EmptyWindows);
            check(&[20, 30], &[("b", &[0, 4])], Common::Nothing);
            check(&[20, 30], &[("b", &[0, 3]), ("c", &[1, 0])], Common::Nothing);
            check(&[21, 31], &[("b", &[0, 3])], Common::Nothing);
            check(&[], &[], Common::Nothing);
        }
    }
}
