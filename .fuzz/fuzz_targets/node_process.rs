//! Reads any bytes as the command line and the certificate of a node, as `init` does. What it shows of the flags must be safe
//! to print.
//!
//! `cargo +nightly fuzz run --fuzz-dir .fuzz node_process .fuzz/corpus/node_process .fuzz/seeds/node_process`

#![no_main]

use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| {
    keyviz_fanout::fuzzing::node_process(bytes);
});
