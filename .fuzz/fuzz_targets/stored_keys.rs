//! Reads any bytes as the stored keys in a list of hot keys. The names of their user keys and patterns must be safe to print.
//!
//! `cargo +nightly fuzz run --fuzz-dir .fuzz stored_keys .fuzz/corpus/stored_keys .fuzz/seeds/stored_keys`

#![no_main]

use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| {
    keyviz_fanout::fuzzing::stored_keys(bytes);
});
