//! Measures how often findings are right, with labelled traffic. Each kind has its own numbers.

mod applications;
mod counted;
mod incidents;
mod nodes;
mod random;
mod real_cluster;
mod scenario;
mod score;
mod traffic;

use std::env;

use real_cluster::RealCluster;
use scenario::Scenario;
use score::Table;

/// `make findings-score` runs the other test, with many more scenarios.
#[test]
fn findings_are_right() {
    for table in [Table::new::<Scenario>(7, 6), Table::new::<RealCluster>(4, 2)] {
        for (kind, score) in table.scores() {
            let is_good = score.recall() >= 0.95 && score.precision() >= 0.95;
            assert!(is_good, "{kind}: {score:?}\n{}", table.mistakes.join("\n"));
        }
        assert!(table.false_warnings <= 1, "{}", table.mistakes.join("\n"));
    }
}

/// `SEED` chooses the traffic, and `COUNT` how many scenarios there are for each kind.
#[test]
#[ignore = "takes some minutes; `make findings-score` runs it"]
fn print_score() {
    let number = |name: &str, default| env::var(name).map_or(default, |text| text.parse().unwrap());
    let (seed, count) = (number("SEED", 1), number("COUNT", 20));
    let tables = [
        ("One request is one count", Table::new::<Scenario>(seed, count)),
        ("Counts as in a real cluster", Table::new::<RealCluster>(seed, count)),
    ];
    for (title, table) in tables {
        println!("\n{}\n\n{title}:\n\n{table}", table.mistakes.join("\n"));
    }
}
