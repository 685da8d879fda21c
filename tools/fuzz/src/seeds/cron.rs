//! Seeds for `cron_rule`.

use super::{Seed, seed};

/// A zone, and a time on a day when its clocks change.
const STARTS: [&[u8]; 5] = [
    b"\x00\x00\x00",
    b"\x01\x3d\x00",
    b"\x02\x41\xa0",
    b"\x03\xad\xe0",
    b"\x04\xd0\x60",
];
const PATTERNS: [(&str, &str); 5] = [
    ("fixed", "30 2 * * *"),
    ("steps", "*/20 1-3 * * sun"),
    ("name", "@daily"),
    ("last", "0,30 1,2 L mar,oct 0L"),
    ("nth", "0 9 15W * 1#2"),
];

pub(super) fn all() -> Vec<Seed> {
    let mut all = Vec::new();
    for (zone, start) in STARTS.into_iter().enumerate() {
        for (name, pattern) in PATTERNS {
            let input = [start, pattern.as_bytes()].concat();
            all.push(seed("cron_rule", &format!("{name}-{zone}"), input));
        }
    }
    all
}
