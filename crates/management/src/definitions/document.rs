//! Parses the bytes of a definitions document.

use std::{collections::BTreeSet, fmt};

use serde::de::{Deserializer, IgnoredAny, MapAccess, Visitor};
use serde_json::{Map, Value};

/// Decodes a definitions document, in UTF-8 or UTF-16, into its top-level object.
///
/// # Errors
/// Why it is not such a document. The message quotes no value, which could be a password.
pub fn parse_definitions(bytes: &[u8]) -> Result<Map<String, Value>, String> {
    let text = tanda_text::decode(bytes).map_err(|error| error.to_string())?;
    let invalid = |error| format!("the document is not valid JSON: {error}");
    let Value::Object(document) = serde_json::from_str(&text).map_err(invalid)? else {
        return Err("the document is not a JSON object".to_owned());
    };
    let repeated = serde_json::Deserializer::from_str(&text).deserialize_map(RepeatedKey);
    match repeated.map_err(invalid)? {
        Some(key) => Err(format!(
            "the document has the key {key:?} twice; merge the two"
        )),
        None => Ok(document),
    }
}

/// Finds a duplicate key, for which `serde_json` would silently keep only the last value.
struct RepeatedKey;

impl<'de> Visitor<'de> for RepeatedKey {
    type Value = Option<String>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
        let mut keys = BTreeSet::new();
        let mut repeated = None;
        while let Some((key, IgnoredAny)) = map.next_entry::<String, _>()? {
            repeated = repeated.or_else(|| keys.replace(key));
        }
        Ok(repeated)
    }
}
