//! Decides whether a queue's next message may be delivered, and charges its buckets.
//!
//! Keys are evaluated when a message's turn comes, so declaring a throttle reads no backlog. A
//! message is charged to all its buckets or to none.

use tanda_model::ids::QueueIndex;
use tanda_model::{Feature, FrameLimit, Millis, ThrottleSpec};

use super::limits::ThrottleLimits;
use super::namespace;
use super::wait_list::WaitListEntry;
use super::wanted::{BucketFinder, Scratch, Subject, Wanted};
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
use crate::throttle::capacity::Capacity;
use crate::throttle::declarations::Namespace;
use crate::throttle::entry::Scope;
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

/// Decides whether throttles let the next message of a queue go, and charges it.
#[derive(derive_more::Constructor)]
pub(crate) struct ThrottleGate<'a> {
    pub(super) store: &'a mut QueueStore,
    pub(super) throttles: &'a mut Throttles,
}

impl ThrottleGate<'_> {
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
        let config = self.store.config();
        let namespace = Namespace {
            vhost: namespace::current(config, self.throttles, self.store.queue(index)),
            has_marks: config.supports(Feature::ThrottleUnits),
        };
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

    /// Checks the next message for a consumer with this frame limit.
    pub(crate) fn admit(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        limit: FrameLimit,
        trial: Option<Trial>,
        scratch: &mut Scratch,
    ) -> Admission {
        scratch.clear();
        if self.close_queue(cx.now, index, scratch) {
            return Admission::Nothing;
        }
        let queue = self.store.queue(index);
        let Some(lane) = queue.lanes.turn_lane(queue, limit) else {
            return Admission::Nothing;
        };
        if self.block_lane(cx.now, index, lane, scratch) {
            return Admission::Again;
        }
        if self.yield_to_wait_list(cx.now, index, lane, trial, scratch) {
            return Admission::Again;
        }
        let queue = self.store.queue(index);
        let by_message = queue.throttled.applying().any(|it| it.1 == Scope::Message);
        let head = || queue.lanes.head_of(&queue.state.entries, lane);
        match trial.map_or_else(head, |it| Taken::Message(it.slot)) {
            Taken::Message(_) if !by_message => Admission::Go,
            Taken::Message(slot) => {
                let admission = self.admit_message(cx, index, slot, Waiter::Queue(index), scratch);
                self.count_admission(cx.now, index, lane, admission, scratch)
            }
            Taken::InPage(lane) => Admission::InPage(lane),
            Taken::Nothing => Admission::Nothing,
        }
    }

    /// If a wait list has the lane's next message, awaits or wakes that, and returns true.
    pub(super) fn yield_to_wait_list(
        &mut self,
        now: Millis,
        index: QueueIndex,
        lane: u32,
        trial: Option<Trial>,
        scratch: &mut Scratch,
    ) -> bool {
        if let Some(hold) = self.releasing_bucket(index, lane) {
            // The release unblocks the lane. The bucket has capacity, and would do so at once.
            Waker::new(self.store.queue_mut(index)).block_lane(hold, lane);
            self.unwake_lane(now, index, lane, scratch);
            return true;
        }
        let has_capacity = |bucket| self.throttles.available(bucket, now) > 0;
        trial.is_some_and(|it| it.wake_untried(self.store.queue_mut(index), has_capacity))
    }

    /// Counts the messages that move to wait lists in a row. `None` means that the lane is blocked.
    pub(super) fn count_admission(
        &mut self,
        now: Millis,
        index: QueueIndex,
        lane: u32,
        admission: Option<Admission>,
        scratch: &mut Scratch,
    ) -> Admission {
        match admission {
            Some(Admission::Go) => self.store.queue_mut(index).throttled.skipped = 0,
            Some(Admission::Again) => self.count_skipped(now, index, lane, scratch),
            Some(Admission::InPage(_) | Admission::Nothing) | None => {}
        }
        admission.unwrap_or(Admission::Again)
    }

    /// After a slice of throttled messages in a row, leaves the lane to the background sorter.
    fn count_skipped(&mut self, now: Millis, index: QueueIndex, lane: u32, scratch: &mut Scratch) {
        let QueueParts { queue, config, .. } = self.store.queue_parts(index);
        queue.throttled.skipped = queue.throttled.skipped.saturating_add(1);
        let has_more = queue.lanes.head_of(&queue.entries, lane) != Taken::Nothing;
        let skipped_max = config.slice().min(config.throttled_hot as usize);
        if queue.throttled.skipped >= skipped_max && has_more {
            queue.lanes.block(lane);
            queue.throttled.sorting.push_back(lane);
            self.unwake_lane(now, index, lane, scratch);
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
        let unkeyed = scratch
            .wanted
            .iter()
            .filter(|it| it.scope == Scope::Queue && !it.counts_cost);
        for hold in unkeyed.filter_map(Wanted::hold) {
            if self.throttles.available(hold.bucket, now) == 0 {
                self.close(now, index, hold);
            }
        }
        scratch.count_keys(self.store.queue_mut(index), self.throttles);
        permit
    }

    /// Blocks the whole queue.
    pub(super) fn close(&mut self, now: Millis, index: QueueIndex, hold: BucketRef) {
        let is_new = self.store.queue_mut(index).throttled.close(hold);
        self.register_waiter(now, index, 0, hold, is_new);
    }

    /// Registers a new waiter with its bucket and updates the bucket's timer.
    pub(super) fn register_waiter(
        &mut self,
        now: Millis,
        index: QueueIndex,
        priority: u8,
        hold: BucketRef,
        is_new: bool,
    ) {
        if is_new {
            let waiters = &mut self.throttles.buckets.at_mut(hold.bucket).waiters;
            waiters.push_back((index, priority));
        }
        self.throttles.follow(hold.bucket, now);
    }

    /// Checks unkeyed throttles. Returns true if the queue is now blocked.
    fn close_queue(&mut self, now: Millis, index: QueueIndex, scratch: &mut Scratch) -> bool {
        self.finder(index).want_queue(scratch);
        self.add_first_missing(now, 0, scratch);
        let Some(hold) = self.full(&scratch.wanted, now) else {
            return false;
        };
        self.close(now, index, hold);
        true
    }

    /// A bucket that does not exist can lack capacity: another group may have its history, or an
    /// overlapping throttle may have used it up. This creates the first such bucket, so that the
    /// message can wait for it.
    fn add_first_missing(&mut self, now: Millis, first: usize, scratch: &mut Scratch) {
        if let Some(tokens) = &mut self.throttles.tokens {
            tokens.delays.on_buckets_needed(scratch.wanted.len());
        }
        let wanted = scratch.wanted.iter_mut().skip(first);
        for wanted in wanted.filter(|it| it.bucket.is_none()) {
            let key = wanted.key(&scratch.bytes);
            let capacity = Capacity::of_missing(self.throttles, key);
            if capacity.is_some_and(|it| {
                self.throttles.lacks_history(it.throttle) || it.available(now) == 0
            }) {
                let bucket = self.throttles.bucket(key);
                wanted.bucket = Some(bucket);
                return self.throttles.follow_soon(bucket, now);
            }
        }
    }

    /// The first exhausted bucket.
    fn full(&self, wanted: &[Wanted], now: Millis) -> Option<BucketRef> {
        let mut holds = wanted.iter().filter_map(Wanted::hold);
        holds.find(|it| self.throttles.available(it.bucket, now) == 0)
    }

    /// Checks throttles keyed by fairness key. Returns true if the lane is now blocked.
    fn block_lane(
        &mut self,
        now: Millis,
        index: QueueIndex,
        lane: u32,
        scratch: &mut Scratch,
    ) -> bool {
        let first = scratch.wanted.len();
        self.finder(index).want_lane(lane, scratch);
        if self.lacks_memory(now, scratch) {
            self.hold_lane(now, index, lane, scratch);
            return true;
        }
        self.add_first_missing(now, first, scratch);
        let wanted = scratch.wanted.get(first..).unwrap_or_default();
        let Some(hold) = self.full(wanted, now) else {
            return false;
        };
        self.block(now, index, lane, hold, scratch);
        true
    }

    pub(super) fn block(
        &mut self,
        now: Millis,
        index: QueueIndex,
        lane: u32,
        hold: BucketRef,
        scratch: &mut Scratch,
    ) {
        let queue = self.store.queue_mut(index);
        let is_new = Waker::new(queue).block_lane(hold, lane);
        let priority = queue.keys.priority(lane);
        self.register_waiter(now, index, priority, hold, is_new);
        self.unwake_lane(now, index, lane, scratch);
    }

    /// Woken messages in a blocked lane would prevent others from being woken.
    pub(crate) fn unwake_lane(
        &mut self,
        now: Millis,
        index: QueueIndex,
        lane: u32,
        scratch: &mut Scratch,
    ) {
        let queue = self.store.queue_mut(index);
        let mut woken = core::mem::take(&mut scratch.holds);
        queue.throttled.unreserve_lane(lane, &mut woken);
        for hold in woken.drain(..) {
            self.throttles.follow(hold.bucket, now);
        }
        scratch.holds = woken;
    }

    /// Whether a message must wait for the memory of one of its buckets.
    pub(super) fn lacks_memory(&mut self, now: Millis, scratch: &Scratch) -> bool {
        let limits = ThrottleLimits::new(self.store, self.throttles);
        let mut wanted = scratch.wanted.iter();
        let full = wanted.find(|it| limits.lacks_memory(it.throttle, it.bucket.is_none()));
        full.inspect(|it| self.throttles.on_out_of_buckets(it.throttle, now))
            .is_some()
    }

    /// Blocks a lane until memory may be available.
    pub(super) fn hold_lane(
        &mut self,
        now: Millis,
        index: QueueIndex,
        lane: u32,
        scratch: &mut Scratch,
    ) {
        let queue = self.store.queue_mut(index);
        queue.lanes.block(lane);
        let again = now.after_ms(RETRY_MS);
        queue.throttled.held.push_back((again, lane));
        self.unwake_lane(now, index, lane, scratch);
    }

    /// Checks throttles keyed by header or attribute; a throttled message waits individually.
    /// `None` if its lane must wait for memory.
    pub(super) fn admit_message(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        slot: Slot,
        waiter: Waiter,
        scratch: &mut Scratch,
    ) -> Option<Admission> {
        let first = scratch.wanted.len();
        let message = Subject::in_memory(self.store.queue(index), slot);
        let lane = self.store.queue(index).entries.at(slot).lane;
        if let Err(admission) = self.read_headers(cx, index, slot, waiter, scratch) {
            return Some(admission);
        }
        self.finder(index).want_message(message, scratch);
        if self.lacks_memory(cx.now, scratch) {
            self.hold_lane(cx.now, index, lane, scratch);
            return None;
        }
        self.add_first_missing(cx.now, first, scratch);
        let message = WaitListEntry {
            index,
            slot,
            now: cx.now,
        };
        let mut holds = scratch.wanted.iter().skip(first).filter_map(Wanted::hold);
        let full = holds.find_map(|hold| {
            let available = self.throttles.available(hold.bucket, cx.now);
            (available == 0 || message.would_overtake(self.store, hold, available))
                .then_some((hold, available))
        });
        match full {
            Some((hold, available)) => message.insert(self, hold, available == 0, scratch),
            None => Some(Admission::Go),
        }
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
            self.throttles.follow(hold.bucket, now);
        }
    }
}
