//! Objects whose fields are indexed during validation.

use std::borrow::Cow;

use super::scan::{self, FieldRanges};
use super::{INCOMING_DEPTH_MAX, Json, JsonError, JsonKind, text, utf8};

/// The number of fields indexed; more than most commands have.
const INDEXED_MAX: usize = 12;

/// An object with its first fields indexed. Later fields are rescanned on demand, so a huge object
/// costs no memory.
#[derive(Debug, Clone)]
pub struct IndexedObject<'a> {
    json: Json<'a>,
    fields: [(&'a str, Json<'a>); INDEXED_MAX],
    /// The number of valid entries in `fields`.
    indexed: usize,
    /// Whether the object has unindexed fields.
    has_more: bool,
}

impl<'a> IndexedObject<'a> {
    /// Parses an object, or returns the type of the value if it is not one.
    ///
    /// # Errors
    /// See [`Json::parse_incoming`].
    pub fn parse(bytes: &'a [u8]) -> Result<Result<Self, JsonKind>, JsonError> {
        let all = utf8(bytes)?;
        let mut object = Self {
            json: Json::known(""),
            fields: [("", Json::known("")); INDEXED_MAX],
            indexed: 0,
            has_more: false,
        };
        let span = scan::whole(
            bytes,
            INCOMING_DEPTH_MAX,
            true,
            |(key, value): FieldRanges| {
                let (key, value) = (all.get(key), all.get(value));
                match object.fields.get_mut(object.indexed) {
                    Some(field) => {
                        *field = (
                            key.unwrap_or_default(),
                            Json::known(value.unwrap_or_default()),
                        );
                        object.indexed += 1;
                    }
                    None => object.has_more = true,
                }
            },
        )?;
        object.json = Json::known(all.get(span).unwrap_or_default());
        let kind = object.json.kind();
        Ok(if kind == JsonKind::Object {
            Ok(object)
        } else {
            Err(kind)
        })
    }

    /// The fields, in source order.
    pub fn fields(&self) -> impl Iterator<Item = (Cow<'a, str>, Json<'a>)> {
        let indexed = self.fields.iter().take(self.indexed);
        let indexed = indexed.map(|(key, value)| (text::unquote(key), *value));
        let more = self.json.as_object().filter(|_| self.has_more);
        indexed.chain(more.into_iter().flatten().skip(self.indexed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn indexed_fields_match_a_full_scan() {
        let nested =
            r#"{"a":{"b":[1,{"c":"}"}],"d":{}},"e":[{"f":1},[]], "g" : "x,\"y" ,"h":null}"#;
        let many = (0..40).map(|n| format!("\"k{n}\":{n}")).collect::<Vec<_>>();
        let exactly = many[..INDEXED_MAX].join(",");
        for text in [
            "{}",
            " { } ",
            r#"{"a":1}"#,
            r#"{"\u0061":"\n","a":2}"#,
            nested,
            &format!("{{{exactly}}}"),
            &format!("{{{}}}", many.join(", ")),
        ] {
            let object = IndexedObject::parse(text.as_bytes()).unwrap().unwrap();
            let walked: Vec<_> = Json::parse(text.as_bytes())
                .unwrap()
                .as_object()
                .unwrap()
                .collect();
            assert_eq!(object.fields().collect::<Vec<_>>(), walked, "{text}");
        }
    }

    #[test]
    fn a_non_object_reports_its_type() {
        for (text, kind) in [
            ("[{\"a\":1}]", JsonKind::Array),
            ("\"{}\"", JsonKind::String),
            ("7", JsonKind::Number),
        ] {
            let found = IndexedObject::parse(text.as_bytes()).unwrap();
            assert_eq!(found.err(), Some(kind));
        }
        assert!(IndexedObject::parse(b"{\"a\":1,}").is_err());
        assert!(IndexedObject::parse(b"{\"a\":\xff}").is_err());
    }
}
