//! Decodes any bytes as a matrix. The decoder must accept the same bytes as a second, simple decoder, with the same
//! result. If we encode this result and decode it again, it must not change.
//!
//! `cargo +nightly fuzz run --fuzz-dir .fuzz decode .fuzz/corpus/decode .fuzz/seeds/decode`

#![no_main]

#[path = "../../tests/it/codec_oracle.rs"]
mod oracle;

use keyviz_fanout::matrix::{Series, decode, encode};
use libfuzzer_sys::fuzz_target;

fuzz_target!(|body: &[u8]| {
    // Skip inputs with `fanout.expected`. Our decoder may ignore its value, and the simple one refuses it if it is not
    // UTF-8.
    if body.windows(8).any(|word| word == b"expected") {
        return;
    }
    oracle::compare(body, Series::Writes);
    if let Ok(matrix) = decode(body, Series::Writes) {
        assert_eq!(decode(&encode(&matrix), Series::Writes), Ok(matrix));
    }
});
