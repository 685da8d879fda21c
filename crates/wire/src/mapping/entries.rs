//! Iterates over maps and tables with string keys and without duplicates.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use super::json;
use super::scalar::{Shape, bytes_text, fire_shape};
use crate::cursor::DecodeError;
use crate::{amqp, firemq};

/// The entries of a FireMQ map; the last of duplicate keys wins.
pub(super) fn fire_entries(
    map: firemq::RawMap<'_>,
) -> impl Iterator<Item = (Cow<'_, str>, firemq::Value<'_>)> {
    let mut last = BTreeMap::new();
    for (at, (key, _)) in map.iter().enumerate() {
        last.extend(key_text(&key).map(|key| (key, at)));
    }
    map.iter()
        .enumerate()
        .filter_map(move |(at, (key, value))| {
            let key = key_text(&key)?;
            (last.get(&key) == Some(&at)).then_some((key, value))
        })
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
