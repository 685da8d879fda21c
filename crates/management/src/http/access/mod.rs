//! Reads and changes virtual hosts, queues, users, permissions and quotas on behalf of a caller.

pub(crate) mod permissions;
pub(crate) mod purge;
pub(crate) mod quotas;
pub(crate) mod users;

use axum::extract::Path;
use tanda_model::VhostInfo;

use super::{auth::AuthContext, protocol::Problem, queries::vhosts::find, state::ApiState};
use crate::listing;

/// The virtual host that the path names, or all that the client may see. A client without access
/// gets 403 whether or not the virtual host exists.
pub(crate) async fn visible_vhosts(
    state: &ApiState,
    auth: &AuthContext,
    path: Option<Path<String>>,
    action: &str,
) -> Result<Vec<VhostInfo>, Problem> {
    if let Some(Path(name)) = path {
        auth.check(auth.principal.can_see_vhost(&name), action, &name)?;
        return Ok(vec![find(state, &name).await?]);
    }
    auth.require_management(action)?;
    let mut all = listing::vhosts(&state.client).await?;
    all.retain(|it| auth.principal.can_see_vhost(&it.name));
    Ok(all)
}
