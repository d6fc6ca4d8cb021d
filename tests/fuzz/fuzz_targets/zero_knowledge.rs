//! Fuzzes the verification of zero-knowledge proofs. The body is in `tests/fuzz/src/lib.rs`.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| wmall_fuzz::fuzz_zero_knowledge_proofs(bytes));
