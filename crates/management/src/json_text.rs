//! Parses JSON that a client has sent, after a check of its size. A parsed value can take 130 times
//! the memory of its text.

use std::{cell::Cell, fmt};

use serde::de::{DeserializeSeed, Deserializer, Error, MapAccess, SeqAccess, Visitor};
use serde_json::Value;

/// Strings, numbers, arrays and so on, at any depth.
const VALUES_MAX: usize = 16_384;
const DEPTH_MAX: usize = 100;
/// The most that [`parse`] allocates besides the strings. Each object is a node of a B-tree.
pub(crate) const TREE_BYTES_MAX: usize = VALUES_MAX * 768;
const QUOTED_BYTES_MAX: usize = 4096;
/// `serde_json` would parse the string under this key, which the check has counted as one value.
pub(crate) const RESERVED_KEY: &str = "$serde_json::private::RawValue";

/// # Errors
/// A predicate about the text, such as "is not valid JSON". It quotes no value, which could be a
/// password.
pub(crate) fn parse(text: &str) -> Result<Value, String> {
    let check = Check {
        values: &Cell::new(0),
        depth: 0,
    };
    let checked = check.deserialize(&mut serde_json::Deserializer::from_str(text));
    let value = checked.and_then(|()| serde_json::from_str(text));
    value.map_err(|error| match error.is_data() {
        true => error.to_string(),
        false => format!(
            "is not valid JSON (line {}, column {})",
            error.line(),
            error.column()
        ),
    })
}

/// Cuts a text that can quote a client's, because a response makes several copies of it.
pub(crate) fn shortened(mut text: String) -> String {
    if text.len() > QUOTED_BYTES_MAX {
        // The end has the reason or the remedy.
        let start = text.floor_char_boundary(QUOTED_BYTES_MAX / 2);
        let end = text.ceil_char_boundary(text.len() - QUOTED_BYTES_MAX / 2);
        text.replace_range(start..end, "…");
        text.shrink_to_fit();
    }
    text
}

/// Visits a value without keeping it.
#[derive(Clone, Copy)]
struct Check<'a> {
    values: &'a Cell<usize>,
    depth: usize,
}

impl<'de> DeserializeSeed<'de> for Check<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        self.values.update(|it| it + 1);
        if self.values.get() > VALUES_MAX {
            let problem = format!("exceeds the limit of {VALUES_MAX} JSON values");
            return Err(Error::custom(problem));
        }
        if self.depth > DEPTH_MAX {
            let problem = format!("exceeds the limit of {DEPTH_MAX} levels of nesting");
            return Err(Error::custom(problem));
        }
        let depth = self.depth + 1;
        deserializer.deserialize_any(Self { depth, ..self })
    }
}

macro_rules! accept {
    ($($method:ident($($scalar:ty)?)),*) => {$(
        fn $method<E>(self $(, _: $scalar)?) -> Result<(), E> {
            Ok(())
        }
    )*};
}

impl<'de> Visitor<'de> for Check<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("JSON")
    }

    accept!(visit_unit(), visit_bool(bool), visit_str(&str));
    accept!(visit_i64(i64), visit_u64(u64), visit_f64(f64));

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<(), A::Error> {
        while items.next_element_seed(self)?.is_some() {}
        Ok(())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut fields: A) -> Result<(), A::Error> {
        while let Some(key) = fields.next_key::<String>()? {
            if key == RESERVED_KEY {
                return Err(Error::custom(format!("has the reserved key {key:?}")));
            }
            fields.next_value_seed(self)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_limits_are_exact() {
        let wide = |values: usize| format!("[{}]", vec!["0"; values - 1].join(","));
        let deep = |levels| format!("{}0{}", "[".repeat(levels), "]".repeat(levels));
        assert!(parse(&wide(VALUES_MAX)).is_ok());
        assert!(parse(&deep(DEPTH_MAX)).is_ok());
        for (text, problem) in [
            (wide(VALUES_MAX + 1), "16384 JSON values"),
            (deep(DEPTH_MAX + 1), "100 levels"),
            (
                r#"{"\u0024serde_json::private::RawValue":"1"}"#.to_owned(),
                "reserved key",
            ),
            (
                "[secret]".to_owned(),
                "is not valid JSON (line 1, column 2)",
            ),
            ("{} {}".to_owned(), "is not valid JSON (line 1, column 4)"),
        ] {
            let error = parse(&text).unwrap_err();
            assert!(error.contains(problem), "{error}");
        }
    }
}
