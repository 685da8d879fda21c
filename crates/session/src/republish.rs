//! Makes a delivered message safe to publish again with its headers, as retry libraries do.
//!
//! A delivery negates `x-delay`, as RabbitMQ's delayed message plugin does, so the copy is not
//! delayed again. It also adds [`MARKER`] beside `x-idempotency-key`, so the copy is not taken for
//! a duplicate of the original. The marker is a digest of the key: a client that copies the headers
//! and sets a new key gets deduplication for the new key.

use std::borrow::Cow;

use tanda_model::idempotency_hash;
use tanda_wire::amqp::{self, Edit, ShortStr, Table, TableWriter};
use tanda_wire::cursor::DecodeError;
use tanda_wire::firemq::writer::MapWriter;
use tanda_wire::firemq::{self, RawMap};

use crate::header_keys::{amqp_key, fire_key};

const DELAY: &str = "x-delay";
const KEY: &str = "x-idempotency-key";
const MARKER: &str = "x-idempotency-delivered";

/// The headers of a message that matter when it is published again. Of a repeated header the last
/// usable value counts, as it does for a publish.
#[derive(Clone, Debug, Default)]
pub(crate) struct Republish<'a> {
    delay_ms: u64,
    key: Cow<'a, str>,
    marker: Cow<'a, str>,
}

impl<'a> Republish<'a> {
    pub(crate) fn of_amqp(headers: Table<'a>) -> Self {
        let mut found = Self::default();
        for entry in headers.iter().map_while(Result::ok) {
            found.note_amqp(entry.key.as_bytes(), &entry.value);
        }
        found
    }

    pub(crate) fn of_fire(headers: RawMap<'a>) -> Self {
        let mut found = Self::default();
        for (name, value) in headers {
            if let firemq::Value::Str(name) = name {
                found.note_fire(name, &value);
            }
        }
        found
    }

    /// Records one header of an AMQP message.
    pub(crate) fn note_amqp(&mut self, name: &[u8], value: &amqp::Value<'a>) {
        if name == DELAY.as_bytes() {
            self.delay_ms = amqp_delay_ms(value).unwrap_or(self.delay_ms);
        } else {
            self.note_text(name, || amqp_key(value));
        }
    }

    /// Records one header of a FireMQ message.
    pub(crate) fn note_fire(&mut self, name: &str, value: &firemq::Value<'a>) {
        if name == DELAY {
            self.delay_ms = fire_delay_ms(value).unwrap_or(self.delay_ms);
        } else {
            self.note_text(name.as_bytes(), || fire_key(value));
        }
    }

    fn note_text(&mut self, name: &[u8], text: impl FnOnce() -> Option<Cow<'a, str>>) {
        let field = if name == KEY.as_bytes() {
            &mut self.key
        } else if name == MARKER.as_bytes() {
            &mut self.marker
        } else {
            return;
        };
        if let Some(text) = text() {
            *field = text;
        }
    }

    /// Whether the idempotency key was copied from a delivery, and so does not deduplicate.
    pub(crate) fn is_copy(&self) -> bool {
        !self.marker.is_empty() && self.marker == self.digest()
    }

    /// The key by which a published message is deduplicated.
    pub(crate) fn into_idempotency_key(self) -> Option<Cow<'a, str>> {
        (!self.key.is_empty() && !self.is_copy()).then_some(self.key)
    }

    /// Whether a delivery may have to change the headers.
    pub(crate) fn changes_headers(&self) -> bool {
        self.delay_ms > 0 || !self.key.is_empty()
    }

    /// Appends the headers of a delivery over AMQP, without the one named `omitted`.
    ///
    /// # Errors
    /// The headers cannot be read.
    pub(crate) fn write_amqp(
        &self,
        writer: &mut TableWriter<'_>,
        headers: Table<'_>,
        omitted: Option<&'static str>,
    ) -> Result<(), DecodeError> {
        writer.copy_edited(headers, |entry| {
            let mut replaced = self.replaced().chain(omitted);
            match replaced.any(|it| it.as_bytes() == entry.key.as_bytes()) {
                true => Edit::Remove,
                false => Edit::Keep,
            }
        })?;
        if let Some(delay) = self.negated_delay() {
            let value = i32::try_from(delay).map_or(amqp::Value::I64(delay), amqp::Value::I32);
            writer.value(ShortStr::clip(DELAY), &value);
        }
        if !self.key.is_empty() {
            writer.value(ShortStr::clip(MARKER), &amqp::Value::text(&self.digest()));
        }
        Ok(())
    }

    /// Appends the headers of a delivery over FireMQ.
    pub(crate) fn write_fire(&self, out: &mut Vec<u8>, headers: RawMap<'_>) {
        let mut writer = MapWriter::begin(out);
        for (name, value) in headers {
            if !self.replaced().any(|it| name == firemq::Value::Str(it)) {
                value.encode(writer.any_key(&name));
            }
        }
        if let Some(delay) = self.negated_delay() {
            writer.entry(DELAY, &firemq::Value::Int(delay));
        }
        if !self.key.is_empty() {
            writer.entry(MARKER, &firemq::Value::Str(&self.digest()));
        }
        writer.finish();
    }

    fn replaced(&self) -> impl Iterator<Item = &'static str> {
        let delay = (self.delay_ms > 0).then_some(DELAY);
        delay
            .into_iter()
            .chain((!self.key.is_empty()).then_some(MARKER))
    }

    fn negated_delay(&self) -> Option<i64> {
        (self.delay_ms > 0).then(|| 0_i64.saturating_sub_unsigned(self.delay_ms))
    }

    fn digest(&self) -> String {
        // `format!` would take longer than the hash.
        let bytes = idempotency_hash(self.key.as_bytes()).to_be_bytes();
        let digits = bytes.iter().take(8).flat_map(|it| [it >> 4, it & 15]);
        digits
            .map(|it| char::from_digit(it.into(), 16).unwrap_or('0'))
            .collect()
    }
}

/// The value of an AMQP `x-delay` header. Like the plugin, this accepts floats and decimal text.
pub(crate) fn amqp_delay_ms(value: &amqp::Value<'_>) -> Option<u64> {
    if let amqp::Value::F32(ms) = value {
        truncated(f64::from(*ms))
    } else if let amqp::Value::F64(ms) = value {
        truncated(*ms)
    } else if let Some(text) = value.as_long_string() {
        core::str::from_utf8(text).ok()?.parse().ok()
    } else {
        u64::try_from(value.as_i64()?).ok()
    }
}

/// The value of a FireMQ `x-delay` header; see [`amqp_delay_ms`].
pub(crate) fn fire_delay_ms(value: &firemq::Value<'_>) -> Option<u64> {
    if let firemq::Value::Uint(ms) = value {
        Some(*ms)
    } else if let firemq::Value::F32(ms) = value {
        truncated(f64::from(*ms))
    } else if let firemq::Value::F64(ms) = value {
        truncated(*ms)
    } else if let firemq::Value::Str(text) = value {
        text.parse().ok()
    } else {
        None
    }
}

#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "the number is not negative, and the cast saturates"
)]
fn truncated(ms: f64) -> Option<u64> {
    (ms.is_finite() && ms >= 0.0).then_some(ms as u64)
}
