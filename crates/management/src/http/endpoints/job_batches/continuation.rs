//! The steps by which a running job continues with a batch (docs/reference/reports.md).

use axum::{
    Json,
    extract::{Path, RawQuery},
    http::StatusCode,
};
use tanda_api::report::{Continuation, ContinuationSpec, PartResult, PartResults};
use tanda_model::{
    manage::{
        job_batches::{
            CloseJobBatch, CloseJobBatchStrictly, FinalJob, JobBatchError, JobBatchRef,
            JobBatchReport, JobBatchState, ShowJobBatch,
        },
        reports::{PinParts, SHOWN_REPORTS_MAX, StoreLink},
    },
    report::{DEPTH_HEADER, Link, ReportKey, TRACK_HEADER, batch_name, final_key, parent_of},
};

use super::closing;
use super::leased::{self, JobPath};
use super::target::{Action, JobBatchPath, Target};
use crate::definitions::entry::Entry;
use crate::http::auth::AuthContext;
use crate::http::buffered_body::BufferedBody;
use crate::http::protocol::{Parameter, Problem, Query, bad, object};
use crate::http::queries::reports::{self, queue_name};
use crate::http::route_table::Routes;
use crate::http::state::{Api, ApiState};

const ATTEMPT: Parameter = ("attempt", "The attempt of the job's delivery");
const REDRIVES: Parameter = ("redrives", "The redrives of the job's delivery");
const LEASE: &[Parameter] = &[ATTEMPT, REDRIVES];
const RESULTS: &[Parameter] = &[
    ATTEMPT,
    REDRIVES,
    ("batch", "The job's header `x-batch`"),
    ("batch_queue", "The job's header `x-batch-queue`"),
    ("from", "The index of the first part"),
];

type Reply<T> = Result<Json<T>, Problem>;

pub(super) fn routes(routes: &mut Routes, queue: &str) {
    let path = |rest| format!("{queue}/messages/{{id}}/{rest}");
    routes
        .get(&path("continuation"), "Show a job's continuation", show)
        .query(LEASE);
    routes
        .post(&path("continuation"), "Begin a job's continuation", open)
        .query(LEASE)
        .body::<ContinuationSpec>();
    routes
        .post(&path("continuation/close"), "Close a continuation", close)
        .query(LEASE)
        .body::<ContinuationSpec>();
    routes
        .get(&path("part-results"), "Read the parts' results", results)
        .query(RESULTS);
}

/// A continuation whose link is stored.
struct Step<'a> {
    target: Target<'a>,
    link: Link,
    then: FinalJob,
    batch: Option<Box<JobBatchReport>>,
}

impl<'a> Step<'a> {
    async fn begin(
        state: &'a ApiState,
        auth: &AuthContext,
        (path, query, body): (JobPath, RawQuery, BufferedBody),
    ) -> Result<Self, Problem> {
        let query = Query::read_strictly(query.0.as_deref(), LEASE)?;
        let job = path.open(state, auth, &query).await?;
        let (queue, parts, mut then) = parse(Entry::new(object(&body)?)).map_err(bad)?;
        let of_parts = JobBatchPath {
            vhost: path.vhost,
            queue: queue.clone(),
            batch: batch_name(job.id),
        };
        let mut target = Target::open(state, auth, Action::Close, of_parts).await?;
        target.require_publish(&then.queue)?;
        let header = target.header().await?;
        header.ok_or_else(|| target.problem(JobBatchError::NoJobBatchHeader))?;
        let name = job.queue.name.clone();
        let request = StoreLink {
            job,
            parts_queue: queue,
            final_queue: then.queue.clone(),
            parts,
        };
        let parent = state.client.ask(request).await?;
        let link = parent.map_err(|it| reports::problem(&name, it))?.link;
        let wanted = (&target.batch.queue, &then.queue, parts);
        let link = link.filter(|it| (&it.parts_queue, &it.final_queue, it.parts) == wanted);
        let link = *link.ok_or_else(conflict)?;
        target.batch.fairness_key.clone_from(&link.tenant);
        (then.headers).retain(|it| it.0 != TRACK_HEADER && it.0 != DEPTH_HEADER);
        then.headers.extend([
            (TRACK_HEADER.to_owned(), final_key(link.parent)),
            (DEPTH_HEADER.to_owned(), (link.depth + 1).to_string()),
        ]);
        then.check().map_err(bad)?;
        let batch = find(state, target.batch.clone()).await?;
        Ok(Self {
            target,
            link,
            then,
            batch,
        })
    }
}

async fn open(
    state: Api,
    auth: AuthContext,
    Path(path): Path<JobPath>,
    query: RawQuery,
    body: BufferedBody,
) -> Reply<Continuation> {
    let step = Step::begin(&state, &auth, (path, query, body)).await?;
    let reply = describe(&step.link, step.batch.as_deref());
    if !reply.closed {
        step.target.check_final_job(&step.then).await?;
        let JobBatchRef { vhost, queue, .. } = &step.target.batch;
        let request = PinParts {
            queue: queue_name(*vhost, queue),
            link: step.link,
        };
        (state.client.ask(request).await?).map_err(|it| reports::problem(queue, it))?;
    }
    Ok(Json(reply))
}

