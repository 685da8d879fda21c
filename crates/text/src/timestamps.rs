//! Timestamp formatting.

use std::time::Duration;

use jiff::Timestamp;

use crate::durations;

/// The Gregorian calendar repeats after 400 years.
const MS_PER_400_YEARS: u64 = 146_097 * 86_400_000;

/// Formats Unix milliseconds as `2026-11-30T02:17:20.123Z`.
#[must_use]
pub fn rfc3339(ms: u64) -> String {
    // `jiff` ends with the year 9999, and a client can choose a later due time.
    let time = Timestamp::UNIX_EPOCH + Duration::from_millis(ms % MS_PER_400_YEARS);
    let text = format!("{time:.3}");
    let (year, rest) = text.split_at(4);
    let year = year.parse().unwrap_or(0) + ms / MS_PER_400_YEARS * 400;
    format!("{year}{rest}")
}

/// Formats Unix milliseconds as `2026-11-30 02:17:20.123 UTC`.
#[must_use]
pub fn utc(ms: u64) -> String {
    rfc3339(ms).replace(['T', 'Z'], " ") + "UTC"
}

/// Formats as "in 12.3 s (at ...)", or "now" if the time has passed.
#[must_use]
pub fn ahead(ms: u64, now_ms: u64) -> String {
    match ms.checked_sub(now_ms) {
        Some(left) if left > 0 => format!("in {} (at {})", durations::rough(left), utc(ms)),
        Some(_) | None => "now".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_shown_in_utc() {
        let cases = [
            (0, "1970-01-01 00:00:00.000 UTC"),
            (951_782_400_000, "2000-02-29 00:00:00.000 UTC"),
            (1_709_251_199_999, "2024-02-29 23:59:59.999 UTC"),
            (1_796_005_040_123, "2026-11-30 02:17:20.123 UTC"),
            (4_107_542_400_000, "2100-03-01 00:00:00.000 UTC"),
            (253_402_300_800_000, "10000-01-01 00:00:00.000 UTC"),
        ];
        for (ms, text) in cases {
            assert_eq!(utc(ms), text);
        }
    }

    #[test]
    fn past_times_are_shown_as_now() {
        assert_eq!(ahead(5, 5), "now");
        assert_eq!(ahead(5, 6), "now");
        assert_eq!(ahead(1_500, 0), "in 1.5 s (at 1970-01-01 00:00:01.500 UTC)");
    }
}
