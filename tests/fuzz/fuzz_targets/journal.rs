//! Fuzzes the recovery of a corrupt journal. The body is in `tests/fuzz/src/lib.rs`.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| wmall_fuzz::fuzz_journal_recovery(bytes));
