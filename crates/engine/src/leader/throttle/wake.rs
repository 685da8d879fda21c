//! Wakes waiting messages when deliveries are sent or refunded, windows pass or throttles are
//! withdrawn.

use crate::api::ids::QueueIndex;
use crate::leader::Cx;
use crate::leader::queue::throttled::BucketRef;
use crate::{DeliveryBatch, Engine, Millis, ThrottleSpec};

/// Maximum messages woken per pass.
const WAKE_MESSAGES: u64 = 4096;
/// The part of that budget charged for a queue's turn.
const TURN_COST: u64 = WAKE_MESSAGES / 16;
/// Maximum buckets visited per pass.
const WAKE_BUCKETS: usize = 1024;

impl Engine {
    /// Reports that a delivery is being sent, which is when its throttles count it. Call once for
    /// every batch with [`DeliveryBatch::throttled`] set, unless it goes to
    /// [`Engine::undelivered`].
    pub fn released(&mut self, now: Millis, batch: &mut DeliveryBatch) {
        if core::mem::replace(&mut batch.throttled, false) {
            let permits = batch.items.iter_mut();
            let permits = permits.map(|item| core::mem::take(&mut item.permit));
            let buckets = self.end_permits(now, permits, Outcome::Sent);
            self.follow_buckets(now, buckets);
        }
    }

    /// Ends permits and returns their buckets, once per charge. The buckets exist until passed to
    /// [`Self::follow_buckets`].
    pub(crate) fn end_permits(
        &mut self,
        now: Millis,
        permits: impl Iterator<Item = u32>,
        outcome: Outcome,
    ) -> Vec<u32> {
        let mut buckets = Vec::new();
        for permit in permits {
            self.throttles.permits.finish(permit, &mut buckets);
        }
        if outcome == Outcome::Sent {
            self.throttles.permits.on_release(now);
        }
        for bucket in &buckets {
            match outcome {
                Outcome::Sent => self.throttles.release(*bucket, now),
                Outcome::Refunded => {
                    let change = crate::throttle::history::History::refund;
                    self.throttles.buckets.change(*bucket, change);
                }
            }
        }
        buckets
    }

    /// Updates buckets after their permits ended, removing idle ones.
    pub(crate) fn follow_buckets(&mut self, now: Millis, mut buckets: Vec<u32>) {
        buckets.sort_unstable();
        buckets.dedup();
        for bucket in buckets {
            self.throttles.follow(bucket, now);
        }
    }

    /// Adds a subscriber's throttle declarations.
    pub(crate) fn declare(&mut self, now: Millis, index: QueueIndex, throttles: &[ThrottleSpec]) {
        for spec in throttles {
            let at = self.throttles.declare(spec, index, now);
            let Some(scope) = self.throttles.at(at).map(|it| it.scope) else {
                continue;
            };
            self.state.queues.at_mut(index).throttled.declare(at, scope);
        }
    }

    /// Removes a subscriber's throttle declarations.
    pub(crate) fn withdraw(&mut self, now: Millis, index: QueueIndex, throttles: &[ThrottleSpec]) {
        for spec in throttles {
            let at = self.throttles.find(&spec.name, &spec.key);
            let queue = self.state.queues.get_mut(index);
            if let (Some(at), Some(queue)) = (at, queue)
                && queue.throttled.withdraw(at)
                && !self.throttles.draining.contains(&index)
            {
                self.throttles.draining.push(index);
            }
            self.throttles.withdraw(spec, index, now);
        }
    }

    /// Runs one bounded pass of throttle timers and wake-ups.
    pub(crate) fn run_throttles(&mut self, cx: &mut Cx<'_>) {
        if !self.throttles.has_work(cx.now) {
            return;
        }
        self.recheck_buckets(cx.now);
        self.drain_queues(cx.now);
        for _ in 0..WAKE_BUCKETS {
            let Some(bucket) = self.throttles.buckets.pop_due(cx.now) else {
                break;
            };
            self.throttles.follow(bucket, cx.now);
        }
        let mut left = WAKE_MESSAGES;
        for _ in 0..WAKE_BUCKETS {
            if left == 0 {
                break;
            }
            let Some(bucket) = self.throttles.buckets.pop_open() else {
                break;
            };
            let first = self.throttles.buckets.at_mut(bucket).take_turns();
            self.open(cx.now, bucket, &mut left);
            // Serve it now; otherwise a busy queue that is already scheduled would always take the
            // capacity first.
            if let Some(index) = first.filter(|it| self.state.queues.get(*it).is_some()) {
                self.catch_up(cx, index);
                left = left.saturating_sub(TURN_COST);
            }
        }
        self.throttles
            .log_released(&mut cx.writer(&mut self.record));
    }