async fn close(
    state: Api,
    auth: AuthContext,
    Path(path): Path<JobPath>,
    query: RawQuery,
    body: BufferedBody,
) -> Reply<Continuation> {
    let step = Step::begin(&state, &auth, (path, query, body)).await?;
    let mut reply = describe(&step.link, step.batch.as_deref());
    if !reply.closed {
        let (sent, parts) = (step.batch.map_or(0, |it| it.jobs.total()), step.link.parts);
        if sent < parts.into() {
            return Err(Problem::new(
                StatusCode::CONFLICT,
                "continuation_incomplete",
                format!("the batch has {sent} of its {parts} parts"),
                "send each part with the parent's tenant and the batch's name; a script must not \
                 change either",
            ));
        }
        step.target.admit_final_job(&step.then).await?;
        let close = CloseJobBatch {
            batch: step.target.batch.clone(),
            then: Some(Box::new(step.then)),
            allow_empty: parts == 0,
        };
        step.target.ask(CloseJobBatchStrictly { close }).await?;
        reply.closed = true;
    }
    Ok(Json(reply))
}

async fn show(
    state: Api,
    auth: AuthContext,
    Path(path): Path<JobPath>,
    query: RawQuery,
) -> Reply<Continuation> {
    let query = Query::read_strictly(query.0.as_deref(), LEASE)?;
    let job = path.open(&state, &auth, &query).await?;
    // A later job with the same key may have replaced the report.
    let Some(link) = leased::report(&state, &job).await?.and_then(|it| it.link) else {
        let batch = batch_name(job.id);
        let closed = false;
        return Ok(Json(Continuation { batch, closed }));
    };
    let batch = find(&state, link.batch(job.queue.vhost)).await?;
    Ok(Json(describe(&link, batch.as_deref())))
}

async fn results(
    state: Api,
    auth: AuthContext,
    Path(path): Path<JobPath>,
    query: RawQuery,
) -> Reply<PartResults> {
    let query = Query::read_strictly(query.0.as_deref(), RESULTS)?;
    let job = path.open(&state, &auth, &query).await?;
    let own = leased::report(&state, &job).await?.ok_or_else(not_found)?;
    let parent = (query.text("batch").and_then(parent_of)).ok_or_else(not_found)?;
    let queue = queue_name(job.queue.vhost, query.text("batch_queue").unwrap_or(""));
    let batch = reports::read(&state.client, &queue, ReportKey::of_batch(parent)).await?;
    let link = batch.and_then(|it| it.link);
    let link = link.filter(|it| it.final_job(queue.vhost) == (job.queue, own.key));
    let parts = link.ok_or_else(not_found)?.parts;
    let from = leased::number(&query, "from")?.min(parts);
    let indexes = from..parts.min(from.saturating_add(SHOWN_REPORTS_MAX));
    let keys = indexes.map(|it| ReportKey::of_batch(parent).part(it));
    let found = reports::read_some(&state.client, &queue, keys.collect()).await?;
    let results = Vec::from_iter(found.into_iter().map(|part| {
        let part = part.ok_or_else(|| "the part's report has gone".to_owned());
        let result = part.and_then(|it| reports::result_of(&it));
        PartResult {
            result_error: result.as_ref().err().cloned(),
            result: result.ok(),
        }
    }));
    let next = (from..parts).nth(results.len());
    Ok(Json(PartResults { results, next }))
}

/// Returns the queue of the parts, their number, and the final job.
fn parse(mut body: Entry) -> Result<(String, u32, FinalJob), String> {
    let parts = (body
        .take("parts")
        .and_then(|it| it.as_u64()?.try_into().ok()))
    .filter(|it| *it < u32::MAX)
    .ok_or("\"parts\" must be the number of parts")?;
    let mut then = Entry::new(body.object("then")?);
    if then.flag("only_if_completed")? == Some(false) {
        return Err("the final job of a continuation runs only if every part completes".into());
    }
    let spec = (body.text("queue")?, parts, closing::final_job(then)?);
    body.deny_unread("queue, parts and then")?;
    Ok(spec)
}

async fn find(
    state: &ApiState,
    batch: JobBatchRef,
) -> Result<Option<Box<JobBatchReport>>, Problem> {
    Ok(state.client.ask(ShowJobBatch { batch }).await?.ok())
}

fn describe(link: &Link, batch: Option<&JobBatchReport>) -> Continuation {
    Continuation {
        batch: batch_name(link.parent),
        closed: batch.is_some_and(|it| it.state != JobBatchState::Open),
    }
}

fn conflict() -> Problem {
    Problem::new(
        StatusCode::CONFLICT,
        "continuation_conflict",
        "an earlier attempt of the job has continued with other queues or another number of parts",
        "let the handler return the same parts in each attempt, and send a new job",
    )
}

fn not_found() -> Problem {
    Problem::new(
        StatusCode::NOT_FOUND,
        "continuation_not_found",
        "the job is not the final job of a continuation with this batch",
        "only the parts of continue_with keep their results for the final job",
    )
}
