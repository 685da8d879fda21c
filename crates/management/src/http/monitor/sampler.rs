//! Samples all queues in the background, and shows them to [`Observer`]s.
//!
//! Every node samples every group, so what an observer has learnt outlasts a change of leader.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use tanda_model::{
    GroupId, Millis, NodeId,
    manage::monitor::{QueueSample, SampleQueues},
};
use tanda_runtime::client::ClientError;
use tokio::{
    task::spawn_blocking,
    time::{sleep, sleep_until},
};

use crate::http::{cluster, queries::scan::QueueScan, state::ApiState};

/// The interval grows by this much for every [`QUEUES_PER_STEP`], so the load stays constant.
const INTERVAL_STEP_MS: u64 = 5000;
const QUEUES_PER_STEP: usize = 8000;
const INTERVAL_MS_MAX: u64 = 60_000;
/// A slice takes a shard about a millisecond, so even during a round it is mostly free.
const SLICE_PAUSE: Duration = Duration::from_millis(20);
/// More queues are observed on another thread, where they delay no connection's task.
const INLINE_QUEUES_MAX: usize = 8;

/// Keeps state about queues over time.
pub(crate) trait Observer: Send + Sync {
    /// A round has each queue once. A moving queue may be absent, or also be in a slice of its
    /// target group, with a part of its messages.
    fn on_slice(&self, round: &Round, slice: &SampledSlice);

    /// Follows the last slice, also if no group has answered.
    fn on_round_end(&self, round: &Round);
}

/// One pass over all queues. Times are those of this node's monotonic clock.
#[derive(Clone, Debug, Default)]
pub(crate) struct Round {
    pub(crate) started_at: Millis,
    pub(crate) previous_started_at: Millis,
    /// The planned time between those two.
    pub(crate) interval_ms: u64,
    /// The groups whose slices have all arrived. A queue of another group is unknown, not deleted.
    pub(crate) complete_groups: BTreeSet<GroupId>,
    /// The queues so far.
    pub(crate) queues: usize,
}

/// Up to about a thousand queues of one group.
pub(crate) struct SampledSlice {
    /// When the samples arrived.
    pub(crate) at: Millis,
    /// Counters restart with each leader; `None` on a single node.
    pub(crate) leader: Option<NodeId>,
    pub(crate) queues: Vec<QueueSample>,
}

impl Round {
    /// Whether no sample of a queue is missing between the one of `seen_at` and the time `now`.
    pub(crate) fn is_continuous(&self, seen_at: Millis, now: Millis) -> bool {
        seen_at >= self.previous_started_at && seen_at.until(now) <= 3 * self.interval_ms
    }

    pub(crate) fn next_interval_ms(&self, state: &ApiState) -> u64 {
        // A condition needs a few samples within the threshold.
        let step_ms = INTERVAL_STEP_MS.min(state.attention.threshold_ms / 2);
        let now = state.clock.now();
        let steps = self.queues.div_ceil(QUEUES_PER_STEP).max(1) as u64;
        let planned = (steps * step_ms).min(INTERVAL_MS_MAX);
        planned.max(self.started_at.until(now).min(INTERVAL_MS_MAX))
    }
}

pub(crate) struct Sampler {
    state: Arc<ApiState>,
    observers: Arc<[Arc<dyn Observer>]>,
    round: Round,
}

impl Sampler {
    pub(crate) fn new(state: Arc<ApiState>) -> Self {
        let history: Arc<dyn Observer> = Arc::clone(&state.queue_history) as _;
        let attention = Arc::clone(&state.attention) as _;
        Self {
            state,
            observers: Arc::new([history, attention]),
            round: Round::default(),
        }
    }

    /// Never returns.
    pub(crate) async fn run(mut self) {
        let (state, mut interval_ms) = (Arc::clone(&self.state), INTERVAL_STEP_MS);
        loop {
            self.round = Round {
                started_at: state.clock.now(),
                previous_started_at: self.round.started_at,
                interval_ms,
                ..Round::default()
            };
            let scan = QueueScan::begin(&state.client).await;
            for group in scan.available_groups() {
                if self.sample_group(&scan, group).await.is_ok() {
                    self.round.complete_groups.insert(group);
                }
            }
            self.notify(|it, round| it.on_round_end(round)).await;
            interval_ms = self.round.next_interval_ms(&state);
            let next = Millis(self.round.started_at.0 + interval_ms);
            sleep_until(state.clock.instant_of(next).into()).await;
        }
    }

    async fn sample_group(
        &mut self,
        scan: &QueueScan<'_>,
        group: GroupId,
    ) -> Result<(), ClientError> {
        let mut from = QueueScan::start_of(group);
        loop {
            let reply = scan
                .slice(group, SampleQueues { vhost: None, from })
                .await?;
            self.round.queues += reply.part.len();
            let slice = SampledSlice {
                at: self.state.clock.now(),
                leader: cluster::view(&self.state).and_then(|it| it.leader_of(group)),
                queues: reply.part,
            };
            self.notify(move |it, round| it.on_slice(round, &slice))
                .await;
            let Some(next) = reply.next else {
                return Ok(());
            };
            from = next;
            sleep(SLICE_PAUSE).await;
        }
    }

    async fn notify(&self, call: impl Fn(&dyn Observer, &Round) + Send + 'static) {
        let (observers, round) = (Arc::clone(&self.observers), self.round.clone());
        let work = move || observers.iter().for_each(|it| call(&**it, &round));
        if self.round.queues <= INLINE_QUEUES_MAX {
            work();
        } else {
            drop(spawn_blocking(work).await);
        }
    }
}
