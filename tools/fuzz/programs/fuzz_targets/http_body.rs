//! See `tanda_fuzz::http_body`.

#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| tanda_fuzz::http_body::run(input));
