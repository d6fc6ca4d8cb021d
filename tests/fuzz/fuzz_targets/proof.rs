//! Fuzzes inclusion proofs and manifest blocks. The body is in `tests/fuzz/src/lib.rs`.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| wmall_fuzz::proofs_and_blocks(bytes));
