//! See `tanda_fuzz::link_input`.

#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| tanda_fuzz::link_input::run(input));
