//! Wakes waiting messages when deliveries are sent or refunded, windows pass or throttles are
//! withdrawn.

use crate::leader::context::Cx;
use crate::leader::queue::throttled::BucketRef;
use crate::leader::throttle::namespace;
use crate::throttle::permits::Outcome;
use crate::throttle::tokens::SEND_MS;
use crate::{DeliveryBatch, Engine, Millis};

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
            let buckets = self.throttles.end_permits(now, permits, Outcome::Sent);
            self.throttles.follow_buckets(now, buckets);
        }
    }

    /// Whether a delivery must not be sent, because the grantor has stopped counting its tokens.
    pub fn is_overdue(&self, now: Millis, batch: &DeliveryBatch) -> bool {
        batch.throttled && self.is_data_group() && batch.leased_at.after_ms(SEND_MS) < now
    }

    /// Runs one bounded pass of throttle timers and wake-ups.
    pub(crate) fn run_throttles(&mut self, cx: &mut Cx<'_>) {
        if !self.throttles.has_work(cx.now) {
            return;
        }
        namespace::migrate(self, cx.now);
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
}
