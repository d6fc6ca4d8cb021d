//! Fuzzes inclusion proofs and manifest blocks. The body is in `tests/fuzz/src/lib.rs`.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| wmall_fuzz::fuzz_proofs_and_manifest_blocks(bytes));
