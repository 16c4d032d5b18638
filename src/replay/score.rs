//! How often the daemon names each kind of incident: from the answers of simulated nodes, through recorder, history and HTTP API.

use std::env;

use fastrand::Rng;

use super::{
    Replay,
    simulated::{SINCE, STEP_MS, simulate},
};
use crate::{counts::to_f64, findings::AnyKind};

/// The warnings that last at the end, each with whether its start is at most two windows wrong.
fn warnings(seed: u64, kind: Option<AnyKind>) -> Vec<(AnyKind, bool, String)> {
    let replay = Replay::new(Box::leak(Box::new(simulate(&mut Rng::with_seed(seed), kind))), 0, "");
    replay.play_until(i64::MAX);
    let told = replay.warnings().into_iter().map(|warning| {
        let is_on_time = (warning["since_unix_ms"].as_i64().unwrap() - SINCE).abs() <= 2 * STEP_MS;
        (AnyKind::parse(warning["kind"].as_str().unwrap()).unwrap(), is_on_time, warning["summary"].to_string())
    });
    told.collect()
}

/// `SEED` chooses the traffic, and `COUNT` how many incidents there are of each kind.
#[test]
#[ignore = "takes minutes; `make findings-score` runs it"]
fn print_score() {
    let number = |name: &str, default| env::var(name).map_or(default, |text| text.parse().unwrap());
    let (seed, count): (u64, u64) = (number("SEED", 1), number("COUNT", 5));
    let (mut right, mut wrong) = ([0; AnyKind::ALL.len()], [0; AnyKind::ALL.len()]);
    for (nth, kind) in (0..).zip(AnyKind::ALL.map(Some).into_iter().chain([None])) {
        for index in 0..count {
            let mut all = warnings((seed << 32) + (nth << 16) + index, kind);
            match all.iter().position(|(found, is_on_time, _)| Some(*found) == kind && *is_on_time) {
                Some(place) => right[all.remove(place).0 as usize] += 1,
                None => kind.iter().for_each(|kind| println!("{kind} {index}: missed")),
            }
            for (found, _, summary) in all {
                wrong[found as usize] += 1;
                println!("{} {index}: wrong {found}: {summary}", kind.map_or("nothing", AnyKind::as_str));
            }
        }
    }
    println!("\nThrough the daemon:\n\n| kind | incidents | precision | recall |\n|---|--:|--:|--:|");
    let percent = |part: u64, all: u64| 100.0 * to_f64(part) / to_f64(all.max(1));
    let scores = AnyKind::ALL.map(|kind| {
        let (right, wrong) = (right[kind as usize], wrong[kind as usize]);
        let (precision, recall) = (percent(right, right + wrong), percent(right, count));
        println!("| `{kind}` | {count} | {precision:.1}% | {recall:.1}% |");
        precision.min(recall)
    });
    assert!(scores.iter().all(|score| *score >= 95.0), "a kind is below 95%");
}
