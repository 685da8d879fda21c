//! The broker's recent rates and depths, for charts. Documented in `docs/monitoring.md`.

use std::{
    collections::VecDeque,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use axum::extract::State;
use tanda_api::overview::{self, Sample};
use tanda_engine::{
    Millis,
    manage::monitor::{Counter, ReadBroker},
};
use tokio::time::{MissedTickBehavior, interval};

use super::{
    ApiState, auth::AuthContext, body::Json, census::Walk, problem::Problem, routes::Routes,
};
use crate::{
    admin_handle::AdminHandle,
    clock::Clock,
    registry::{Registry, Totals},
    shard::Shard,
};

const INTERVAL_MS: u64 = 5000;
/// Ten minutes.
const SAMPLES_MAX: usize = 120;

pub(super) fn routes(routes: &mut Routes) {
    routes.get("/api/tanda/history", "Show recent rates and depths", show);
}

async fn show(
    State(state): State<Arc<ApiState>>,
    auth: AuthContext,
) -> Result<Json<overview::History>, Problem> {
    auth.require_monitoring("history")?;
    let in_wall_time = |(it, _): &(Sample, _)| Sample {
        at_ms: state.clock.wall_offset().to_wall(Millis(it.at_ms)).0,
        ..*it
    };
    let samples = state.history.samples().iter().map(in_wall_time).collect();
    Ok(Json(overview::History {
        interval_ms: INTERVAL_MS,
        samples,
    }))
}

/// Samples, the oldest first, each with the connection counters of its time.
#[derive(Debug, Default)]
pub(crate) struct History(Mutex<VecDeque<(Sample, Totals)>>);

impl History {
    /// Takes a sample at every interval. Never returns.
    pub(crate) fn record(state: &ApiState) -> impl Future<Output = ()> + use<> {
        let (admin, registry) = (state.admin.clone(), Arc::clone(&state.registry));
        Arc::clone(&state.history).run(state.shard.clone(), admin, registry, state.clock.clone())
    }

    async fn run(
        self: Arc<Self>,
        shard: Shard,
        admin: AdminHandle,
        registry: Arc<Registry>,
        clock: Clock,
    ) {
        let mut ticks = interval(Duration::from_millis(INTERVAL_MS));
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            ticks.tick().await;
            let totals = registry.totals();
            // An overloaded shard or an unavailable group leaves a gap.
            if let Some(sample) = sample(&shard, &admin, clock.now(), totals.connections).await {
                let mut samples = self.samples();
                if samples.len() == SAMPLES_MAX {
                    samples.pop_front();
                }
                samples.push_back((sample, totals));
            }
        }
    }

    /// A connection counter's value in `totals`, and its rate since the last sample but one.
    pub(super) fn rated(&self, now: Millis, totals: &Totals, of: fn(&Totals) -> u64) -> (u64, f64) {
        let samples = self.samples();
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

    fn samples(&self) -> MutexGuard<'_, VecDeque<(Sample, Totals)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

async fn sample(
    shard: &Shard,
    admin: &AdminHandle,
    at: Millis,
    connections: u64,
) -> Option<Sample> {
    let broker = admin.ask(ReadBroker {}).await.ok()?;
    let mut walk = Walk::begin(shard, admin).await;
    let depths = walk.sum().await.ok()?;
    walk.is_complete().then(|| Sample {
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
