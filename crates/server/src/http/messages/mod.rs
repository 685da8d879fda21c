//! Endpoints that read, remove or move the messages of a queue.

mod connection;
mod get;
mod view;

use std::sync::Arc;

use axum::{
    extract::{Path, State},
    http::StatusCode,
};
use tanda_api::message::{Get, Got};
use tanda_engine::{Permission, PurgeQueueError, VhostId, admin_call};

use super::{ApiState, auth::AuthContext, problem::Problem, routes::Routes, users::no_vhost};

pub(super) fn routes(routes: &mut Routes) {
    let queue = "/api/queues/{vhost}/{name}";
    routes
        .post(&format!("{queue}/get"), "Fetch messages", get::get)
        .body::<Get>()
        .returns::<Vec<Got>>();
    routes.delete(&format!("{queue}/contents"), "Purge a queue", purge);
}

/// A queue that the caller may consume from. It need not exist.
#[derive(Clone, Debug)]
struct Source {
    vhost: VhostId,
    vhost_name: String,
    name: String,
}

impl Source {
    /// Checks the permission first, so that other callers cannot learn what exists.
    async fn open(
        state: &ApiState,
        auth: &AuthContext,
        (vhost_name, name): (String, String),
        action: &str,
    ) -> Result<Self, Problem> {
        auth.require_on_queue(Permission::Consume, &vhost_name, &name, action)?;
        let request = admin_call::OpenVhost {
            name: vhost_name.clone(),
        };
        let found = state.admin.ask(request).await?;
        let vhost = found.ok().ok_or_else(|| no_vhost(&vhost_name))?;
        Ok(Self {
            vhost,
            vhost_name,
            name,
        })
    }

    fn audit_name(&self) -> String {
        match self.vhost_name.as_str() {
            "/" => self.name.clone(),
            vhost => format!("{vhost}/{}", self.name),
        }
    }

    fn not_found(&self) -> Problem {
        Problem::queue_not_found(&self.name)
    }

    fn exclusive(&self) -> Problem {
        Problem::new(
            StatusCode::BAD_REQUEST,
            "queue_exclusive",
            format!("the queue {:?} is exclusive to a connection", self.name),
            "only that connection can read or remove its messages",
        )
    }
}

async fn purge(
    State(state): State<Arc<ApiState>>,
    auth: AuthContext,
    Path(names): Path<(String, String)>,
) -> Result<StatusCode, Problem> {
    let queue = Source::open(&state, &auth, names, "purge").await?;
    let request = admin_call::PurgeQueue {
        vhost: queue.vhost,
        name: queue.name.clone(),
    };
    let purged = state.admin.ask(request).await?;
    purged.map_err(|error| match error {
        PurgeQueueError::NotFound => queue.not_found(),
        PurgeQueueError::Exclusive => queue.exclusive(),
    })?;
    auth.audit_success("purge", &queue.audit_name());
    Ok(StatusCode::NO_CONTENT)
}
