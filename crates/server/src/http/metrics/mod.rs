//! `/metrics`, in the text format of Prometheus. Documented in `docs/monitoring.md`.

mod broker;
mod families;
mod queues;
mod quotas;

use std::sync::Arc;

use axum::{
    extract::State,
    http::header::CONTENT_TYPE,
    response::{IntoResponse, Response},
};
use prometheus_client::{encoding::prometheus_text, registry::Registry};
use tanda_engine::manage::monitor::ReadBroker;
use tokio::task::spawn_blocking;

use self::{families::Families, queues::TopQueues};
use super::{
    ApiState, auth::AuthContext, census, nodes, parameters, problem::Problem, routes::Routes,
};
use crate::{listing, settings};

pub(super) fn routes(routes: &mut Routes) {
    routes.get("/metrics", "Scrape Prometheus metrics", scrape);
}

async fn scrape(
    State(state): State<Arc<ApiState>>,
    auth: AuthContext,
) -> Result<Response, Problem> {
    auth.require_monitoring("metrics")?;
    let status = state.shard.snapshot().await.ok_or_else(Problem::stopped)?;
    let mut families = Families::default();
    broker::node(&mut families, &nodes::describe(&state, &status).await);
    broker::storage(&mut families, &status);
    broker::memory_parts(&mut families, &status);
    broker::restrictions(&mut families, &status, &auth.principal);
    broker::connections(&mut families, &state.registry.totals());
    // A failed log refuses requests, and its alert needs the scrape to succeed.
    let mut top = None;
    if status.failed.is_none() {
        broker::identity(&mut families, &parameters::cluster_name(&state).await?);
        broker::messages(&mut families, &*state.admin.ask(ReadBroker {}).await?);
        let limits_max = settings::count(state.config.metrics_queues_max);
        let visible = super::quotas::visible(&state, &auth).await?;
        quotas::add(&mut families, &visible, limits_max);
        top = Some(top_queues(&state, &auth).await?);
    }
    let text = spawn_blocking(move || {
        if let Some(top) = top {
            top.add_to(&mut families);
        }
        let mut registry = Registry::default();
        let help = "Time to write and sync one batch of the log";
        registry.register("tanda_commit_duration_seconds", help, status.commits);
        registry.register_collector(Box::new(families));
        let mut text = String::new();
        prometheus_text::encode(&mut text, &registry).map(|()| text)
    });
    let text = text
        .await
        .ok()
        .and_then(Result::ok)
        .ok_or_else(Problem::stopped)?;
    Ok(([(CONTENT_TYPE, prometheus_text::CONTENT_TYPE)], text).into_response())
}

async fn top_queues(state: &ApiState, auth: &AuthContext) -> Result<TopQueues, Problem> {
    let vhosts = listing::vhosts(&state.admin).await?;
    let queues_max = settings::count(state.config.metrics_queues_max);
    let mut top = census::with_queues(state, &auth.principal, vhosts, move |rows| {
        TopQueues::select(rows, queues_max)
    })
    .await?;
    let keys_max = settings::count(state.config.metrics_keys_max);
    top.read_keys(&state.admin, keys_max).await?;
    Ok(top)
}
