//! Accepts the query parameter `tenant` wherever a route has `fairness_key`.

use axum::{extract::Request, http::Uri};

use crate::http::protocol::{Problem, bad_query};

pub(super) const RELEASED: &str = "fairness_key";
pub(super) const ALIAS: &str = "tenant";

/// Renames the parameter, so that handlers know only one name.
pub(super) async fn rename(mut request: Request) -> Result<Request, Problem> {
    let fields = || request.uri().query().unwrap_or_default().split('&');
    let is_named = |field: &str, name| field.split('=').next() == Some(name);
    if !fields().any(|it| is_named(it, ALIAS)) {
        return Ok(request);
    }
    if fields().any(|it| is_named(it, RELEASED)) {
        return Err(bad_query(format!(
            "{ALIAS} and {RELEASED} are the same parameter; remove one"
        )));
    }
    let renamed = fields().map(|it| match is_named(it, ALIAS) {
        true => it.replacen(ALIAS, RELEASED, 1),
        false => it.to_owned(),
    });
    let uri = format!(
        "{}?{}",
        request.uri().path(),
        Vec::from_iter(renamed).join("&")
    );
    *request.uri_mut() = Uri::try_from(uri).map_err(|error| bad_query(error.to_string()))?;
    Ok(request)
}
