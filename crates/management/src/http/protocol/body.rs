//! JSON bodies of requests and responses.

use axum::{
    body::Bytes,
    extract::RawQuery,
    http::StatusCode,
    response::{IntoResponse, Response},
};
use serde::{Serialize, de::DeserializeOwned};
use serde_json::json;
use tanda_api::Field;
use tanda_model::{Millis, TopologyCode, TopologyError};

use super::problem::Problem;
use crate::json_text;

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
    let text = tanda_text::decode(body).map_err(|error| bad(error.to_string()))?;
    let value = json_text::parse(&text).map_err(|problem| bad(format!("the body {problem}")))?;
    if !value.is_object() {
        return Err(bad("the body is not a JSON object"));
    }
    // The fields of `T` are all `Field`s, which accept any value.
    Ok(serde_json::from_value(value).unwrap_or_default())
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
