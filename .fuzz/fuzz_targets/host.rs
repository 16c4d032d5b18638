//! Sends any bytes as the head of a request, over a socket. The server must answer, and accept the request only if its
//! `Host` header names this host.
//!
//! `cargo +nightly fuzz run --fuzz-dir .fuzz host .fuzz/corpus/host .fuzz/seeds/host`

#![no_main]

#[path = "../../tests/it/host_oracle.rs"]
mod oracle;

use std::sync::LazyLock;

use libfuzzer_sys::fuzz_target;
use oracle::HostChecker;

static CHECKER: LazyLock<HostChecker> = LazyLock::new(HostChecker::open);

fuzz_target!(|head: &[u8]| CHECKER.compare(head));
