//! Shows, closes and cancels the job batches of a queue.

mod closing;
mod continuation;
mod cursor;
mod duplicates;
mod leased;
mod request;
mod stored_final_job;
mod target;

use axum::extract::{Path, RawQuery, Request};
use tanda_api::event::{Event, EventKind};
use tanda_api::job_batch::{self as api, BatchHeader, JobBatch, JobBatchChange, JobBatchPage};
use tanda_model::{
    Feature,
    manage::job_batches::{
        BlockJobBatch, CancelJobBatch, CloseJobBatch, CloseJobBatchStrictly, JobBatchState,
        JobBatchUpdate, ShowJobBatch,
    },
};

use self::closing::Closing;
use self::cursor::Cursor;
use self::duplicates::Duplicates;
use self::target::{Action, JobBatchPath, Target};
use crate::admin::Admin;
use crate::http::auth::AuthContext;
use crate::http::buffered_body::BufferedBody;
use crate::http::protocol::{Answer, Json, Query, bad, object};
use crate::http::route_table::Routes;
use crate::http::state::{Api, ApiState};
use crate::http::views::job_batches::describe;

/// Enough for the duplicates of 100,000 jobs.
const CLOSE_BYTES_MAX: usize = 16 << 20;

pub(super) fn routes(routes: &mut Routes) {
    for queue in [
        "/api/tanda/queues/{name}",
        "/api/tanda/vhosts/{vhost}/queues/{name}",
    ] {
        continuation::routes(routes, queue);
        let summary = "Show the header that names a job's batch";
        routes.get(&format!("{queue}/batch-header"), summary, header);
        routes
            .get(&format!("{queue}/batches"), "List a queue's batches", list)
            .query(request::LIST);
        let path = |rest| format!("{queue}/batches/{{batch}}{rest}");
        routes
            .get(&path(""), "Show a batch", show)
            .query(request::SINGLE);
        routes
            .post(&path("/close"), "Close a batch", close)
            .query(request::SINGLE)
            .body::<api::CloseJobBatch>();
        routes
            .post(&path("/cancel"), "Cancel a batch", cancel)
            .query(request::CANCEL);
    }
}

type Params = Path<JobBatchPath>;

/// A publisher needs this setting, and may not read the others.
async fn header(state: Api, auth: AuthContext, path: Params) -> Answer<BatchHeader> {
    let target = Target::open(&state, &auth, Action::Show, path.0).await?;
    let batch_header = target.header().await?;
    Ok(Json(BatchHeader { batch_header }))
}

async fn list(
    state: Api,
    auth: AuthContext,
    path: Params,
    query: RawQuery,
    body: BufferedBody,
) -> Answer<JobBatchPage> {
    let target = Target::open(&state, &auth, Action::List, path.0).await?;
    let (mut list, cursor) = request::list(&target.batch, &query, &body)?;
    if list.state == Some(JobBatchState::Failed) {
        (state.client).require(Feature::FailedJobBatches, "the state `failed`")?;
    }
    if let Some(cursor) = cursor {
        list.after = Some(cursor.resolve(&target, &list).await?);
    }
    let page = target.ask(list).await?;
    let now = state.clock.wall_now();
    let batches = page
        .batches
        .into_iter()
        .map(|it| describe(it, now, |queue| target.scope.can_see(queue)));
    Ok(Json(JobBatchPage {
        batches: batches.collect(),
        next_cursor: page.next.map(Cursor::encode),
        total: page.counts.total(),
    }))
}

async fn show(
    state: Api,
    auth: AuthContext,
    path: Params,
    query: RawQuery,
    body: BufferedBody,
) -> Answer<JobBatch> {
    let mut target = Target::open(&state, &auth, Action::Show, path.0).await?;
    let query = Query::read_strictly(query.0.as_deref(), request::SINGLE)?;
    let batch = target.select(&query, &mut object(&body)?)?;
    let report = target.ask(ShowJobBatch { batch }).await?;
    let can_see = |queue: &str| target.scope.can_see(queue);
    Ok(Json(describe(*report, state.clock.wall_now(), can_see)))
}

