//! See `tanda_fuzz::member_packets`.

#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| tanda_fuzz::member_packets::run(input));
