//! Cuts, repeats and reorders the segments of conversations. The fuzz target `clients` does the same for longer.

use keyviz_fanout::clients_of_capture;
use proptest::prelude::*;

use crate::{
    clients_oracle::compare,
    seeds::{near_seeds, seeds},
};

#[test]
fn every_seed_has_requests_however_it_is_cut_and_no_secret_is_shown() {
    for input in seeds("clients") {
        let as_capture = clients_of_capture(&input, None).ok();
        let results =
            as_capture.map_or_else(|| (1..12).map(|seed| compare(&input, seed << 32)).collect(), |one| vec![one]);
        for result in results {
            assert!(result["requests"].as_u64() > Some(0), "{}", input.escape_ascii());
            assert_eq!(result["unread"]["unrecognized_bytes"], 0, "{result}");
            assert!(!result.to_string().to_lowercase().contains("secret"), "{result}");
        }
    }
}

#[test]
fn cutting_a_stream_at_random_places_never_changes_the_result() {
    proptest!(|(input in near_seeds("clients"), seed: u64)| {
        compare(&input, seed);
        let _may_be_no_capture = clients_of_capture(&input, Some("dynamodb://orders/c*"));
    });
}
