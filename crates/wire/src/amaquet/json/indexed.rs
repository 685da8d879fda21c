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
