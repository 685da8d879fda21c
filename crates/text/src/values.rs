//! The grammars of durations, sizes, booleans and lists, for configuration and command lines alike.

use std::time::Duration;

const U64_DIGITS: usize = 20;
const DURATION: &str = "expected a duration with a unit, like 250ms, 30s, 5min or 1h30m";
const SECOND_NS: u128 = 1_000_000_000;

/// The names of each unit, and its length. A month has 30.44 days, and a year 365.25. Calendar
/// libraries give those two no fixed length, and accept no fraction of a day.
const UNITS: [(&[&str], u128); 10] = [
    (&["ns", "nsec", "nanos"], 1),
    (&["us", "µs", "usec"], 1_000),
    (&["ms", "msec", "millis"], 1_000_000),
    (&["s", "sec", "secs", "second", "seconds"], SECOND_NS),
    (&["m", "min", "mins", "minute", "minutes"], 60 * SECOND_NS),
    (&["h", "hr", "hrs", "hour", "hours"], 3_600 * SECOND_NS),
    (&["d", "day", "days"], 86_400 * SECOND_NS),
    (&["w", "wk", "wks", "week", "weeks"], 604_800 * SECOND_NS),
    (&["month", "months"], 2_630_016 * SECOND_NS),
    (&["y", "yr", "yrs", "year", "years"], 31_557_600 * SECOND_NS),
];

/// Why a duration or size cannot be read. The caller names the value and where it came from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ValueError {
    /// A number in a duration has no unit.
    #[error("the unit is missing; {DURATION}")]
    DurationWithoutUnit,
    /// The unit `M` could mean minutes or months.
    #[error("the unit M is ambiguous; use min or months")]
    AmbiguousUnit,
    /// The duration is not a whole number of milliseconds.
    #[error("expected a whole number of milliseconds")]
    BelowMillisecond,
    /// The duration is malformed or too long.
    #[error("{DURATION}")]
    NotDuration,
    /// The size is malformed or too large, or is a fraction without a unit.
    #[error("expected a size, like 512MB, 512Mi, 1.5GiB or a whole number of bytes")]
    NotSize,
}

/// Parses `250ms`, `30 s`, `5min`, `1h30m` or `1.5h`, ignoring case. Only `0` needs no unit.
///
/// # Errors
/// The text is not a duration, or is not a whole number of milliseconds that fits a `u64`.
pub fn parse_duration(text: &str) -> Result<Duration, ValueError> {
    if text.trim() == "0" {
        return Ok(Duration::ZERO);
    }
    let terms = terms(text.trim());
    let unit_starts = |index: Option<usize>, letters: &[char]| {
        let term = index.and_then(|index| terms.get(index));
        term.is_some_and(|(_, unit)| unit.to_lowercase().starts_with(letters))
    };
    let mut total = Duration::ZERO;
    for (index, (number, unit)) in terms.iter().enumerate() {
        let is_minutes =
            unit_starts(index.checked_sub(1), &['d', 'h']) || unit_starts(Some(index + 1), &['s']);
        if *unit == "M" && !is_minutes {
            return Err(ValueError::AmbiguousUnit);
        }
        let term = parse_term(number, &unit.to_lowercase())?;
        total = total.checked_add(term).ok_or(ValueError::NotDuration)?;
    }
    if terms.is_empty() || u64::try_from(total.as_millis()).is_err() {
        return Err(ValueError::NotDuration);
    }
    if !total.subsec_nanos().is_multiple_of(1_000_000) {
        return Err(ValueError::BelowMillisecond);
    }
    Ok(total)
}

/// Splits `1h 30 min` into numbers and their units.
fn terms(mut text: &str) -> Vec<(&str, &str)> {
    let mut terms = Vec::new();
    while !text.is_empty() {
        let (number, rest) = text.split_at(text.find(char::is_alphabetic).unwrap_or(text.len()));
        let unit_end = rest.find(|c: char| !c.is_alphabetic());
        let (unit, rest) = rest.split_at(unit_end.unwrap_or(rest.len()));
        terms.push((number.trim(), unit));
        text = rest;
    }
    terms
}

