//! Entry points for the fuzz targets whose decoders are private. Each takes any bytes, uses the result as the program does, and
//! panics if a rule is broken. It returns whether the input was accepted, so a test can tell that the seeds get that far.

#![cfg_attr(not(fuzzing), expect(unreachable_pub, reason = "the module is public only for the fuzz targets"))]

use std::collections::BTreeMap;

use serde::de::IgnoredAny;

use crate::{
    elastickv::{self, Load, Metrics, MetricsReader, Totals},
    incident::Incident,
    matrix::{MatrixQuery, Sum},
    node_metrics::{Commands, Counters, Growth, RequestColumns},
    patterns,
    signals::{Health, Reading, Selection, Tally, of_metrics},
    text,
};

const STEP_MS: i64 = 60_000;

/// All that a Raft port sends on one connection.
pub fn grpc_answer(bytes: &[u8]) -> bool {
    crate::raft::fuzzing::answer(bytes)
}

/// What another daemon tells of its history.
pub fn replicated_history(bytes: &[u8]) -> bool {
    crate::history::fuzzing::replicate(bytes, |table, step_ms| {
        let commands = Commands::new(table.clone(), step_ms);
        of_metrics(&Health::new(table.clone(), false), &commands, &Selection::of((None, None)));
    })
}

/// The command line and the certificate of a node, which `init` and `clients` read as root.
pub fn node_process(bytes: &[u8]) -> bool {
    crate::cli::read_process(bytes)
}

/// Answers with metrics, a minute apart, with a zero byte between them. They are recorded, and read again as signals.
pub fn node_metrics(bytes: &[u8]) -> bool {
    let (mut growth, mut requests, mut tally) = (Growth::default(), RequestColumns::default(), Tally::default());
    let (mut health, mut totals) = (Sum::new(STEP_MS, STEP_MS, 8 * STEP_MS), Totals::default());
    for (answer, at_ms) in bytes.split(|byte| *byte == 0).zip((1..=8).map(|nth| nth * STEP_MS)) {
        let Some(metrics) = metrics_in(answer) else { continue };
        let groups = metrics.health.as_ref().map(|health| health.groups.clone()).unwrap_or_default();
        let reading = metrics.node.clone().map(|node| Reading { node, is_up: Some(true), groups });
        let new = Totals::of(&metrics);
        totals = new.since(&totals).unwrap_or(new);
        growth.add(metrics, at_ms, STEP_MS, |share| {
            requests.add(share);
            tally.add(share, STEP_MS);
        });
        tally.finish(reading.as_slice(), at_ms, STEP_MS).iter().for_each(|(table, _)| health.add(table));
    }
    let commands = Commands::new(requests.finished(i64::MAX), STEP_MS);
    of_metrics(&Health::new(health.finish(), false), &commands, &Selection::of((None, None)));
    !commands.ends().is_empty()
}

/// From the text of a node, or from the JSON of the daemon on its host.
fn metrics_in(answer: &[u8]) -> Option<Metrics> {
    if answer.starts_with(b"{") {
        return serde_json::from_slice::<Counters>(answer).ok()?.try_into().ok();
    }
    let in_pieces = |length| {
        let mut reader = MetricsReader::default();
        answer.chunks(length).for_each(|piece| reader.push(piece));
        reader.finish()
    };
    let metrics = in_pieces(usize::MAX);
    assert_eq!(metrics, in_pieces(1 + answer.len() % 61), "the result depends on where the text is cut");
    Some(metrics)
}

/// The keys in a list of hot keys, one in each line. Clients choose most of their bytes. Their names must be safe to print.
pub fn stored_keys(bytes: &[u8]) -> bool {
    let mut owners = BTreeMap::<_, Load>::new();
    for (key, count) in bytes.split(|byte| *byte == b'\n').zip([900, 40, 40, 1].into_iter().cycle()) {
        let stored = elastickv::decode(key);
        owners.entry(stored.owner.clone()).or_default().add(&stored, count, count - 1);
    }
    let keys = elastickv::estimate(&owners.iter().map(|(owner, load)| (&owner[..], load)).collect(), 16, None).keys;
    let patterns = patterns::find(keys.iter().map(|one| (&one.key[..], one.requests)));
    let names = keys.iter().flat_map(|one| [elastickv::name(&one.key, Some(one.kind)), elastickv::shown(&one.key)]);
    for name in names.chain(patterns.iter().map(|pattern| elastickv::pattern_name(pattern))) {
        assert!(!name.contains(text::is_unsafe), "{name:?}");
        elastickv::parse_name(&name);
    }
    !keys.is_empty()
}

/// A saved incident. If it is accepted, each answer from it must be JSON.
pub fn incident_file(bytes: &[u8]) -> bool {
    let Ok(incident) = Incident::parse(bytes) else { return false };
    let (first, last) = incident.times().unwrap_or_default();
    let middle = first.midpoint(last);
    for times in [String::new(), format!("rows=2&from_unix_ms={middle}"), format!("rows=1&to_unix_ms={middle}")] {
        for rows in ["series=writes", "series=reads", "by=key", "by=pattern"] {
            let query = MatrixQuery::parse_by(&format!("{rows}&{times}")).ok();
            let answer = query.and_then(|(query, by)| incident.matrix(&query, by));
            assert!(answer.is_none_or(|json| serde_json::from_slice::<IgnoredAny>(&json).is_ok()), "{rows}&{times}");
        }
    }
    if let Some(signals) = &incident.signals {
        Selection::of((Some(middle), None)).apply(signals);
    }
    true
}

#[cfg(test)]
mod tests {
    use std::{fs, path::Path};

    use super::*;

    /// Inputs that once showed a fault are kept as seeds, too.
    fn check_seeds(target: &str, accepts: fn(&[u8]) -> bool) {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join(".fuzz/seeds").join(target);
        let seeds: Vec<_> = fs::read_dir(folder).unwrap().map(Result::unwrap).collect();
        assert!(!seeds.is_empty());
        for seed in seeds {
            let is_valid = !seed.file_name().to_string_lossy().starts_with("refused_");
            assert_eq!(accepts(&fs::read(seed.path()).unwrap()), is_valid, "{}", seed.path().display());
        }
    }

    #[test]
    fn seeds_are_accepted_unless_their_names_say_otherwise() {
        check_seeds("grpc_answer", grpc_answer);
        check_seeds("incident_file", incident_file);
        check_seeds("node_metrics", node_metrics);
        check_seeds("node_process", node_process);
        check_seeds("replicated_history", replicated_history);
        check_seeds("stored_keys", stored_keys);
    }
}
