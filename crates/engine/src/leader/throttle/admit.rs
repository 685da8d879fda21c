//! Declares a queue's throttles, charges their buckets, and blocks what waits for them.
//!
//! Keys are evaluated when a message's turn comes, so declaring a throttle reads no backlog. A
//! message is charged to all its buckets or to none.

use tanda_model::ids::QueueIndex;
use tanda_model::{Millis, ThrottleSpec};

use super::namespace;
use super::wanted::{BucketFinder, Scratch, Subject};
use crate::ContentRead;
use crate::leader::context::Cx;
use crate::leader::paging::prefetch::Prefetcher;
use crate::leader::queue::lanes::picks::Taken;
use crate::leader::queue::tenants::trial::Trial;
use crate::leader::queue::throttled::BucketRef;
use crate::leader::queue::throttled::waking::Waker;
use crate::leader::store::QueueStore;
use crate::leader::store::access::QueueParts;
use crate::state::queue::entries::Slot;
use crate::storage::fetches::Waiter;
use crate::throttle::availability::Availability;
use crate::throttle::budget::BucketBudget;
use crate::throttle::registry::Throttles;
use crate::throttle::rules::Declarer;

/// The result of checking the next message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Admission {
    /// The message may be delivered; `wanted` lists its buckets.
    Go,
    /// The message or its lane must wait; try the next.
    Again,
    /// The next message is in the first page of this lane.
    InPage(u32),
    /// There is no message, the read budget is exhausted, or a header is being fetched.
    Nothing,
}

/// Maximum contents read from disk per pass to evaluate headers.
pub(crate) const CONTENT_READS_MAX: u32 = 64;

/// Retry delay for a lane waiting for memory or an unreadable content.
const RETRY_MS: u64 = 1_000;

/// The queues and the throttles that hold their messages back.
#[derive(derive_more::Constructor)]
pub(crate) struct ThrottleGate<'a> {
    pub(super) store: &'a mut QueueStore,
    pub(super) throttles: &'a mut Throttles,
}

