//! Shows, watches and cancels tracked jobs by their handles (docs/reference/reports.md).

mod cancel;
mod compose;
mod connection;
mod handle;
mod untracked;
mod watch;

use axum::{
    Extension, Json,
    extract::{Path, RawQuery},
    http::{StatusCode, header, request::Parts},
    response::{IntoResponse, Response},
};
use hyper::upgrade::OnUpgrade;
use serde::Deserialize;
use tanda_api::event::{Event, EventKind};
use tanda_api::report::{JobCancellation, JobReport, PROTOCOL};
use tanda_model::{Feature, VhostInfo};

pub(in crate::http) use self::connection::WatchUpgrade;
use self::{
    cancel::Cancellation,
    compose::Composer,
    handle::{Access, Handle},
};
use crate::admin::Admin;
use crate::http::auth::{self, AuthContext, scope::audit_name};
use crate::http::protocol::{Parameter, Problem, Query, bad};
use crate::http::queries::{FORGET_KEY, vhosts};
use crate::http::route_table::Routes;
use crate::http::state::{Api, ApiState};

const CANCEL: &[Parameter] = &[("force", "`true` also cancels a running job"), FORGET_KEY];

pub(super) fn routes(routes: &mut Routes) {
    for base in ["/api/tanda/reports", "/api/tanda/vhosts/{vhost}/reports"] {
        routes.get(base, "Switch the connection to watches", upgrade);
        let path = format!("{base}/{{handle}}");
        routes.get(&path, "Show the report of a tracked job", show);
        routes
            .post(&format!("{path}/cancel"), "Cancel a tracked job", cancel)
            .query(CANCEL);
    }
}

#[derive(Deserialize)]
struct ReportPath {
    vhost: Option<String>,
    #[serde(default)]
    handle: String,
}

impl ReportPath {
    fn vhost<'a>(&'a self, auth: &'a AuthContext) -> &'a str {
        self.vhost
            .as_deref()
            .unwrap_or_else(|| auth.default_vhost())
    }

    async fn open(
        &self,
        state: &ApiState,
        auth: &AuthContext,
        (action, needed): (&str, Access),
    ) -> Result<(Handle, Access), Problem> {
        state.client.require(Feature::Reports, "a report")?;
        let (vhost, (queue, key)) = (self.vhost(auth), Handle::split(&self.handle)?);
        let access = Access::of(&auth.principal, vhost, queue);
        auth.check(access >= needed, action, &audit_name(vhost, queue))?;
        let handle = Handle::new(vhosts::id_of(state, vhost).await?, queue, key);
        Ok((handle, access))
    }
}

async fn show(
    state: Api,
    auth: AuthContext,
    Path(path): Path<ReportPath>,
) -> Result<Json<JobReport>, Problem> {
    let (handle, access) = (path.open(&state, &auth, ("ShowReport", Access::State))).await?;
    let mut composer = Composer::new(&state, None);
    Ok(Json(composer.report(&handle, access).await?))
}

async fn cancel(
    state: Api,
    auth: AuthContext,
    Path(path): Path<ReportPath>,
    query: RawQuery,
) -> Result<Json<JobCancellation>, Problem> {
    const ACTION: &str = "CancelJob";
    let (handle, access) = path.open(&state, &auth, (ACTION, Access::Report)).await?;
    let query = Query::read_strictly(query.0.as_deref(), CANCEL)?;
    let cancellation = Cancellation {
        state: &state,
        force: query.is("force")?,
        forgets_key: query.is(FORGET_KEY.0)?,
    };
    let object = format!(
        "{}{}, idempotency key {:?}",
        audit_name(path.vhost(&auth), &handle.queue.name),
        if cancellation.force { ", force" } else { "" },
        handle.text
    );
    let change = cancellation.run(&handle, access);
    let cancelled = auth.audited(ACTION, &object, change).await?;
    if cancelled {
        let event = Event::new(EventKind::Cancellation, "cancelled a job by its handle");
        auth.record(event.of_queue(path.vhost(&auth), &handle.queue.name));
    }
    Ok(Json(JobCancellation { cancelled }))
}

async fn upgrade(
    state: Api,
    auth: AuthContext,
    Path(path): Path<ReportPath>,
    mut request: Parts,
) -> Result<Response, Problem> {
    state.client.require(Feature::Reports, "a watch")?;
    state.check_upgrades()?;
    let asked = request.headers.get(header::UPGRADE);
    let is_asked = asked.is_some_and(|it| it.as_bytes().eq_ignore_ascii_case(PROTOCOL.as_bytes()));
    let socket = request.extensions.remove::<OnUpgrade>();
    let socket = socket.filter(|_| is_asked).ok_or_else(|| {
        Problem::new(
            StatusCode::UPGRADE_REQUIRED,
            "upgrade_required",
            format!("the request has no Upgrade header with {PROTOCOL}"),
            "send that header over HTTP/1.1, and let any proxy pass it on",
        )
    })?;
    auth::deny_cookie(&auth.principal, &request.headers).map_err(bad)?;
    let name = path.vhost(&auth).to_owned();
    auth.check(auth.principal.can_see_vhost(&name), "WatchReports", &name)?;
    let id = vhosts::id_of(&state, &name).await?;
    let upgrade = Extension(WatchUpgrade {
        socket,
        auth,
        vhost: VhostInfo { id, name },
    });
    let headers = [(header::CONNECTION, "upgrade"), (header::UPGRADE, PROTOCOL)];
    Ok((StatusCode::SWITCHING_PROTOCOLS, headers, upgrade).into_response())
}
