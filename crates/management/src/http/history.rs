//! The broker's recent rates and depths, for charts. Documented in `docs/monitoring.md`.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tanda_api::overview::{self, Sample};
use tanda_model::{
    Millis,
    manage::monitor::{Counter, ReadBroker},
};
use tanda_runtime::{client::LocalClient, registry::Totals};
use tokio::time::{MissedTickBehavior, interval};

use super::{
    Api, ApiState,
    auth::AuthContext,
    body::Json,
    peers::{Call, Missing, Nodes},
    problem::Problem,
    routes::Routes,
    scan::QueueScan,
};

const INTERVAL_MS: u64 = 5000;
/// Ten minutes.
const SAMPLES_MAX: usize = 120;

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
    nodes.sort_by_key(|it| it.started_at_ms);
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
pub(super) struct ReadHistory {}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct NodeHistory {
    started_at_ms: u64,
    samples: Vec<Sample>,
}

impl Call for ReadHistory {
    const METHOD: &str = "node.history";
    type Reply = NodeHistory;

    async fn answer(self, state: &ApiState) -> Result<NodeHistory, Problem> {
        let clock = &state.clock;
        let in_wall_time = |(it, _): &(Sample, _)| Sample {
            at_ms: clock.wall_offset().to_wall(Millis(it.at_ms)).0,
            ..*it
        };
        Ok(NodeHistory {
            started_at_ms: clock.wall_now().0.saturating_sub(clock.uptime_ms()),
            samples: state.history.0.lock().iter().map(in_wall_time).collect(),
        })
    }
}

/// Samples, the oldest first, each with the connection counters of its time.
#[derive(Debug, Default)]
pub(super) struct History(Mutex<VecDeque<(Sample, Totals)>>);

/// Takes a sample at every interval. Never returns.
pub(super) async fn record(state: Arc<ApiState>) {
    let mut ticks = interval(Duration::from_millis(INTERVAL_MS));
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        let totals = state.registry.totals();
        // An overloaded shard or an unavailable group leaves a gap.
        if let Some(sample) = sample(&state.client, state.clock.now(), totals.connections).await {
            let mut samples = state.history.0.lock();
            if samples.len() == SAMPLES_MAX {
                samples.pop_front();
            }
            samples.push_back((sample, totals));
        }
    }
}

impl History {
    /// A connection counter's value in `totals`, and its rate since the last sample but one.
    pub(super) fn rated(&self, now: Millis, totals: &Totals, of: fn(&Totals) -> u64) -> (u64, f64) {
        let samples = self.0.lock();
        let rate = samples
            .iter()
            .rev()
            .take(2)
            .next_back()
            .map(|(sample, before)| {
                let span_ms = Millis(sample.at_ms).until(now).max(INTERVAL_MS);
                of(totals).saturating_sub(of(before)) as f64 * 1000.0 / span_ms as f64
            });
        (of(totals), rate.unwrap_or_default())
    }
}

async fn sample(client: &LocalClient, at: Millis, connections: u64) -> Option<Sample> {
    let broker = client.ask(ReadBroker {}).await.ok()?;
    let mut scan = QueueScan::begin(client).await;
    let depths = scan.sum().await.ok()?;
    scan.is_complete().then(|| Sample {
        at_ms: at.0,
        publish_rate: broker.publish.rate(),
        deliver_rate: broker.queues.deliver_get().rate(),
        ack_rate: broker.queues[Counter::Ack].rate(),
        redeliver_rate: broker.queues[Counter::Redeliver].rate(),
        dead_letter_rate: broker.queues[Counter::DeadLetter].rate(),
        unroutable_rate: (broker.dropped + broker.returned).rate(),
        messages: depths.messages,
        ready: depths.ready,
        unacknowledged: depths.unacked,
        delayed: depths.delayed,
        throttled: depths.throttled,
        behind: depths.behind,
        parked: depths.parked,
        consumers: depths.consumers,
        connections,
    })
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
