//! Stores the messages of a backup, for `tanda queue restore` (ADR 40).

use std::collections::{BTreeMap, BTreeSet};

use axum::{
    body::Body,
    extract::{Query, rejection::QueryRejection},
    http::StatusCode,
};
use serde::Deserialize;
use tanda_api::import::RestoredMessages;
use tanda_engine::SavedMessageBatch;
use tanda_model::{
    MessageId, QueueNotFound,
    manage::{
        browse::BrowseError,
        import::{FindKnownJobs, FindMessages, KnownJob, RestoreError, RestoreMessages},
        settings::ShowSettings,
    },
    settings::DeadLetterTarget,
};

use super::{QueuePath, ReadableQueue, browse, import};
use crate::dead_letter_route::RouteFinder;
use crate::http::auth::AuthContext;
use crate::http::protocol::{Answer, Json, Problem, bad};
use crate::http::route_table::Routes;
use crate::http::state::{Api, ApiState};

const ACTION: &str = "RestoreMessages";
/// A full batch, and the keys and attributes of its last message.
const EXTRA_BYTES: usize = 2 * SavedMessageBatch::FULL_BYTES;

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Options {
    dry_run: bool,
    all: bool,
}

pub(super) fn routes(routes: &mut Routes, queue: &str) {
    let path = format!("{queue}/restore");
    routes
        .post(&path, "Append a backup's jobs to a queue", restore)
        .query(&[
            ("dry_run", "With true, only count the jobs"),
            (
                "all",
                "With true, also restore the jobs that have completed or were sent again",
            ),
        ]);
}

async fn restore(
    state: Api,
    auth: AuthContext,
    path: QueuePath,
    query: Result<Query<Options>, QueryRejection>,
    body: Body,
) -> Answer<RestoredMessages> {
    let queue = import::open(&state, &auth, path, ACTION).await?;
    let Query(Options { dry_run, all }) = query.map_err(|error| bad(error.body_text()))?;
    let _permit = state.browsing.imports.acquire().await;
    let batch = import::read_body(&state, body, EXTRA_BYTES).await?;
    let vhost = queue.vhost_name.clone();
    if let Some(alarm) = import::alarm(&state).filter(|_| !dry_run) {
        return Ok(Json(RestoredMessages {
            vhost,
            refusal: Some(alarm),
            ..RestoredMessages::default()
        }));
    }
    let change = async {
        let mut known = BTreeMap::new();
        // A job that is queued now counts as present, even if it completes before the search.
        if !all {
            let request = FindKnownJobs {
                vhost: queue.vhost,
                name: queue.name.clone(),
                batch: batch.clone(),
            };
            known.extend(
                browse(&state, request)
                    .await?
                    .map_err(|it| problem(&queue, it))?,
            );
        }
        let found = find_present(&state, &queue, &batch).await?;
        known.extend(found.into_iter().map(|it| (it, KnownJob::Present)));
        let count = |kind| known.values().filter(|it| **it == kind).count() as u64;
        let (completed, sent_again) = (count(KnownJob::Completed), count(KnownJob::SentAgain));
        let members = SavedMessageBatch::ids_in_job_batches(&batch).unwrap_or_default();
        let request = RestoreMessages {
            vhost: queue.vhost,
            name: queue.name.clone(),
            found: known.keys().copied().collect(),
            batch,
            dry_run,
        };
        let outcome = browse(&state, request).await?;
        let outcome = outcome.map_err(|error| problem(&queue, error))?;
        Ok(Json(RestoredMessages {
            vhost,
            restored: outcome.import.stored,
            present: outcome.present.saturating_sub(completed + sent_again),
            completed: (!all).then_some(completed),
            sent_again,
            had_batches: outcome.import.stored > 0
                && members.iter().any(|it| !known.contains_key(it)),
            expired: outcome.expired,
            refusal: import::refusal(&queue, &outcome.import)?,
        }))
    };
    if dry_run {
        return change.await;
    }
    auth.audited(ACTION, &queue.audit_name(), change).await
}

/// Searches the queue and then the targets of its dead-letter exchange, if it has one. A target
/// stores a dead letter before its source removes it, so this order misses none that moves.
async fn find_present(
    state: &ApiState,
    queue: &ReadableQueue,
    batch: &[u8],
) -> Result<Vec<MessageId>, Problem> {
    let mut found = Vec::new();
    let targets = exchange_targets(state, queue).await?;
    if targets.is_empty() {
        return Ok(found);
    }
    let ids = SavedMessageBatch::ids(batch).map_err(|error| problem(queue, error.into()))?;
    let mut missing = BTreeSet::from_iter(ids);
    let own = [(queue.name.clone(), false)].into_iter();
    for (name, as_dead_letters) in own.chain(targets.into_iter().map(|it| (it, true))) {
        if missing.is_empty() {
            break;
        }
        let request = FindMessages {
            vhost: queue.vhost,
            name: name.clone(),
            ids: missing.iter().copied().collect(),
            as_dead_letters,
        };
        match browse(state, request).await? {
            Ok(ids) => found.extend(ids.into_iter().filter(|it| missing.remove(it))),
            // An exclusive queue loses its messages with its connection.
            Err(BrowseError::NotFound | BrowseError::Exclusive) => {}
            Err(error) => {
                return Err(ReadableQueue {
                    name,
                    ..queue.clone()
                }
                .problem(error));
            }
        }
    }
    Ok(found)
}

/// A named dead-letter queue is a target of the default exchange.
async fn exchange_targets(
    state: &ApiState,
    queue: &ReadableQueue,
) -> Result<BTreeSet<String>, Problem> {
    let client = &state.client;
    let vhost = queue.vhost;
    let name = queue.name.clone();
    let report = client.ask(ShowSettings { vhost, name }).await?;
    let report = report.map_err(|QueueNotFound| queue.not_found())?;
    let target = crate::settings::dead_letter_target(&report);
    if target == DeadLetterTarget::Paired {
        return Ok(BTreeSet::new());
    }
    let client = &mut client.clone();
    let mut finder = RouteFinder { client, vhost };
    Ok(finder.find(&queue.name, &target).await?.queues)
}

fn problem(queue: &ReadableQueue, error: RestoreError) -> Problem {
    match error {
        RestoreError::Queue(error) => queue.problem(error),
        RestoreError::Invalid(problem) => bad(format!("the batch is invalid: {problem}")),
        RestoreError::NotDurable => Problem::new(
            StatusCode::CONFLICT,
            "queue_not_durable",
            format!("the queue {:?} is not durable", queue.name),
            "restore the jobs into a durable queue",
        ),
        RestoreError::Future { ahead_ms } => Problem::new(
            StatusCode::CONFLICT,
            "clock_behind",
            format!(
                "the ID of a job is {} s ahead of this broker's clock",
                ahead_ms.div_ceil(1000)
            ),
            "wait that long, or restore the whole backup with `tanda restore`",
        ),
    }
}