impl ThrottleGate<'_> {
    pub(super) const fn reborrow(&mut self) -> ThrottleGate<'_> {
        ThrottleGate::new(self.store, self.throttles)
    }

    pub(super) fn finder(&self, index: QueueIndex) -> BucketFinder<'_> {
        BucketFinder {
            queue: self.store.queue(index),
            throttles: self.throttles,
        }
    }

    /// Adds a subscriber's throttle declarations.
    pub(crate) fn declare(
        &mut self,
        now: Millis,
        index: QueueIndex,
        by: Declarer,
        throttles: &[ThrottleSpec],
    ) {
        let vhost = self.store.queue(index).identity().vhost;
        let namespace = namespace::of(self.store.config(), vhost);
        for spec in throttles {
            let at = self.throttles.declare(namespace, spec, index, by, now);
            let Some(scope) = self.throttles.at(at).map(|it| it.scope) else {
                continue;
            };
            self.store.queue_mut(index).throttled.declare(at, scope);
        }
    }

    /// Removes a subscriber's throttle declarations.
    pub(crate) fn withdraw(
        &mut self,
        now: Millis,
        index: QueueIndex,
        by: Declarer,
        throttles: &[ThrottleSpec],
    ) {
        for spec in throttles {
            let at = self.throttles.withdraw(spec, index, by, now);
            let queue = self.store.try_queue_mut(index);
            if let (Some(at), Some(queue)) = (at, queue)
                && queue.throttled.withdraw(at)
                && !self.throttles.draining.contains(&index)
            {
                self.throttles.draining.push(index);
            }
        }
    }

    /// If a wait list has the lane's next message, awaits or wakes that, and returns true.
    pub(super) fn yield_to_wait_list(
        &mut self,
        now: Millis,
        index: QueueIndex,
        lane: u32,
        trial: Option<Trial>,
    ) -> bool {
        if let Some(hold) = self.releasing_bucket(index, lane) {
            // The release unblocks the lane. The bucket has capacity, and would do so at once.
            self.block(now, index, lane, hold);
            return true;
        }
        let Some(trial) = trial else { return false };
        // A tried message passes its ticket on, or it would reserve what an untried one needs.
        let id = Some(self.store.queue(index).entries.at(trial.slot).id);
        let throttles = &*self.throttles;
        let ticket = |bucket| {
            let tickets = throttles.buckets.at(bucket).tickets.as_ref()?;
            tickets.find(index, id)
        };
        let has_capacity = |bucket| {
            ticket(bucket).is_some()
                || Availability::new(throttles, bucket, now).has_room_for(index)
        };
        let Some(bucket) = trial.wake_untried(self.store.queue_mut(index), has_capacity) else {
            return false;
        };
        if let Some(at) = ticket(bucket) {
            (self.throttles.buckets).change_tickets(bucket, |it| it.release(at));
            self.throttles.follow(bucket, now);
        }
        true
    }

    /// Counts the messages that move to wait lists in a row. `None` means that the lane is blocked.
    pub(super) fn count_admission(
        &mut self,
        now: Millis,
        index: QueueIndex,
        lane: u32,
        admission: Option<Admission>,
    ) -> Admission {
        match admission {
            Some(Admission::Go) => self.store.queue_mut(index).throttled.skipped = 0,
            Some(Admission::Again) => self.count_skipped(now, index, lane),
            Some(Admission::InPage(_) | Admission::Nothing) | None => {}
        }
        admission.unwrap_or(Admission::Again)
    }

    /// After a slice of throttled messages in a row, leaves the lane to the background sorter.
    fn count_skipped(&mut self, now: Millis, index: QueueIndex, lane: u32) {
        let QueueParts { queue, config, .. } = self.store.queue_parts(index);
        queue.throttled.skipped = queue.throttled.skipped.saturating_add(1);
        let has_more = queue.lanes.head_of(&queue.entries, lane) != Taken::Nothing;
        let skipped_max = config.slice().min(config.throttled_hot as usize);
        if queue.throttled.skipped >= skipped_max && has_more {
            queue.lanes.block(lane);
            queue.throttled.sorting.push_back(lane);
            self.unwake_lane(now, index, lane);
        }
        if self.store.queue(index).ready() == 0 {
            self.store.queue_mut(index).throttled.skipped = 0;
        }
    }

    /// A bucket of a withdrawn throttle that has yet to release the lane's next message.
    fn releasing_bucket(&self, index: QueueIndex, lane: u32) -> Option<BucketRef> {
        let queue = self.store.queue(index);
        let hold = queue.throttled.withdrawn_bucket(lane)?;
        let Taken::Message(slot) = queue.lanes.head_of(&queue.entries, lane) else {
            return None;
        };
        queue
            .throttled
            .has_earlier(hold, lane, queue.entries.at(slot).position)
            .then_some(hold)
    }

    /// Charges the admitted message and returns its permit; 0 if no throttle applies.
    pub(crate) fn charge(&mut self, now: Millis, index: QueueIndex, scratch: &mut Scratch) -> u32 {
        let before = scratch.charged.len();
        for wanted in scratch.wanted.iter_mut().filter(|it| it.amount > 0) {
            let bucket = self.throttles.bucket(wanted.key(&scratch.bytes));
            wanted.bucket = Some(bucket);
            self.throttles.charge(bucket, index, now, wanted.amount);
            scratch.charged.push((bucket, wanted.amount));
        }
        let charged = scratch.charged.get(before..).unwrap_or_default();
        let permit = self.throttles.permits.grant(charged);
        scratch.permits += u32::from(permit != 0);
        scratch.count_keys(self.store.queue_mut(index), self.throttles);
        permit
    }

    /// Lets a bucket look again at what a queue has waiting for it.
    pub(crate) fn wake_again(&mut self, now: Millis, index: QueueIndex, hold: BucketRef) {
        let bucket = self.throttles.buckets.at(hold.bucket);
        let tickets = bucket
            .tickets
            .as_deref()
            .filter(|_| bucket.throttle == hold.throttle);
        if tickets.is_some_and(|it| it.find(index, None).is_some())
            || self.store.queue(index).throttled.waits_for(hold)
        {
            (self.throttles.buckets)
                .change_tickets(hold.bucket, |it| it.enqueue(now, index).map(drop));
            self.throttles.follow(hold.bucket, now);
        }
    }

    pub(super) fn block(&mut self, now: Millis, index: QueueIndex, lane: u32, hold: BucketRef) {
        Waker::new(self.store.queue_mut(index)).block_lane(hold, lane);
        self.unwake_lane(now, index, lane);
    }

    /// Woken messages in a blocked lane would prevent others from being woken.
    pub(crate) fn unwake_lane(&mut self, now: Millis, index: QueueIndex, lane: u32) {
        while let Some(hold) = self.store.queue_mut(index).throttled.unreserve_next(lane) {
            self.wake_again(now, index, hold);
        }
    }

    /// Whether a message must wait for the memory of one of its buckets.
    pub(super) fn lacks_memory(&mut self, now: Millis, scratch: &Scratch) -> bool {
        let budget = BucketBudget::new(self.store.config(), self.store.topology().vhosts().len());
        let mut wanted = scratch.wanted.iter();
        let full =
            wanted.find(|it| budget.refuses(self.throttles, it.throttle, it.bucket.is_none()));
        full.inspect(|it| self.throttles.on_out_of_buckets(it.throttle, now))
            .is_some()
    }

    /// Blocks a lane until memory may be available.
    pub(super) fn hold_lane(&mut self, now: Millis, index: QueueIndex, lane: u32) {
        let queue = self.store.queue_mut(index);
        queue.lanes.block(lane);
        let again = now.after_ms(RETRY_MS);
        queue.throttled.held.push_back((again, lane));
        self.unwake_lane(now, index, lane);
    }

    /// Reads what the keys need of a lane's next message, or says what happens instead.
    pub(super) fn read_headers(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        slot: Slot,
        waiter: Waiter,
        scratch: &mut Scratch,
    ) -> Result<(), Admission> {
        let (queues, storage) = self.store.queues_and_storage();
        let (queue, throttles) = (queues.at(index), &*self.throttles);
        let finder = BucketFinder { queue, throttles };
        let (message, lane) = (Subject::in_memory(queue, slot), queue.entries.at(slot).lane);
        if finder.needs_content(message)
            && let Some(read) = queue.content_read(slot)
            && !storage.fetches.fetch(cx.journal, read, waiter)
        {
            // The scheduler prefetches for deliveries, which take turns among the lanes.
            if queue.throttled.skipped > 0 || queue.lanes.at(lane).is_blocked() {
                let journal = &mut *cx.journal;
                Prefetcher { journal, queue }.contents(queue.lanes.upcoming(&queue.entries, lane));
            }
            return Err(Admission::Nothing);
        }
        let read = finder.read_headers(cx, message, scratch);
        scratch.is_unchecked = read == Some(ContentRead::Damaged);
        match read {
            Some(ContentRead::Cached) => {}
            Some(ContentRead::FromDisk) => scratch.reads = scratch.reads.saturating_sub(1),
            Some(ContentRead::Unavailable) => {
                let queue = self.store.queue_mut(index);
                queue.lanes.take_slot(&queue.state.entries, slot);
                self.unwake(cx.now, index, slot);
                let due = cx.now.after_ms(RETRY_MS);
                self.store.queue_mut(index).postpone(slot, due);
                return Err(Admission::Again);
            }
            // The node withholds the delivery, and lets the lease expire if the corruption lasts.
            Some(ContentRead::Damaged) => return Err(Admission::Go),
            None => return Err(Admission::Nothing),
        }
        Ok(())
    }

    /// Call when a message leaves its lane: if it was woken, its bucket may wake another.
    pub(crate) fn unwake(&mut self, now: Millis, index: QueueIndex, slot: Slot) {
        let queue = self.store.queue_mut(index);
        if !queue.throttled.has_woken() {
            return;
        }
        let lane = queue.entries.at(slot).lane;
        if let Some(hold) = queue.throttled.unwake(lane, slot) {
            self.wake_again(now, index, hold);
        }
    }
}
