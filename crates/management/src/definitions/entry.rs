//! One entry of a definitions list, or the body of a request. Reading a field removes it, so that
//! unread fields can be reported.

use serde_json::{Map, Value};
use tanda_api::user::Tags;
use tanda_wire::base64;

use super::unsupported;

pub(crate) type Object = Map<String, Value>;

/// Why an entry is not imported.
#[derive(Debug)]
pub(super) enum Rejection {
    Invalid(String),
    /// Left out on purpose; not a failure.
    Skipped(String),
}

impl From<String> for Rejection {
    fn from(problem: String) -> Self {
        Self::Invalid(problem)
    }
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Entry {
    fields: Object,
    /// Settings that are ignored although the entry is imported.
    notes: Vec<String>,
    /// Why the metadata of a virtual host is ignored.
    pub(super) invalid_metadata: Option<String>,
}

impl Entry {
    pub(crate) const fn new(fields: Object) -> Self {
        let notes = Vec::new();
        Self {
            fields,
            notes,
            invalid_metadata: None,
        }
    }

    /// Returns a string field without removing it.
    pub(super) fn peek(&self, key: &str) -> Option<&str> {
        self.fields.get(key)?.as_str()
    }

    pub(super) fn has(&self, key: &str) -> bool {
        self.fields.get(key).is_some_and(|value| !value.is_null())
    }

    /// `null` counts as absent.
    pub(crate) fn take(&mut self, key: &str) -> Option<Value> {
        self.fields.remove(key).filter(|value| !value.is_null())
    }

    pub(crate) fn optional_text(&mut self, key: &str) -> Result<Option<String>, String> {
        match self.take(key) {
            None => Ok(None),
            Some(Value::String(text)) => Ok(Some(text)),
            Some(_) => Err(format!("{key:?} must be a string")),
        }
    }

    pub(crate) fn text(&mut self, key: &str) -> Result<String, String> {
        let text = self.optional_text(key)?;
        text.ok_or_else(|| format!("{key:?} is missing"))
    }

    pub(super) fn text_or(&mut self, key: &str, default: &str) -> Result<String, String> {
        let text = self.optional_text(key)?;
        Ok(text.unwrap_or_else(|| default.to_owned()))
    }

    pub(crate) fn flag(&mut self, key: &str) -> Result<Option<bool>, String> {
        let Some(value) = self.take(key) else {
            return Ok(None);
        };
        let flag = value.as_bool().or_else(|| value.as_str()?.parse().ok());
        flag.map(Some)
            .ok_or_else(|| format!("{key:?} must be true or false"))
    }

    /// Reads `payload` and `payload_encoding`.
    pub(crate) fn payload(&mut self) -> Result<Vec<u8>, String> {
        let payload = self.text_or("payload", "")?;
        match self.text_or("payload_encoding", "string")?.as_str() {
            "string" => Ok(payload.into_bytes()),
            "base64" => base64::decode_leniently(&payload).ok_or_else(|| {
                "payload_encoding is base64, but payload is not valid base64".to_owned()
            }),
            other => Err(format!(
                "payload_encoding is {other:?}; use string or base64"
            )),
        }
    }

    /// An array of strings, or one comma-separated string.
    pub(super) fn tags(&mut self) -> Result<Option<Vec<String>>, String> {
        let Some(value) = self.take("tags") else {
            return Ok(None);
        };
        let tags = serde_json::from_value(value).map(|it: Tags| Some(it.to_vec()));
        tags.map_err(|_type| "\"tags\" must be a string or an array of strings".to_owned())
    }

    /// Replaces a field that is an object with the fields of that object.
    pub(super) fn flatten(&mut self, key: &str) -> Result<(), String> {
        for (key, value) in self.object(key)? {
            self.fields.entry(key).or_insert(value);
        }
        Ok(())
    }

    /// An absent object is empty.
    pub(crate) fn object(&mut self, key: &str) -> Result<Object, String> {
        match self.take(key) {
            None => Ok(Object::new()),
            Some(Value::Object(object)) => Ok(object),
            // Erlang encodes an empty object as an empty array.
            Some(Value::Array(items)) if items.is_empty() => Ok(Object::new()),
            Some(_) => Err(format!("{key:?} must be an object")),
        }
    }

    pub(super) fn set(&mut self, key: &str, object: Object) {
        self.fields.insert(key.to_owned(), object.into());
    }

    pub(super) fn into_fields(self) -> Object {
        self.fields
    }

    pub(super) fn note(&mut self, note: String) {
        self.notes.push(note);
    }

    /// Fails if a field has not been read.
    pub(crate) fn deny_unread(&self, known: &str) -> Result<(), String> {
        let mut unread = self.fields.iter().filter(|(_, value)| !value.is_null());
        unread.next().map_or(Ok(()), |(key, _)| {
            Err(format!("unknown field {key:?}; the fields are {known}"))
        })
    }

    /// Fails if any field with a value, other than `key`, has not been read.
    pub(super) fn deny_unread_but(&self, key: &str) -> Result<(), String> {
        let mut rest = self.clone();
        rest.take(key);
        rest.deny_ignored()
    }

    /// Fails if a part of the entry would be ignored.
    pub(super) fn deny_ignored(&self) -> Result<(), String> {
        let unread = self
            .fields
            .iter()
            .find(|(_, it)| !unsupported::is_empty(it));
        let unread = unread.map(|(key, _)| format!("unknown field {key:?}; correct or remove it"));
        self.invalid_metadata.clone().or(unread).map_or(Ok(()), Err)
    }

    /// Returns the notes, plus one for each setting in an unread field.
    pub(super) fn finish(mut self) -> Vec<String> {
        self.notes.extend(unsupported::fields(&self.fields));
        self.notes
    }
}
