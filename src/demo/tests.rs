use std::{collections::HashSet, sync::Arc, time::Duration};

use proptest::prelude::*;

use super::{
    HISTORY, KEEP, Outages, STEP,
    chance::{events, random},
    node::Node,
    traffic::{GROUPS, Traffic},
};
use crate::{
    config::{Dedupe, Step},
    findings::{self, Finding, Input, Kind},
    matrix::{Matrix, Series},
    merge::{Options, merge},
    questions::MatrixQuery,
};

/// Half an hour with both kinds of incidents. The second one begins after 17 minutes.
const END: i64 = 1_800_000;

fn everything(series: Series, from: Option<i64>) -> MatrixQuery {
    MatrixQuery { series, rows: usize::MAX, from_unix_ms: from, ..MatrixQuery::default() }
}

fn traffic(seed: u64, nodes: usize, outages: Option<Outages>) -> Arc<Traffic> {
    Arc::new(Traffic::new(seed, nodes, outages))
}

fn node(index: usize, traffic: &Arc<Traffic>) -> Node {
    Node::new(index, traffic, 0)
}

/// The whole matrix of `node` at the time `now`.
fn matrix(traffic: &Arc<Traffic>, index: usize, now: i64) -> Matrix {
    node(index, traffic).matrix(&everything(Series::Writes, None), now)
}

#[test]
fn only_the_same_seed_gives_the_same_counts() {
    let run = |seed| matrix(&traffic(seed, 3, Some(Outages::default())), 1, 100_000);
    assert_eq!(run(7), run(7));
    assert_ne!(run(7), run(8));
}

#[test]
fn counts_do_not_depend_on_earlier_requests() {
    let traffic = traffic(1, 3, Some(Outages::default()));
    let node = node(1, &traffic);
    let everything = everything(Series::Writes, None);
    for now in (0..130_000).step_by(7_300) {
        node.matrix(&everything, now);
    }
    assert_eq!(node.matrix(&everything, 130_000), matrix(&traffic, 1, 130_000));
}

#[test]
fn key_ranges_are_sorted_and_cover_all_keys() {
    let buckets = &traffic(1, 3, None).ranges;
    assert!((200..=300).contains(&buckets.len()), "{}", buckets.len());
    assert_eq!((&buckets[0].meta.start, &buckets[buckets.len() - 1].meta.end), (&None, &None));
    for pair in buckets.windows(2) {
        assert_eq!(pair[0].meta.end, pair[1].meta.start);
        assert!(pair[0].meta.start_bytes() < pair[1].meta.start_bytes(), "{}", pair[1].meta.bucket_id);
    }
    let ids: HashSet<_> = buckets.iter().map(|bucket| &bucket.meta.bucket_id).collect();
    assert_eq!(ids.len(), buckets.len());
}

#[test]
fn no_two_nodes_share_a_timestamp_and_every_gap_is_a_step() {
    let traffic = traffic(3, 5, None);
    let mut seen = HashSet::new();
    for node in 0..5 {
        let columns = matrix(&traffic, node, 60_000).column_unix_ms;
        assert!(columns.len() >= 329, "{}", columns.len());
        assert!(columns.windows(2).all(|pair| pair[1] - pair[0] == STEP));
        assert!(columns.into_iter().all(|column| seen.insert(column)));
    }
}

#[test]
fn a_node_has_no_windows_for_its_outages() {
    let columns = matrix(&traffic(1, 2, Some(Outages::default())), 1, 600_000).column_unix_ms;
    for outage in [120_000..140_000, 420_000..440_000] {
        let before = columns.iter().copied().filter(|end| *end < outage.end).max().unwrap();
        let after = columns.iter().copied().filter(|end| *end > before).min().unwrap();
        assert!((outage.start - STEP..outage.start).contains(&before), "{before}");
        assert!((outage.end + STEP..outage.end + 2 * STEP).contains(&after), "{after}");
    }
}

#[test]
fn leaders_count_most_writes_and_followers_the_rest() {
    let traffic = traffic(1, 3, None);
    let (leader, _) = traffic.leader(0, -1000);
    let of_first_group = |node: usize| -> u64 {
        let window = traffic.window(node, traffic.ends(node, 0).last().unwrap());
        let rows = (0..traffic.ranges.len()).filter(|row| traffic.ranges[*row].group == 0);
        rows.map(|row| window.counts[row][1]).sum()
    };
    let percent = 100 * of_first_group(leader) / (0..3).map(of_first_group).sum::<u64>();
    assert!((75..97).contains(&percent), "{percent}");
}

#[test]
fn a_node_keeps_at_most_an_hour() {
    let traffic = traffic(1, 1, None);
    for now in [KEEP, KEEP + 30_000, 10 * KEEP] {
        let columns = matrix(&traffic, 0, now).column_unix_ms;
        assert_eq!(columns.len(), usize::try_from(KEEP / STEP).unwrap());
        assert!(now - columns[columns.len() - 1] < STEP);
    }
}