    /// Updates one slice of buckets after their limits changed.
    fn recheck_buckets(&mut self, now: Millis) {
        let Some((throttle, from)) = self.throttles.recheck.pop_front() else {
            return;
        };
        let end = self.throttles.buckets.end();
        let most = u32::try_from(WAKE_BUCKETS).unwrap_or(u32::MAX);
        let to = from.saturating_add(most).min(end);
        for bucket in from..to {
            let it = self.throttles.buckets.live(bucket);
            if it.is_some_and(|it| it.throttle == throttle) {
                self.throttles.follow(bucket, now);
            }
        }
        if to < self.throttles.buckets.end() && self.throttles.at(throttle).is_some() {
            self.throttles.recheck.push_back((throttle, to));
        }
    }

    /// Releases messages waiting for withdrawn throttles.
    fn drain_queues(&mut self, now: Millis) {
        let Some(index) = self.throttles.draining.pop() else {
            return;
        };
        let Some(queue) = self.state.queues.get_mut(index) else {
            return;
        };
        let mut waiters = Vec::new();
        let done = queue.drain_throttled(WAKE_MESSAGES, &mut waiters);
        for (bucket, priority) in waiters {
            let it = self.throttles.buckets.at_mut(bucket);
            it.waiters.retain(|unit| *unit != (index, priority));
            self.throttles.follow(bucket, now);
        }
        if !done {
            self.throttles.draining.push(index);
        }
        self.touch(index);
    }

    /// Wakes as many messages as fit in each waiting queue. The first to deliver takes the
    /// capacity; the others wait again.
    fn open(&mut self, now: Millis, bucket: u32, left: &mut u64) {
        let Some(it) = self.throttles.buckets.live(bucket) else {
            return;
        };
        let (throttle, waiters) = (it.throttle, it.waiters.len());
        let hold = BucketRef { throttle, bucket };
        let available = self.throttles.available(bucket, now);
        let mut more = false;
        for _ in 0..waiters {
            if available == 0 || *left == 0 {
                break;
            }
            let waiters = &mut self.throttles.buckets.at_mut(bucket).waiters;
            let Some((index, priority)) = waiters.pop_front() else {
                break;
            };
            let Some(queue) = self.state.queues.get_mut(index) else {
                continue;
            };
            let woken = queue.wake(hold, priority, available.min(*left));
            *left = left.saturating_sub(woken.moved.max(1));
            more |= woken.more;
            if queue.throttled.unlist(hold, priority) {
                queue.throttled.relist(hold, priority);
                let waiters = &mut self.throttles.buckets.at_mut(bucket).waiters;
                waiters.push_back((index, priority));
            }
            self.touch(index);
        }
        if more || *left == 0 {
            self.throttles.follow(bucket, now);
        } else {
            self.throttles.rest(bucket, now);
        }
    }

    /// Panics if buckets and queues disagree about waiters.
    pub(crate) fn assert_waiters(&self) {
        self.throttles.assert_invariants();
        let mut listed = Vec::new();
        for (index, queue) in self.state.queues.iter() {
            listed.extend(queue.throttled.listed().map(|bucket| (bucket, index)));
            for (throttle, _) in queue.throttled.applying() {
                let it = self.throttles.at(throttle);
                let declared = it.is_some_and(|it| it.queues.contains_key(&index));
                assert!(declared, "throttle {throttle} on {}", queue.identity().name);
            }
        }
        let mut known = Vec::new();
        for bucket in 0..self.throttles.buckets.end() {
            let it = self.throttles.buckets.live(bucket);
            let waiters = it.into_iter().flat_map(|it| &it.waiters);
            let waiters = waiters.filter(|(index, _)| {
                let dead = self.deleted_queues.holds(*index);
                assert!(
                    dead || self.state.queues.get(*index).is_some(),
                    "queue {index}"
                );
                !dead
            });
            known.extend(waiters.map(|(index, _)| (bucket, *index)));
        }
        listed.sort_unstable();
        known.sort_unstable();
        assert_eq!(listed, known, "waiters of buckets");
    }

    /// Deregisters a deleted queue from buckets, which may already have dropped it.
    pub(crate) fn forget_waiters(&mut self, now: Millis, index: QueueIndex, buckets: &[u32]) {
        for bucket in buckets {
            if let Some(it) = self.throttles.buckets.live_mut(*bucket) {
                it.waiters.retain(|unit| unit.0 != index);
                self.throttles.follow(*bucket, now);
            }
        }
    }
}

/// The outcome of a granted delivery.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// Sent to the consumer.
    Sent,
    /// Never sent.
    Refunded,
}
