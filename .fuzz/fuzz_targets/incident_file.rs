//! Opens any bytes as a saved incident. If the file is accepted, each answer from it must be JSON.
//!
//! `cargo +nightly fuzz run --fuzz-dir .fuzz incident_file .fuzz/corpus/incident_file .fuzz/seeds/incident_file`

#![no_main]

use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| {
    keyviz_fanout::fuzzing::incident_file(bytes);
});
