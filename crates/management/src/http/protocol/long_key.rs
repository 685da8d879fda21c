//! Reads a fairness key that is too long for a URL from the body of its request.

use axum::body::Bytes;
use serde_json::{Map, Value};
use tanda_api::tenant::KEY_IN_BODY;

use super::{Problem, bad, object};

/// The key that `in_url` stands for.
pub(crate) fn resolve(in_url: &str, body: &Bytes) -> Result<String, Problem> {
    match in_url {
        KEY_IN_BODY => take(in_url, &mut object(body)?),
        key => Ok(key.to_owned()),
    }
}

/// Like [`resolve`], for an optional parameter.
pub(crate) fn resolve_filter(
    in_url: Option<&str>,
    body: &Bytes,
) -> Result<Option<String>, Problem> {
    in_url.map(|it| resolve(it, body)).transpose()
}

/// Like [`resolve`], and leaves the other fields in `body`. Without the field, the placeholder is
/// an ordinary key, which a tenant may have.
pub(crate) fn take(in_url: &str, body: &mut Map<String, Value>) -> Result<String, Problem> {
    let field = (in_url == KEY_IN_BODY).then(|| body.remove("fairness_key"));
    match field.flatten() {
        None => Ok(in_url.to_owned()),
        Some(Value::String(key)) => Ok(key),
        Some(other) => Err(bad(format!("fairness_key is {other}; use a string"))),
    }
}
