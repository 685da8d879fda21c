//! The endpoints at which RabbitMQ's Prometheus plugin serves the series of every object.

use axum::{extract::RawQuery, response::Response};
use tanda_model::manage::monitor::ReadBroker;
use tokio::time::timeout;

use super::{
    LEADER_TIMEOUT, broker, catalog, identity, is_serving, objects::ObjectScrape, respond,
    selection::Selection, standard_text,
};
use crate::http::auth::AuthContext;
use crate::http::cluster;
use crate::http::prometheus::families::Families;
use crate::http::protocol::{Problem, Query};
use crate::http::route_table::Routes;
use crate::http::state::{Api, ApiState};
use crate::http::views::nodes;

pub(super) fn routes(routes: &mut Routes) {
    routes.get(
        "/metrics/per-object",
        "Scrape the metrics of every object",
        per_object,
    );
    let route = routes.get("/metrics/detailed", "Scrape selected metrics", detailed);
    route.query(&[
        ("family", "A family of metrics to return; may be repeated"),
        (
            "vhost",
            "Keeps the objects of this virtual host; may be repeated",
        ),
    ]);
}

async fn per_object(state: Api, auth: AuthContext) -> Result<Response, Problem> {
    auth.require_scoped_monitoring("metrics")?;
    let head = standard_text(&state, &auth, |families| {
        // These follow for all queues.
        families.0.retain(|it| {
            let name = it.name.strip_prefix("rabbitmq_");
            catalog::QUEUES.iter().all(|it| Some(it.name) != name)
        });
        name_endpoint(families, "per-object");
    })
    .await?;
    let scrape = ObjectScrape {
        state: state.0,
        principal: auth.principal,
        selection: Selection::PerObject,
    };
    scrape.text(head).await.map(respond)
}

async fn detailed(state: Api, auth: AuthContext, query: RawQuery) -> Result<Response, Problem> {
    auth.require_scoped_monitoring("metrics")?;
    let selection = Selection::detailed(&Query::read(query.0.as_deref())?);
    let (mut head, mut info) = (selection.comments(), Families::default());
    broker::build(&mut info, state.behaviour.rabbitmq_version);
    // The cluster's name is unknown after a failed log or a lost quorum.
    match cluster::view(&state) {
        None => drop(identity(&mut info, &state).await),
        Some(view) if is_serving(&view) => {
            drop(timeout(LEADER_TIMEOUT, identity(&mut info, &state)).await)
        }
        Some(_) => {}
    }
    name_endpoint(&mut info, "detailed");
    info.append_to(&mut head, None)?;
    if auth.principal.can_monitor() {
        let families = node_families(&state, &selection).await?;
        families.append_to(&mut head, Some(selection.prefix()))?;
    }
    let scrape = ObjectScrape {
        state: state.0,
        principal: auth.principal,
        selection,
    };
    scrape.text(head).await.map(respond)
}

/// The label keeps joins with the identity unique when Prometheus scrapes several endpoints.
fn name_endpoint(families: &mut Families, endpoint: &str) {
    if let Some(it) = families
        .0
        .iter_mut()
        .find(|it| it.name == "rabbitmq_identity_info")
    {
        it.label("rabbitmq_endpoint", endpoint);
    }
}

/// The selected metrics of the node, without their prefix.
async fn node_families(state: &ApiState, selection: &Selection) -> Result<Families, Problem> {
    let selected = catalog::NODE
        .into_iter()
        .filter(|(family, _)| selection.names(family));
    let (names, mut out) = (
        Vec::from_iter(selected.flat_map(|(_, metrics)| metrics)),
        Families::default(),
    );
    if names.is_empty() {
        return Ok(out);
    }
    let status = state.status().await?;
    broker::node(&mut out, &nodes::describe(state, &status).await);
    broker::connections(&mut out, &state.registry.totals());
    if cluster::view(state).is_some() {
        broker::messages(&mut out, &state.node.totals().messages);
    } else if status.failed.is_none() {
        broker::messages(&mut out, &*state.client.ask(ReadBroker {}).await?);
    }
    out.0.retain_mut(|it| {
        it.name = it.name.trim_start_matches("rabbitmq_");
        names.contains(&&it.name)
    });
    Ok(out)
}
