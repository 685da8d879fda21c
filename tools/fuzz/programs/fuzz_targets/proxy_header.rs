//! See `tanda_fuzz::proxy_header`.

#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| tanda_fuzz::proxy_header::run(input));
