//! Metrics in the text format of Prometheus. Documented in `docs/operations/monitoring.md`.

mod attention;
mod broker;
mod catalog;
mod cluster;
mod ledgers;
mod objects;
mod plugin;
mod queues;
mod quotas;
mod selection;
mod times;
mod work;

use std::{sync::Arc, time::Duration};

use axum::{
    http::header::CONTENT_TYPE,
    response::{IntoResponse, Response},
};
use prometheus_client::{encoding::prometheus_text, registry::Registry};
use tanda_model::{
    ClusterView, OwnState,
    manage::monitor::{ReadBroker, ReadLedgerTotals},
};
use tanda_runtime::settings;
use tokio::time::{Instant, timeout};

use self::queues::TopQueues;
use crate::http::access;
use crate::http::auth::AuthContext;
use crate::http::cluster::{own_name, view as cluster_view};
use crate::http::prometheus::{counter_history::CounterHistory, families::Families};
use crate::http::protocol::Problem;
use crate::http::queries;
use crate::http::route_table::Routes;
use crate::http::state::{Api, ApiState};
use crate::http::views::{self, nodes, queue_rows};
use crate::{blocking, listing};

/// How long a scrape waits for a leader that may just have failed.
const LEADER_TIMEOUT: Duration = Duration::from_secs(1);

pub(super) fn routes(routes: &mut Routes) {
    routes.get("/metrics", "Scrape Prometheus metrics", scrape);
    plugin::routes(routes);
}

async fn scrape(state: Api, auth: AuthContext) -> Result<Response, Problem> {
    auth.require_scoped_monitoring("metrics")?;
    standard_text(&state, &auth, |_| ()).await.map(respond)
}

fn respond(text: String) -> Response {
    ([(CONTENT_TYPE, prometheus_text::CONTENT_TYPE)], text).into_response()
}

/// The series of `/metrics`, after `edit`.
async fn standard_text(
    state: &ApiState,
    auth: &AuthContext,
    edit: fn(&mut Families),
) -> Result<String, Problem> {
    // A bound key gets only the series that belong to its virtual host.
    let sees_broker = auth.principal.can_monitor();
    let status = state.status().await?;
    let mut families = Families::default();
    if sees_broker {
        broker::node(&mut families, &nodes::describe(state, &status).await);
        broker::storage(&mut families, &status);
        broker::memory_parts(&mut families, &status);
        broker::restrictions(&mut families, &status, &auth.principal);
        broker::connections(&mut families, &state.registry.totals());
        broker::requests(&mut families, state.client.requests());
    }
    broker::build(&mut families, state.behaviour.rabbitmq_version);
    let view = cluster_view(state);
    // A single node has one engine, whose counters need no history.
    let history = view.as_ref().map(|_| match sees_broker {
        true => Arc::clone(&state.counter_history),
        false => Arc::clone(&state.bound_key_counter_history),
    });
    let mut history = history.unwrap_or_default().lock_owned().await;
    // A failed log or a lost quorum refuses requests, and its alert needs the scrape to succeed.
    let top = match view {
        None if status.failed.is_some() => None,
        None => {
            identity(&mut families, state).await?;
            if sees_broker {
                broker::messages(&mut families, &*state.client.ask(ReadBroker {}).await?);
                ledgers::add_totals(&mut families, &state.client.ask(ReadLedgerTotals {}).await?);
            }
            Some(engine(&mut families, &mut history, state, auth).await?)
        }
        Some(view) => member(&mut families, &mut history, state, auth, &view).await,
    };
    let text = blocking::run(move || {
        if let Some(top) = top {
            top.add_to(&mut families, &mut history);
        }
        history.end_scrape(Instant::now());
        drop(history);
        edit(&mut families);
        let mut registry = Registry::default();
        if sees_broker {
            let help = "Time to write and sync one batch of the log";
            registry.register("tanda_commit_duration_seconds", help, status.commits);
        }
        registry.register_collector(Box::new(families));
        let mut text = String::new();
        prometheus_text::encode(&mut text, &registry).map(|()| text)
    });
    text.await?.ok().ok_or_else(Problem::stopped)
}

/// Each node reports the messages of its own engines, and only the leader reports queues. A sum
/// over all nodes thus counts everything once.
async fn member(
    families: &mut Families,
    history: &mut CounterHistory,
    state: &ApiState,
    auth: &AuthContext,
    view: &ClusterView,
) -> Option<TopQueues> {
    if auth.principal.can_monitor() {
        let totals = state.node.totals();
        cluster::add(families, view, totals.snapshots_received);
        broker::messages(families, &totals.messages);
        ledgers::add_totals(families, &totals.ledger);
    }
    if !is_serving(view) {
        return None;
    }
    timeout(LEADER_TIMEOUT, identity(families, state))
        .await
        .ok()?
        .ok()?;
    if !view.is_leader() {
        let visible = timeout(LEADER_TIMEOUT, access::quotas::visible(state, auth)).await;
        let limits_max = settings::count(state.config.metrics_queues_max);
        quotas::add_local(families, history, &visible.ok()?.ok()?, limits_max);
        return None;
    }
    let mut top = engine(families, history, state, auth).await.ok()?;
    top.check_leaders(&*cluster_view(state)?);
    Some(top)
}

fn is_serving(view: &ClusterView) -> bool {
    view.own_state == OwnState::Current && view.leader.is_some()
}

async fn identity(families: &mut Families, state: &ApiState) -> Result<(), Problem> {
    let cluster = queries::cluster_name(state).await?;
    broker::identity(families, own_name(state), cluster);
    Ok(())
}

async fn engine(
    families: &mut Families,
    history: &mut CounterHistory,
    state: &ApiState,
    auth: &AuthContext,
) -> Result<TopQueues, Problem> {
    let limits_max = settings::count(state.config.metrics_queues_max);
    let visible = access::quotas::visible(state, auth).await?;
    quotas::add(families, history, &visible, limits_max);
    let list = views::attention::outline(state, &auth.principal, limits_max).await;
    attention::add(families, list.ok_or_else(Problem::stopped)?);
    top_queues(state, auth).await
}

async fn top_queues(state: &ApiState, auth: &AuthContext) -> Result<TopQueues, Problem> {
    let mut vhosts = listing::vhosts(&state.client).await?;
    vhosts.retain(|it| auth.principal.can_see_vhost(&it.name));
    let queues_max = settings::count(state.config.metrics_queues_max);
    let depth = queue_rows::Depth::Metrics;
    let mut top = queue_rows::with_depth(state, &auth.principal, vhosts, depth, move |rows| {
        TopQueues::select(rows, queues_max)
    })
    .await?;
    let keys_max = settings::count(state.config.metrics_keys_max);
    top.read_keys(&state.client, keys_max).await?;
    top.read_times(&state.client, keys_max).await?;
    Ok(top)
}
