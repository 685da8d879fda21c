//! FireMQ header values in the suite's format.

use data_encoding::BASE64;
use serde_json::{Value as Json, json};
use tanda_client::fire::{Fields, RawMap, Value};

use crate::arguments::Arguments;
use crate::failure::Failure;

// MessagePack's markers for collections with a 32-bit length.
const ARRAY: u8 = 0xdd;
const MAP: u8 = 0xdf;

pub(crate) fn fields(object: Arguments<'_>) -> Result<Fields, Failure> {
    let mut fields = Fields::new();
    for (name, value) in object.0.as_object().into_iter().flatten() {
        // Nested values are views of encoded bytes, and only a map has a public decoder.
        let mut encoded = Vec::new();
        begin(MAP, 1, &mut encoded)?;
        Value::Str(name).encode(&mut encoded);
        encode(Arguments(value), &mut encoded)?;
        for (_, value) in RawMap::decode(&encoded).map_err(Failure::other)?.iter() {
            fields.insert(name.clone(), &value);
        }
    }
    Ok(fields)
}

fn encode(value: Arguments<'_>, out: &mut Vec<u8>) -> Result<(), Failure> {
    if let Some(items) = value.0.as_array() {
        begin(ARRAY, items.len(), out)?;
        return items.iter().try_for_each(|it| encode(Arguments(it), out));
    }
    if let Some(pairs) = value.get("map").0.as_array() {
        begin(MAP, pairs.len(), out)?;
        let mut items = pairs.iter().filter_map(Json::as_array).flatten();
        return items.try_for_each(|it| encode(Arguments(it), out));
    }
    let bytes = value.bytes("bytes")?;
    let scalar = None
        .or_else(|| value.0.as_bool().map(Value::Bool))
        .or_else(|| value.0.as_str().map(Value::Str))
        .or_else(|| value.text("int").parse().ok().map(Value::Uint))
        .or_else(|| value.text("int").parse().ok().map(Value::Int))
        .or_else(|| value.get("float").0.as_f64().map(Value::F64))
        .or_else(|| value.optional_text("bytes").map(|_| Value::Bin(&bytes)));
    scalar.unwrap_or(Value::Nil).encode(out);
    Ok(())
}

fn begin(marker: u8, count: usize, out: &mut Vec<u8>) -> Result<(), Failure> {
    out.push(marker);
    out.extend(u32::try_from(count).map_err(Failure::other)?.to_be_bytes());
    Ok(())
}

pub(crate) fn object(map: RawMap<'_>) -> Json {
    let name = |key| typed(key).as_str().unwrap_or_default().to_owned();
    let entries = map.iter().map(|(key, value)| (name(key), typed(value)));
    entries.collect()
}

fn typed(value: Value<'_>) -> Json {
    match value {
        Value::Nil => Json::Null,
        Value::Bool(flag) => flag.into(),
        Value::Str(text) => text.into(),
        Value::Uint(number) => json!({ "int": number.to_string() }),
        Value::Int(number) => json!({ "int": number.to_string() }),
        Value::F32(number) => json!({ "float": number }),
        Value::F64(number) => json!({ "float": number }),
        Value::Bin(data) | Value::Ext { data, .. } => json!({ "bytes": BASE64.encode(data) }),
        Value::Array(items) => items.iter().map(typed).collect(),
        Value::Map(map) => {
            let pairs = map.iter().map(|(key, it)| json!([typed(key), typed(it)]));
            json!({ "map": pairs.collect::<Json>() })
        }
    }
}