fn parse_term(number: &str, unit: &str) -> Result<Duration, ValueError> {
    if unit.is_empty() || number.contains(char::is_whitespace) {
        return Err(ValueError::DurationWithoutUnit);
    }
    term_duration(number, unit).ok_or(ValueError::NotDuration)
}

/// `None` unless the term is a whole number of nanoseconds.
fn term_duration(number: &str, unit: &str) -> Option<Duration> {
    let (_, unit_ns) = UNITS.iter().find(|(names, _)| names.contains(&unit))?;
    let (whole, fraction) = number.split_once('.').unwrap_or((number, "0"));
    let digits = |text: &str| text.parse::<u64>().ok().filter(|_| !text.starts_with('+'));
    let scale = 10_u128.checked_pow(fraction.len().try_into().ok()?)?;
    let fraction = u128::from(digits(fraction)?) * unit_ns;
    let ns = u128::from(digits(whole)?) * unit_ns + fraction / scale;
    (fraction.is_multiple_of(scale) && ns <= Duration::MAX.as_nanos())
        .then(|| Duration::from_nanos_u128(ns))
}

/// Parses a size in bytes, ignoring case: `512MB` and `512M` are powers of 1000, `512Mi` and
/// `1.5GiB` are powers of 1024, and a whole number is bytes.
///
/// # Errors
/// The text is not a size, or the result does not fit a `u64`.
pub fn parse_size(text: &str) -> Result<u64, ValueError> {
    let (number, unit) = match terms(text.trim()).as_slice() {
        // The library would read "1 5MB" as 15MB.
        [(number, unit)] if !number.contains(char::is_whitespace) => (*number, *unit),
        _ => return Err(ValueError::NotSize),
    };
    // "0.4" is RabbitMQ's share of the memory; rounded to bytes it would silently become 0.
    let is_fraction_of_byte = number.contains('.') && matches!(unit, "" | "b" | "B");
    // The library overflows when it rounds away the digits that a `u64` cannot hold.
    let digits = number.bytes().filter(u8::is_ascii_digit);
    if is_fraction_of_byte || digits.skip_while(|digit| *digit == b'0').count() > U64_DIGITS {
        return Err(ValueError::NotSize);
    }
    parse_size::parse_size(format!("{number}{unit}")).map_err(|_error| ValueError::NotSize)
}

/// Parses `true`, `yes`, `on`, `1` and their opposites, ignoring case.
#[must_use]
pub fn parse_bool(text: &str) -> Option<bool> {
    match text.trim().to_ascii_lowercase().as_str() {
        "true" | "1" | "yes" | "on" => Some(true),
        "false" | "0" | "no" | "off" => Some(false),
        _ => None,
    }
}

