//! Payloads: JSON, text or bytes.

use std::borrow::Cow;

use super::json::{Json, JsonKind, Writer};
use crate::base64::{self, Base64Error};

/// A payload. JSON is preserved verbatim.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Payload<'a> {
    /// The validated text of one JSON value.
    Json(Cow<'a, str>),
    /// UTF-8 text.
    Text(Cow<'a, str>),
    /// Bytes.
    Bytes(Cow<'a, [u8]>),
}

/// The reason an object with `type` and `data` is not a valid payload.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PayloadError {
    /// `type` is not `json`, `text` or `bytes`.
    #[error(
        "type is {found}, not \"json\", \"text\" or \"bytes\" \
         (an object with type and data is a payload)"
    )]
    Type {
        /// The value, truncated.
        found: String,
    },
    /// `data` is not a string, which `type` requires.
    #[error("data of type \"{payload_type}\" is {}, not a string", .found.described())]
    Data {
        /// The type.
        payload_type: &'static str,
        /// The actual JSON type.
        found: JsonKind,
    },
    /// `data` is not valid base64.
    #[error("data of type \"bytes\": {error}", error = .0)]
    Base64(Base64Error),
}

/// Truncates a value for error messages.
fn shortened(value: Json<'_>) -> String {
    const CHARACTERS: usize = 32;
    let text = value.text();
    match text.char_indices().nth(CHARACTERS) {
        Some((end, _)) => format!("{}...", text.get(..end).unwrap_or_default()),
        None => text.to_owned(),
    }
}

impl<'a> Payload<'a> {
    /// Parses a payload. An object with `type` and `data` is an explicit payload; any other value
    /// is a JSON payload.
    ///
    /// # Errors
    /// Fails if `type` is unknown or `data` does not match it.
    pub fn of(value: Json<'a>) -> Result<Self, PayloadError> {
        let (mut payload_type, mut data) = (None, None);
        for (key, field) in value.as_object().into_iter().flatten() {
            match &*key {
                "type" => payload_type = Some(field),
                "data" => data = Some(field),
                _ => {}
            }
        }
        let (Some(payload_type), Some(data)) = (payload_type, data) else {
            return Ok(Self::Json(Cow::Borrowed(value.text())));
        };
        let string = |payload_type: &'static str| {
            let found = data.kind();
            data.as_str().ok_or(PayloadError::Data {
                payload_type,
                found,
            })
        };
        match payload_type.as_str().as_deref() {
            Some("json") => Ok(Self::Json(Cow::Borrowed(data.text()))),
            Some("text") => Ok(Self::Text(string("text")?)),
            Some("bytes") => {
                let bytes = base64::decode(&string("bytes")?).map_err(PayloadError::Base64)?;
                Ok(Self::Bytes(Cow::Owned(bytes)))
            }
            _ => Err(PayloadError::Type {
                found: shortened(payload_type),
            }),
        }
    }

    /// The type name on the wire.
    #[must_use]
    pub const fn type_name(&self) -> &'static str {
        match self {
            Self::Json(_) => "json",
            Self::Text(_) => "text",
            Self::Bytes(_) => "bytes",
        }
    }

    /// The content length in bytes.
    #[must_use]
    pub fn len(&self) -> usize {
        match self {
            Self::Json(text) | Self::Text(text) => text.len(),
            Self::Bytes(bytes) => bytes.len(),
        }
    }

    /// Whether the content is empty.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Writes the payload as an object with `type` and `data`.
    pub fn write(&self, out: &mut Writer<'_>) {
        out.object(|out| {
            out.key("type").str(self.type_name());
            let out = out.key("data");
            match self {
                Self::Json(text) => out.raw(text),
                Self::Text(text) => out.str(text),
                Self::Bytes(bytes) => out.quoted(|out| base64::encode(out, bytes)),
            }
        });
    }
}
