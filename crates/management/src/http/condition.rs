//! Conditional requests (RFC 9110, section 13.1): `If-None-Match: *` only creates an object, and
//! `If-Match: *` only changes one.

use std::sync::Arc;

use axum::{
    extract::{FromRequestParts, Request},
    http::{HeaderMap, StatusCode, header, request::Parts},
};
use tokio::sync::OwnedMutexGuard;

use super::protocol::{Problem, bad};
use super::state::ApiState;

/// What a request requires of the object that it writes.
pub(crate) struct Condition(Option<Requirement>);

struct Requirement {
    exists: bool,
    path: String,
    state: Arc<ApiState>,
}

impl Condition {
    pub(crate) const NONE: Self = Self(None);

    /// Call it after the check of permissions, and keep the guard until the write has ended.
    /// `object` names the object for an error, such as `the queue "a"`.
    pub(crate) async fn check(
        self,
        object: String,
        exists: impl Future<Output = Result<bool, Problem>>,
    ) -> Result<Option<OwnedMutexGuard<()>>, Problem> {
        let Some(required) = self.0 else {
            return Ok(None);
        };
        let guard = required.state.path_locks.lock(required.path).await;
        let (code, state, hint) = match (required.exists, exists.await?) {
            (true, true) | (false, false) => return Ok(Some(guard)),
            (false, true) => ("already_exists", "already exists", "nothing was changed"),
            (true, false) => (
                "no_longer_exists",
                "no longer exists",
                "create it again if you need it",
            ),
        };
        let status = StatusCode::PRECONDITION_FAILED;
        Err(Problem::new(
            status,
            code,
            format!("{object} {state}"),
            hint,
        ))
    }
}

impl FromRequestParts<Arc<ApiState>> for Condition {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &Arc<ApiState>) -> Result<Self, Problem> {
        Ok(Self(must_exist(&parts.headers)?.map(|exists| {
            Requirement {
                exists,
                path: parts.uri.path().to_owned(),
                state: Arc::clone(state),
            }
        })))
    }
}

/// For the routes that would ignore a condition.
pub(crate) async fn refuse(request: Request) -> Result<Request, Problem> {
    match must_exist(request.headers())? {
        None => Ok(request),
        Some(_) => Err(bad(
            "this route does not check If-Match or If-None-Match; omit the header",
        )),
    }
}

fn must_exist(headers: &HeaderMap) -> Result<Option<bool>, Problem> {
    match (
        headers.get(header::IF_MATCH),
        headers.get(header::IF_NONE_MATCH),
    ) {
        (None, None) => Ok(None),
        (Some(tag), None) if tag == "*" => Ok(Some(true)),
        (None, Some(tag)) if tag == "*" => Ok(Some(false)),
        _ => Err(bad(
            "objects have no entity tags; send either If-Match: * or If-None-Match: *",
        )),
    }
}
