//! Counters and rates of queues and of the broker. They are leader state and never logged.

use ahash::RandomState;
use tanda_model::cluster::local_routes::RoutedTraffic;
use tanda_model::manage::monitor::{BrokerReadings, Counter};
use tanda_model::{
    DeadLetterReason, DeliveryBatch, Ledger, Meter, Millis, PublishBatch, PublishResult,
};

use crate::leader::deferred::{DIVERTED, UNDECIDED};
use crate::leader::inspect::activity::jobs::Jobs;
use crate::leader::inspect::activity::{Activity, Meters};
use crate::leader::queue::Queue;
use crate::state::queue::entries::Slot;

/// The counters of the broker. Each event of a queue is also counted here, so that the totals
/// outlive the queue.
#[derive(Debug)]
pub(crate) struct Metrics {
    /// The time of the current step.
    pub(crate) now: Millis,
    pub(crate) started_at: Millis,
    /// When this leader last took over a queue, whose counts then started at zero.
    pub(crate) reset_at: Millis,
    /// The departures, refusals and duplicates of all queues.
    pub(crate) totals: Ledger,
    hasher: RandomState,
    queues: Meters,
    publish: Meter,
    confirm: Meter,
    dropped: Meter,
    returned: Meter,
    declared: Meter,
    created: Meter,
    deleted: Meter,
}

impl Metrics {
    pub(crate) fn new(now: Millis, hasher: RandomState) -> Self {
        Self {
            now,
            started_at: now,
            reset_at: now,
            totals: Ledger::EMPTY,
            hasher,
            queues: Meters::default(),
            publish: Meter::default(),
            confirm: Meter::default(),
            dropped: Meter::default(),
            returned: Meter::default(),
            declared: Meter::default(),
            created: Meter::default(),
            deleted: Meter::default(),
        }
    }

    #[inline(always)]
    pub(crate) fn count(&mut self, queue: &mut Queue, counter: Counter, count: usize) {
        self.queues.add(self.now, counter, count);
        let meters = &mut Activity::of(queue, self.now).meters;
        meters.add(self.now, counter, count);
    }

    pub(crate) fn on_dead_letters(
        &mut self,
        queue: &mut Queue,
        why: DeadLetterReason,
        count: usize,
    ) {
        self.queues.add_dead_letters(self.now, why, count);
        let meters = &mut Activity::of(queue, self.now).meters;
        meters.add_dead_letters(self.now, why, count);
    }

    /// Counts a batch as deliveries of the kind `counter`.
    pub(crate) fn on_delivery(
        &mut self,
        queue: &mut Queue,
        counter: Counter,
        batch: &DeliveryBatch,
    ) {
        self.count(queue, counter, batch.items.len());
        let again = batch.items.iter().filter(|it| it.deliveries > 1).count();
        if again > 0 {
            self.count(queue, Counter::Redeliver, again);
        }
    }

    /// Counts a message that was taken for a consumer.
    #[inline]
    pub(crate) fn on_taken(&self, queue: &mut Queue, slot: Slot, bytes_max: usize) {
        Jobs::on_delivery(queue, self.now, slot, &self.hasher, bytes_max);
    }

    /// Counts a batch of publishes. One that waits for its script counts as accepted.
    pub(crate) fn on_publish(&mut self, batch: &PublishBatch, results: &[PublishResult]) {
        // The group that stores a message counts it.
        let counted = results.iter().zip(&batch.items).filter(|(result, item)| {
            **result != DIVERTED || item.target == tanda_model::PublishTarget::Topic
        });
        let counted = counted.count() as u64;
        let mut accepted = counted;
        for (item, result) in batch.items.iter().zip(results) {
            match result {
                PublishResult::Unroutable if item.mandatory => self.returned.add(self.now, 1),
                PublishResult::Unroutable => self.dropped.add(self.now, 1),
                PublishResult::Refused(_) => accepted -= u64::from(*result != UNDECIDED),
                PublishResult::Stored(_)
                | PublishResult::Duplicate(_)
                | PublishResult::Sent { .. } => {}
            }
        }
        self.publish.add(self.now, counted);
        if batch.confirm {
            self.confirm.add(self.now, accepted);
        }
    }

    /// Counts the unroutable messages of a node's report, which reach no group.
    pub(crate) fn on_routed_elsewhere(&mut self, report: &RoutedTraffic) {
        let counts = report.counts;
        self.returned.add(self.now, counts.returned);
        self.dropped.add(self.now, counts.dropped);
        self.publish
            .add(self.now, counts.returned.saturating_add(counts.dropped));
        self.confirm.add(self.now, report.confirmed_unroutable);
    }

    pub(crate) fn on_declared(&mut self) {
        self.declared.add(self.now, 1);
    }

    pub(crate) fn on_created(&mut self, queue: &mut Queue) {
        self.created.add(self.now, 1);
        queue.active_at = self.now;
    }

    pub(crate) fn on_deleted(&mut self) {
        self.deleted.add(self.now, 1);
    }

    pub(crate) fn ledger_totals(&self) -> Ledger {
        let mut totals = self.totals.clone();
        totals.arrived = self.queues.read(self.now)[Counter::Enqueue].total;
        totals
    }

    pub(crate) fn read(&self) -> BrokerReadings {
        BrokerReadings {
            queues: self.queues.read(self.now),
            publish: self.publish.read(self.now),
            confirm: self.confirm.read(self.now),
            dropped: self.dropped.read(self.now),
            returned: self.returned.read(self.now),
            queues_declared: self.declared.read(self.now),
            queues_created: self.created.read(self.now),
            queues_deleted: self.deleted.read(self.now),
        }
    }
}
