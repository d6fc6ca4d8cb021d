//! Fuzzes the parsing of encrypted content and keys. The body is in `tests/fuzz/src/lib.rs`.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| wmall_fuzz::fuzz_encrypted_formats(bytes));
