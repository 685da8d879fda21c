//! The tokens of a delivery that a data group has leased and not yet sent.

use tanda_model::{DeliveryBatch, Millis};

use super::term::{Delays, TERM_MS_MIN};
use crate::throttle::entry::Throttle;
use crate::throttle::permits::BucketAmount;
use crate::throttle::registry::Throttles;

pub(crate) struct UnsentTokens<'a> {
    pub(crate) throttles: &'a mut Throttles,
    pub(crate) batch: &'a DeliveryBatch,
}

impl UnsentTokens<'_> {
    /// Notes the time that the delivery has taken. Returns whether the grantor still counts all its
    /// tokens.
    pub(crate) fn on_ready(self, now: Millis) -> bool {
        let leased_at = self.batch.leased_at;
        if self.throttles.tokens.is_none() || !Delays::is_slow(leased_at.until(now)) {
            return true;
        }
        let mut are_counted = true;
        let mut charges = self.charges();
        charges.dedup_by_key(|it| it.0);
        for (bucket, _) in charges {
            let throttle = self.throttles.buckets.at(bucket).throttle;
            let window_ms = self
                .throttles
                .at(throttle)
                .map_or(0, |it| it.rules.longest_ms());
            // An owner keeps its throttle until it has sent every delivery.
            let since = self.throttles.at(throttle).and_then(Throttle::owned_since);
            let is_owned = since.is_some_and(|since| since <= leased_at);
            if let Some(tokens) = &mut self.throttles.tokens {
                tokens
                    .delays
                    .on_slow_delivery(now, throttle, leased_at, window_ms);
                let send_by = tokens.send_by(bucket);
                are_counted &=
                    is_owned || now <= send_by.unwrap_or_else(|| leased_at.after_ms(TERM_MS_MIN));
            }
        }
        are_counted
    }

    /// Call before the permits end.
    pub(crate) fn refund(self) {
        for (bucket, amount) in self.charges() {
            if let Some(tokens) = &mut self.throttles.tokens {
                tokens.on_refunded(bucket, amount);
            }
        }
    }

    fn charges(&self) -> Vec<BucketAmount> {
        let items = self.batch.items.iter();
        items
            .flat_map(|it| self.throttles.permits.charges_of(it.permit))
            .collect()
    }
}
