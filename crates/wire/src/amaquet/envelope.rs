//! The response envelope (`Response payload`).
//!
//! ```text
//! {"ok":true,"result":{}}
//! {"ok":false,"error":{"code":"NOT_FOUND","message":"key not found"}}
//! ```

use super::ErrorCode;
use super::frame::{Header, PayloadTooLarge, write_frame};
use super::json::{Json, Writer};

/// The maximum length of an error message, in bytes. Echoed client input is truncated.
pub const MESSAGE_BYTES_MAX: usize = 1024;

/// An error to send to a client.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failure {
    /// The code.
    pub code: ErrorCode,
    /// A description that names the field, value and limit.
    pub message: String,
    /// The suggested retry delay, in milliseconds.
    pub retry_after_ms: Option<u64>,
}

impl Failure {
    /// Creates a failure without a retry delay.
    #[must_use]
    pub const fn new(code: ErrorCode, message: String) -> Self {
        Self {
            code,
            message,
            retry_after_ms: None,
        }
    }
}

/// A parsed response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Response<'a> {
    /// The request succeeded with this result.
    Result(Json<'a>),
    /// The request failed.
    Failure {
        /// The error code, verbatim: a newer server may send unknown codes.
        code: String,
        /// A human-readable description.
        message: String,
        /// The suggested retry delay, in milliseconds.
        retry_after_ms: Option<u64>,
    },
}

/// Appends a success response; `write` writes the result.
///
/// # Errors
/// Fails if the payload exceeds the limit; `out` is left unchanged.
pub fn write_result(
    out: &mut Vec<u8>,
    header: Header,
    payload_bytes_max: u32,
    write: impl FnOnce(&mut Writer<'_>),
) -> Result<(), PayloadTooLarge> {
    write_frame(out, header, payload_bytes_max, |out| {
        out.extend_from_slice(br#"{"ok":true,"result":"#);
        write(&mut Writer::new(out));
        out.push(b'}');
    })
}

/// Appends an error response. Its payload is at most about six times [`MESSAGE_BYTES_MAX`].
pub fn write_failure(out: &mut Vec<u8>, header: Header, failure: &Failure) {
    let written = write_frame(out, header, u32::MAX, |out| {
        Writer::new(out).object(|out| {
            out.key("ok").bool(false);
            out.key("error").object(|out| {
                out.key("code").str(failure.code.name());
                out.key("message").str(bounded(&failure.message));
                if let Some(ms) = failure.retry_after_ms {
                    out.key("retry_after_ms").u64(ms);
                }
            });
        });
    });
    debug_assert!(
        written.is_ok(),
        "an error response cannot exceed the payload limit"
    );
}

fn bounded(message: &str) -> &str {
    let end = (0..=MESSAGE_BYTES_MAX).rev();
    let end = end.into_iter().find_map(|end| message.get(..end));
    if message.len() <= MESSAGE_BYTES_MAX {
        message
    } else {
        end.unwrap_or_default()
    }
}

/// Parses a response; `None` if it is malformed.
#[must_use]
pub fn read(payload: &[u8]) -> Option<Response<'_>> {
    let (mut ok, mut result, mut error) = (None, None, None);
    for (key, value) in Json::parse(payload).ok()?.as_object()? {
        match &*key {
            "ok" => ok = value.as_bool(),
            "result" => result = Some(value),
            "error" => error = Some(value),
            _ => {}
        }
    }
    if ok? {
        return result.map(Response::Result);
    }
    let (mut code, mut message, mut retry_after_ms) = (None, None, None);
    for (key, value) in error?.as_object()? {
        match &*key {
            "code" => code = value.as_str(),
            "message" => message = value.as_str(),
            "retry_after_ms" => retry_after_ms = value.as_u64(),
            _ => {}
        }
    }
    Some(Response::Failure {
        code: code?.into_owned(),
        message: message.unwrap_or_default().into_owned(),
        retry_after_ms,
    })
}
