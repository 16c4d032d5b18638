//! Twenty nodes fail in every possible way, clients disconnect early, and the configuration file changes all the time.
//! Each answer must still be correct and in time, and must explain what is missing.
//!
//! The long run has a new seed each time, and prints it. To repeat a run, set `CHAOS_SEED` to this number: nodes, clients and edits then make the
//! same random choices, but the timing can differ. `CHAOS_SECONDS` is the length of the long run.

#![expect(clippy::print_stdout, reason = "the output shows the seed and the statistics of a run")]

mod answer;
mod behaviour;
mod call_log;
mod checker;
mod clients;
mod cluster;
mod edits;
mod node;
mod question;
mod run;
mod settings;
mod traced;

use std::time::Duration;

use run::Run;

#[test]
fn answers_are_correct_while_nodes_fail_and_the_file_changes() {
    Run::start(seed().unwrap_or(1)).finish(Duration::from_secs(8));
}

#[test]
#[ignore = "takes minutes"]
fn answers_are_correct_for_two_minutes_and_every_reason_occurs() {
    let seconds = std::env::var("CHAOS_SECONDS").map_or(120, |seconds| seconds.parse().unwrap());
    let seen = Run::start(seed().unwrap_or_else(|| fastrand::u64(..))).finish(Duration::from_secs(seconds));
    seen.assert_complete();
}

fn seed() -> Option<u64> {
    std::env::var("CHAOS_SEED").ok().map(|seed| seed.parse().unwrap())
}
