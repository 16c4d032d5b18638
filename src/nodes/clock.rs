//! What time it is in the cluster: what the clocks of most nodes say.
//!
//! The clock of one host can be hours or years wrong, also that of this one. Then the windows of its node have wrong times.
//! They must not hide those of the other nodes, and nothing may be deleted because of them.

use std::time::{Duration, Instant};

use jiff::Timestamp;

use super::{
    node::{Known, Node},
    snapshot::Snapshot,
};
use crate::times::HOUR_MS;

/// Clocks that differ by less are taken as they are. Almost all differ by some milliseconds, and we can't measure that well
/// enough to correct it. Milliseconds.
pub(crate) const TOLERANCE_MS: i64 = HOUR_MS;

/// A column that ends so much later than now, and more than two columns later, has a wrong time. Milliseconds.
pub(crate) const LATEST_MS: i64 = 60_000;

/// Nodes keep their windows for so long by default.
const REMEMBERED: Duration = Duration::from_hours(24);

/// A clock, as it was read at one moment.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Clock {
    unix_ms: i64,
    at: Instant,
}

impl Clock {
    /// A clock that said `unix_ms` so long ago.
    pub(crate) fn read(unix_ms: i64, ago: Duration) -> Self {
        let now = Instant::now();
        Self { unix_ms, at: now.checked_sub(ago).unwrap_or(now) }
    }

    /// What it says now, Unix milliseconds.
    pub(crate) fn now_ms(self) -> i64 {
        self.unix_ms.saturating_add(i64::try_from(self.at.elapsed().as_millis()).unwrap_or(i64::MAX))
    }
}

impl Snapshot {
    /// The time in the cluster. As long as no node has told its own, that of this host.
    pub(crate) fn clock(&self) -> Clock {
        let clocks =
            self.whole().all().filter_map(|node| node.state.update(|known| known.clock)).map(Clock::now_ms).collect();
        Clock::read(middle(clocks, Timestamp::now().as_millisecond()), Duration::ZERO)
    }
}

impl Node {
    /// How far its clock is ahead of that of the `cluster`, in whole windows. 0 if that is little or not known. Milliseconds.
    pub(crate) fn ahead_ms(&self, cluster: Clock) -> i64 {
        let known = self.state.get();
        known.ahead_ms(known.clock, cluster)
    }

    /// The same for its clock before it was set the last time.
    pub(crate) fn ahead_before_ms(&self, cluster: Clock) -> i64 {
        let known = self.state.get();
        known.ahead_ms(known.clock_before.filter(|before| before.at.elapsed() < REMEMBERED), cluster)
    }

    /// Whether some of its windows have a wrong time. Only together with its newest window, one can tell which ones.
    pub(crate) fn has_wrong_times(&self, cluster: Clock) -> bool {
        (self.ahead_ms(cluster), self.ahead_before_ms(cluster)) != (0, 0)
    }
}

impl Known {
    /// Notes what the node's clock says.
    pub(crate) fn set_clock(&mut self, clock: Clock) {
        let was_set = |before: &Clock| before.now_ms().abs_diff(clock.now_ms()) > TOLERANCE_MS.unsigned_abs();
        self.clock_before = self.clock.filter(was_set).or(self.clock_before);
        self.clock = Some(clock);
    }

    fn ahead_ms(&self, clock: Option<Clock>, cluster: Clock) -> i64 {
        let ahead = clock.map_or(0, |clock| clock.now_ms().saturating_sub(cluster.now_ms()));
        if ahead.saturating_abs() <= TOLERANCE_MS {
            return 0;
        }
        // Otherwise, the same window would get another time whenever an answer takes a bit longer.
        let step_ms = self.own_step_ms.unwrap_or(1000).max(1);
        ahead.saturating_add(step_ms / 2).div_euclid(step_ms).saturating_mul(step_ms)
    }
}

/// The median. If there are two, the one that is nearer to the clock of this `host`.
fn middle(mut clocks: Vec<i64>, host: i64) -> i64 {
    clocks.sort_unstable();
    let middle = [clocks.len().saturating_sub(1) / 2, clocks.len() / 2].map(|place| clocks.get(place).copied());
    middle.into_iter().flatten().min_by_key(|clock| clock.abs_diff(host)).unwrap_or(host)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn most_clocks_decide_and_this_host_only_between_two() {
        const YEAR: i64 = 365 * 24 * 3_600_000;
        for (clocks, host, expected) in [
            (vec![], 7, 7),
            (vec![5], YEAR, 5),
            (vec![YEAR, 5, 6], 0, 6),
            (vec![-YEAR, 5, 6], YEAR, 5),
            (vec![YEAR, 5], 6, 5),
            (vec![-YEAR, 5], 6, 5),
            (vec![5, YEAR, 6, YEAR], 7, 6),
        ] {
            assert_eq!(middle(clocks.clone(), host), expected, "{clocks:?}, {host}");
        }
    }
}
