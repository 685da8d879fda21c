//! `.../queues/{name}/redrives`: starts, shows and cancels redrive jobs.

mod calls;
mod jobs;
mod runner;
mod tally;

pub(in crate::http) use calls::{FindRedrive, ListRedrives};
pub(super) use jobs::Jobs;

use std::collections::BTreeMap;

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

use self::{calls::Action, runner::Runner};
use super::{QueuePath, ReadableQueue, filter};
use crate::http::{
    Answer, Api, ApiState,
    auth::AuthContext,
    body::{Json, bad, object},
    cluster,
    peers::{Missing, Nodes},
    problem::Problem,
};

#[derive(Deserialize)]
pub(super) struct JobPath {
    id: String,
}

pub(super) async fn start(
    State(state): Api,
    auth: AuthContext,
    path: QueuePath,
    body: Bytes,
) -> Result<(StatusCode, (Missing, Json<Job>)), Problem> {
    let queue = ReadableQueue::open(&state, &auth, path, "redrive").await?;
    let start = read(&body)?;
    if let Some(to) = &start.to {
        auth.require_on_queue(Permission::Produce, &queue.vhost_name, to, "redrive")?;
    }
    let (filter, reclassify) = (filter::read(start.filter)?, reclassify(start.reclassify)?);
    let request = OpenRedrive {
        vhost: queue.vhost,
        name: queue.name.clone(),
    };
    let source = state.client.ask(request).await?;
    let source = source.map_err(|error| queue.problem(error))?;
    let job = Job {
        queue: queue.name.clone(),
        node: cluster::own_name(&state),
        state: redrive::State::Running,
        dry_run: start.dry_run,
        total: source.messages,
        started_at_ms: state.clock.wall_now().0,
        ..Job::default()
    };
    let (entry, missing) = calls::register(&state, queue.vhost, job).await?;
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
    Ok((StatusCode::CREATED, (missing, Json(job))))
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
    state: Api,
    auth: AuthContext,
    path: QueuePath,
) -> Result<(Missing, Json<List>), Problem> {
    let queue = ReadableQueue::open(&state, &auth, path, "redrives").await?;
    let call = ListRedrives::OfQueue(queue.vhost, queue.name);
    let (redrives, missing) = call.on(&state, Nodes::All).await?;
    let missing_nodes = missing.nodes();
    let list = List {
        redrives,
        missing_nodes,
    };
    Ok((missing, Json(list)))
}

pub(super) async fn show(
    state: Api,
    auth: AuthContext,
    path: QueuePath,
    Path(job): Path<JobPath>,
) -> Answer<Job> {
    let queue = ReadableQueue::open(&state, &auth, path, "redrives").await?;
    Ok(Json(find(&state, &queue, &job.id, Action::Show).await?))
}

/// Responds once the job has stopped, so that its counts are final.
pub(super) async fn cancel(
    state: Api,
    auth: AuthContext,
    path: QueuePath,
    Path(job): Path<JobPath>,
) -> Answer<Job> {
    let queue = ReadableQueue::open(&state, &auth, path, "cancel redrive").await?;
    find(&state, &queue, &job.id, Action::Show).await?;
    let audit = auth.audit_attempt("cancel redrive", &queue.audit_name());
    let job = find(&state, &queue, &job.id, Action::Cancel).await?;
    audit.succeed();
    Ok(Json(job))
}

async fn find(
    state: &ApiState,
    queue: &ReadableQueue,
    id: &str,
    action: Action,
) -> Result<Job, Problem> {
    let call = FindRedrive {
        vhost: queue.vhost,
        queue: queue.name.clone(),
        id: id.to_owned(),
        action,
    };
    let nodes = jobs::node_of(id).map_or(Nodes::All, Nodes::One);
    let replies = nodes.ask(state, call).await?;
    let found = replies.found(&format!("the redrive {id:?}"))?;
    found.ok_or_else(|| {
        Problem::new(
            StatusCode::NOT_FOUND,
            "redrive_not_found",
            format!("the queue {:?} has no redrive {id:?}", queue.name),
            "a job is forgotten 10 minutes after it ends, and a restart of its node stops it; \
             start another to move the remaining messages",
        )
    })
}
