//! Loads any bytes as a configuration file. Either each mistake is reported with its place and a reason, or the
//! configuration follows all rules and can be printed and loaded again.
//!
//! `cargo +nightly fuzz run --fuzz-dir .fuzz config .fuzz/corpus/config tests/fixtures/config`

#![no_main]

#[path = "../../tests/it/config_oracle.rs"]
mod oracle;

use std::{env, path::PathBuf, process, sync::LazyLock};

use libfuzzer_sys::fuzz_target;

static FILE: LazyLock<PathBuf> =
    LazyLock::new(|| env::temp_dir().join(format!("keyviz-fanout-fuzz-{}.toml", process::id())));

fuzz_target!(|bytes: &[u8]| oracle::compare_bytes(bytes, &FILE));
