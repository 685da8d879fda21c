//! The text forms of times, durations and decimal numbers.

use core::fmt;

use num_bigint::{BigInt, Sign};
use tanda_base::Millis;
use time::format_description::well_known::Rfc3339;
use time::{OffsetDateTime, UtcOffset};

/// The time that is not set.
pub const UNSET_TIME: &str = "0001-01-01T00:00:00Z";
/// The maximum digits of a decimal number. Converting one takes quadratic time.
pub const DIGITS_MAX: usize = 10_000;

/// The units of a duration, in nanoseconds.
const UNITS: [(&str, u128); 8] = [
    ("ns", 1),
    ("us", 1_000),
    ("\u{b5}s", 1_000),
    ("\u{3bc}s", 1_000),
    ("ms", 1_000_000),
    ("s", SECOND),
    ("m", 60 * SECOND),
    ("h", 3_600 * SECOND),
];
const SECOND: u128 = 1_000_000_000;

/// The beginning of a client's text, quoted for an error message.
#[must_use]
pub fn excerpt(text: &str) -> String {
    format!("{:?}", text.chars().take(64).collect::<String>())
}

/// Formats Unix nanoseconds, clamped to the years 1 to 9999.
#[must_use]
pub fn format_nanos(nanos: i128) -> String {
    let nanos = nanos.clamp(-62_135_596_800_000_000_000, 253_402_300_799_999_999_999);
    let time = OffsetDateTime::from_unix_timestamp_nanos(nanos).ok();
    let text = time.and_then(|it| it.format(&Rfc3339).ok());
    text.unwrap_or_else(|| UNSET_TIME.to_owned())
}

/// Formats a time of the broker; zero is the time that is not set.
#[must_use]
pub fn format_time(at: Millis) -> String {
    match at.0 {
        0 => UNSET_TIME.to_owned(),
        millis => format_nanos(i128::from(millis) * 1_000_000),
    }
}

/// Converts an RFC 3339 time to UTC.
#[must_use]
pub fn normalize_time(text: &str) -> Option<String> {
    let time = OffsetDateTime::parse(text, &Rfc3339).ok()?;
    time.checked_to_offset(UtcOffset::UTC)?
        .format(&Rfc3339)
        .ok()
}

/// Parses a duration such as `-1h30.5s` into nanoseconds.
#[must_use]
pub fn parse_duration(text: &str) -> Option<i64> {
    let (is_negative, mut rest) = split_sign(text);
    if rest == "0" {
        return Some(0);
    }
    let is_number = |it: char| it.is_ascii_digit() || it == '.';
    let mut total = 0_u128;
    loop {
        let (number, after) = rest.split_at(rest.find(|it| !is_number(it))?);
        let (unit, after) = after.split_at(after.find(is_number).unwrap_or(after.len()));
        let (_, unit) = UNITS.iter().find(|it| it.0 == unit)?;
        let (whole, fraction) = split_point(number)?;
        let fraction = fraction.get(..18).unwrap_or(fraction);
        let digits: u128 = format!("{whole}{fraction}").parse().ok()?;
        let scale = 10_u128.pow(u32::try_from(fraction.len()).ok()?);
        total = total.checked_add(digits.checked_mul(*unit)? / scale)?;
        if after.is_empty() {
            let total = i128::try_from(total).ok()?;
            return i64::try_from(if is_negative { -total } else { total }).ok();
        }
        rest = after;
    }
}

/// Formats nanoseconds as `2h45m0s`, `1.5s` or `250ms`.
#[must_use]
pub fn format_duration(nanos: i64) -> String {
    let (sign, size) = (if nanos < 0 { "-" } else { "" }, nanos.unsigned_abs());
    let in_unit = |size: u64, digits: u32| {
        let (unit, width) = (10_u64.pow(digits), digits as usize);
        let text = format!("{}.{:0width$}", size / unit, size % unit);
        text.trim_end_matches('0').trim_end_matches('.').to_owned()
    };
    let (minutes, seconds) = (size / 60_000_000_000, in_unit(size % 60_000_000_000, 9));
    match (size, minutes) {
        (1..1_000, _) => format!("{sign}{size}ns"),
        (1_000..1_000_000, _) => format!("{sign}{}\u{b5}s", in_unit(size, 3)),
        (1_000_000..1_000_000_000, _) => format!("{sign}{}ms", in_unit(size, 6)),
        (_, 0) => format!("{sign}{seconds}s"),
        (_, 1..60) => format!("{sign}{minutes}m{seconds}s"),
        _ => format!("{sign}{}h{}m{seconds}s", minutes / 60, minutes % 60),
    }
}

/// A decimal number that keeps its trailing zeros.
#[derive(Clone, Debug)]
pub struct Decimal {
    digits: BigInt,
    /// How many of the digits follow the point.
    scale: usize,
}

impl Decimal {
    /// Parses an optional sign and at most [`DIGITS_MAX`] digits, with a point if `has_point`
    /// allows one.
    #[must_use]
    pub fn parse(text: &str, has_point: bool) -> Option<Self> {
        let (is_negative, rest) = split_sign(text);
        let (whole, fraction) = split_point(rest).filter(|_| has_point || !rest.contains('.'))?;
        let digits = format!("{whole}{fraction}");
        // The zero before the point is not counted, because formatting adds it.
        let count = whole.trim_start_matches('0').len() + fraction.len();
        let digits: BigInt = (count <= DIGITS_MAX).then(|| digits.parse().ok())??;
        Some(Self {
            digits: if is_negative { -digits } else { digits },
            scale: fraction.len(),
        })
    }

    /// The sum, or with `negate` the difference, with the larger scale.
    pub fn add(&self, other: &Self, negate: bool) -> Self {
        let scale = self.scale.max(other.scale);
        let scaled = |it: &Self| {
            let shift = u32::try_from(scale - it.scale).unwrap_or(0);
            &it.digits * BigInt::from(10).pow(shift)
        };
        let digits = match negate {
            true => scaled(self) - scaled(other),
            false => scaled(self) + scaled(other),
        };
        Self { digits, scale }
    }

    pub(super) fn signum(&self) -> i64 {
        match self.digits.sign() {
            Sign::Minus => -1,
            Sign::NoSign => 0,
            Sign::Plus => 1,
        }
    }
}

impl fmt::Display for Decimal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let digits = format!("{:01$}", self.digits.magnitude(), self.scale + 1);
        let (whole, fraction) = digits.split_at(digits.len() - self.scale);
        let sign = if self.signum() < 0 { "-" } else { "" };
        let point = if fraction.is_empty() { "" } else { "." };
        write!(f, "{sign}{whole}{point}{fraction}")
    }
}

/// Whether the text is negative, and the text without its sign.
fn split_sign(text: &str) -> (bool, &str) {
    let rest = text.strip_prefix(['+', '-']).unwrap_or(text);
    (text.starts_with('-'), rest)
}

/// The digits before and after an optional point. There must be at least one.
fn split_point(text: &str) -> Option<(&str, &str)> {
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    let mut digits = whole.bytes().chain(fraction.bytes()).peekable();
    (digits.peek().is_some() && digits.all(|it| it.is_ascii_digit())).then_some((whole, fraction))
}
