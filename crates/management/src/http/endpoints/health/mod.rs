//! `GET /api/tanda/health`. It needs no login, but names a queue only to a caller who may see it.

mod alerts;
pub(super) mod checks;
pub(crate) mod probe;

use axum::{extract::Extension, http::HeaderMap};
use tanda_api::health::{Health, Link, Status};
use tanda_model::{Caller, ClusterView};
use tanda_runtime::{
    host::alarms::Alarms, login::users::open_listeners_warning, shard::ShardStatus,
};
use tanda_session::fila::Authentication;

use crate::http::auth::{AuthContext, guard::UnknownHost, session};
use crate::http::cluster::{outage::Outage, quorum};
use crate::http::principal::Principal;
use crate::http::protocol::{Answer, Json, Peer, paths};
use crate::http::route_table::Routes;
use crate::http::state::{Api, ApiState};
use crate::http::views::attention;

pub(super) fn routes(routes: &mut Routes) {
    routes.get(paths::HEALTH, "Show the broker's health", health);
}

async fn health(
    state: Api,
    Extension(Peer(peer)): Extension<Peer>,
    unknown_host: Option<Extension<UnknownHost>>,
    auth: AuthContext,
    headers: HeaderMap,
) -> Answer<Health> {
    // On this path, a request without credentials passes as `Anyone` even if it needs a login.
    let authentication = state.authenticator.authentication();
    let is_open = authentication == Authentication::Off && unknown_host.is_none();
    let viewer = if is_open || !matches!(auth.principal, Principal::Caller(Caller::Anyone, _)) {
        Some(auth.principal)
    } else {
        session::resume(&state, peer, &headers).await.ok()
    };
    let view = quorum::settled_view(&state.client).await;
    let snapshot = state.status().await?;
    let mut health = describe(&state, &snapshot, view.as_deref(), viewer.as_ref());
    if let Some(viewer) = &viewer {
        health.attention = attention::counts(&state, viewer).await;
    }
    Ok(Json(health))
}

fn describe(
    state: &ApiState,
    snapshot: &ShardStatus,
    view: Option<&ClusterView>,
    viewer: Option<&Principal>,
) -> Health {
    let restrictions = &snapshot.node.restrictions;
    let outage = view.and_then(Outage::of).map(|it| it.cause);
    let stalled = view.and_then(Outage::of_groups).map(|it| it.cause);
    let status = if snapshot.failed.is_some() {
        Status::Failed
    } else if outage.is_some() {
        Status::Unavailable
    } else if stalled.is_some() {
        Status::QueuesUnavailable
    } else if snapshot.node.storage_full {
        Status::StorageFull
    } else if snapshot.node.memory_full {
        Status::MemoryFull
    } else if snapshot.alarms != Alarms::default() {
        Status::Alarm
    } else if !restrictions.is_empty() {
        Status::Restricted
    } else {
        Status::Ok
    };
    let users = state.authenticator.newest().users;
    let listeners = state.listeners.iter().map(|it| it.name);
    let authentication = state.authenticator.authentication();
    let warning = open_listeners_warning(&state.config, authentication, &users, listeners);
    let mut alerts = alerts::of(snapshot, view);
    alerts.extend(alerts::of_restrictions(
        restrictions,
        viewer,
        &state.config.fila_vhost,
    ));
    Health {
        status,
        warnings: warning
            .into_iter()
            .chain(
                state
                    .authenticator
                    .tokens
                    .as_ref()
                    .and_then(|it| it.warning()),
            )
            .chain(state.clock_watcher.warnings(view))
            .chain(state.compatibility_warning.borrow().clone())
            .collect(),
        ready: snapshot.failed.is_none() && outage.is_none(),
        alerts,
        alarms: snapshot
            .alarms
            .names()
            .into_iter()
            .map(str::to_owned)
            .collect(),
        cause: snapshot
            .failed
            .as_ref()
            .or(outage.as_ref())
            .or(stalled.as_ref())
            .or(snapshot.node.storage_problem.as_ref())
            .cloned(),
        attention: None,
        links: view.map(links).unwrap_or_default(),
        uptime_ms: state.clock.uptime_ms(),
        version: env!("CARGO_PKG_VERSION").to_owned(),
    }
}

fn links(view: &ClusterView) -> Vec<Link> {
    let links = view.timings.iter().filter_map(|(id, it)| {
        Some(Link {
            node: id.0,
            round_trip_ms: it.round_trip_ms?,
        })
    });
    links.collect()
}
