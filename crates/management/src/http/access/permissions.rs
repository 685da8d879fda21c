//! Changes a user's permissions.

use tanda_model::{
    AdminCall, NewVhostPermissions, PermissionError, VhostPermissions, admin::admin_call,
};

use crate::http::auth::AuthContext;
use crate::http::protocol::{Problem, bad, no_user, no_vhost};
use crate::http::state::ApiState;

/// Gives a user every permission in a virtual host.
pub(crate) async fn grant_all(
    state: &ApiState,
    auth: &AuthContext,
    user: &str,
    vhost: &str,
) -> Result<(), Problem> {
    let new = NewVhostPermissions {
        user: user.to_owned(),
        vhost: vhost.to_owned(),
        permissions: VhostPermissions {
            configure: ".*".into(),
            write: ".*".into(),
            read: ".*".into(),
        },
    };
    change(state, admin_call::SetPermissions { new }, user, vhost).await?;
    auth.audit_success("SetPermissions", &format!("{user} in {vhost}"));
    Ok(())
}

pub(crate) async fn change(
    state: &ApiState,
    request: impl AdminCall<Reply = Result<(), PermissionError>>,
    user: &str,
    vhost: &str,
) -> Result<(), Problem> {
    let result = state.client.ask(request).await?;
    result.map_err(|error| match error {
        PermissionError::UserNotFound => no_user(user),
        PermissionError::VhostNotFound => no_vhost(vhost),
        PermissionError::Invalid { problem } | PermissionError::TooMany { problem } => bad(problem),
        PermissionError::Storage => Problem::storage_full(),
    })
}
