//! Reads any bytes as a capture file, and as a conversation of a client with a node. Nothing may panic, and the result must not
//! depend on where the conversation is cut into segments.
//!
//! `cargo +nightly fuzz run --fuzz-dir .fuzz clients .fuzz/corpus/clients .fuzz/seeds/clients`

#![no_main]

#[path = "../../tests/it/clients_oracle.rs"]
mod oracle;

use std::hash::{DefaultHasher, Hasher};

use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| {
    if keyviz_fanout::clients_of_capture(bytes, Some("dynamodb://orders/c*")).is_err() {
        let mut seed = DefaultHasher::new();
        seed.write(bytes);
        oracle::compare(bytes, seed.finish());
    }
});
