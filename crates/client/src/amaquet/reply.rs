//! Results of commands.

use bytes::Bytes;
use tanda_wire::amaquet::json::Json;

use super::error::RequestError;
use super::payload::Payload;

/// The result of a command: a JSON object.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Reply {
    json: Bytes,
}

impl Reply {
    pub(crate) const fn new(json: Bytes) -> Self {
        Self { json }
    }

    /// Returns the raw JSON text.
    #[must_use]
    pub fn text(&self) -> &str {
        std::str::from_utf8(&self.json).unwrap_or_default()
    }

    /// A field; `None` when it is missing.
    #[must_use]
    pub fn field(&self, name: &str) -> Option<Json<'_>> {
        let fields = Json::parse(&self.json).ok()?.as_object()?;
        fields
            .filter(|(key, _)| key == name)
            .last()
            .map(|(_, it)| it)
    }

    pub(crate) fn read<'a, T>(
        &'a self,
        name: &str,
        read: impl FnOnce(Json<'a>) -> Option<T>,
    ) -> Result<T, RequestError> {
        let value = self.field(name).and_then(read);
        value.ok_or_else(|| {
            RequestError::invalid_reply(format_args!("the result has no valid {name:?}"))
        })
    }

    /// Returns a string field.
    ///
    /// # Errors
    /// `InvalidReply` if the field is missing or has another type.
    pub fn string(&self, name: &str) -> Result<String, RequestError> {
        self.read(name, |it| it.as_str().map(String::from))
    }

    /// Returns a boolean field.
    ///
    /// # Errors
    /// Same as [`string`](Self::string).
    pub fn bool(&self, name: &str) -> Result<bool, RequestError> {
        self.read(name, Json::as_bool)
    }

    /// Returns an unsigned integer field.
    ///
    /// # Errors
    /// Same as [`string`](Self::string).
    pub fn u64(&self, name: &str) -> Result<u64, RequestError> {
        self.read(name, Json::as_u64)
    }

    /// Returns an integer field.
    ///
    /// # Errors
    /// Same as [`string`](Self::string).
    pub fn i64(&self, name: &str) -> Result<i64, RequestError> {
        self.read(name, Json::as_i64)
    }

    /// Returns a numeric field.
    ///
    /// # Errors
    /// Same as [`string`](Self::string).
    pub fn f64(&self, name: &str) -> Result<f64, RequestError> {
        self.read(name, |it| it.as_number()?.double())
    }

    /// Returns a payload field.
    ///
    /// # Errors
    /// Same as [`string`](Self::string).
    pub fn payload(&self, name: &str) -> Result<Payload, RequestError> {
        self.read(name, |it| Payload::of(it).ok())
    }

    /// Returns an array of strings.
    ///
    /// # Errors
    /// Same as [`string`](Self::string).
    pub fn strings(&self, name: &str) -> Result<Vec<String>, RequestError> {
        self.read(name, |it| {
            it.as_array()?
                .map(|it| it.as_str().map(String::from))
                .collect()
        })
    }

    /// Returns an array of payloads.
    ///
    /// # Errors
    /// Same as [`string`](Self::string).
    pub fn payloads(&self, name: &str) -> Result<Vec<Payload>, RequestError> {
        self.read(name, |it| {
            it.as_array()?.map(|it| Payload::of(it).ok()).collect()
        })
    }
}

pub(crate) fn field<'a>(object: Json<'a>, name: &str) -> Option<Json<'a>> {
    let mut fields = object.as_object()?;
    fields.find(|(key, _)| key == name).map(|(_, value)| value)
}

pub(crate) fn text(object: Json<'_>, name: &str) -> Option<String> {
    field(object, name)?.as_str().map(String::from)
}
