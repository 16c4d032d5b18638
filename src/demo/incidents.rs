//! When the traffic of the simulated cluster is unusual, and where.

use crate::matrix::RowMeta;

/// Something that is wrong with the traffic. Between two incidents, everything is as usual.
pub(super) struct Incident {
    /// The first keys of the affected ranges.
    pub(super) starts: &'static [&'static [u8]],
    /// How unequal their keys are. With 0, all have the same traffic.
    pub(super) key_skew: f64,
}

/// One hot key, and later many keys of adjacent ranges.
const INCIDENTS: [Incident; 2] = [
    Incident { starts: &[b"session:a800"], key_skew: 6.0 },
    Incident { starts: &[b"vote:25000", b"vote:37500", b"vote:50000"], key_skew: 0.0 },
];

impl Incident {
    /// The incident at this time. The first one begins before the start of the cluster, so that users see it at once. Each
    /// lasts 15 minutes, and five minutes later, the next one begins.
    pub(super) fn at(at: i64) -> Option<&'static Self> {
        let since_first = at + 180_000;
        let is_running = since_first >= 0 && since_first % 1_200_000 < 900_000;
        is_running.then_some(&INCIDENTS[usize::from(since_first / 1_200_000 % 2 == 1)])
    }

    pub(super) fn in_range(range: &RowMeta, at: i64) -> Option<&'static Self> {
        Self::at(at).filter(|incident| incident.starts.contains(&range.start_bytes()))
    }
}
