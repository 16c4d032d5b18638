//! Reads any text as the query of a matrix request. The result must follow the documentation, and the query that nodes
//! get must mean the same.
//!
//! `cargo +nightly fuzz run --fuzz-dir .fuzz query .fuzz/corpus/query .fuzz/seeds/query`

#![no_main]

#[path = "../../tests/it/query_oracle.rs"]
mod oracle;

use std::{str, sync::LazyLock};

use libfuzzer_sys::fuzz_target;
use oracle::QueryChecker;

static CHECKER: LazyLock<QueryChecker> = LazyLock::new(QueryChecker::new);

fuzz_target!(|bytes: &[u8]| {
    if let Ok(query) = str::from_utf8(bytes) {
        oracle::compare(query);
        CHECKER.compare(query);
    }
});
