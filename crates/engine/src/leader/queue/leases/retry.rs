//! Decides how long a failed or requeued message waits.

use tanda_model::policy::delayed_retry::{DelayedRetry, RequeueCause};
use tanda_model::{Backoff, RetryPolicy, SettleItem, Settlement, Span};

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
            other @ (Settlement::Ack
            | Settlement::Fail { .. }
            | Settlement::Requeue
            | Settlement::Release
            | Settlement::Unsent { .. }
            | Settlement::Oversized { .. }
            | Settlement::Abandon { .. }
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
                Some(it) => it
                    .delay_ms(RequeueCause::of(item.settlement), failures)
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
        if let Some(ms) = self
            .delayed_retry()
            .and_then(|it| it.delay_ms(RequeueCause::Failed, failures))
        {
            ms
        } else if let Some(retry) = self.0.settings().retry {
            retry.delay_ms(attempt)
        } else if attempt > UNPACED_FAILURES {
            PACING.delay_ms(attempt - UNPACED_FAILURES)
        } else {
            0
        }
    }

    pub(crate) fn delayed_retry(&self) -> Option<DelayedRetry> {
        Some(self.0.settings().delayed_retry).filter(DelayedRetry::is_enabled)
    }

    /// Whether every nack is a failure, because a limit or a script must see it.
    fn counts_attempts(&self) -> bool {
        self.0.settings().max_attempts.is_some() || self.0.decides_failures()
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
