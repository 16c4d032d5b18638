//! Conversions between numbers, sums and medians. Findings need only a few exact digits.

/// A count as a number to calculate with.
#[expect(clippy::cast_precision_loss, reason = "seven digits are enough")]
pub(crate) fn count(value: u64) -> f32 {
    // The conversion of a signed number is much faster.
    value.min(i64::MAX.cast_unsigned()).cast_signed() as f32
}

/// A length or a position.
#[expect(clippy::cast_precision_loss, reason = "there are far fewer rows and columns than 2^24")]
pub(super) fn size(value: usize) -> f32 {
    value as f32
}

/// Milliseconds as seconds.
#[expect(clippy::cast_precision_loss, reason = "steps are short")]
pub(super) fn seconds(ms: i64) -> f32 {
    ms as f32 / 1000.0
}

/// Rounds down.
#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "the cast saturates, as it should")]
pub(super) fn whole(value: f32) -> usize {
    value as usize
}

/// A share, from 0 to 1, as a whole number that can be sorted.
#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "the cast saturates, as it should")]
pub(super) fn permille(share: f64) -> u32 {
    (share * 1000.0) as u32
}

/// The sum. Adding in several lanes is much faster than adding one number after the other.
pub(super) fn sum(values: &[f32]) -> f32 {
    let (chunks, rest) = values.as_chunks::<8>();
    let mut lanes = [0.0; 8];
    for chunk in chunks {
        lanes.iter_mut().zip(chunk).for_each(|(lane, value)| *lane += value);
    }
    lanes.iter().chain(rest).sum()
}

/// The median. If there are two, the smaller one. 0 if there are no values.
pub(super) fn median(values: impl IntoIterator<Item = f32>) -> f32 {
    let mut values: Vec<f32> = values.into_iter().collect();
    if values.is_empty() {
        return 0.0;
    }
    let middle = (values.len() - 1) / 2;
    *values.select_nth_unstable_by(middle, f32::total_cmp).1
}

/// A value of a signal.
#[expect(clippy::cast_possible_truncation, reason = "seven digits are enough")]
pub(super) fn rough(value: f64) -> f32 {
    value as f32
}
