//! Makes what the samples say agree with the totals in the nodes' metrics.
//!
//! The commands of each type go to the keys of that type, and scripts to what is left. If the samples have more attempts than there
//! were requests, each guess gives way as far as it is in doubt. If they have fewer, guesses rise only as far as chance explains:
//! other requests have written nothing, and would make innocent keys look hot.

use std::collections::BTreeMap;

use super::totals::{Bounds, Target, Totals};

/// By how many standard deviations guesses may rise, and by how many samples beyond that.
const CHANCE: f64 = 3.0;

/// How often some keys were written, by the samples.
#[derive(Debug, Default)]
pub(super) struct Guess {
    /// `None` if nodes don't count the requests of these keys.
    pub(super) target: Option<Target>,
    pub(super) count: f64,
    /// That of the sampling.
    pub(super) variance: f64,
    /// The count if each field, item or member had a request of its own.
    pub(super) at_most: f64,
    /// The variance that repeated writes and shared scripts add, divided by the count.
    pub(super) doubt: f64,
    /// Whether the keys are replaced as a whole, as scripts and `SET` do it.
    pub(super) is_rewritten: bool,
    /// Whether scripts are the likelier writers.
    pub(super) is_scripted: bool,
    /// One key that is created and deleted again and again. A `SET … NX` that finds it writes nothing.
    pub(super) is_lock: bool,
}

/// Guesses that share the commands of one type, and how many of these they have got.
struct Group<'a> {
    guesses: Vec<&'a mut Guess>,
    commands: f64,
}

/// Returns the requests that no guess stands for.
pub(super) fn fit(guesses: &mut [Guess], totals: &Totals, sample_rate: f64) -> f64 {
    let any = totals.get(&Target::AnyRedis).unwrap_or_default();
    let mut targets: BTreeMap<Target, [Vec<&mut Guess>; 2]> = totals
        .targets()
        .filter(|target| **target != Target::AnyRedis)
        .map(|target| (target.clone(), [vec![], vec![]]))
        .collect();
    for guess in guesses {
        let Some(target) = guess.target.clone().filter(|target| totals.covers(target)) else { continue };
        targets.entry(target).or_default()[usize::from(guess.is_scripted && any.least > 0.0)].push(guess);
    }
    let (mut rest, mut redis) = (0.0, Vec::new());
    for (target, guesses) in targets {
        let (groups, left) = share_commands(guesses, totals.get(&target).unwrap_or_default(), sample_rate);
        rest += left;
        match target {
            Target::Table(_) => groups.into_iter().for_each(|group| group.shrink(f64::INFINITY)),
            _ => redis.extend(groups),
        }
    }
    share_scripts(redis, any, sample_rate);
    rest
}

/// Gives the commands of one type to its keys, last to those that scripts write. Also returns how many are left.
fn share_commands(guesses: [Vec<&mut Guess>; 2], commands: Bounds, sample_rate: f64) -> ([Group<'_>; 2], f64) {
    let Bounds { mut least, mut most } = commands;
    let mut groups = guesses.map(|mut guesses| {
        let missing = least - sum(&guesses);
        raise(&mut guesses, missing, sample_rate, |guess| {
            guess.variance + ((guess.at_most - guess.count).max(0.0) / CHANCE).powi(2)
        });
        let commands = sum(&guesses).min(most);
        (least, most) = ((least - commands).max(0.0), most - commands);
        Group { guesses, commands }
    });
    // Among many other strings, nobody knows whose requests these are. A contended lock had more than half of the attempts.
    let enough = sum(&groups[0].guesses) / 4.0;
    let mut locks: Vec<_> =
        groups[0].guesses.iter_mut().filter(|guess| guess.is_lock && guess.count >= enough).collect();
    let attempts: f64 = locks.iter().map(|lock| lock.count).sum();
    if attempts > 0.0 {
        for lock in &mut locks {
            lock.count += least * lock.count / attempts;
        }
        groups[0].commands += std::mem::take(&mut least);
    }
    (groups, least)
}

/// Gives scripts, and the other commands that can write any type, to what the commands of the types don't explain. If there are
/// more of them, they have only read.
fn share_scripts(groups: Vec<Group<'_>>, any: Bounds, sample_rate: f64) {
    let commands: f64 = groups.iter().map(|group| group.commands).sum();
    let left =
        |pressure: f64| groups.iter().map(|group| group.under(pressure).max(group.commands)).sum::<f64>() - commands;
    let unexplained = left(0.0);
    if unexplained > any.most {
        let pressure = pressure_for(any.most, left);
        for group in groups {
            group.shrink(pressure);
        }
    } else {
        let mut rewritten: Vec<_> = groups.into_iter().flat_map(|group| group.guesses).collect();
        rewritten.retain(|guess| guess.is_rewritten);
        raise(&mut rewritten, any.least - unexplained, sample_rate, |guess| guess.variance);
    }
}

/// Divides what is `missing` by the variances, if chance can explain it.
fn raise(guesses: &mut [&mut Guess], missing: f64, sample_rate: f64, variance: impl Fn(&Guess) -> f64) {
    let all: f64 = guesses.iter().map(|guess| variance(guess)).sum();
    if all > 0.0 && (0.0..=CHANCE * (all.sqrt() + sample_rate)).contains(&missing) {
        for guess in guesses {
            guess.count += missing * variance(guess) / all;
        }
    }
}

impl Group<'_> {
    fn under(&self, pressure: f64) -> f64 {
        self.guesses.iter().map(|guess| guess.under(pressure)).sum()
    }

    /// Lowers the guesses, but not below the commands that they have got.
    fn shrink(self, pressure: f64) {
        let pressure = pressure.min(pressure_for(self.commands, |pressure| self.under(pressure)));
        for guess in self.guesses {
            guess.count = guess.under(pressure);
        }
    }
}

impl Guess {
    /// With little pressure, each count gives way in proportion to its variance, as in a least-squares fit. None falls below 0.
    fn under(&self, pressure: f64) -> f64 {
        if self.count > 0.0 { self.count / (1.0 + pressure * (self.variance / self.count + self.doubt)) } else { 0.0 }
    }
}

/// The least pressure under which `count` is at most `wanted`, by bisection of its exponent.
fn pressure_for(wanted: f64, count: impl Fn(f64) -> f64) -> f64 {
    let (mut low, mut high) = (-64.0_f64, 32.0);
    for _ in 0..24 {
        let middle = low.midpoint(high);
        *(if count(middle.exp2()) > wanted { &mut low } else { &mut high }) = middle;
    }
    high.exp2()
}

fn sum(guesses: &[&mut Guess]) -> f64 {
    guesses.iter().map(|guess| guess.count).sum()
}
