//! Arithmetic with counts from nodes, which can be any number.

/// The sum of these counts, at most `u64::MAX`.
pub(crate) fn sum(counts: impl IntoIterator<Item = u64>) -> u64 {
    counts.into_iter().fold(0, u64::saturating_add)
}

/// Adds a count to a sum, which stops at `u64::MAX`.
pub(crate) fn add_to(sum: &mut u64, count: u64) {
    *sum = sum.saturating_add(count);
}

/// A count for a rate or a share. These need not be exact.
#[expect(clippy::cast_precision_loss, reason = "16 digits are enough")]
pub(crate) fn to_f64(count: u64) -> f64 {
    count as f64
}
