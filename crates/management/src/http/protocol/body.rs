//! JSON bodies of requests and responses.

use axum::{
    body::Bytes,
    extract::RawQuery,
    http::StatusCode,
    response::{IntoResponse, Response},
};
use serde::{Serialize, de::DeserializeOwned};
use serde_json::{Value, json};
use tanda_api::Field;
use tanda_model::{Millis, TopologyCode, TopologyError};

use super::problem::Problem;

/// A JSON response with sorted keys, so the order of fields in a struct is not part of the API.
pub(crate) struct Json<T>(pub(crate) T);

impl<T: Serialize> IntoResponse for Json<T> {
    fn into_response(self) -> Response {
        axum::Json(json!(self.0)).into_response()
    }
}

/// Parses a body as a JSON object; an empty body is an empty object. As in RabbitMQ, the content
/// type is ignored.
pub(crate) fn object<T: DeserializeOwned + Default>(body: &Bytes) -> Result<T, Problem> {
    if body.is_empty() {
        return Ok(T::default());
    }
    parse_object(body).map(fields)
}

fn parse_object(body: &Bytes) -> Result<Value, Problem> {
    let text = tanda_text::decode(body).map_err(|error| bad(error.to_string()))?;
    match serde_json::from_str(&text) {
        Ok(object @ Value::Object(_)) => Ok(object),
        // Do not quote the body: it may contain a password.
        Ok(_) => Err(bad("the body is not a JSON object")),
        Err(error) => {
            let (line, column) = (error.line(), error.column());
            Err(bad(format!(
                "the body is not valid JSON (line {line}, column {column})"
            )))
        }
    }
}

/// Reads a request whose fields are all [`Field`]s, which accept any value. JSON that is not an
/// object has no fields.
pub(crate) fn fields<T: DeserializeOwned + Default>(body: Value) -> T {
    if !body.is_object() {
        return T::default();
    }
    serde_json::from_value(body).unwrap_or_default()
}

/// For a route where an ignored parameter, such as `dry_run`, would cause an unwanted change.
pub(crate) fn no_query(query: RawQuery) -> Result<(), Problem> {
    if query.0.is_some_and(|it| !it.is_empty()) {
        return Err(bad(
            "this route takes no query; send its fields as a JSON body",
        ));
    }
    Ok(())
}

/// A required string field.
pub(crate) fn text<'a>(field: &'a Field<String>, key: &str) -> Result<&'a str, Problem> {
    let found = field.valid().map(String::as_str);
    found.ok_or_else(|| bad(format!("the body has no string field {key:?}")))
}

/// A 400 response.
pub(crate) fn bad(message: impl Into<String>) -> Problem {
    let hint = tanda_api::SEE_MESSAGE;
    Problem::new(StatusCode::BAD_REQUEST, "bad_request", message, hint)
}

/// Converts an engine error. `not_found` builds the 404 response.
pub(crate) fn refused(error: TopologyError, not_found: impl FnOnce() -> Problem) -> Problem {
    match error.code {
        TopologyCode::Storage => Problem::insufficient_storage(error.text),
        TopologyCode::NotFound => not_found(),
        TopologyCode::AccessRefused => {
            let mut problem = bad(error.text);
            problem.is_access_refused = true;
            problem
        }
        TopologyCode::ResourceLocked
        | TopologyCode::PreconditionFailed
        | TopologyCode::WrongType
        | TopologyCode::NotAllowed
        | TopologyCode::NotImplemented
        | TopologyCode::ResourceError
        | TopologyCode::Internal
        | TopologyCode::CommandInvalid => bad(error.text),
    }
}

/// In RFC 3339.
pub(crate) fn timestamp(at: Millis) -> String {
    /// The end of the year 9999, the last that RFC 3339 has.
    const LAST_MS: u64 = 253_402_300_799_999;
    tanda_text::rfc3339(at.0.min(LAST_MS))
}

/// The status of a successful `PUT`.
pub(crate) const fn put_status(is_new: bool) -> StatusCode {
    if is_new {
        StatusCode::CREATED
    } else {
        StatusCode::NO_CONTENT
    }
}
