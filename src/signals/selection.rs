//! Which signals a caller wants.

use std::fmt::Display;

use super::{Measure, Signal, Signals, SubjectKind};
use crate::matrix::{InvalidQuery, MatrixQuery, all, first};

/// Without `rows`: about what fits into a picture.
const DEFAULT_ROWS: usize = 32;

/// A caller's query for signals.
#[derive(Clone, Debug)]
pub(crate) struct Selection {
    /// The ends of the columns, Unix milliseconds: from the one time to before the other.
    pub(crate) times: (Option<i64>, Option<i64>),
    /// Empty: all that the caller may see.
    pub(crate) kinds: Vec<SubjectKind>,
    /// Empty: all.
    pub(crate) measures: Vec<Measure>,
    /// Of tables, ranges and keys, only so many of the busiest.
    pub(crate) rows: usize,
}

impl Selection {
    /// All signals of this time.
    pub(crate) fn of(times: (Option<i64>, Option<i64>)) -> Self {
        Self { times, kinds: Vec::new(), measures: Vec::new(), rows: DEFAULT_ROWS }
    }

    /// Reads the query string of a URL.
    pub(crate) fn parse(query: &str) -> Result<Self, InvalidQuery> {
        let MatrixQuery { from_unix_ms, to_unix_ms, rows, .. } = MatrixQuery::parse(&format!("by=&{query}"))?;
        Ok(Self {
            times: (from_unix_ms, to_unix_ms),
            kinds: words(query, "subject", &SubjectKind::ALL)?,
            measures: words(query, "measure", &Measure::ALL)?,
            rows: first(query, "rows").map_or(DEFAULT_ROWS, |_| rows),
        })
    }

    /// Whether the caller has named a kind of subject that only the role `full` may see.
    pub(crate) fn names_user_keys(&self) -> bool {
        self.kinds.iter().any(|kind| kind.has_user_keys())
    }

    /// The same without such kinds. It must not name only those.
    pub(crate) fn without_user_keys(mut self) -> Self {
        if self.kinds.is_empty() {
            self.kinds = SubjectKind::ALL.to_vec();
        }
        self.kinds.retain(|kind| !kind.has_user_keys());
        self
    }

    pub(crate) fn has(&self, kind: SubjectKind, measure: Measure) -> bool {
        (self.kinds.is_empty() || self.kinds.contains(&kind))
            && (self.measures.is_empty() || self.measures.contains(&measure))
    }

    /// The wanted kinds, measures and time of signals that were saved. Their rows were chosen then.
    pub(crate) fn apply(&self, saved: &Signals) -> Signals {
        let wanted = saved.signals.iter().filter(|signal| self.has(signal.subject.kind(), signal.measure));
        Signals { signals: wanted.filter_map(|signal| self.columns_of(signal)).collect(), dropped: saved.dropped }
    }

    /// `None` if the signal has no column in the wanted time.
    fn columns_of(&self, signal: &Signal) -> Option<Signal> {
        let times = self.times.0.unwrap_or(i64::MIN)..self.times.1.unwrap_or(i64::MAX);
        let mut within = signal.points().enumerate().filter(|(_, (end, _))| times.contains(end));
        let (first, (first_unix_ms, _)) = within.next()?;
        let columns = first..first + 1 + within.count();
        let partial = signal.partial.get(columns.clone()).filter(|partial| partial.contains(&true));
        let (values, partial) = (signal.values[columns].to_vec(), partial.unwrap_or_default().to_vec());
        Some(Signal { first_unix_ms, values, partial, ..signal.clone() })
    }
}

/// The values of a parameter. It can come several times, and have several with commas between them.
fn words<T: Copy + Display>(query: &str, name: &str, known: &[T]) -> Result<Vec<T>, InvalidQuery> {
    let texts: Vec<_> = known.iter().map(T::to_string).collect();
    let find = |word: &str| {
        let place = texts.iter().position(|text| text == word);
        place
            .map(|place| known[place])
            .ok_or_else(|| InvalidQuery(format!("{name} must be one of: {}", texts.join(", "))))
    };
    all(query, name).iter().flat_map(|list| list.split(',')).map(find).collect()
}
