//! Limits the concurrent requests of each virtual host, which bounds its share of the pools behind
//! the API: requests to the shard, peeks, lists and blocking threads.

use tanda_runtime::login::users::tenant_of;
use tokio::sync::OwnedSemaphorePermit;

use crate::http::principal::{Principal, UserSource};
use crate::http::protocol::{Problem, activity::Activity};
use crate::http::state::ApiState;

/// Waits until the request may run. Operators and a broker's only virtual host need no permit.
pub(crate) async fn admit(
    state: &ApiState,
    principal: &Principal,
    activity: &Activity,
) -> Result<Option<OwnedSemaphorePermit>, Problem> {
    if principal.can_monitor() || state.node.quotas().vhost_count() <= 1 {
        return Ok(None);
    }
    let vhost = match principal {
        Principal::Caller(_, vhost) => vhost.to_string(),
        Principal::User {
            user: UserSource::Stored(user),
            ..
        } => tenant_of(user).to_owned(),
        Principal::User {
            user: UserSource::Token(token),
            ..
        } => token.tenant(),
    };
    let permit = state.vhost_requests.0.acquire(vhost);
    activity.evictable(permit).await.ok_or_else(Problem::busy)
}
