//! Limits the concurrent requests of each virtual host, which bounds its share of the pools behind
//! the API: requests to the shard, peeks, lists and blocking threads.

use std::{pin::pin, time::Duration};

use tanda_runtime::login::users::tenant_of;
use tokio::{sync::OwnedSemaphorePermit, time::timeout};

use crate::http::principal::{Principal, UserSource};
use crate::http::protocol::activity::Activity;
use crate::http::state::ApiState;

/// A request that waits longer than a burst takes can be evicted, so that one virtual host's slow
/// requests cannot fill the listener.
const BURST_WAIT: Duration = Duration::from_secs(2);

/// Waits until the request may run. Operators and a broker's only virtual host need no permit.
pub(crate) async fn admit(
    state: &ApiState,
    principal: &Principal,
    activity: &Activity,
) -> Option<OwnedSemaphorePermit> {
    if principal.can_monitor() || state.node.quotas().vhost_count() <= 1 {
        return None;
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
    let mut permit = pin!(state.vhost_requests.0.acquire(vhost));
    match timeout(BURST_WAIT, &mut permit).await {
        Ok(permit) => permit,
        Err(_elapsed) => activity.evictable(permit).await,
    }
}
