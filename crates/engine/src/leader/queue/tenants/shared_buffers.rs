//! Infers how long a job has waited behind the jobs of other queues on its connection.
//!
//! Each connection that consumes several queues counts as one more worker. If its consumers have
//! separate buffers, their jobs overtake each other, so that worker appears to have no buffer.

use std::collections::{BTreeMap, VecDeque};

use tanda_model::ids::QueueIndex;
use tanda_model::{MessageId, Millis, SettleItem, Settlement};

use super::concurrency::Operation;
use super::worker::{End, Worker};
use crate::leader::inspect::activity::tally::JobEnd;
use crate::leader::queue::Queue;
use crate::leader::queue::leases::Holder;
use crate::state::queue::entries::Slot;

/// Bounds the work of a settlement. A connection with more deliveries is ignored for `PAUSE_MS`.
const OPEN_MAX: usize = 1_024;
const PAUSE_MS: u64 = 10_000;

/// The connections with several subscriptions that consume a queue with time fairness.
#[derive(Debug, Default)]
pub(crate) struct SharedBuffers(BTreeMap<Holder, Box<SharedBuffer>>);

#[derive(Debug, Default)]
struct SharedBuffer {
    /// Nothing is measured while only this queue has delivered.
    only_queue: Option<QueueIndex>,
    paused_until: Millis,
    worker: Worker,
    /// The message of each of the worker's open jobs.
    messages: VecDeque<(QueueIndex, MessageId)>,
}

impl SharedBuffers {
    #[inline]
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Call after a message was leased to one of a connection's several subscriptions.
    #[inline]
    pub(crate) fn on_delivery(
        &mut self,
        now: Millis,
        holder: Holder,
        index: QueueIndex,
        queue: &Queue,
        slot: Slot,
    ) {
        if let Some(it) = self.0.get_mut(&holder) {
            it.on_delivery(now, index, queue, slot);
        } else if queue.settings().shares_time {
            self.0.entry(holder).or_default().only_queue = Some(index);
        }
    }

    /// Returns the job's slot and start. Call before the settlement ends its lease.
    #[inline(never)]
    pub(crate) fn on_settle<'a>(
        &mut self,
        now: Millis,
        queues: impl Fn(QueueIndex) -> Option<&'a Queue>,
        index: QueueIndex,
        item: &SettleItem,
    ) -> Option<(Slot, Millis)> {
        if matches!(
            item.settlement,
            Settlement::Extend { .. } | Settlement::Refused(_)
        ) {
            return None;
        }
        let end = JobEnd::of(item.settlement).map_or(End::Returned, |_| End::Finished);
        let queue = queues(index)?;
        let lease = queue.leases.settled_by(&queue.state, item)?;
        let buffer = self.0.get_mut(&lease.holder)?;
        buffer.remove_ended(now, queues);
        let position = (buffer.messages.iter()).position(|it| *it == (index, item.id))?;
        Some((lease.slot, buffer.remove(now, position, end)?))
    }

    pub(crate) fn on_disconnect(&mut self, holder: Holder) {
        self.0.remove(&holder);
    }
}

impl SharedBuffer {
    #[inline(never)]
    fn on_delivery(&mut self, now: Millis, index: QueueIndex, queue: &Queue, slot: Slot) {
        if self.messages.len() >= OPEN_MAX {
            *self = Self::default();
            self.paused_until = now.after_ms(PAUSE_MS);
        }
        if self.only_queue == Some(index) || now < self.paused_until {
            return;
        }
        self.only_queue = None;
        let ranking = queue.tenants.as_ref().and_then(|it| it.ranking.as_ref());
        let job = ranking
            .and_then(|it| it.times.job(slot))
            .unwrap_or_default();
        self.worker.push(Operation {
            earliest_start: now,
            // Here an account only groups similar jobs, so a rare collision does no harm.
            account: job.account ^ index.reverse_bits(),
            ..job
        });
        self.messages.push_back((index, queue.entries.at(slot).id));
        while self.worker.start_next().is_some() {}
    }

    /// Removes the oldest jobs whose leases have ended without a settlement.
    fn remove_ended<'a>(&mut self, now: Millis, queues: impl Fn(QueueIndex) -> Option<&'a Queue>) {
        while let Some(&(index, id)) = self.messages.front()
            && let lease = queues(index).and_then(|it| it.leases.find(id))
            && lease.map(|it| it.since) != self.worker.open.front().map(|it| it.earliest_start)
        {
            self.remove(now, 0, End::Returned);
        }
    }

    /// Returns the job's start.
    fn remove(&mut self, now: Millis, position: usize, end: End) -> Option<Millis> {
        let removed = self.worker.remove(now, position, end, self.messages.len());
        self.messages.remove(position);
        if self.messages.is_empty() {
            self.messages.shrink_to(4);
        }
        while self.worker.start_next().is_some() {}
        removed?.start
    }
}
