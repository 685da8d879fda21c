//! Endpoints for a single queue: Tanda's paths, for Fila's virtual host or any other, and
//! RabbitMQ's paths. Documented in `docs/reference/management-api.md`.

pub(super) mod controls;
mod demand;
mod explain;
mod fairness;
pub(crate) mod history;
mod json;
pub(super) mod list;
mod message_state;
mod partial_list;
mod queue_ref;
mod recent;
pub(crate) mod samples;
pub(super) mod settings;
mod shares;
mod stats;
mod times;

use axum::{
    extract::{Path, RawQuery},
    http::StatusCode,
    response::{IntoResponse, Response},
};
use tanda_api::event::{Event, EventKind};
use tanda_api::{
    explain::Explanation,
    queue::{Details, List, Purged},
    rabbit_queue::ListedQueue,
};
use tanda_model::{MessageId, Permission, PurgeQueueError, QueueNotFound, admin::admin_call};
use tanda_runtime::client::ClientError;
use tanda_text::counted;

use self::{
    explain::Viewer,
    queue_ref::QueueRef,
    samples::{SAMPLE_OPTIONS, SampleRequest},
    stats::stats,
};
use crate::blocking;
use crate::http::access::purge::Purge;
use crate::http::auth::AuthContext;
use crate::http::peers::Missing;
use crate::http::protocol::job_limit::{self, JobLimit};
use crate::http::protocol::{Answer, Columns, Json, Problem, Query, bad, refused};
use crate::http::queries::{scan::QueueScan, work};
use crate::http::route_table::Routes;
use crate::http::state::Api;

/// A virtual host name and a queue name.
type VhostAndQueue = (String, String);

pub(super) fn routes(routes: &mut Routes) {
    let message = ("message", "The ID of a message to explain");
    routes.get(
        "/api/tanda/queues",
        "List the queues that Fila serves",
        list,
    );
    let root = "/api/tanda/queues/{name}";
    let any = "/api/tanda/vhosts/{vhost}/queues/{name}";
    routes.get(root, "Inspect a queue", inspect_root);
    routes.get(any, "Inspect a queue", inspect);
    let summary = "Explain why messages wait";
    routes
        .get(&format!("{root}/explain"), summary, explain_root)
        .query(&[message]);
    routes
        .get(&format!("{any}/explain"), summary, explain)
        .query(&[message]);
    routes
        .post(&format!("{root}/purge"), "Purge a queue", purge_root)
        .query(Purge::PARAMETERS);
    routes
        .post(&format!("{any}/purge"), "Purge a queue", purge)
        .query(Purge::PARAMETERS);
    demand::routes(routes);
    times::routes(routes);
    recent::routes(routes);
    let summary = "Show tenants and throttles";
    routes
        .get(&format!("{any}/stats"), summary, stats)
        .query(fairness::PARAMETERS);
    routes
        .get("/api/queues/{vhost}/{name}", "Show a queue", one)
        .query(&[("columns", "The dotted paths of the fields to return")])
        .query(SAMPLE_OPTIONS)
        .returns::<ListedQueue>()
        .error_object();
    routes
        .delete("/api/queues/{vhost}/{name}", "Delete a queue", remove)
        .query(&[
            (
                "if-empty",
                "If true, fails while the queue has jobs or dead letters",
            ),
            ("if-unused", "If true, fails while the queue has consumers"),
            job_limit::JOBS,
            job_limit::DEAD_LETTERS,
        ])
        .error_object();
}

async fn list(state: Api, auth: AuthContext) -> Answer<List> {
    let vhost = match auth.principal.bound_vhost() {
        Some(bound) => bound.id,
        None => state.gate.fila_vhost().await,
    };
    let mut scan = QueueScan::begin(&state.client).await;
    let summaries = scan.controls(Some(vhost)).await?;
    let listed = match scan.is_complete() {
        true => Some(state.client.ask(admin_call::ListQueues { vhost }).await),
        false => None,
    };
    let Some(listed) = listed.filter(|it| !matches!(it, Err(ClientError::Unavailable(_)))) else {
        return partial_list::of(&state, &auth.principal, vhost)
            .await
            .map(Json);
    };
    let mut queues = listed?;
    queues.retain(|queue| {
        auth.principal
            .has_any_permission(auth.default_vhost(), &queue.name)
    });
    let mut list = json::queues(&queues);
    for queue in &mut list.queues {
        let summary = summaries.get(&(vhost, queue.name.as_str().into()));
        queue.controls = summary.copied().and_then(controls::summary_json);
    }
    Ok(Json(list))
}

async fn inspect_root(state: Api, auth: AuthContext, Path(name): Path<String>) -> Answer<Details> {
    let vhost = auth.default_vhost().to_owned();
    inspect(state, auth, Path((vhost, name))).await
}

async fn explain_root(
    state: Api,
    auth: AuthContext,
    Path(name): Path<String>,
    query: RawQuery,
) -> Result<(Missing, Json<Explanation>), Problem> {
    let vhost = auth.default_vhost().to_owned();
    explain(state, auth, Path((vhost, name)), query).await
}

async fn purge_root(
    state: Api,
    auth: AuthContext,
    Path(name): Path<String>,
    query: RawQuery,
) -> Answer<Purged> {
    let vhost = auth.default_vhost().to_owned();
    purge(state, auth, Path((vhost, name)), query).await
}

async fn inspect(
    state: Api,
    auth: AuthContext,
    Path((vhost, name)): Path<VhostAndQueue>,
) -> Answer<Details> {
    let queue = QueueRef::watch(&state, &auth, &vhost, &name, "inspect").await?;
    let tail = queue.tail().await?;
    let details = queue.details().await?;
    let alarms = state.node.alarms();
    let stats = work::report(&state, queue.vhost, &name, None).await?.stats;
    Ok(Json(Details {
        demand: stats.demand.map(work::describe_demand),
        tail,
        schedules: Some(stats.schedules),
        ledger: Some(json::ledger(&queue.ledger().await?)),
        ..json::details(&vhost, &details, alarms)
    }))
}

