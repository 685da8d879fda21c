//! RFC 3339 timestamps.

use std::time::Duration;

use jiff::Timestamp;
use tanda_model::Millis;

/// Caches the last formatted timestamp, which many events share under load.
#[derive(Debug, Default)]
pub(super) struct TimeText(Option<(Millis, String)>);

impl TimeText {
    pub(super) fn of(&mut self, at: Millis) -> &str {
        self.0.take_if(|(last, _)| *last != at);
        &self.0.get_or_insert_with(|| (at, rfc3339(at))).1
    }
}

/// Formats Unix milliseconds in UTC.
fn rfc3339(at: Millis) -> String {
    // `jiff` ends with the year 9999, and the calendar repeats every 400 years.
    const CYCLE_MS: u64 = 146_097 * 86_400_000;
    let time = Timestamp::UNIX_EPOCH + Duration::from_millis(at.0 % CYCLE_MS);
    let text = format!("{time:.3}");
    let (year, rest) = text.split_at(4);
    let year = year.parse::<u64>().unwrap_or_default() + at.0 / CYCLE_MS * 400;
    format!("{year}{rest}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timestamps_match_reference_values() {
        let mut time = TimeText::default();
        // Expected values from date(1).
        for (ms, text) in [
            (0, "1970-01-01T00:00:00.000Z"),
            (951_782_399_999, "2000-02-28T23:59:59.999Z"),
            (951_782_400_000, "2000-02-29T00:00:00.000Z"),
            (1_709_164_800_001, "2024-02-29T00:00:00.001Z"),
            (1_735_689_599_000, "2024-12-31T23:59:59.000Z"),
            (4_107_542_400_000, "2100-03-01T00:00:00.000Z"),
            (253_402_300_800_000, "10000-01-01T00:00:00.000Z"),
        ] {
            assert_eq!(time.of(Millis(ms)), text);
            assert_eq!(time.of(Millis(ms)), text);
        }
        assert!(rfc3339(Millis(u64::MAX)).ends_with('Z'));
    }
}
