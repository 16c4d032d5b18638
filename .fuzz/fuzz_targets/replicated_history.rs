//! Takes any bytes as the inventory, the notes and the columns of another daemon. The own history must stay readable, and keep
//! its column.
//!
//! `cargo +nightly fuzz run --fuzz-dir .fuzz replicated_history .fuzz/corpus/replicated_history .fuzz/seeds/replicated_history`

#![no_main]

use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| {
    keyviz_fanout::fuzzing::replicated_history(bytes);
});
