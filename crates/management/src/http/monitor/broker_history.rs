//! The broker's recent rates and depths, for charts. Documented in `docs/monitoring.md`.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use parking_lot::Mutex;
use tanda_api::overview::Sample;
use tanda_model::{
    Millis,
    manage::monitor::{Counter, ReadBroker},
};
use tanda_runtime::{client::LocalClient, registry::Totals};
use tokio::time::{MissedTickBehavior, interval};

use crate::http::{queries::scan::QueueScan, state::ApiState};

pub(crate) const INTERVAL_MS: u64 = 5000;
/// Ten minutes.
const SAMPLES_MAX: usize = 120;

/// Samples, the oldest first, each with the connection counters of its time.
#[derive(Debug, Default)]
pub(crate) struct History(pub(crate) Mutex<VecDeque<(Sample, Totals)>>);

/// Takes a sample at every interval. Never returns.
pub(crate) async fn record(state: Arc<ApiState>) {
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
    pub(crate) fn rated(&self, now: Millis, totals: &Totals, of: fn(&Totals) -> u64) -> (u64, f64) {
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
