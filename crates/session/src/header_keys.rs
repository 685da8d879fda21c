//! Reads the keys in the headers `x-fairness-key` and `x-idempotency-key`.
//!
//! A value becomes the same text as in a header that a queue's setting names. A null is no key,
//! because all messages without one would otherwise be duplicates of each other.

use std::borrow::Cow;

use tanda_model::{PublishItem, Span};
use tanda_wire::mapping::{amqp_text, fire_text};
use tanda_wire::{amqp, firemq};

/// Bounds the JSON of an array or a table.
const TEXT_BYTES_MAX: usize = 16 << 20;

/// The keys that are not text in their message, and so are stored after it.
#[derive(Debug, Default)]
pub(crate) struct ConvertedKeys {
    fairness: Option<String>,
    idempotency: Option<String>,
}

impl ConvertedKeys {
    /// Gives `item` the keys that are part of the message, and returns the others.
    #[inline]
    pub(crate) fn split(
        fairness: Option<Cow<'_, str>>,
        idempotency: Option<Cow<'_, str>>,
        item: &mut PublishItem,
        span_of: impl Fn(&str) -> Span,
    ) -> Option<Box<Self>> {
        let mut converted = None::<Box<Self>>;
        match fairness {
            Some(Cow::Borrowed(key)) => item.fairness_key = span_of(key),
            Some(Cow::Owned(key)) => converted.get_or_insert_default().fairness = Some(key),
            None => {}
        }
        match idempotency {
            Some(Cow::Borrowed(key)) => item.idempotency_key = Some(span_of(key)),
            Some(Cow::Owned(key)) => converted.get_or_insert_default().idempotency = Some(key),
            None => {}
        }
        converted
    }

    /// Gives `item` the keys, at the spans where `append` stores them.
    pub(crate) fn store(&self, item: &mut PublishItem, mut append: impl FnMut(&[u8]) -> Span) {
        if let Some(key) = &self.fairness {
            item.fairness_key = append(key.as_bytes());
        }
        if let Some(key) = &self.idempotency {
            item.idempotency_key = Some(append(key.as_bytes()));
        }
    }
}

/// The key in an AMQP value. A borrowed key is a part of the value.
pub(crate) fn amqp_key<'a>(value: &amqp::Value<'a>) -> Option<Cow<'a, str>> {
    if matches!(value, amqp::Value::Void) {
        return None;
    }
    amqp_text(value, TEXT_BYTES_MAX).ok()
}

/// The key in a FireMQ value. A borrowed key is a part of the value.
pub(crate) fn fire_key<'a>(value: &firemq::Value<'a>) -> Option<Cow<'a, str>> {
    if let firemq::Value::Str(text) = value {
        Some(Cow::Borrowed(text))
    } else if matches!(value, firemq::Value::Nil) {
        None
    } else {
        fire_text(value, TEXT_BYTES_MAX).ok()
    }
}
