//! Wakes waiting messages when deliveries are sent or refunded, windows pass or throttles are
//! withdrawn.

use tanda_model::Millis;

use super::Scheduler;
use crate::leader::context::Cx;
use crate::leader::core::LeaderCore;
use crate::leader::paging::READS_MAX;
use crate::leader::paging::reads::PageReads;
use crate::leader::queue::throttled::waking::Waker;
use crate::leader::throttle::sorter::Sorter;
use crate::leader::throttle::ticket_review::TicketReview;
use crate::storage::fetches::Waiter;
use crate::throttle::availability::Availability;

/// Maximum messages woken per pass.
const WAKE_MESSAGES: u64 = 4096;
/// The part of that budget charged for a queue's turn.
const TURN_COST: u64 = WAKE_MESSAGES / 16;
/// Maximum messages that withdrawn throttles release per pass.
const DRAIN_MESSAGES: usize = 4096;
/// Maximum buckets visited per pass.
const WAKE_BUCKETS: usize = 1024;

/// Returns throttled messages to the schedule.
#[derive(derive_more::Constructor)]
pub(crate) struct ThrottleWaker<'a> {
    core: &'a mut LeaderCore,
}

impl ThrottleWaker<'_> {
    /// Runs one bounded pass of throttle timers and wake-ups.
    pub(crate) fn run_throttles(&mut self, cx: &mut Cx<'_>) {
        self.serve_wait_lists(cx);
        if core::mem::take(&mut self.core.agenda_mut().must_review_tickets) {
            self.core.throttles.reviews.begin();
        }
        if !self.core.throttles.has_work(cx.now) {
            return;
        }
        self.recheck_buckets(cx.now);
        self.drain_queues();
        let throttles = &mut self.core.throttles;
        let mut due = throttles.reviews.take_due(cx.now, &throttles.buckets);
        due.extend(core::iter::from_fn(|| throttles.buckets.pop_due(cx.now)).take(WAKE_BUCKETS));
        for bucket in due {
            let core = &mut *self.core;
            TicketReview::new(&mut core.store, &mut core.throttles, bucket, cx.now).review_all();
            core.throttles.follow(bucket, cx.now);
        }
        let mut left = WAKE_MESSAGES;
        for _ in 0..WAKE_BUCKETS {
            let Some(bucket) = (left > 0)
                .then(|| self.core.throttles.buckets.pop_open())
                .flatten()
            else {
                break;
            };
            left = left.saturating_sub(self.wake_ticket(cx, bucket, left));
        }
        self.core
            .throttles
            .log_released(&mut cx.writer(self.core.store.record_mut()));
    }

    /// Wakes the first ticket of a bucket that fits. Returns how much of the budget that has used.
    fn wake_ticket(&mut self, cx: &mut Cx<'_>, bucket: u32, most: u64) -> u64 {
        let tickets = self.core.throttles.buckets.at(bucket).tickets();
        let has_rivals = tickets.len() > 1;
        let next = Availability::new(&self.core.throttles, bucket, cx.now).next_ticket();
        let mut used = 1;
        if let Some((at, index)) = next.and_then(|at| Some((at, tickets.get(at)?.job.queue))) {
            let core = &mut *self.core.changing(index);
            used += TicketReview::new(&mut core.store, &mut core.throttles, bucket, cx.now)
                .wake(at, most);
            // Otherwise a queue that is already scheduled would take the rest of the capacity.
            if has_rivals
                && core
                    .queues()
                    .get(index)
                    .is_some_and(|it| it.placement().is_here())
            {
                Scheduler::new(core).catch_up(cx, index);
                used += TURN_COST;
            }
        }
        self.core.throttles.follow(bucket, cx.now);
        used
    }

    /// Loads pages for the wait lists of one queue, sorts its lanes, and lets the lists go on.
    fn serve_wait_lists(&mut self, cx: &mut Cx<'_>) {
        let Some(index) = self.core.store.agenda_mut().wait_lists.pop_front() else {
            return;
        };
        let Some(queue) = self.core.store.try_queue_mut(index) else {
            return;
        };
        queue.throttled.set_scheduled(false);
        let pages = queue.throttled.lists.wanted().take(READS_MAX as usize);
        let reads = &mut PageReads::new(Waiter::WaitLists(index));
        for page in pages.collect::<Vec<_>>() {
            let mut pager = self.core.pager(index);
            if pager.fetch_mixed(cx, page, reads) {
                pager.load_mixed(cx, page);
            }
        }
        let core = &mut *self.core.changing(index);
        Sorter::new(core.gate(), index).run(cx, reads);
        let is_fetching = core.store.storage().fetches.is_waiting(reads.waiter);
        let throttled = &mut core.store.queue_mut(index).throttled;
        throttled.set_fetching(is_fetching);
        let holds =
            Vec::from_iter(core::iter::from_fn(|| throttled.pop_to_wake()).take(WAKE_BUCKETS));
        if throttled.withdrawn().next().is_some() && !core.throttles.draining.contains(&index) {
            core.throttles.draining.push(index);
        }
        Waker::new(core.store.queue_mut(index)).open_for_offer();
        for hold in holds {
            core.gate().wake_again(cx.now, index, hold);
        }
    }

    /// Updates one slice of buckets after their limits changed.
    fn recheck_buckets(&mut self, now: Millis) {
        let Some((throttle, from)) = self.core.throttles.recheck.pop_front() else {
            return;
        };
        let end = self.core.throttles.buckets.end();
        let most = u32::try_from(WAKE_BUCKETS).unwrap_or(u32::MAX);
        let to = from.saturating_add(most).min(end);
        for bucket in from..to {
            let it = self.core.throttles.buckets.live(bucket);
            if it.is_some_and(|it| it.throttle == throttle) {
                self.core.throttles.follow(bucket, now);
            }
        }
        if to < self.core.throttles.buckets.end() && self.core.throttles.at(throttle).is_some() {
            self.core.throttles.recheck.push_back((throttle, to));
        }
    }

    /// Releases messages waiting for withdrawn throttles.
    pub(crate) fn drain_queues(&mut self) {
        let Some(index) = self.core.throttles.draining.pop() else {
            return;
        };
        let core = &mut *self.core.changing(index);
        let Some(queue) = core.store.try_queue_mut(index) else {
            return;
        };
        if Waker::new(queue).drain_throttled(DRAIN_MESSAGES) {
            // Other queues go first, since a backlog may take many passes.
            core.throttles.draining.insert(0, index);
        }
    }
}
