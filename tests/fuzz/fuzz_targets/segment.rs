//! Fuzzes the scan of a data disk's segment. The body is in `tests/fuzz/src/lib.rs`.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| wmall_fuzz::fuzz_segment_scan(bytes));
