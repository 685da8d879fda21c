//! Creates, changes and shows queues by the names of their settings.

mod edit;
mod job_settings;
mod view;

use axum::{extract::Path, http::StatusCode};
use serde_json::{Map, Value};
use tanda_api::settings::{SettingTable, Settings, SettingsDryRun};

use self::edit::Edit;
pub(crate) use self::view::delivery_limit;
use crate::http::auth::{AuthContext, scope::QueuePath};
use crate::http::buffered_body::BufferedBody;
use crate::http::protocol::{Answer, Json, Problem, bad, object};
use crate::http::route_table::Routes;
use crate::http::state::Api;
use crate::settings::json;

pub(crate) fn routes(routes: &mut Routes) {
    routes.get(
        "/api/tanda/queue-settings",
        "List the settings that queues have",
        table,
    );
    for path in [
        "/api/tanda/queues/{name}/settings",
        "/api/tanda/vhosts/{vhost}/queues/{name}/settings",
    ] {
        routes.get(path, "Show a queue's settings and their sources", show);
        routes
            .post(path, "Create a queue", create)
            .body::<Map<String, Value>>();
        routes
            .patch(path, "Change a queue's settings", change)
            .body::<Map<String, Value>>();
        routes
            .post(
                &format!("{path}/dry-run"),
                "Show the messages that a change of settings would remove",
                dry_run,
            )
            .body::<Map<String, Value>>();
    }
    for path in [
        "/api/tanda/queues/{name}/job-settings",
        "/api/tanda/vhosts/{vhost}/queues/{name}/job-settings",
    ] {
        let summary = "Show the settings on which named jobs depend";
        routes.get(path, summary, job_settings::show);
    }
}

async fn table(state: Api, auth: AuthContext) -> Answer<SettingTable> {
    auth.require_management("ListQueueSettings")?;
    Ok(Json(view::table(
        &state.queue_defaults(),
        &state.behaviour.presets,
    )))
}

async fn show(state: Api, auth: AuthContext, Path(path): Path<QueuePath>) -> Answer<Settings> {
    let (vhost, name) = path.resolve(&auth);
    auth.check(auth.principal.can_inspect(&vhost, &name), "inspect", &name)?;
    view::of_queue(&state, &auth.principal, vhost, name).await
}

async fn create(
    state: Api,
    auth: AuthContext,
    Path(path): Path<QueuePath>,
    body: BufferedBody,
) -> Result<(StatusCode, Json<Settings>), Problem> {
    let (vhost, name) = path.resolve(&auth);
    let edit = Edit::begin(&state, auth.clone(), "CreateQueue", &vhost, &name).await?;
    edit.create(json::changes(object(&body)?).map_err(bad)?.values())
        .await?;
    Ok((
        StatusCode::CREATED,
        view::of_queue(&state, &auth.principal, vhost, name)
            .await
            .map_err(after_edit)?,
    ))
}

async fn change(
    state: Api,
    auth: AuthContext,
    Path(path): Path<QueuePath>,
    body: BufferedBody,
) -> Answer<Settings> {
    let (vhost, name) = path.resolve(&auth);
    let edit = Edit::begin(&state, auth.clone(), "UpdateQueue", &vhost, &name).await?;
    edit.change(json::changes(object(&body)?).map_err(bad)?)
        .await?;
    view::of_queue(&state, &auth.principal, vhost, name)
        .await
        .map_err(after_edit)
}

async fn dry_run(
    state: Api,
    auth: AuthContext,
    Path(path): Path<QueuePath>,
    body: BufferedBody,
) -> Answer<SettingsDryRun> {
    let (vhost, name) = path.resolve(&auth);
    let edit = Edit::begin(&state, auth, "CheckQueue", &vhost, &name).await?;
    let losses = edit
        .dry_run(vhost, json::changes(object(&body)?).map_err(bad)?)
        .await?;
    Ok(Json(SettingsDryRun { losses }))
}

/// The code `no_leader` would tell the client that its request had no effect.
fn after_edit(problem: Problem) -> Problem {
    if problem.is_unavailable() {
        Problem::unavailable(tanda_model::Outcome::Unknown)
    } else {
        problem
    }
}
