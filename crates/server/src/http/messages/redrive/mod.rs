//! `.../queues/{name}/redrives`: starts, shows and cancels redrive jobs.

mod jobs;
mod runner;
mod tally;

pub(super) use jobs::Jobs;

use std::{collections::BTreeMap, sync::Arc};

use axum::{
    body::Bytes,
    extract::{Path, State},
    http::StatusCode,
};
use serde::Deserialize;
use serde_json::{Map, Value};
use tanda_api::redrive::{self, Job, List, Start};
use tanda_engine::{
    Permission, Reclassify,
    manage::browse::{OpenRedrive, RedriveStep},
};

use self::{jobs::Entry, runner::Runner};
use super::{QueuePath, Source, filter};
use crate::http::{
    ApiState,
    auth::AuthContext,
    body::{Json, bad, object},
    problem::Problem,
};

#[derive(Deserialize)]
pub(super) struct JobPath {
    id: String,
}

pub(super) async fn start(
    State(state): State<Arc<ApiState>>,
    auth: AuthContext,
    path: QueuePath,
    body: Bytes,
) -> Result<(StatusCode, Json<Job>), Problem> {
    let queue = Source::open(&state, &auth, path, "redrive").await?;
    let start = read(&body)?;
    if let Some(to) = &start.to {
        auth.require_on_queue(Permission::Produce, &queue.vhost_name, to, "redrive")?;
    }
    let (filter, reclassify) = (filter::read(start.filter)?, reclassify(start.reclassify)?);
    let request = OpenRedrive {
        vhost: queue.vhost,
        name: queue.name.clone(),
    };
    let source = state.admin.ask(request).await?;
    let source = source.map_err(|error| queue.problem(error))?;
    let job = Job {
        queue: queue.name.clone(),
        state: redrive::State::Running,
        dry_run: start.dry_run,
        total: source.messages,
        started_at_ms: state.clock.wall_now().0,
        ..Job::default()
    };
    let entry = state.browsing.redrives.add(queue.vhost, job)?;
    if !start.dry_run {
        auth.audit_success("redrive", &queue.audit_name());
    }
    let job = entry.job();
    let runner = Runner {
        step: RedriveStep {
            queue: source.queue,
            positions: 0..source.end,
            filter,
            to: start.to,
            count: start.count.unwrap_or(u64::MAX),
            permitted: BTreeMap::new(),
            reclassify,
            dry_run: start.dry_run.then(BTreeMap::new),
        },
        rate: start.rate.filter(|_| !start.dry_run),
        principal: auth.principal,
        state,
        queue,
        entry,
    };
    tokio::spawn(runner.run());
    Ok((StatusCode::CREATED, Json(job)))
}

/// Unknown fields are errors, because a misspelt filter or `dry_run` would move every message.
fn read(body: &Bytes) -> Result<Start, Problem> {
    // `serde` alone would read `[]` as a request with all the defaults.
    let fields: Map<String, Value> = object(body)?;
    if fields.get("filter").is_some_and(|it| !it.is_object()) {
        return Err(bad("\"filter\" must be an object"));
    }
    let start: Start = serde_json::from_value(fields.into())
        .map_err(|error| bad(format!("cannot read the redrive request: {error}")))?;
    if start.count == Some(0) || start.rate == Some(0) {
        return Err(bad("count or rate is 0; use at least 1, or omit it"));
    }
    Ok(start)
}

fn reclassify(mode: Option<redrive::Reclassify>) -> Result<Reclassify, Problem> {
    match mode {
        None | Some(redrive::Reclassify::All) => Ok(Reclassify::All),
        Some(redrive::Reclassify::Unclassified) => Ok(Reclassify::Unclassified),
        Some(redrive::Reclassify::None) => Ok(Reclassify::None),
        Some(redrive::Reclassify::Other(other)) => Err(bad(format!(
            "reclassify is {other:?}; use all, unclassified or none"
        ))),
    }
}

pub(super) async fn list(
    State(state): State<Arc<ApiState>>,
    auth: AuthContext,
    path: QueuePath,
) -> Result<Json<List>, Problem> {
    let queue = Source::open(&state, &auth, path, "redrives").await?;
    let entries = state.browsing.redrives.of(&queue, state.clock.wall_now());
    let redrives = entries.iter().map(|it| it.job()).collect();
    Ok(Json(List { redrives }))
}

pub(super) async fn show(
    State(state): State<Arc<ApiState>>,
    auth: AuthContext,
    path: QueuePath,
    Path(job): Path<JobPath>,
) -> Result<Json<Job>, Problem> {
    let queue = Source::open(&state, &auth, path, "redrives").await?;
    Ok(Json(find(&state, &queue, &job.id)?.job()))
}

/// Responds once the job has stopped, so that its counts are final.
pub(super) async fn cancel(
    State(state): State<Arc<ApiState>>,
    auth: AuthContext,
    path: QueuePath,
    Path(job): Path<JobPath>,
) -> Result<Json<Job>, Problem> {
    let queue = Source::open(&state, &auth, path, "cancel redrive").await?;
    let entry = find(&state, &queue, &job.id)?;
    auth.audit_success("cancel redrive", &queue.audit_name());
    entry.cancel().await;
    Ok(Json(entry.job()))
}

fn find(state: &ApiState, queue: &Source, id: &str) -> Result<Arc<Entry>, Problem> {
    let entries = state.browsing.redrives.of(queue, state.clock.wall_now());
    let found = entries.into_iter().find(|it| it.job().id == id);
    found.ok_or_else(|| {
        Problem::new(
            StatusCode::NOT_FOUND,
            "redrive_not_found",
            format!("the queue {:?} has no redrive {id:?}", queue.name),
            "a job is forgotten 10 minutes after it ends, and a restart stops it; start another \
             to move the remaining messages",
        )
    })
}
