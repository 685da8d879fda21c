//! The *term* of a data group's tokens: it may use them for one term after asking, and send their
//! deliveries for another. A slow group needs a long term, but a short one frees the tokens of a
//! failed group sooner.

use std::collections::BTreeMap;

use tanda_model::Millis;

pub(crate) const TERM_MS_MIN: u64 = 1_000;
pub(crate) const TERM_MS_MAX: u64 = 300_000;
/// How long a slow delivery counts, besides its term and its throttle's window.
const REMEMBER_MS: u64 = 10_000;

/// The delays that a term must cover.
#[derive(Debug, Default)]
pub(crate) struct Delays {
    /// The time of a call to the grantor. Each faster call halves it at most.
    call_ms: u64,
    /// The most buckets that a message has needed. It asks for them one after another.
    buckets_max: u64,
    /// By throttle, so that the fast deliveries of other throttles do not hide a slow one.
    deliveries: BTreeMap<u32, SlowDelivery>,
}

#[derive(Debug)]
struct SlowDelivery {
    term_ms: u64,
    counts_until: Millis,
}

impl Delays {
    pub(crate) fn on_call(&mut self, now: Millis, asked_at: Millis) {
        self.call_ms = asked_at.until(now).max(self.call_ms / 2);
        self.deliveries.retain(|_, it| now < it.counts_until);
    }

    pub(crate) fn on_buckets_needed(&mut self, count: usize) {
        self.buckets_max = self.buckets_max.max(count as u64);
    }

    /// Whether a call or a delivery that takes this long is too close to the shortest term.
    pub(crate) const fn is_slow(delay_ms: u64) -> bool {
        delay_ms > TERM_MS_MIN / 2
    }

    /// The next tokens may come only after `window_ms`.
    pub(crate) fn on_slow_delivery(
        &mut self,
        now: Millis,
        throttle: u32,
        leased_at: Millis,
        window_ms: u64,
    ) {
        let term_ms = leased_at.until(now).saturating_mul(2).min(TERM_MS_MAX);
        if self
            .deliveries
            .get(&throttle)
            .is_none_or(|it| it.term_ms <= term_ms)
        {
            let counts_until = now
                .after_ms(window_ms)
                .after_ms(REMEMBER_MS + 4 * term_ms.max(self.call_ms));
            self.deliveries.insert(
                throttle,
                SlowDelivery {
                    term_ms,
                    counts_until,
                },
            );
        }
    }

    /// The calls for which a message needs its first token. Each ask may wait for another call.
    pub(crate) fn calls_per_message(&self) -> u64 {
        2 * self.buckets_max.max(1) + 1
    }

    pub(crate) fn term_ms(&self, throttles: impl Iterator<Item = u32>) -> u64 {
        let of_deliveries = throttles.filter_map(|it| Some(self.deliveries.get(&it)?.term_ms));
        let of_calls = self.call_ms.saturating_mul(self.calls_per_message());
        of_deliveries
            .fold(of_calls, u64::max)
            .clamp(TERM_MS_MIN, TERM_MS_MAX)
    }
}