async fn close(
    state: Api,
    auth: AuthContext,
    path: Params,
    query: RawQuery,
    request: Request,
) -> Answer<JobBatchChange> {
    let body = BufferedBody::read(request, &state, CLOSE_BYTES_MAX).await?;
    let mut target = Target::open(&state, &auth, Action::Close, path.0).await?;
    let (keys, body) = closing::take_duplicates(&body).map_err(bad)?;
    let mut body = object(&body)?;
    let query = Query::read_strictly(query.0.as_deref(), request::SINGLE)?;
    let batch = target.select(&query, &mut body)?;
    let Closing {
        then,
        is_strict,
        mut allow_empty,
    } = Closing::parse(body).map_err(bad)?;
    if is_strict {
        let subject = "a final job without the option `always`";
        state.client.require(Feature::FailedJobBatches, subject)?;
    }
    let target = &target;
    Duplicates { target, keys }.check().await?;
    // A user may publish to a queue without any permission on its name.
    let named = then.as_ref().map(|it| it.queue.clone());
    let can_see = |queue: &str| named.as_deref() == Some(queue) || target.scope.can_see(queue);
    if let Some(job) = &then {
        target.require_publish(&job.queue)?;
        if let Err(problem) = target.admit_final_job(job).await {
            // A repeated close succeeds, whatever has happened to the queue since.
            let batch = batch.clone();
            let known = target.ask(ShowJobBatch { batch }).await.ok();
            known
                .filter(|it| it.then.is_some() || it.state.has_ended())
                .ok_or(problem)?;
            allow_empty = false;
        }
    }
    let close = CloseJobBatch {
        batch,
        then,
        allow_empty,
    };
    let update = match is_strict {
        true => target.ask(CloseJobBatchStrictly { close }).await?,
        false => target.ask(close).await?,
    };
    Ok(respond(&state, update, can_see))
}

async fn cancel(
    state: Api,
    auth: AuthContext,
    path: Params,
    query: RawQuery,
    body: BufferedBody,
) -> Answer<JobBatchChange> {
    let mut target = Target::open(&state, &auth, Action::Cancel, path.0).await?;
    let mut body = object(&body)?;
    let query = Query::read_strictly(query.0.as_deref(), request::CANCEL)?;
    let batch = target.select(&query, &mut body)?;
    let blocks = query.is("block")?;
    // To ignore a fairness key in the body would cancel another batch.
    if let Some(field) = body.keys().next() {
        return Err(bad(format!(
            "the body has the field {field:?}; send no body, and put the tenant into the query"
        )));
    }
    let scope = &target.scope;
    scope
        .require_owner(&state, batch.vhost, &batch.queue)
        .await?;
    let details = format!(
        ", batch {}, fairness key {}{}",
        batch.name,
        batch.fairness_key,
        if blocks { ", blocked" } else { "" }
    );
    let event = Event {
        fairness_key: Some(batch.fairness_key.clone()).filter(|it| !it.is_empty()),
        ..Event::new(EventKind::Cancellation, "cancelled a batch")
    };
    let event = event.of_queue(scope.permits().vhost, &batch.queue);
    let cancel = |batch| {
        let target = &target;
        async move {
            match blocks {
                true => target.ask(BlockJobBatch { batch }).await,
                false => target.ask(CancelJobBatch { batch }).await,
            }
        }
    };
    let change = async {
        // After this, the batch stores no further final job.
        let outcome = cancel(batch.clone()).await;
        if !stored_final_job::cancel(&target).await? {
            return outcome;
        }
        Ok(JobBatchUpdate {
            is_changed: true,
            ..cancel(batch).await?
        })
    };
    let update = scope.audited(&details, change).await?;
    if update.is_changed {
        auth.record(event);
    }
    Ok(respond(&state, update, |queue| scope.can_see(queue)))
}

fn respond(
    state: &ApiState,
    update: JobBatchUpdate,
    can_see: impl Fn(&str) -> bool,
) -> Json<JobBatchChange> {
    Json(JobBatchChange {
        batch: describe(*update.batch, state.clock.wall_now(), can_see),
        changed: update.is_changed,
    })
}
