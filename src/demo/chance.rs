//! The random numbers of the simulated cluster.

use std::hash::{DefaultHasher, Hash, Hasher};

use fastrand::Rng;

/// Random numbers that can be repeated: the same words always give the same ones.
pub(super) fn random(words: impl Hash) -> Rng {
    let mut hasher = DefaultHasher::new();
    words.hash(&mut hasher);
    Rng::with_seed(hasher.finish())
}

/// A random number of events with the given mean, similar to a Poisson distribution.
#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "the cast limits the value, as intended")]
pub(super) fn events(mean: f64, random: &mut Rng) -> u64 {
    // The sum of three uniform numbers has the mean 3/2 and the standard deviation 1/2. The last number decides whether to
    // round up or down, so that with a mean far below 1, the result is still sometimes 1.
    let bell = random.f64() + random.f64() + random.f64() - 1.5;
    (mean + bell * 2.0 * mean.sqrt() * mean.min(1.0) + random.f64()) as u64
}

#[expect(clippy::cast_precision_loss, reason = "these times lie far below 2^52 ms")]
pub(super) fn seconds(millis: i64) -> f64 {
    millis as f64 / 1000.0
}
