//! Iterates over maps and tables with string keys and without duplicates.

use std::borrow::Cow;
use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::ops::Range;

use super::json;
use super::scalar::{Shape, bytes_text, fire_shape};
use crate::cursor::DecodeError;
use crate::{amqp, firemq};

/// The entries of a FireMQ map; the last of duplicate keys wins.
pub(super) fn fire_entries(
    map: firemq::RawMap<'_>,
) -> impl Iterator<Item = (Cow<'_, str>, firemq::Value<'_>)> {
    let mut kept = last_keys(map).into_iter().peekable();
    (0..).zip(map).filter_map(move |(position, (key, value))| {
        kept.next_if(|it| it.position == position)?;
        Some((key_text(&key)?, value))
    })
}

/// A key of a map. It is smaller than a tree's entry, because a key can arrive in a few bytes.
struct Key {
    position: u32,
    /// Where the key is in the text of all keys.
    text: Range<u32>,
}

/// The last occurrence of each key, in the map's order.
fn last_keys(map: firemq::RawMap<'_>) -> Vec<Key> {
    // An entry has at least two bytes, whatever the map's count claims.
    let mut keys = Vec::with_capacity(map.len().min(map.as_bytes().len() / 2));
    let mut texts = Vec::with_capacity(4 * keys.capacity());
    let end = |texts: &[u8]| u32::try_from(texts.len()).unwrap_or(u32::MAX);
    for (position, (key, _)) in (0..).zip(map) {
        let Some(key) = key_text(&key) else { continue };
        let start = end(&texts);
        texts.extend_from_slice(key.as_bytes());
        let text = start..end(&texts);
        keys.push(Key { position, text });
    }
    let text = |key: &Key| texts.get(key.text.start as usize..key.text.end as usize);
    keys.sort_unstable_by_key(|it| (text(it), Reverse(it.position)));
    keys.dedup_by_key(|it| text(it));
    keys.sort_unstable_by_key(|it| it.position);
    keys
}

/// The entries of an AMQP table; the first of duplicate keys wins.
pub(super) fn amqp_entries(
    table: amqp::Table<'_>,
) -> impl Iterator<Item = Result<(Cow<'_, str>, amqp::Value<'_>), DecodeError>> {
    let mut seen = BTreeSet::new();
    table.iter().filter_map(move |entry| match entry {
        Ok(entry) => seen
            .insert(entry.key.as_bytes())
            .then(|| Ok((bytes_text(entry.key.as_bytes()), entry.value))),
        Err(error) => Some(Err(error)),
    })
}

/// Converts a map key of any type to text. Returns `None` for a key that itself contains array or
/// map keys, because each such level would double the escaping.
fn key_text<'a>(key: &firemq::Value<'a>) -> Option<Cow<'a, str>> {
    match fire_shape(key) {
        Shape::Scalar(scalar) => Some(scalar.text()),
        Shape::Array(_) | Shape::Map(_) if !has_scalar_keys(key) => None,
        // The text is at most six times the input size, which the caller has bounded.
        Shape::Array(_) | Shape::Map(_) => json::of_fire(key, usize::MAX).ok().map(Cow::Owned),
    }
}

fn has_scalar_keys(value: &firemq::Value<'_>) -> bool {
    match fire_shape(value) {
        Shape::Scalar(_) => true,
        Shape::Array(items) => items.iter().all(|item| has_scalar_keys(&item)),
        Shape::Map(map) => map.iter().all(|(key, value)| {
            matches!(fire_shape(&key), Shape::Scalar(_)) && has_scalar_keys(&value)
        }),
    }
}
