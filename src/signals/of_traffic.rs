//! The signals of key ranges and user keys, from their recorded matrices.

use std::cmp::Reverse;

use super::{Measure, Point, Selection, Signals, Subject, SubjectKind, Timeline};
use crate::{
    counts::sum,
    elastickv::{self, Kind},
    matrix::{RowMeta, Table},
};

/// A matrix from the history.
pub(crate) struct Traffic {
    pub(crate) table: Table,
    pub(crate) step_ms: i64,
    /// For each column, whether all nodes are in it for all its time.
    pub(crate) complete: Vec<bool>,
    /// How many cold rows were not read.
    pub(crate) rows_dropped: usize,
}

impl Traffic {
    /// The signals of the rows of a matrix, and of their sum.
    pub(crate) fn of_ranges(&self, measure: Measure, wanted: &Selection) -> Signals {
        let subject = |meta: &RowMeta| {
            let (start, end) = (meta.start_bytes().to_vec(), meta.end_bytes().to_vec());
            Some(Subject::Ranges { bucket_id: meta.bucket_id.clone(), start, end, name: meta.place().text() })
        };
        let mut all = Signals::default();
        if wanted.has(SubjectKind::Ranges, measure) {
            all = self.of_rows(measure, wanted.rows, subject, |_| true);
        }
        if wanted.has(SubjectKind::Cluster, measure) && !self.table.ends.is_empty() {
            let (timeline, totals) = (self.timeline(), self.table.column_totals());
            let places = timeline.places(&self.table.ends);
            let total = timeline.signal(Subject::Cluster, measure, |column| {
                let column = places[column]?;
                let rate = timeline.per_second(u64::try_from(totals[column]).unwrap_or(u64::MAX));
                Point::counted(rate, !self.complete[column] || self.rows_dropped > 0)
            });
            all.signals.insert(0, total);
        }
        all
    }

    /// The signals of the rows that are single keys. Only the hottest of each column are recorded, so nothing is known of a key
    /// that is not among them, unless nothing was written at all.
    pub(crate) fn of_keys(&self, is_key: impl Fn(&RowMeta) -> bool, wanted: &Selection) -> Signals {
        let subject = |meta: &RowMeta| {
            let (key, kind) = (meta.start_bytes(), meta.label.as_deref().and_then(Kind::parse));
            is_key(meta).then(|| Subject::Key { key: key.to_vec(), name: elastickv::name(key, kind) })
        };
        let totals = self.table.column_totals();
        self.of_rows(Measure::WriteRequests, wanted.rows, subject, |column| totals[column] == 0)
    }

    /// The signals of the rows that are patterns. All sampled keys are in them, so no count means no traffic.
    pub(crate) fn of_patterns(&self, wanted: &Selection) -> Signals {
        let subject = |meta: &RowMeta| {
            let pattern = meta.bucket_id.strip_prefix(elastickv::PATTERN_ROW)?.to_owned();
            Some(Subject::Pattern { pattern, name: meta.place().text() })
        };
        self.of_rows(Measure::WriteRequests, wanted.rows, subject, |_| true)
    }

    /// The `limit` busiest rows that have a subject. `has_all_rows` says of a column whether no count there means no traffic.
    fn of_rows(
        &self,
        measure: Measure,
        limit: usize,
        subject: impl Fn(&RowMeta) -> Option<Subject>,
        has_all_rows: impl Fn(usize) -> bool,
    ) -> Signals {
        let rows = self.table.rows.iter().enumerate();
        let mut rows: Vec<_> = rows.filter_map(|(row, meta)| Some((self.table.counts(row), subject(meta)?))).collect();
        rows.sort_by_cached_key(|(counts, subject)| (Reverse(sum(counts.iter().copied())), subject.clone()));
        let (timeline, dropped) = (self.timeline(), self.rows_dropped + rows.len().saturating_sub(limit));
        let places = timeline.places(&self.table.ends);
        let signal = |(counts, subject): (&[u64], Subject)| {
            timeline.signal(subject, measure, |column| {
                let column = places[column].filter(|column| counts[*column] > 0 || has_all_rows(*column))?;
                Point::counted(timeline.per_second(counts[column]), !self.complete[column])
            })
        };
        Signals { signals: rows.into_iter().take(limit).map(signal).collect(), dropped }
    }

    fn timeline(&self) -> Timeline {
        Timeline::of(self.table.ends.iter(), self.step_ms)
    }
}