/// The non-empty items of a comma-separated list, without the spaces around them.
pub fn split_list(text: &str) -> impl Iterator<Item = &str> {
    let items = text.split(',').map(str::trim);
    items.filter(|item| !item.is_empty())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn durations_are_read_as_people_write_them() {
        for (text, ms) in [
            ("0", 0),
            ("0s", 0),
            ("250ms", 250),
            ("250 ms", 250),
            ("30 s", 30_000),
            (" 30S\r", 30_000),
            ("1.5s", 1_500),
            ("5m", 300_000),
            ("5min", 300_000),
            ("5 Minutes", 300_000),
            ("1h30m", 5_400_000),
            ("1H30M", 5_400_000),
            ("1M30S", 90_000),
            ("1 h 30 min", 5_400_000),
            ("1d2h3m4s5ms", 93_784_005),
            ("1.5d", 129_600_000),
            ("0.25 weeks", 151_200_000),
            ("1.000500s 500us", 1_001),
            ("18446744073709551615ms", u64::MAX),
        ] {
            let expected = Duration::from_millis(ms);
            assert_eq!(parse_duration(text), Ok(expected), "{text}");
        }
    }

    #[test]
    fn every_name_of_a_unit_has_its_length() {
        for (names, ns) in [
            ("nanos nsec ns", 1),
            ("usec us µs", 1_000),
            ("millis msec ms", 1_000_000),
            ("seconds second secs sec s", 1_000_000_000),
            ("minutes minute mins min m", 60_000_000_000),
            ("hours hour hrs hr h", 3_600_000_000_000),
            ("days day d", 86_400_000_000_000),
            ("weeks week wks wk w", 604_800_000_000_000),
            ("months month", 2_630_016_000_000_000),
            ("years year yrs yr y", 31_557_600_000_000_000),
        ] {
            for name in names.split(' ') {
                let parsed = parse_duration(&format!("1000000 {name}"));
                assert_eq!(parsed, Ok(Duration::from_millis(ns)), "{name}");
            }
        }
    }

    #[test]
    fn unclear_durations_are_refused() {
        for (text, error) in [
            ("30", ValueError::DurationWithoutUnit),
            ("1h30", ValueError::DurationWithoutUnit),
            ("1 30m", ValueError::DurationWithoutUnit),
            ("5M", ValueError::AmbiguousUnit),
            ("1Y6M", ValueError::AmbiguousUnit),
            ("18446744073709551615s 1000ms", ValueError::NotDuration),
            ("500us", ValueError::BelowMillisecond),
            ("", ValueError::NotDuration),
            ("s", ValueError::NotDuration),
            ("-1s", ValueError::NotDuration),
            ("+1s", ValueError::NotDuration),
            ("1,5s", ValueError::NotDuration),
            ("1.s", ValueError::NotDuration),
            (".5s", ValueError::NotDuration),
            ("1.+5s", ValueError::NotDuration),
            ("1.2.3s", ValueError::NotDuration),
            ("1.0000000001s", ValueError::NotDuration),
            ("1ß", ValueError::NotDuration),
            ("99999999999999999s", ValueError::NotDuration),
            ("18446744073709551615d", ValueError::NotDuration),
        ] {
            assert_eq!(parse_duration(text), Err(error), "{text}");
        }
    }

    #[test]
    fn sizes_are_decimal_or_binary() {
        for (text, bytes) in [
            ("0B", 0),
            ("1048576", 1 << 20),
            ("512MB", 512_000_000),
            ("512 mb", 512_000_000),
            ("512M", 512_000_000),
            ("512Mi", 512 << 20),
            ("64\tMiB", 64 << 20),
            ("1.5GiB", 3 << 29),
            ("1024TiB", 1 << 50),
        ] {
            assert_eq!(parse_size(text), Ok(bytes), "{text}");
        }
        for text in [
            "",
            "MiB",
            "0.4",
            "1.5B",
            "1,5GiB",
            "-1",
            "40%",
            "1 5MB",
            "18446744073709551615.9KiB",
            "99999999999TiB",
        ] {
            assert_eq!(parse_size(text), Err(ValueError::NotSize), "{text}");
        }
    }

    #[test]
    fn booleans_ignore_case_and_lists_take_commas() {
        let booleans = ["TRUE", "On", "no", "maybe"].map(parse_bool);
        assert_eq!(booleans, [Some(true), Some(true), Some(false), None]);
        assert!(split_list(" a, b c,,").eq(["a", "b c"]));
    }

    const NEAR_LIMITS: &str = "((1844674407370955161[56]|1000|0|[0-9]{1,22})(\\.[0-9]{1,3})? ?\
                               (ns|ms|s|m|M|h|d|y|e|B|KiB|EB)? ?){1,3}";

    proptest! {
        #[test]
        fn no_text_panics_and_an_accepted_value_reads_back(
            text in prop_oneof![NEAR_LIMITS, ".{0,12}"],
        ) {
            if let Ok(bytes) = parse_size(&text) {
                prop_assert_eq!(parse_size(&format!("{bytes}B")), Ok(bytes));
            }
            if let Ok(duration) = parse_duration(&text) {
                let ms = duration.as_millis();
                prop_assert_eq!(parse_duration(&format!("{ms}ms")), Ok(duration));
            }
        }

        #[test]
        fn whole_numbers_are_exact_or_refused(
            a in any::<u64>(), b in any::<u64>(), shift in 0..64_u32,
        ) {
            let (a, b) = (a >> shift, b >> shift);
            let ms = a.checked_mul(1000).and_then(|ms| ms.checked_add(b));
            let duration = parse_duration(&format!("{a}s{b}ms"));
            prop_assert_eq!(duration.ok(), ms.map(Duration::from_millis));
            prop_assert_eq!(parse_size(&format!("{a} KiB")).ok(), a.checked_mul(1024));
        }
    }
}
