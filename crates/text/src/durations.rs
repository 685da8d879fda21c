//! Duration formatting.

/// Units in descending order, with their length in milliseconds.
const UNITS: [(&str, u64); 5] = [
    ("d", 86_400_000),
    ("h", 3_600_000),
    ("m", 60_000),
    ("s", 1_000),
    ("ms", 1),
];

/// The shortest text that [`crate::parse_duration`] reads as the same duration.
#[must_use]
pub fn exact(ms: u64) -> String {
    if ms == 0 {
        return "0s".to_owned();
    }
    let mut left_ms = ms;
    let mut text = String::new();
    for (unit, unit_ms) in UNITS {
        let number = left_ms / unit_ms;
        left_ms %= unit_ms;
        if number > 0 {
            text.push_str(&format!("{number}{unit}"));
        }
    }
    text
}

/// A human-readable duration with about three significant digits.
#[must_use]
pub fn rough(ms: u64) -> String {
    match ms {
        0..1_000 => format!("{ms} ms"),
        1_000..60_000 => format!("{}.{} s", ms / 1_000, ms % 1_000 / 100),
        60_000..3_600_000 => format!("{} min {} s", ms / 60_000, ms % 60_000 / 1_000),
        3_600_000..86_400_000 => {
            format!("{} h {} min", ms / 3_600_000, ms % 3_600_000 / 60_000)
        }
        _ => format!("{} d {} h", ms / 86_400_000, ms % 86_400_000 / 3_600_000),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exact_durations_round_trip() {
        let cases = [
            ("0s", 0),
            ("250ms", 250),
            ("30s", 30_000),
            ("5m", 300_000),
            ("1h30m", 5_400_000),
            ("1d2h3m4s5ms", 93_784_005),
        ];
        for (text, ms) in cases {
            assert_eq!(
                crate::parse_duration(text).unwrap().as_millis(),
                u128::from(ms)
            );
            assert_eq!(exact(ms), text);
        }
    }

    #[test]
    fn rough_durations_are_rounded() {
        let cases = [
            (7, "7 ms"),
            (12_345, "12.3 s"),
            (61_000, "1 min 1 s"),
            (5_400_000, "1 h 30 min"),
            (90_000_000, "1 d 1 h"),
        ];
        for (ms, text) in cases {
            assert_eq!(rough(ms), text);
        }
    }
}
