//! `GET /api/tanda/history`: the broker's recent rates and depths, merged from all nodes.

use axum::extract::RawQuery;
use serde::{Deserialize, Serialize};
use tanda_api::overview::{self, Sample};
use tanda_model::Millis;

use crate::collections;
use crate::http::auth::AuthContext;
use crate::http::monitor::broker_history::BrokerHistory;
use crate::http::peers::{Call, Missing, Nodes};
use crate::http::protocol::{Json, Problem, Query};
use crate::http::route_table::Routes;
use crate::http::state::{Api, ApiState};

pub(super) fn routes(routes: &mut Routes) {
    routes
        .get("/api/tanda/history", "Show recent rates and depths", show)
        .query(&[(
            "age",
            "The seconds to return; 600 by default, and at most 86400",
        )]);
}

async fn show(
    state: Api,
    auth: AuthContext,
    query: RawQuery,
) -> Result<(Missing, Json<overview::History>), Problem> {
    auth.require_monitoring("history")?;
    let age = Query::read(query.0.as_deref())?.number("age")?;
    let age_ms = age.map_or(0, |it| (it as u64).saturating_mul(1000));
    let interval_ms = BrokerHistory::interval_ms(age_ms);
    let (nodes, missing) = Nodes::All
        .ask(&state, ReadHistory { age_ms })
        .await?
        .into_parts();
    let history = overview::History {
        interval_ms,
        samples: merge(nodes.collect(), interval_ms),
        missing_nodes: missing.nodes(),
    };
    Ok((missing, Json(history)))
}

/// Every node samples all queues, but only its own connections. The node that has run longest
/// provides the samples, so that a chart is the same through every node.
fn merge(mut nodes: Vec<NodeHistory>, interval_ms: u64) -> Vec<Sample> {
    collections::sort_by_key(&mut nodes, |it| it.started_at_ms);
    let mut nodes = nodes.into_iter().map(|it| it.samples);
    let mut merged = nodes.next().unwrap_or_default();
    for samples in nodes {
        for sample in &mut merged {
            let earlier = samples.partition_point(|it| it.at_ms <= sample.at_ms);
            let last = earlier.checked_sub(1).and_then(|it| samples.get(it));
            let last = last.filter(|it| sample.at_ms.saturating_sub(it.at_ms) <= 2 * interval_ms);
            let connections = last.map_or(0, |it| it.connections);
            sample.connections = sample.connections.saturating_add(connections);
        }
    }
    merged
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ReadHistory {
    #[serde(default)]
    age_ms: u64,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct NodeHistory {
    started_at_ms: u64,
    samples: Vec<Sample>,
}

impl Call for ReadHistory {
    const METHOD: &str = "node.history";
    type Reply = NodeHistory;

    async fn answer(self, state: &ApiState) -> Result<NodeHistory, Problem> {
        let clock = &state.clock;
        let in_wall_time = |it: Sample| Sample {
            at_ms: clock.wall_offset().to_wall(Millis(it.at_ms)).0,
            ..it
        };
        Ok(NodeHistory {
            started_at_ms: clock.wall_now().0.saturating_sub(clock.uptime_ms()),
            samples: state
                .monitor
                .broker_history
                .samples(clock.now(), self.age_ms)
                .into_iter()
                .map(in_wall_time)
                .collect(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_node_provides_the_samples_and_all_add_their_connections() {
        let node = |started_at_ms, connections| {
            let times = (started_at_ms..12_000).step_by(5000);
            let samples = times.map(|at_ms| Sample {
                at_ms,
                connections,
                ..Sample::default()
            });
            NodeHistory {
                started_at_ms,
                samples: samples.collect(),
            }
        };
        let merged = merge(vec![node(6000, 10), node(0, 1)], 5000);
        let merged: Vec<_> = merged.iter().map(|it| (it.at_ms, it.connections)).collect();
        assert_eq!(merged, [(0, 1), (5000, 1), (10_000, 11)]);
    }
}
