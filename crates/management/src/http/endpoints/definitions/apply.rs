//! Changes the broker to match a definitions document.

use axum::{
    extract::{Path, RawQuery, Request},
    http::StatusCode,
    response::{IntoResponse, Response},
};
use tanda_api::definitions::apply::{ChangeAction, ObjectChange};
use tanda_api::event::{Event, EventKind};
use tanda_api::{
    definitions::Export,
    definitions::apply::{ApplyReport, CONFIRM_ALL},
};
use tanda_model::{Subject, VhostInfo};
use tokio::sync::Mutex;

use super::{DOCUMENT_BYTES_MAX, find_vhost, read};
use crate::definitions::{
    Broker, Strictness,
    apply::{ApplyRequest, Keep, Plan, PruneOptions},
};
use crate::http::auth::AuthContext;
use crate::http::auth::scope::audit_name;
use crate::http::buffered_body::BufferedBody;
use crate::http::protocol::changes::change;
use crate::http::protocol::{Json, Problem, Query, bad};
use crate::http::route_table::Routes;
use crate::http::state::Api;

const ACTION: &str = "ApplyDefinitions";
const PARAMETERS: &[(&str, &str)] = &[
    ("dry_run", "With `true`, only report the difference"),
    (
        "prune",
        "With `true`, delete the objects that the document lacks",
    ),
    (
        "keep",
        "A regular expression for names that pruning spares; may be repeated",
    ),
    ("confirm", "The `confirmation` of a dry run, or `all`"),
];

pub(super) fn routes(routes: &mut Routes) {
    for path in [
        "/api/tanda/definitions/apply",
        "/api/tanda/definitions/apply/{vhost}",
    ] {
        routes
            .post(path, "Change the broker to match definitions", apply)
            .query(PARAMETERS)
            .body::<Export>()
            .returns::<ApplyReport>();
    }
}

async fn apply(
    state: Api,
    auth: AuthContext,
    vhost: Option<Path<String>>,
    RawQuery(query): RawQuery,
    request: Request,
) -> Result<Response, Problem> {
    /// A plan holds copies of all definitions, and another request would outdate it.
    static RUNNING: Mutex<()> = Mutex::const_new(());
    auth.require_superadmin(ACTION)?;
    let query = Query::read(query.as_deref())?;
    check_names(&query)?;
    let is_dry_run = query.is("dry_run")?;
    let vhost = find_vhost(&state, vhost).await?;
    let name = vhost.as_ref().map(|it| it.name.clone());
    let prune = prune_options(&query, vhost)?;
    let body = BufferedBody::read(request, &state, DOCUMENT_BYTES_MAX).await?;
    let request = ApplyRequest {
        prune,
        definitions: read(&state, &body, name.clone(), Strictness::Exact).await?,
        caller: match auth.subject() {
            Some(Subject::User(name)) => Some(name),
            Some(_) | None => None,
        },
    };
    let broker = Broker {
        client: &state.client,
        authenticator: &state.authenticator,
    };
    let _running = RUNNING.lock().await;
    let mut plan = Box::pin(Plan::new(request, broker, &state.config))
        .await?
        .map_err(bad)?;
    if !plan.report.refused.is_empty() {
        let message = "nothing was changed, because some entries are invalid";
        plan.report.reason = Some(message.to_owned());
        plan.report.error = Some(tanda_api::Error {
            code: "bad_request".to_owned(),
            message: message.to_owned(),
            hint: "correct the entries that `refused` lists".to_owned(),
        });
        return Ok((StatusCode::BAD_REQUEST, Json(plan.report)).into_response());
    }
    if is_dry_run {
        return Ok(Json(plan.report).into_response());
    }
    check_confirmation(&plan.report, query.text("confirm"))?;
    let name = name.unwrap_or_default();
    let audit = |it: &str| auth.audit_success("PruneDefinitions", &format!("{it} in {name}"));
    let execution = Box::pin(async {
        plan.execute(broker, &audit)
            .await?
            .map_err(|it| incomplete(&it))
    });
    let report = auth.audited(ACTION, &name, execution).await?;
    for event in report.changes.iter().filter_map(event_of) {
        let queue = event.queue.as_ref().zip(event.vhost.as_ref());
        let object = queue.map_or_else(
            || event.summary.clone(),
            |(queue, vhost)| audit_name(vhost, queue),
        );
        auth.changing(event).audit_success(ACTION, &object);
    }
    Ok(Json(report).into_response())
}

/// The event of a changed or deleted queue, and of any change of a policy.
fn event_of(it: &ObjectChange) -> Option<Event> {
    let event = match it.object.strip_prefix("queue ") {
        Some(name) if it.action == ChangeAction::Update => Event {
            queue: Some(serde_json::from_str(name).ok()?),
            ..Event::new(EventKind::Settings, "applied other settings")
        },
        Some(name) if it.action == ChangeAction::Delete => Event {
            queue: Some(serde_json::from_str(name).ok()?),
            ..Event::new(EventKind::Deletion, "deleted the queue")
        },
        _ if it
            .object
            .trim_start_matches("operator ")
            .starts_with("policy ") =>
        {
            let is_cleared = it.action == ChangeAction::Delete;
            let verb = if is_cleared { "cleared" } else { "set" };
            Event::new(EventKind::Policy, format!("{verb} {}", it.object))
        }
        _ => return None,
    };
    let changes = it
        .fields
        .iter()
        .filter_map(|it| change(&it.name, &it.before, &it.after));
    Some(Event {
        vhost: it.vhost.clone(),
        changes: changes.collect(),
        ..event
    })
}

/// A misspelled `dry_run` or `keep` must not lead to a deletion.
fn check_names(query: &Query<'_>) -> Result<(), Problem> {
    let unknown = query
        .names()
        .find(|name| !PARAMETERS.iter().any(|(known, _)| known == name));
    unknown.map_or(Ok(()), |name| {
        Err(bad(format!(
            "unknown parameter {name:?}; use dry_run, prune, keep or confirm"
        )))
    })
}

fn prune_options(
    query: &Query<'_>,
    vhost: Option<VhostInfo>,
) -> Result<Option<PruneOptions>, Problem> {
    let keep: Result<Vec<_>, _> = query.all("keep").map(Keep::new).collect();
    let keep = keep.map_err(bad)?;
    match (query.is("prune")?, vhost) {
        (true, Some(vhost)) => Ok(Some(PruneOptions { vhost, keep })),
        (true, None) => Err(bad("prune needs a virtual host; add one to the path")),
        (false, _) if keep.is_empty() => Ok(None),
        (false, _) => Err(bad("keep has no effect without prune=true")),
    }
}

fn check_confirmation(report: &ApplyReport, given: Option<&str>) -> Result<(), Problem> {
    if report.confirmation.is_none()
        || given == Some(CONFIRM_ALL)
        || given == report.confirmation.as_deref()
    {
        return Ok(());
    }
    Err(Problem::new(
        StatusCode::CONFLICT,
        "needs_confirmation",
        "nothing was changed, because the present deletions and losses are not confirmed",
        "review the difference again, and confirm it",
    ))
}

fn incomplete(refused: &[String]) -> Problem {
    Problem::new(
        StatusCode::CONFLICT,
        "partly_applied",
        format!(
            "the broker applied only a part, and pruned nothing: {}",
            refused.join("; ")
        ),
        "remove the cause, and apply the document again",
    )
}
