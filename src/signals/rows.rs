//! The rows of the series `health` in the history.
//!
//! The history can only add: narrow columns to wide ones. So each measure is stored as a sum, next to the time for which it is
//! known, and is their quotient. For a rate, the sum is a count. For a gauge, it is its value times that time. So a wide column has
//! the mean over the known part of its time, and a column in which nothing is known has no value.

use std::fmt;

use super::{Measure, Subject};

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Row {
    /// The sum. For the time spent, in microseconds.
    Sum(Measure, Subject),
    /// For how many milliseconds the measure is known: of a node, or of the cluster and all its commands and tables.
    Known(Measure, Subject),
    /// In how many of these the counts of a node are missing that may have had clients.
    Lacking(Measure),
    /// The node was a member, even if nothing is known of it.
    Member(String),
    /// The cells of this row have the term of this Raft group.
    Term(u64),
}

/// Such as `sum:time_spent:command:redis:SET`.
impl fmt::Display for Row {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (row, measure, subject) = match self {
            Self::Sum(measure, subject) => ("sum", measure, subject),
            Self::Known(measure, subject) => ("known", measure, subject),
            Self::Lacking(measure) => return write!(f, "lacking:{measure}"),
            Self::Member(node) => return write!(f, "member:{node}"),
            Self::Term(group) => return write!(f, "term:{group}"),
        };
        write!(f, "{row}:{measure}:{}:", subject.kind())?;
        match subject {
            Subject::Command(command) => command.fmt(f),
            other => f.write_str(other.name().unwrap_or_default()),
        }
    }
}

impl Row {
    /// `None` if a newer version has written it.
    pub(super) fn parse(text: &str) -> Option<Self> {
        let measured = |text: &str| {
            let (measure, subject) = text.split_once(':')?;
            let subject = match subject.split_once(':')? {
                ("cluster", "") => Subject::Cluster,
                ("node", id) => Subject::Node { id: id.to_owned() },
                ("command", command) => Subject::Command(command.parse().ok()?),
                ("table", table) => Subject::Table { table: table.to_owned() },
                _ => return None,
            };
            Some((Measure::parse(measure)?, subject))
        };
        match text.split_once(':')? {
            ("sum", rest) => measured(rest).map(|(measure, subject)| Self::Sum(measure, subject)),
            ("known", rest) => measured(rest).map(|(measure, subject)| Self::Known(measure, subject)),
            ("lacking", measure) => Measure::parse(measure).map(Self::Lacking),
            ("member", node) => Some(Self::Member(node.to_owned())),
            ("term", group) => group.parse().ok().map(Self::Term),
            _ => None,
        }
    }
}
