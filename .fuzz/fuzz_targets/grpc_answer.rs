//! Reads any bytes as the answer of a Raft port: HTTP/2, gRPC and protobuf. Members must have an id and an address, and errors
//! must be safe to print.
//!
//! `cargo +nightly fuzz run --fuzz-dir .fuzz grpc_answer .fuzz/corpus/grpc_answer .fuzz/seeds/grpc_answer`

#![no_main]

use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| {
    keyviz_fanout::fuzzing::grpc_answer(bytes);
});
