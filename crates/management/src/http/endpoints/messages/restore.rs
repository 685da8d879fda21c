//! Stores the messages of a backup, for `tanda queue restore` (ADR 40).

use axum::{
    body::Body,
    extract::{Query, rejection::QueryRejection},
    http::StatusCode,
};
use serde::Deserialize;
use tanda_api::import::RestoredMessages;
use tanda_engine::SavedBatch;
use tanda_model::{
    Feature,
    manage::import::{RestoreError, RestoreMessages},
};

use super::{QueuePath, ReadableQueue, browse, import};
use crate::http::auth::AuthContext;
use crate::http::protocol::{Answer, Json, Problem, bad};
use crate::http::route_table::Routes;
use crate::http::state::Api;

const ACTION: &str = "RestoreMessages";
/// A full batch, and the keys and attributes of its last message.
const EXTRA_BYTES: usize = 2 * SavedBatch::FULL_BYTES;

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Options {
    dry_run: bool,
}

pub(super) fn routes(routes: &mut Routes, queue: &str) {
    let path = format!("{queue}/restore");
    routes
        .post(&path, "Append a backup's messages to a queue", restore)
        .query(&[("dry_run", "With true, only count the messages")]);
}

async fn restore(
    state: Api,
    auth: AuthContext,
    path: QueuePath,
    query: Result<Query<Options>, QueryRejection>,
    body: Body,
) -> Answer<RestoredMessages> {
    let queue = import::open(&state, &auth, path, ACTION).await?;
    if !state.client.supports(Feature::QueueRestore) {
        let version = Feature::QueueRestore.version();
        return Err(Problem::needs_version("the restore of a queue", version));
    }
    let Query(Options { dry_run }) = query.map_err(|error| bad(error.body_text()))?;
    let _permit = state.browsing.imports.acquire().await;
    let request = RestoreMessages {
        vhost: queue.vhost,
        name: queue.name.clone(),
        batch: import::read_body(&state, body, EXTRA_BYTES).await?,
        dry_run,
    };
    let vhost = queue.vhost_name.clone();
    if let Some(alarm) = import::alarm(&state).filter(|_| !dry_run) {
        return Ok(Json(RestoredMessages {
            vhost,
            refusal: Some(alarm),
            ..RestoredMessages::default()
        }));
    }
    let change = async {
        let outcome = browse(&state, request).await?;
        let outcome = outcome.map_err(|error| problem(&queue, error))?;
        Ok(Json(RestoredMessages {
            vhost,
            restored: outcome.import.stored,
            present: outcome.present,
            expired: outcome.expired,
            refusal: import::refusal(&queue, &outcome.import)?,
        }))
    };
    if dry_run {
        return change.await;
    }
    auth.audited(ACTION, &queue.audit_name(), change).await
}

fn problem(queue: &ReadableQueue, error: RestoreError) -> Problem {
    match error {
        RestoreError::Queue(error) => queue.problem(error),
        RestoreError::Invalid(problem) => bad(format!("the batch is invalid: {problem}")),
        RestoreError::NotDurable => Problem::new(
            StatusCode::CONFLICT,
            "queue_not_durable",
            format!("the queue {:?} is not durable", queue.name),
            "restore the messages into a durable queue",
        ),
        RestoreError::Future { ahead_ms } => Problem::new(
            StatusCode::CONFLICT,
            "clock_behind",
            format!(
                "the ID of a message is {} s ahead of this broker's clock",
                ahead_ms.div_ceil(1000)
            ),
            "wait that long, or restore the whole backup with `tanda restore`",
        ),
    }
}
