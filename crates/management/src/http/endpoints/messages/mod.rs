//! Endpoints that read, remove or move the messages of a queue.

mod dead_letters;
mod filter;
mod get;
mod import;
mod job_types;
mod peek;
mod redrive;
mod removal;
mod restore;
mod selection;
mod single;
mod targets;
mod tasks;
mod tenant_history;

use tanda_text::counted;

use axum::{
    extract::{Path, RawQuery},
    http::StatusCode,
    response::{IntoResponse, Response},
};
use serde::Deserialize;
use tanda_api::event::{Event, EventKind};
use tanda_api::message::{Get, Got};
use tanda_api::queue::Purged;
use tanda_model::{
    Permission, PurgeQueueError, QueueDetails, QueueNotFound, VhostId, admin::admin_call,
    manage::browse::BrowseError,
};

use crate::http::access::purge::Purge;
use crate::http::auth::{AuthContext, scope};
use crate::http::protocol::{Json, Problem};
use crate::http::queries::vhosts;
use crate::http::route_table::Routes;
use crate::http::state::browse::{browse, browse_problem};
use crate::http::state::{Api, ApiState};

pub(super) fn routes(routes: &mut Routes) {
    let queue = "/api/queues/{vhost}/{name}";
    routes
        .post(&format!("{queue}/get"), "Fetch messages", get::get)
        .body::<Get>()
        .returns::<Vec<Got>>();
    routes
        .delete(&format!("{queue}/contents"), "Purge a queue", purge)
        .query(Purge::PARAMETERS)
        .returns::<Purged>();
    for queue in [
        "/api/tanda/vhosts/{vhost}/queues/{name}",
        "/api/tanda/queues/{name}",
    ] {
        routes
            .get(&format!("{queue}/messages"), "Peek at messages", peek::peek)
            .query(peek::PARAMETERS);
        routes
            .get(
                &format!("{queue}/dead-letters"),
                "Count dead letters by error",
                dead_letters::groups,
            )
            .query(dead_letters::PARAMETERS);
        routes.get(
            &format!("{queue}/dead-letter-targets"),
            "List the queues that receive a queue's dead letters",
            targets::list,
        );
        import::routes(routes, queue);
        redrive::routes(routes, queue);
        removal::routes(routes, queue);
        restore::routes(routes, queue);
        single::routes(routes, queue);
        tenant_history::routes(routes, queue);
    }
    single::of_tenant::routes(routes);
}

/// The path of a task or a message.
#[derive(Deserialize)]
struct IdPath {
    id: String,
}

type QueuePath = Path<scope::QueuePath>;

/// A queue that the caller may consume from. It need not exist.
#[derive(Clone, Debug)]
struct ReadableQueue {
    vhost: VhostId,
    vhost_name: String,
    name: String,
}

impl ReadableQueue {
    /// Checks the permission first, so that other callers cannot learn what exists.
    async fn open(
        state: &ApiState,
        auth: &AuthContext,
        Path(path): QueuePath,
        action: &str,
    ) -> Result<Self, Problem> {
        let (vhost_name, name) = path.resolve(auth);
        auth.require_on_queue(Permission::Consume, &vhost_name, &name, action)?;
        let vhost = vhosts::id_of(state, &vhost_name).await?;
        Ok(Self {
            vhost,
            vhost_name,
            name,
        })
    }

    async fn details(&self, state: &ApiState) -> Result<QueueDetails, Problem> {
        let request = admin_call::InspectQueue {
            vhost: self.vhost,
            name: self.name.clone(),
        };
        let details = state.client.ask(request).await?;
        details.map_err(|QueueNotFound| self.not_found())
    }

    fn audit_name(&self) -> String {
        scope::audit_name(&self.vhost_name, &self.name)
    }

    fn problem(&self, error: BrowseError) -> Problem {
        browse_problem(&self.name, error)
    }

    fn not_found(&self) -> Problem {
        self.problem(BrowseError::NotFound)
    }

    fn exclusive(&self) -> Problem {
        self.problem(BrowseError::Exclusive)
    }
}

async fn purge(
    state: Api,
    auth: AuthContext,
    path: QueuePath,
    query: RawQuery,
) -> Result<Response, Problem> {
    let queue = ReadableQueue::open(&state, &auth, path, "purge").await?;
    let purge = Purge::read(query.0.as_deref())?;
    let purged = purge.run(&state, queue.vhost, &queue.name).await?;
    let count = purged.map_err(|error| match error {
        PurgeQueueError::NotFound => queue.not_found(),
        PurgeQueueError::Exclusive => queue.exclusive(),
    })?;
    let details = if purge.forgets_keys {
        ", forget keys"
    } else {
        ""
    };
    let event = Event::new(
        EventKind::Purge,
        format!("purged {}", counted(count, "job")),
    );
    let auth = auth.changing(event.of_queue(&queue.vhost_name, &queue.name));
    auth.audit_success("purge", &format!("{}{details}", queue.audit_name()));
    // RabbitMQ's clients expect no body.
    Ok(match purge.before {
        Some(_) => Json(Purged { purged: count }).into_response(),
        None => StatusCode::NO_CONTENT.into_response(),
    })
}
