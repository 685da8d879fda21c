//! Samples the broker's totals and each queue, for the [`Monitor`].
//!
//! Every node samples every group, so what the monitor has learnt outlasts a change of leader. In a
//! cluster, a [`SampleCopy`] supplies the unchanged samples, so each round still has every queue.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use serde::{Deserialize, Serialize};
use tanda_api::overview::Sample;
use tanda_model::{
    GroupId, Millis, NodeId, QueueId, VhostId,
    manage::monitor::{Counter, QueueSample, ReadBroker, SampleQueues},
};
use tanda_runtime::client::{ClientError, LocalClient};
use tokio::time::{MissedTickBehavior, interval, sleep, sleep_until};

use super::{Monitor, broker_history, sample_copy::SampleCopy};
use crate::blocking;
use crate::http::cluster;
use crate::http::queries::scan::QueueScan;

/// The interval grows by this much for every [`QUEUES_PER_STEP`], so the load stays constant.
const INTERVAL_STEP_MS: u64 = 5000;
const QUEUES_PER_STEP: usize = 8000;
const INTERVAL_MS_MAX: u64 = 60_000;
const RETRY_MS: u64 = 100;
/// A slice takes a shard about a millisecond, so even during a round it is mostly free.
const SLICE_PAUSE: Duration = Duration::from_millis(20);
/// More queues are observed on another thread, where they delay no connection's task.
const INLINE_QUEUES_MAX: usize = 8;

/// An ID follows a moved queue and is never reused, so a recreated queue starts anew.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct QueueKey(pub(super) VhostId, pub(super) QueueId);

impl QueueKey {
    pub(crate) const fn of(sample: &QueueSample) -> Self {
        Self(sample.vhost, sample.id)
    }
}

/// One pass over all queues. Times are those of this node's monotonic clock.
#[derive(Clone, Debug, Default)]
pub(super) struct Round {
    pub(super) started_at: Millis,
    pub(super) previous_started_at: Millis,
    /// The planned time between those two.
    pub(super) interval_ms: u64,
    /// The groups whose slices have all arrived. A queue of another group is unknown, not deleted.
    pub(super) complete_groups: BTreeSet<GroupId>,
    /// The round has ended, and all groups are complete.
    pub(super) is_complete: bool,
    /// The queues so far.
    pub(super) queues: usize,
}

/// Up to about a thousand queues of one group. A round has each queue once, but a moving queue may
/// be absent, or also be in a slice of its target group, with a part of its messages.
pub(super) struct SampledSlice {
    /// When the samples arrived.
    pub(super) at: Millis,
    /// Counters restart with each leader; `None` on a single node.
    pub(super) leader: Option<NodeId>,
    pub(super) queues: Vec<QueueSample>,
    /// The queues that are known to be as in their last sample.
    pub(super) unchanged: BTreeSet<QueueId>,
}

impl Round {
    /// Whether no sample of a queue is missing between the one of `seen_at` and the time `now`.
    pub(super) fn is_continuous(&self, seen_at: Millis, now: Millis) -> bool {
        seen_at >= self.previous_started_at && seen_at.until(now) <= 3 * self.interval_ms
    }

    /// Whether a cluster is still forming. Its first queues are known to be new only after a
    /// complete round.
    fn is_premature(&self, monitor: &Monitor) -> bool {
        !self.is_complete && self.queues == 0 && monitor.deps.clock.uptime_ms() < INTERVAL_MS_MAX
    }

    pub(super) fn next_interval_ms(&self, monitor: &Monitor) -> u64 {
        // A condition needs a few samples within the threshold.
        let step_ms = INTERVAL_STEP_MS.min(monitor.attention.threshold_ms / 2);
        let now = monitor.deps.clock.now();
        let steps = self.queues.div_ceil(QUEUES_PER_STEP).max(1) as u64;
        let planned = (steps * step_ms).min(INTERVAL_MS_MAX);
        planned.max(self.started_at.until(now).min(INTERVAL_MS_MAX))
    }
}

pub(super) struct Sampler {
    monitor: Arc<Monitor>,
    round: Round,
    copies: BTreeMap<GroupId, SampleCopy>,
}

