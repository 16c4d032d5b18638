//! Checks any text as a session. It must be valid exactly if the documented rules allow it. The first character selects
//! the key that signs the rest of the text, so the inputs include valid signatures.
//!
//! `cargo +nightly fuzz run --fuzz-dir .fuzz session .fuzz/corpus/session .fuzz/seeds/session`

#![no_main]

#[path = "../../tests/it/session_oracle.rs"]
mod oracle;

use std::str;

use libfuzzer_sys::fuzz_target;
use oracle::{Cluster, session_of};

fuzz_target!(|bytes: &[u8]| {
    if let Ok(input) = str::from_utf8(bytes) {
        Cluster::TEST.compare(&session_of(input));
    }
});
