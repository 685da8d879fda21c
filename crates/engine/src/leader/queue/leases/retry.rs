//! Decides how long a failed or requeued message waits.

use tanda_model::policy::delayed_retry::{DelayedRetry, RequeueCause};
use tanda_model::{Backoff, Millis, RetryPolicy, SettleItem, Settlement, Span};

use crate::leader::inspect::activity::Activity;
use crate::leader::queue::Queue;
use crate::state::queue::entries::Slot;

/// A queue without a retry backoff retries a message this often without a delay.
const UNPACED_FAILURES: u32 = 3;
/// The delays after that. Such a queue may have no limit on attempts that would end the loop.
const PACING: RetryPolicy = RetryPolicy {
    max_attempts: u32::MAX,
    backoff: Backoff::Exponential,
    initial_ms: 100,
    max_ms: 10_000,
};

/// A queue's retry settings. Delayed retry comes first, then the retry backoff, then pacing.
pub(crate) struct RetryRules<'a>(pub(crate) &'a Queue);

impl RetryRules<'_> {
    /// What a settlement means on this queue.
    #[inline]
    pub(crate) fn interpret(&self, item: &SettleItem) -> SettleItem {
        let settlement = match item.settlement {
            Settlement::Nack { requeue: true } | Settlement::RejectAndRequeue => {
                self.interpret_requeue(item)
            }
            Settlement::Nack { requeue: false } => Settlement::Reject,
            Settlement::Release if self.counts_attempts() => Settlement::Requeue,
            it @ (Settlement::Complete { .. } | Settlement::Progress { .. }) => it.without_value(),
            other @ (Settlement::Ack
            | Settlement::Fail { .. }
            | Settlement::Requeue
            | Settlement::Release
            | Settlement::Unsent { .. }
            | Settlement::Oversized { .. }
            | Settlement::Abandon { .. }
            | Settlement::Postpone { .. }
            | Settlement::Reject
            | Settlement::Extend { .. }
            | Settlement::Refused(_)) => other,
        };
        SettleItem {
            settlement,
            ..*item
        }
    }

    fn interpret_requeue(&self, item: &SettleItem) -> Settlement {
        let queue = self.0;
        let fail = |retry_after_ms| Settlement::Fail {
            error: Span::default(),
            retry_after_ms,
        };
        let settings = queue.settings();
        let has_backoff = settings.requeue_backoff
            && settings.retry.is_some_and(|it| it.backoff != Backoff::None);
        if self.counts_attempts() {
            let lease = queue.leases.find(item.id);
            let failures = lease.map_or(0, |it| queue.entries.at(it.slot).failures);
            return fail(match self.delayed_retry() {
                Some(_) => self
                    .delayed_retry_ms(RequeueCause::of(item.settlement), failures)
                    .or(Some(0)),
                None => (!has_backoff).then_some(0),
            });
        }
        // Amaquet's NACK is paced like Fila's.
        let is_timed = queue.leases.find(item.id).is_some_and(|it| it.is_timed());
        match is_timed || has_backoff && self.delayed_retry().is_none() {
            true => fail(None),
            false => item.settlement,
        }
    }

    /// The delay after a failed attempt of a message with this many earlier failures.
    pub(crate) fn failure_delay_ms(&self, failures: u32) -> u64 {
        let attempt = failures.saturating_add(1);
        if let Some(ms) = self.delayed_retry_ms(RequeueCause::Failed, failures) {
            ms
        } else if let Some(retry) = self.0.settings().retry {
            self.jittered(retry.delay_ms(attempt), retry.max_ms)
        } else if attempt > UNPACED_FAILURES {
            self.jittered(PACING.delay_ms(attempt - UNPACED_FAILURES), PACING.max_ms)
        } else {
            0
        }
    }

    pub(crate) fn delayed_retry_ms(&self, cause: RequeueCause, failures: u32) -> Option<u64> {
        let retry = self.delayed_retry()?;
        let max_ms = retry.delay_ms(cause, u32::MAX)?;
        Some(self.jittered(retry.delay_ms(cause, failures)?, max_ms))
    }

    /// The delay of a message whose consumer has ended. From its second delivery on, the message
    /// may be what kills the consumer, so `retry-jitter` separates it from the others.
    pub(crate) fn separation_ms(&self, slot: Slot) -> Option<u64> {
        let earlier = self.0.entries.at(slot).deliveries.checked_sub(2)?;
        let has_jitter = self.0.settings().retry_jitter_percent > 0;
        (has_jitter.then(|| self.failure_delay_ms(earlier))).filter(|ms| *ms > 0)
    }

    /// Varies a delay, without exceeding `max_ms`. Multiples of the golden ratio spread any run of
    /// retries evenly, where random delays would put some of them together.
    fn jittered(&self, delay_ms: u64, max_ms: u64) -> u64 {
        const GOLDEN_RATIO: u64 = 0x9e37_79b9_7f4a_7c15;
        let spread_ms =
            delay_ms.saturating_mul(self.0.settings().retry_jitter_percent.into()) / 100;
        let high_ms = (delay_ms.saturating_add(spread_ms)).min(max_ms.max(delay_ms));
        let number = Activity::rare(self.0).jittered + 1;
        let fraction = u128::from(number.wrapping_mul(GOLDEN_RATIO));
        let below_ms = (u128::from(high_ms - (delay_ms - spread_ms)) * fraction) >> 64;
        high_ms - u64::try_from(below_ms).unwrap_or(0)
    }

    /// Call after each retry, so that the next one gets another delay.
    pub(crate) fn advance_jitter(queue: &mut Queue, now: Millis) {
        if queue.settings().retry_jitter_percent > 0 {
            Activity::rare_mut(queue, now).jittered += 1;
        }
    }

    pub(crate) fn delayed_retry(&self) -> Option<DelayedRetry> {
        Some(self.0.settings().delayed_retry).filter(DelayedRetry::is_enabled)
    }

    /// Whether a requeue counts as a failure. That lengthens the later delays, even if it has none
    /// itself.
    pub(crate) fn uses_attempt(&self, cause: RequeueCause) -> bool {
        cause == RequeueCause::Failed
            && (self.delayed_retry().is_some() || self.0.settings().counts_only_failures)
    }

    /// Whether every nack is a failure, because a limit or a script must see it.
    fn counts_attempts(&self) -> bool {
        self.0.settings().max_attempts.is_some() || self.0.decides_failures()
    }

    /// Whether a delivery that has not failed counts against `x-delivery-limit`.
    pub(crate) fn limits_deliveries(&self) -> bool {
        let settings = self.0.settings();
        settings.delivery_limit.is_some() && !settings.counts_only_failures
    }

    /// Whether requeueing would exceed `x-delivery-limit`. Unsent deliveries do not count.
    pub(crate) fn is_over_delivery_limit(&self, slot: Slot, cause: RequeueCause) -> bool {
        let (settings, entry) = (self.0.settings(), self.0.entries.at(slot));
        settings
            .delivery_limit
            .is_some_and(|limit| match settings.counts_only_failures {
                true => cause == RequeueCause::Failed && entry.failures >= limit,
                false => entry.deliveries > limit,
            })
    }
}
