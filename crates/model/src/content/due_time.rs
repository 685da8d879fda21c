//! The time in a message's `due-header`.

use jiff::civil::{Time, date};
use jiff::fmt::temporal::Pieces;
use jiff::tz::{Offset, TimeZoneDatabase};
use tanda_wire::{amqp, firemq};
use time::{OffsetDateTime, format_description::well_known::Rfc3339};

use crate::{Content, Form, Millis};

/// As milliseconds, a smaller number would be before 1974, so it counts seconds.
const MS_MIN: f64 = 1e11;
/// The end of the year 9999, as in RFC 3339.
const SECONDS_MAX: u64 = 253_402_300_800;
const MS_MAX: f64 = SECONDS_MAX as f64 * 1e3;

/// The meaning of a header's value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DueTime {
    /// The value is empty or null.
    Absent,
    /// A time of the wall clock.
    At(Millis),
    /// The value is not ISO 8601, a timestamp, or Unix seconds or milliseconds.
    Invalid,
}

impl DueTime {
    /// Reads the header `name` of a message.
    #[must_use]
    pub fn of_header(content: Content<'_>, name: &str) -> Self {
        let Some(text) = content.header(name.as_bytes()) else {
            return Self::Absent;
        };
        // Some clients put milliseconds into a timestamp. As seconds they exceed the limit.
        let seconds = str::from_utf8(&text)
            .ok()
            .and_then(|it| it.parse::<u64>().ok());
        let timestamp = (seconds.filter(|it| *it <= SECONDS_MAX))
            .and_then(|it| Some(Millis(it * 1_000 + timestamp_fraction_ms(content, name)?)));
        timestamp.map_or_else(|| Self::parse(&text), Self::At)
    }

    /// Reads a header as [`crate::Content::header`] returns it. Fractions round up.
    #[must_use]
    pub fn parse(value: &[u8]) -> Self {
        match str::from_utf8(value.trim_ascii()) {
            Ok("" | "null") => Self::Absent,
            // Eight digits can be a date.
            Ok(text)
                if text.len() == 8
                    && let Some(day) = of_date(text) =>
            {
                Self::At(day)
            }
            Ok(text) => (of_number(text).or_else(|| of_date(text))).map_or(Self::Invalid, Self::At),
            Err(_) => Self::Invalid,
        }
    }
}

/// The text of a timestamp has its whole seconds. Returns the rest, or `None` for another type.
fn timestamp_fraction_ms(content: Content<'_>, name: &str) -> Option<u64> {
    match content.form() {
        Form::Fila => None,
        Form::Amqp | Form::Fire if name == "amqp.timestamp" => Some(0),
        Form::Amqp => {
            let properties = amqp::Properties::decode(content.properties()).ok()?;
            let value = properties.values().headers?.find(name.as_bytes()).ok()??;
            matches!(value, amqp::Value::Timestamp(_)).then_some(0)
        }
        Form::Fire => {
            let value = content.fire_message().headers.find(name)?;
            let (firemq::Value::Ext { data, .. }, Some(_)) = (&value, value.timestamp_s()) else {
                return None;
            };
            // MessagePack's two longer layouts start with 30 and 32 bits of nanoseconds.
            let first = u32::from_be_bytes(*data.first_chunk()?);
            let ns = match data.len() {
                8 => first >> 2,
                12 => first,
                _ => 0,
            };
            Some(ns.div_ceil(1_000_000).into())
        }
    }
}

#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "the cast saturates at 0"
)]
fn of_number(text: &str) -> Option<Millis> {
    let number: f64 = text.parse().ok()?;
    let ms = if number < MS_MIN {
        number * 1e3
    } else {
        number
    };
    (ms.is_finite() && ms <= MS_MAX).then(|| Millis(ms.ceil() as u64))
}

fn of_date(text: &str) -> Option<Millis> {
    // Only this parser takes all of RFC 3339, such as a fraction of any length.
    let ns = match OffsetDateTime::parse(text, &Rfc3339) {
        Ok(time) => time.unix_timestamp_nanos(),
        Err(_) => iso_8601_ns(text)?,
    };
    let ns = u128::try_from(ns).unwrap_or(0);
    ns.div_ceil(1_000_000).try_into().ok().map(Millis)
}

/// An offset overrides a zone in brackets, because the publisher may have other zone data.
fn iso_8601_ns(text: &str) -> Option<i128> {
    let pieces = Pieces::parse(text).ok()?;
    let local = pieces
        .date()
        .to_datetime(pieces.time().unwrap_or(Time::MIN));
    let offset = pieces.to_numeric_offset();
    if offset.is_none()
        && let Some(zone) = pieces
            .to_time_zone_with(&TimeZoneDatabase::bundled())
            .ok()?
    {
        return Some(zone.to_timestamp(local).ok()?.as_nanosecond());
    }
    // A `Timestamp` cannot hold 9999-12-31, which programs use for "never".
    let since_epoch = local.duration_since(date(1970, 1, 1).to_datetime(Time::MIN));
    Some((since_epoch - offset.unwrap_or(Offset::UTC).duration_since(Offset::UTC)).as_nanos())
}
