//! Splits the text of a definitions document into its entries, without parsing them all at once.

use std::{collections::BTreeMap, fmt};

use serde::de::{Deserializer, Error, IgnoredAny, MapAccess, Visitor};
use serde_json::{Map, Value, value::RawValue};

use crate::json_text::{self, shortened};

const KEYS_MAX: usize = 100;
/// The same as for the body of a request that creates one object.
const ENTRY_BYTES_MAX: usize = 2 << 20;

/// The top-level keys, with the text of their values.
pub(super) type Document<'a> = BTreeMap<String, &'a RawValue>;

/// Decodes a definitions document, in UTF-8 or UTF-16, into its top-level object.
///
/// # Errors
/// Why it is not such a document. The message quotes no value, which could be a password.
pub fn parse_definitions(bytes: &[u8]) -> Result<Map<String, Value>, String> {
    let text = tanda_text::decode(bytes).map_err(|error| error.to_string())?;
    split(&text)?;
    serde_json::from_str(&text).map_err(|error| problem(&error))
}

/// Checks the syntax of the whole text.
pub(super) fn split(text: &str) -> Result<Document<'_>, String> {
    if !text.trim_start().starts_with('{') {
        let IgnoredAny = serde_json::from_str(text).map_err(|error| problem(&error))?;
        return Err("the document is not a JSON object".to_owned());
    }
    let mut parser = serde_json::Deserializer::from_str(text);
    let document = parser.deserialize_map(Keys);
    let document = document.and_then(|it| parser.end().map(|()| it));
    document.map_err(|error| problem(&error))
}

/// The items of a value, if it is an array.
pub(super) fn items(value: &RawValue) -> Option<impl Iterator<Item = &RawValue>> {
    let mut rest = value.get().strip_prefix('[')?;
    // The text is valid, so only the closing bracket fails to parse.
    Some(std::iter::from_fn(move || {
        let mut values = serde_json::Deserializer::from_str(rest).into_iter();
        let item = values.next()?.ok()?;
        rest = rest.get(values.byte_offset()..)?.trim_start();
        rest = rest.strip_prefix(',').unwrap_or(rest);
        Some(item)
    }))
}

/// Parses an entry, or a top-level value that is not a list. The error is a predicate about it.
pub(super) fn parse(value: &RawValue) -> Result<Value, String> {
    let len = value.get().len();
    if len > ENTRY_BYTES_MAX {
        return Err(format!(
            "has {len} bytes, and {ENTRY_BYTES_MAX} are allowed"
        ));
    }
    json_text::parse(value.get())
}

fn problem(error: &serde_json::Error) -> String {
    match error.is_data() {
        true => format!("the document {error}"),
        false => format!("the document is not valid JSON: {error}"),
    }
}

/// Refuses a duplicate key, for which `serde_json` would silently keep only the last value.
struct Keys;

impl<'de> Visitor<'de> for Keys {
    type Value = Document<'de>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
        let mut document = Document::new();
        while let Some((key, value)) = map.next_entry::<String, _>()? {
            let key = shortened(key);
            if document.contains_key(&key) {
                let problem = format!("has the key {key:?} twice; merge the two");
                return Err(Error::custom(problem));
            }
            if document.len() == KEYS_MAX {
                return Err(Error::custom(format!(
                    "exceeds the limit of {KEYS_MAX} keys"
                )));
            }
            document.insert(key, value);
        }
        Ok(document)
    }
}
