//! See `fuzz_peer_frame_decoding` in `chain/src/testing.rs`.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| wmall_chain::fuzz_peer_frame_decoding(bytes));
