//! Checks that the charges of a bucket stay within its limit in every window.

use tanda_model::{Millis, ThrottleLimit};

use crate::failure::{Check, ensure};

const NAME: &str = "no window exceeds its bucket's limit";

pub(crate) struct Meter {
    pub(crate) limit: ThrottleLimit,
    /// A job that costs more than the limit must not be delivered at all.
    pub(super) is_shared: bool,
    /// How much longer one delivery can take than another to reach the client after it is sent.
    jitter_ms: u64,
    /// The earlier limits, each with the last time at which it may apply.
    replaced: Vec<(ThrottleLimit, Millis)>,
    /// In the order of their times.
    charges: Vec<Charge>,
}

#[derive(Debug)]
struct Charge {
    at: Millis,
    amount: u64,
    /// The broker may forget the charge after this time, even if the window then grows.
    window_ms: u64,
}

impl Meter {
    pub(crate) fn new(limit: ThrottleLimit, nodes: usize) -> Self {
        Self {
            limit,
            is_shared: false,
            // The client's node can pass on another node's delivery in its next turn.
            jitter_ms: u64::from(nodes > 1),
            replaced: Vec::new(),
            charges: Vec::new(),
        }
    }

    /// The deliveries up to `old_until` may still follow the old limit.
    pub(crate) fn set_limit(&mut self, limit: ThrottleLimit, old_until: Millis) {
        self.replaced.push((self.limit, old_until));
        self.limit = limit;
    }

    /// A job above its tenant's own limit is charged that limit, so it needs an empty window.
    pub(crate) fn on_delivery(&mut self, at: Millis, cost: u64) -> Check {
        self.replaced.retain(|it| at <= it.1);
        let limits = || self.replaced.iter().map(|it| it.0).chain([self.limit]);
        // A group may have got the job's tokens before another group has used a raised limit.
        let caps = limits().filter(|_| !self.is_shared);
        let amount = caps.map(|it| it.max_deliveries).fold(cost, u64::min);
        let fits = |it: ThrottleLimit| {
            self.used(at, it.window_ms).saturating_add(amount) <= it.max_deliveries
        };
        ensure(cost == 0 || limits().any(fits), NAME, || {
            let used = self.used(at, self.limit.window_ms);
            format!(
                "{cost} is delivered at {at:?}, when {used} of {:?} is used",
                self.limit
            )
        })?;
        let charge = Charge {
            at,
            amount,
            window_ms: limits().map(|it| it.window_ms).min().unwrap_or(0),
        };
        self.charges.push(charge);
        Ok(())
    }

    pub(super) fn charged_since(&self, start: Millis) -> u64 {
        let recent = self.charges.iter().rev().take_while(|it| it.at >= start);
        recent.map(|it| it.amount).sum()
    }

    pub(super) fn last_charge_at(&self) -> Option<Millis> {
        self.charges.last().map(|it| it.at)
    }

    /// For how long a queue without a free worker may keep one job's amount unused.
    pub(super) const fn reservation_ms(&self) -> u64 {
        2 * self.limit.window_ms + 1_000
    }

    fn used(&self, now: Millis, window_ms: u64) -> u64 {
        let newest_first = self.charges.iter().rev();
        let recent = newest_first.take_while(|it| it.at.until(now) + self.jitter_ms < window_ms);
        let known = recent.filter(|it| it.at.until(now) < it.window_ms);
        known.map(|it| it.amount).sum()
    }
}
