//! `GET .../queues/{name}/dead-letter-targets`: finds the queues that receive dead letters.

use axum::extract::Path;
use tanda_api::dead_letters::DeadLetterTargets;
use tanda_model::{Permission, QueueNotFound, admin::admin_call, manage::settings::ShowSettings};

use crate::dead_letter_route::RouteFinder;
use crate::http::auth::{AuthContext, scope::QueuePath};
use crate::http::protocol::{Answer, Json, Problem};
use crate::http::queries::vhosts;
use crate::http::state::Api;
use crate::settings::dead_letter_target;

pub(super) async fn list(
    state: Api,
    auth: AuthContext,
    Path(path): Path<QueuePath>,
) -> Answer<DeadLetterTargets> {
    let (vhost_name, name) = path.resolve(&auth);
    let (client, principal) = (&state.client, &auth.principal);
    auth.check(
        principal.has_any_permission(&vhost_name, &name),
        "inspect",
        &name,
    )?;
    let vhost = vhosts::id_of(&state, &vhost_name).await?;
    let missing = |QueueNotFound| Problem::queue_not_found(&name);
    let request = ShowSettings {
        vhost,
        name: name.clone(),
    };
    let report = client.ask(request).await?.map_err(missing)?;
    let request = admin_call::InspectQueue {
        vhost,
        name: name.clone(),
    };
    let details = client.ask(request).await?.map_err(missing)?;
    let client = &mut client.clone();
    let route = RouteFinder { client, vhost }
        .find(&name, &dead_letter_target(&report))
        .await?;
    let may_read =
        |queue: &String| principal.has_permission(Permission::Consume, &vhost_name, queue);
    let (queues, hidden): (Vec<_>, _) = route.queues.into_iter().partition(may_read);
    Ok(Json(DeadLetterTargets {
        queues,
        has_hidden: !hidden.is_empty(),
        has_consumers: details.counts.active_consumers > 0,
    }))
}
