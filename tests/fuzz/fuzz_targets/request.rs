//! Fuzzes the decoder of every kind of request. The body is in `tests/fuzz/src/lib.rs`.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| wmall_fuzz::fuzz_request_decoders(bytes));
