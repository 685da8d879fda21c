//! Rewrites FireMQ maps to have only string keys, because some clients cannot decode any others.

use super::entries::fire_entries;
use super::{Limit, MapError};
use crate::firemq::writer::{ArrayWriter, MapWriter};
use crate::firemq::{RawMap, Value};

/// Returns the map with all keys, at any depth, converted to strings as described in [`super`]. If
/// they already are strings, returns `map`; otherwise the result replaces the contents of
/// `scratch`.
///
/// `bytes_max` limits a rewritten map, before and after.
///
/// # Errors
/// `TooLarge`.
#[inline]
pub fn with_string_keys<'a>(
    map: RawMap<'a>,
    scratch: &'a mut Vec<u8>,
    bytes_max: usize,
) -> Result<RawMap<'a>, MapError> {
    if map.has_string_keys() {
        return Ok(map);
    }
    scratch.clear();
    let limit = Limit::new(0, bytes_max);
    limit.check_input(map.as_bytes())?;
    write_value(scratch, &Value::Map(map), limit)?;
    Ok(RawMap::from_checked(scratch))
}

fn write_value(out: &mut Vec<u8>, value: &Value<'_>, limit: Limit) -> Result<(), MapError> {
    if let Value::Map(map) = value {
        let mut writer = MapWriter::begin(out);
        for (key, value) in fire_entries(*map) {
            write_value(writer.key(&key), &value, limit)?;
        }
        writer.finish();
    } else if let Value::Array(items) = value {
        let mut writer = ArrayWriter::begin(out);
        for item in items.iter() {
            write_value(writer.slot(), &item, limit)?;
        }
        writer.finish();
    } else {
        value.encode(out);
    }
    limit.check_output(out.len())
}
