//! `GET /api/tanda/history`: the broker's recent rates and depths, merged from all nodes.

use serde::{Deserialize, Serialize};
use tanda_api::overview::{self, Sample};
use tanda_model::Millis;

use crate::collections;
use crate::http::auth::AuthContext;
use crate::http::monitor::broker_history::INTERVAL_MS;
use crate::http::peers::{Call, Missing, Nodes};
use crate::http::protocol::{Json, Problem};
use crate::http::route_table::Routes;
use crate::http::state::{Api, ApiState};

pub(super) fn routes(routes: &mut Routes) {
    routes.get("/api/tanda/history", "Show recent rates and depths", show);
}

async fn show(
    state: Api,
    auth: AuthContext,
) -> Result<(Missing, Json<overview::History>), Problem> {
    auth.require_monitoring("history")?;
    let (nodes, missing) = Nodes::All.ask(&state, ReadHistory {}).await?.into_parts();
    let history = overview::History {
        interval_ms: INTERVAL_MS,
        samples: merge(nodes.collect()),
        missing_nodes: missing.nodes(),
    };
    Ok((missing, Json(history)))
}

/// Every node samples all queues, but only its own connections. The node that has run longest
/// provides the samples, so that a chart is the same through every node.
fn merge(mut nodes: Vec<NodeHistory>) -> Vec<Sample> {
    collections::sort_by_key(&mut nodes, |it| it.started_at_ms);
    let mut nodes = nodes.into_iter().map(|it| it.samples);
    let mut merged = nodes.next().unwrap_or_default();
    for samples in nodes {
        for sample in &mut merged {
            let recent = sample.at_ms.saturating_sub(2 * INTERVAL_MS)..=sample.at_ms;
            let last = samples.iter().rfind(|it| recent.contains(&it.at_ms));
            let connections = last.map_or(0, |it| it.connections);
            sample.connections = sample.connections.saturating_add(connections);
        }
    }
    merged
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ReadHistory {}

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
                .samples()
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
        let merged = merge(vec![node(6000, 10), node(0, 1)]);
        let merged: Vec<_> = merged.iter().map(|it| (it.at_ms, it.connections)).collect();
        assert_eq!(merged, [(0, 1), (5000, 1), (10_000, 11)]);
    }
}
