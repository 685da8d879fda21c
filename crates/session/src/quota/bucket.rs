//! A token bucket for one subject's publish rate.
//!
//! A publisher that can be paused reserves its messages in advance and waits until the bucket has
//! paid for them. Paused publishers therefore take turns in the order in which they arrived.

use tanda_model::Millis;

/// A turn is this fraction of a second's messages.
const TURNS_PER_SECOND: u64 = 50;

/// Holds at most one second's messages.
#[derive(Debug, Default)]
pub(super) struct Bucket {
    /// Messages per second.
    rate: u64,
    /// In thousandths of a message. Negative while reservations wait or a batch is paid off.
    level: i128,
    refilled_at: Millis,
    /// When the publishers that cannot be paused have their next turn among the reservations.
    turn_at: Millis,
    /// The messages of the second of `refilled_at`, and of the second before it.
    spent: [u64; 2],
}

impl Bucket {
    /// Call before the other methods. A new rate starts with a full bucket.
    pub(super) fn refill(&mut self, now: Millis, rate: u64) {
        let (before, now) = (self.refilled_at, now.max(self.refilled_at));
        let capacity = i128::from(rate) * 1000;
        let added = i128::from(rate).saturating_mul(before.until(now).into());
        self.level = match core::mem::replace(&mut self.rate, rate) == rate {
            true => self.level.saturating_add(added).min(capacity),
            false => capacity,
        };
        self.refilled_at = now;
        self.spent = match now.0 / 1000 - before.0 / 1000 {
            0 => self.spent,
            1 => [0, self.spent[0]],
            _ => [0, 0],
        };
    }

    pub(super) const fn rate(&self) -> u64 {
        self.rate
    }

    /// The most messages of one reservation.
    pub(super) const fn turn(&self) -> u64 {
        self.rate.div_ceil(TURNS_PER_SECOND)
    }

    /// How many messages a publisher that cannot be paused may send now. Its batch may overdraw the
    /// bucket, because clients retry a refused batch but not a part of one.
    pub(super) fn available(&self) -> u64 {
        let has_turn = self.is_in_debt() && self.turn_at <= self.refilled_at;
        if has_turn || self.level >= 1000 {
            self.rate
        } else {
            0
        }
    }

    /// How long until [`Self::available`] is expected to exceed zero.
    pub(super) fn retry_after_ms(&self) -> u64 {
        self.wait_ms(1000).clamp(1, 1000)
    }

    /// Spends messages that [`Self::available`] offered.
    pub(super) fn take(&mut self, count: u64) {
        // The paused publishers then get as much time as this batch took.
        self.turn_at = self.reserve(count).after_ms(self.wait_ms(0));
    }

    /// Spends messages, and returns when they may be published.
    pub(super) fn reserve(&mut self, count: u64) -> Millis {
        self.level -= i128::from(count) * 1000;
        self.spent[0] = self.spent[0].saturating_add(count);
        self.refilled_at.after_ms(self.wait_ms(0))
    }

    pub(super) const fn is_in_debt(&self) -> bool {
        self.level < 0
    }

    /// An estimate of the messages of the last second.
    pub(super) const fn recent(&self) -> u64 {
        let overlap_ms = 1000 - self.refilled_at.0 % 1000;
        let earlier = self.spent[1].saturating_mul(overlap_ms).div_ceil(1000);
        self.spent[0].saturating_add(earlier)
    }

    fn wait_ms(&self, level: i128) -> u64 {
        let missing = u64::try_from(level - self.level).unwrap_or(0);
        missing.div_ceil(self.rate.max(1))
    }
}
