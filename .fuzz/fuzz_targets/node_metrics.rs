//! Records any bytes as the metrics of nodes, or as the counters that their daemons pass on. The result must not depend on where
//! the text is cut.
//!
//! `cargo +nightly fuzz run --fuzz-dir .fuzz node_metrics .fuzz/corpus/node_metrics .fuzz/seeds/node_metrics`

#![no_main]

use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| {
    keyviz_fanout::fuzzing::node_metrics(bytes);
});
