//! Finds users for an administrator.

use std::sync::Arc;

use tanda_model::User;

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
