//! Finds users for an administrator, and reports their removal.

use std::sync::Arc;

use axum::http::StatusCode;
use tanda_model::{Administrators, Removal, User};

use crate::http::auth::AuthContext;
use crate::http::protocol::{Problem, no_user};
use crate::http::state::ApiState;

/// All users, if the caller may list them.
pub(crate) fn users(state: &ApiState, auth: &AuthContext) -> Result<Vec<Arc<User>>, Problem> {
    auth.require_superadmin("ListUsers")?;
    let newest = state.authenticator.newest().users;
    Ok(newest.iter().cloned().collect())
}

pub(crate) fn find(state: &ApiState, auth: &AuthContext, name: &str) -> Result<Arc<User>, Problem> {
    auth.require_superadmin("GetUser")?;
    let newest = state.authenticator.newest().users;
    let user = newest.find(name).cloned();
    user.ok_or_else(|| no_user(name))
}

/// The result of deleting a user or revoking an API key.
pub(crate) fn removed<T>(
    outcome: Removal<T>,
    not_found: impl FnOnce() -> Problem,
) -> Result<T, Problem> {
    match outcome {
        Removal::Done(it) => Ok(it),
        Removal::NotFound => Err(not_found()),
        Removal::LastAdministrator => Err(last_administrator()),
    }
}

pub(crate) fn last_administrator() -> Problem {
    let (message, hint) = (Administrators::NONE_LEFT, Administrators::HINT);
    Problem::new(StatusCode::BAD_REQUEST, "bad_request", message, hint)
}