async fn explain(
    state: Api,
    auth: AuthContext,
    Path((vhost, name)): Path<VhostAndQueue>,
    RawQuery(query): RawQuery,
) -> Result<(Missing, Json<Explanation>), Problem> {
    let queue = QueueRef::watch(&state, &auth, &vhost, &name, "explain").await?;
    let message = message_of(query.as_deref())?;
    let request = admin_call::Explain {
        vhost: queue.vhost,
        name: name.clone(),
        message,
    };
    let outcome = state.client.ask(request).await?;
    let mut explanation = outcome.map_err(|QueueNotFound| queue.not_found())?;
    // A script's error can quote a message, which the `monitoring` tag alone must not reveal.
    let may = |it| auth.principal.has_permission(it, &vhost, &name);
    if let Some(error) = &mut explanation.last_script_error
        && !may(Permission::Admin)
        && !may(Permission::Consume)
    {
        "(hidden without the read or configure permission)".clone_into(error);
    }
    let viewer = Viewer {
        state: &state,
        principal: &auth.principal,
        vhost: &vhost,
        vhost_id: queue.vhost,
    };
    let (missing, explanation) = viewer.explanation(&explanation, message).await?;
    Ok((missing, Json(explanation)))
}

async fn purge(
    state: Api,
    auth: AuthContext,
    Path((vhost, name)): Path<VhostAndQueue>,
    RawQuery(query): RawQuery,
) -> Answer<Purged> {
    let queue = QueueRef::find(&state, &auth, &vhost, &name, "purge").await?;
    let purge = Purge::read(query.as_deref())?;
    let outcome = purge.run(&state, queue.vhost, &name).await?;
    let count = outcome.map_err(|error| match error {
        PurgeQueueError::NotFound => queue.not_found(),
        PurgeQueueError::Exclusive => Problem::new(
            StatusCode::BAD_REQUEST,
            "queue_exclusive",
            format!("the queue {name:?} is exclusive to another connection"),
            "purge it on that connection; the queue is deleted when the connection closes",
        ),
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
    let auth = auth.changing(event.of_queue(&vhost, &name));
    auth.audit_success("purge", &format!("{}{details}", queue.audit_name));
    Ok(Json(Purged { purged: count }))
}

/// One queue, with the fields of the list and its consumers.
async fn one(
    state: Api,
    auth: AuthContext,
    Path((vhost, name)): Path<VhostAndQueue>,
    RawQuery(query): RawQuery,
) -> Result<(Missing, Response), Problem> {
    if !auth.principal.has_any_permission(&vhost, &name) {
        return Err(Problem::queue_not_found(&name));
    }
    let queue = QueueRef::open(&state, &vhost, &name).await?;
    let query = Query::read(query.as_deref())?;
    let (columns, samples) = (
        Columns::read(&query),
        SampleRequest::read(&query, &state.clock)?,
    );
    let (missing, json) = queue.describe(&vhost, &auth.principal, samples).await?;
    // There can be thousands of samples.
    let response = blocking::run(move || match columns {
        Some(columns) => Json(columns.of(&json)).into_response(),
        None => Json(json).into_response(),
    });
    Ok((missing, response.await?))
}

async fn remove(
    state: Api,
    auth: AuthContext,
    Path((vhost, name)): Path<VhostAndQueue>,
    RawQuery(query): RawQuery,
) -> Result<Response, Problem> {
    let queue = QueueRef::find(&state, &auth, &vhost, &name, "DeleteQueue").await?;
    let query = Query::read(query.as_deref())?;
    let details = queue.details().await?;
    if details.parent.is_some() {
        return Err(bad(
            "a dead-letter queue can only be deleted together with its parent queue",
        ));
    }
    if let Some(limit) = JobLimit::read(&query, job_limit::JOBS)? {
        limit.check(&name, queue.sample().await?.depths.messages)?;
    }
    if let Some(limit) = JobLimit::read(&query, job_limit::DEAD_LETTERS)?
        && let Some(name) = &details.dead_letter_queue
    {
        // The refusal would reveal the count.
        if !auth.principal.has_any_permission(&vhost, name) {
            return Err(Problem::queue_not_found(name));
        }
        let dead_letters = QueueRef::open(&state, &vhost, name).await?;
        limit.check(name, dead_letters.sample().await?.depths.messages)?;
    }
    let request = admin_call::RemoveQueue {
        vhost: queue.vhost,
        name: name.clone(),
        if_unused: query.is("if-unused")?,
        if_empty: query.is("if-empty")?,
    };
    let outcome = state.client.ask(request).await?;
    outcome.map_err(|error| refused(error, || queue.not_found()))?;
    let event = Event::new(EventKind::Deletion, "deleted the queue").of_queue(&vhost, &name);
    auth.changing(event)
        .audit_success("DeleteQueue", &queue.audit_name);
    Ok(StatusCode::NO_CONTENT.into_response())
}

/// Parses the query `message=UUID`.
fn message_of(query: Option<&str>) -> Result<Option<MessageId>, Problem> {
    let Some(query) = query.filter(|query| !query.is_empty()) else {
        return Ok(None);
    };
    let id = query.strip_prefix("message=").and_then(MessageId::parse);
    id.map(Some).ok_or_else(|| {
        Problem::new(
            StatusCode::BAD_REQUEST,
            "bad_query",
            format!("cannot read the query {query:?}"),
            "the only parameter is message=UUID, like \
             message=0190a1b2-0000-7000-8000-000000000001",
        )
    })
}
