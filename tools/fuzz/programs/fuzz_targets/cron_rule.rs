//! See `tanda_fuzz::cron_rule`.

#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| tanda_fuzz::cron_rule::run(input));
