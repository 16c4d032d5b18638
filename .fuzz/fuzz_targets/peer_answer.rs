//! Sends any bytes as a peer's answer, over a socket. Only a complete answer with status 200 is a success, and its body
//! must arrive unchanged. Errors must not contain the session.
//!
//! `cargo +nightly fuzz run --fuzz-dir .fuzz peer_answer .fuzz/corpus/peer_answer .fuzz/seeds/peer_answer`

#![no_main]

#[path = "../../tests/it/peer_answer_oracle.rs"]
mod oracle;

use std::sync::LazyLock;

use libfuzzer_sys::fuzz_target;
use oracle::AnswerChecker;

static CHECKER: LazyLock<AnswerChecker> = LazyLock::new(AnswerChecker::new);

fuzz_target!(|answer: &[u8]| CHECKER.compare(answer));
