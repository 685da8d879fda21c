//! Wakes waiting messages when deliveries are sent or refunded, windows pass or throttles are
//! withdrawn.

use tanda_model::Millis;

use super::Scheduler;
use crate::leader::context::Cx;
use crate::leader::core::LeaderCore;
use crate::leader::paging::READS_MAX;
use crate::leader::paging::reads::PageReads;
use crate::leader::queue::throttled::BucketRef;
use crate::leader::queue::throttled::waking::Waker;
use crate::leader::throttle::claim_review::ClaimReview;
use crate::leader::throttle::namespace::is_outdated;
use crate::leader::throttle::sorter::Sorter;
use crate::storage::fetches::Waiter;
use crate::throttle::entry::Throttle;
use crate::throttle::rules::Declarer;

/// Queues that one pass of [`migrate`] visits.
const MIGRATE_QUEUES: u32 = 64;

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
        if core::mem::take(&mut self.core.agenda_mut().must_review_claims) {
            self.core.throttles.claims.review_all();
        }
        if !self.core.throttles.has_work(cx.now) {
            return;
        }
        self.migrate_throttles(cx.now);
        self.recheck_buckets(cx.now);
        self.drain_queues(cx.now);
        self.claims(cx.now).run();
        for _ in 0..WAKE_BUCKETS {
            let Some(bucket) = self.core.throttles.buckets.pop_due(cx.now) else {
                break;
            };
            self.core.throttles.follow(bucket, cx.now);
        }
        let mut left = WAKE_MESSAGES;
        for _ in 0..WAKE_BUCKETS {
            if left == 0 {
                break;
            }
            let Some(bucket) = self.core.throttles.buckets.pop_open() else {
                break;
            };
            if let Some(index) = self.claims(cx.now).offer(bucket) {
                // The other queues stay registered, so that the next claim passes to them.
                if self
                    .core
                    .throttles
                    .buckets
                    .at(bucket)
                    .has_waiters_besides(index)
                {
                    Scheduler::new(self.core).catch_up(cx, index);
                    left = left.saturating_sub(TURN_COST);
                }
                self.core.throttles.follow(bucket, cx.now);
                continue;
            }
            let throttles = &mut self.core.throttles;
            let available = throttles.available(bucket, cx.now);
            // A queue can take all the capacity, and then claim as much again.
            let burst = match throttles
                .of_bucket(bucket)
                .is_some_and(Throttle::counts_cost)
            {
                true => throttles
                    .limits_of(throttles.buckets.at(bucket).key())
                    .lowest()
                    .saturating_mul(2 * available),
                false => available,
            };
            let first = throttles.buckets.at_mut(bucket).take_turns(burst);
            if available > 0 && self.claims(cx.now).claim_for_closed_queue(bucket) {
                self.core.throttles.claims.review_all();
                self.core.throttles.follow(bucket, cx.now);
                continue;
            }
            self.open(cx.now, bucket, available, &mut left);
            // Serve it now; otherwise a busy queue that is already scheduled would always take the
            // capacity first.
            if let Some(index) = first.filter(|it| self.core.queues().get(*it).is_some()) {
                Scheduler::new(self.core).catch_up(cx, index);
                left = left.saturating_sub(TURN_COST);
            }
        }
        self.core
            .throttles
            .log_released(&mut cx.writer(self.core.store.record_mut()));
    }

    fn claims(&mut self, now: Millis) -> ClaimReview<'_> {
        ClaimReview::new(&mut self.core.store, &mut self.core.throttles, now)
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
        Sorter::new(&mut core.store, &mut core.throttles, index).run(cx, reads);
        let is_fetching = core.store.storage().fetches.is_waiting(reads.waiter);
        let throttled = &mut core.store.queue_mut(index).throttled;
        throttled.set_fetching(is_fetching);
        for bucket in core::iter::from_fn(|| throttled.pop_to_wake()).take(WAKE_BUCKETS) {
            core.throttles.follow(bucket, cx.now);
        }
        if throttled.withdrawn().next().is_some() && !core.throttles.draining.contains(&index) {
            core.throttles.draining.push(index);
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
    pub(crate) fn drain_queues(&mut self, now: Millis) {
        let Some(index) = self.core.throttles.draining.pop() else {
            return;
        };
        let core = &mut *self.core.changing(index);
        let Some(queue) = core.store.try_queue_mut(index) else {
            return;
        };
        let mut waiters = Vec::new();
        let has_more = Waker::new(queue).drain_throttled(DRAIN_MESSAGES, &mut waiters);
        for (bucket, priority) in waiters {
            if let Some(it) = core.throttles.buckets.live_mut(bucket) {
                it.waiters.retain(|unit| *unit != (index, priority));
            }
            core.throttles.follow(bucket, now);
        }
        if has_more {
            // Other queues go first, since a backlog may take many passes.
            core.throttles.draining.insert(0, index);
        }
    }

    /// Wakes as many messages as fit in each waiting queue. The first to deliver takes the
    /// capacity; the others wait again.
    fn open(&mut self, now: Millis, bucket: u32, available: u64, left: &mut u64) {
        let Some(it) = self.core.throttles.buckets.live(bucket) else {
            return;
        };
        let (throttle, waiters) = (it.throttle, it.waiters.len());
        let hold = BucketRef { throttle, bucket };
        let woken_max = self.core.config().throttled_hot as usize;
        let counts_cost = self
            .core
            .throttles
            .at(throttle)
            .is_some_and(Throttle::counts_cost);
        let mut more = false;
        for _ in 0..waiters {
            if available == 0 || *left == 0 {
                break;
            }
            let waiters = &mut self.core.throttles.buckets.at_mut(bucket).waiters;
            let Some((index, priority)) = waiters.pop_front() else {
                break;
            };
            let core = &mut *self.core.changing(index);
            let Some(queue) = core.store.try_queue_mut(index) else {
                continue;
            };
            let woken = Waker::new(queue).wake(
                hold,
                priority,
                available.min(*left),
                woken_max,
                counts_cost,
            );
            *left = left.saturating_sub(woken.steps.max(1));
            more |= woken.more;
            if queue.throttled.unlist(hold, priority) {
                queue.throttled.relist(hold, priority);
                let waiters = &mut core.throttles.buckets.at_mut(bucket).waiters;
                waiters.push_back((index, priority));
            }
        }
        if more || *left == 0 {
            self.core.throttles.follow(bucket, now);
        } else {
            self.core.throttles.rest(bucket, now);
        }
    }

    /// After a change of the cluster version, moves some declarations to their new namespace.
    fn migrate_throttles(&mut self, now: Millis) {
        // The queues of the previous pass release their waiting messages first.
        let is_drained = self.core.throttles.draining.is_empty();
        let Some(from) = self.core.throttles.migrate_from.filter(|_| is_drained) else {
            return;
        };
        let to = from.saturating_add(MIGRATE_QUEUES);
        self.core.throttles.migrate_from = (to < self.core.store.queues().end()).then_some(to);
        for index in from..to {
            // The new version may log the declarations.
            let queue = self.core.store.queues().get(index);
            if queue.is_some_and(|it| it.throttled.applying().next().is_some()) {
                self.core.note_clients(index);
            }
            if let Some(queue) = self.core.store.queues().get(index)
                && is_outdated(self.core.config(), &self.core.throttles, queue)
            {
                let consumers = queue
                    .consumers
                    .live()
                    .iter()
                    .filter_map(|it| self.core.consumers.at(*it));
                let specs = consumers
                    .flat_map(|it| &it.options.throttles)
                    .chain(queue.consumers.kept_throttles());
                let all = [
                    (Declarer::Consumer, specs.cloned().collect()),
                    (Declarer::Queue, queue.policy.throttles().to_vec()),
                ];
                for (by, specs) in &all {
                    self.core.gate().withdraw(now, index, *by, specs);
                }
                for (by, specs) in &all {
                    self.core.gate().declare(now, index, *by, specs);
                }
            }
        }
    }
}
