//! Fuzzes the loading and execution of contracts. The body is in `tests/fuzz/src/lib.rs`.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| wmall_fuzz::fuzz_contract_execution(bytes));