#[test]
fn random_counts_have_the_requested_mean() {
    for mean in [0.1, 0.7, 3.0, 500.0] {
        let drawn: u64 = (0..20_000).map(|index| events(mean, &mut random(index))).sum();
        let drawn = f64::from(u32::try_from(drawn).unwrap()) / 20_000.0;
        assert!((drawn / mean - 1.0).abs() < 0.05, "{drawn} for {mean}");
    }
}

/// What is wrong with the traffic from `from` to `now`, as far as ranges and leaders can tell.
fn findings(traffic: &Arc<Traffic>, series: Series, from: Option<i64>, now: i64) -> Vec<Finding> {
    let matrix = |index| node(index, traffic).matrix(&everything(series, from), now);
    let matrices: Vec<Matrix> = (0..3).map(matrix).collect();
    let options = Options {
        step: Step::Auto,
        dedupe: Dedupe::Window,
        from_unix_ms: None,
        to_unix_ms: None,
        rows: usize::MAX,
        max_cells: u64::MAX,
    };
    let merged = merge(series, &matrices.iter().collect::<Vec<_>>(), &options);
    let leader = |group| (group as u64 + 1, format!("n{}", traffic.leader(group, now).0 + 1));
    let cluster = findings::Cluster::with_leaders(3, (0..GROUPS).map(leader));
    findings::find(&Input { series: vec![(&merged).into()], cluster, ..Input::default() })
}

#[test]
fn nothing_but_the_incidents_is_unusual() {
    for seed in [1, 2] {
        let traffic = traffic(seed, 3, Some(Outages::default()));
        for series in [Series::Reads, Series::Writes] {
            let found = findings(&traffic, series, None, END);
            let places: Vec<_> = (found.iter())
                .map(|finding| (finding.kind, &finding.start[..], finding.until_unix_ms.is_none()))
                .collect();
            let expected = [(Kind::HotRange, &b"vote:25000"[..], true), (Kind::HotRange, b"session:a800", false)];
            assert_eq!(places, expected, "seed {seed}: {found:#?}");
        }
        // The start of the first incident is not known any more.
        assert_eq!(findings(&traffic, Series::Writes, Some(300_000), 1_000_000), [], "seed {seed}");
    }
}

#[test]
fn one_key_is_hot_and_later_many_keys_of_a_range() {
    let traffic = traffic(1, 3, None);
    // How many percent of a route's writes its hottest key has.
    let first = |route: &str, now: i64| {
        let (keys, _) = node(0, &traffic).hot_keys(&route.parse().unwrap(), now).unwrap();
        100 * keys[0].count / keys.iter().map(|key| key.count).sum::<u64>()
    };
    assert!(first("route:25:rawkv", 0) > 90);
    assert!(first("route:25:rawkv", END) < 20);
    assert!(first("route:32:rawkv", END) < 5);
}

fn outages() -> impl Strategy<Value = Option<Outages>> {
    let outage = (0_u64..100, 2_u64..200, 0_u64..100).prop_map(|(first, every, length)| Outages {
        first: Duration::from_secs(first),
        every: Duration::from_secs(every),
        length: Duration::from_secs(1 + length * (every - 2) / 100),
    });
    prop::option::of(outage)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(40))]

    #[test]
    fn a_leader_is_up_and_each_new_leader_has_a_higher_term(nodes in 1_usize..6, outages in outages()) {
        let traffic = Traffic::new(1, nodes, outages);
        for group in 0..GROUPS {
            let mut before = traffic.leader(group, -HISTORY);
            for at in (-HISTORY..1_800_000).step_by(499) {
                let now = traffic.leader(group, at);
                prop_assert!(traffic.is_up(now.0, at), "{now:?} leads group {group} at {at}");
                prop_assert!(now.1 > before.1 || now == before, "{before:?}, then {now:?} at {at}");
                before = now;
            }
        }
    }
}

#[test]
fn with_one_range_the_samples_of_the_leader_stand_for_its_writes_and_one_key_is_hot() {
    let traffic = Arc::new(Traffic::new(1, 3, None).with_one_range());
    let redis = "route:1:redis".parse().unwrap();
    assert!(node(0, &traffic).hot_keys(&redis, 0).is_none(), "a follower");
    for (now, is_hot) in [(-300_000, false), (0, true)] {
        let (keys, _) = node(1, &traffic).hot_keys(&redis, now).unwrap();
        let (sampled, rows) = (keys.iter().map(|key| key.count).sum::<u64>(), matrix(&traffic, 1, now).rows);
        let written = *rows[1].values.last().unwrap();
        assert!(sampled.abs_diff(written) < written / 8, "{sampled} of {written}");
        assert_eq!(keys[0].key.ends_with(b"limit:48213") && keys[0].count > sampled / 3, is_hot);
    }
}