impl Sampler {
    pub(super) fn new(monitor: Arc<Monitor>) -> Self {
        Self {
            monitor,
            round: Round::default(),
            copies: BTreeMap::new(),
        }
    }

    /// Never returns.
    pub(super) async fn run(mut self) {
        let (monitor, mut interval_ms) = (Arc::clone(&self.monitor), INTERVAL_STEP_MS);
        loop {
            self.round = Round {
                started_at: monitor.deps.clock.now(),
                previous_started_at: self.round.started_at,
                interval_ms,
                ..Round::default()
            };
            let scan = QueueScan::begin(&monitor.deps.client).await;
            let groups = scan.available_groups();
            for &group in &groups {
                if self.sample_group(&scan, group).await.is_ok() {
                    self.round.complete_groups.insert(group);
                }
            }
            // A node that is joining may not know the groups yet.
            self.round.is_complete = scan.view.as_ref().is_none_or(|it| !it.groups.is_empty())
                && scan.is_complete()
                && self.round.complete_groups.len() == groups.len();
            self.notify(|monitor, round| {
                monitor.queue_history.on_round_end(round);
                monitor.attention.on_round_end(round);
            })
            .await;
            interval_ms = self.round.next_interval_ms(&monitor);
            let next = match self.round.is_premature(&monitor) {
                true => monitor.deps.clock.now().after_ms(RETRY_MS),
                false => Millis(self.round.started_at.0 + interval_ms),
            };
            sleep_until(monitor.deps.clock.instant_of(next).into()).await;
        }
    }

    async fn sample_group(
        &mut self,
        scan: &QueueScan<'_>,
        group: GroupId,
    ) -> Result<(), ClientError> {
        let mut from = QueueScan::start_of(group);
        self.copies.entry(group).or_default().begin_round();
        loop {
            let (slice, next) = self.read_slice(scan, group, from).await?;
            self.round.queues += slice.queues.len();
            self.notify(move |monitor, round| {
                monitor.queue_history.on_slice(round, &slice);
                monitor.attention.on_slice(round, &slice);
            })
            .await;
            let Some(next) = next else {
                return Ok(());
            };
            from = next;
            sleep(SLICE_PAUSE).await;
        }
    }

    /// Returns a slice, and the start of the group's next one.
    async fn read_slice(
        &mut self,
        scan: &QueueScan<'_>,
        group: GroupId,
        from: u32,
    ) -> Result<(SampledSlice, Option<u32>), ClientError> {
        let deps = &self.monitor.deps;
        let (next, (queues, unchanged)) = if scan.view.is_some() {
            let copy = self.copies.entry(group).or_default();
            let reply = scan.slice(group, copy.request(from)).await?;
            let (next, samples) = (reply.next, copy.on_reply(from, reply));
            (next, samples.ok_or(ClientError::Stopped)?)
        } else {
            let request = SampleQueues { vhost: None, from };
            let reply = scan.slice(group, request).await?;
            (reply.next, (reply.part, BTreeSet::new()))
        };
        let slice = SampledSlice {
            at: deps.clock.now(),
            leader: cluster::view(deps).and_then(|it| it.leader_of(group)),
            queues,
            unchanged,
        };
        Ok((slice, next))
    }

    async fn notify(&self, call: impl FnOnce(&Monitor, &Round) + Send + 'static) {
        let (monitor, round) = (Arc::clone(&self.monitor), self.round.clone());
        let work = move || call(&monitor, &round);
        if self.round.queues <= INLINE_QUEUES_MAX {
            work();
        } else {
            blocking::run(work).await.ok();
        }
    }
}

/// Never returns. The totals need no sample of each queue, so their interval stays the same with
/// any number of queues.
pub(super) async fn sample_totals(monitor: Arc<Monitor>) {
    let deps = &monitor.deps;
    let mut ticks = interval(Duration::from_millis(broker_history::INTERVAL_MS));
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        let totals = deps.registry.totals();
        // An overloaded shard or an unavailable group leaves a gap.
        if let Some(sample) = read_totals(&deps.client, deps.clock.now(), totals.connections).await
        {
            monitor.broker_history.push(sample, totals);
        }
    }
}

async fn read_totals(client: &LocalClient, at: Millis, connections: u64) -> Option<Sample> {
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
