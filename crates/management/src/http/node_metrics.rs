//! `/api/tanda/node`: the internal metrics of one node.

use axum::extract::RawQuery;
use serde::{Deserialize, Serialize};
use tanda_api::node::Metrics;

use super::{
    Answer, Api, ApiState,
    auth::AuthContext,
    body::Json,
    cluster, json,
    pagination::Query,
    peers::{self, Call, Nodes},
    problem::Problem,
    routes::Routes,
};

pub(super) fn routes(routes: &mut Routes) {
    let route = routes.get("/api/tanda/node", "Show a node's internal metrics", show);
    route.query(&[("node", "The node's name; by default the node that answers")]);
}

async fn show(state: Api, auth: AuthContext, RawQuery(query): RawQuery) -> Answer<Metrics> {
    auth.require_monitoring("node")?;
    let (query, own) = (Query::read(query.as_deref())?, cluster::own_name(&state));
    let Some(name) = query.text("node").filter(|it| *it != own) else {
        return ReadMetrics {}.answer(&state).await.map(Json);
    };
    let not_found = || Problem::not_found(format!("no node is named {name:?}"));
    let node = Nodes::One(peers::id_of(name).ok_or_else(not_found)?);
    let (mut metrics, missing) = node.ask(&state, ReadMetrics {}).await?.into_parts();
    missing.check("the node's metrics are unknown")?;
    metrics.next().map(Json).ok_or_else(not_found)
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct ReadMetrics {}

impl Call for ReadMetrics {
    const METHOD: &str = "node.metrics";
    type Reply = Metrics;

    async fn answer(self, state: &ApiState) -> Result<Metrics, Problem> {
        let snapshot = state.status().await?;
        Ok(json::node(state, &snapshot))
    }
}
