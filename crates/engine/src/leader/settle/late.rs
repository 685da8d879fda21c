//! Keeps the time that a delivery waits in the broker out of its consumer's timeouts.

use tanda_model::{DeliveryBatch, Millis};

use crate::leader::core::LeaderCore;

/// A lease is extended once a wait has used this fraction of it, so that the usual waits of a busy
/// broker cost nothing for each message.
const LEASE_FRACTION: u64 = 10;

/// A delivery that the node has not sent yet.
pub(crate) struct LateDelivery<'a> {
    pub(crate) core: &'a mut LeaderCore,
    pub(crate) batch: &'a DeliveryBatch,
}

impl LateDelivery<'_> {
    pub(crate) fn restart_timeouts(&mut self, now: Millis) {
        let leased_at = self.batch.leased_at;
        if self.batch.lease_expires_at != Millis::NEVER {
            let length_ms = leased_at.until(self.batch.lease_expires_at);
            if length_ms > 0 && leased_at.until(now) >= length_ms / LEASE_FRACTION {
                self.extend_leases(now.after_ms(length_ms));
            }
        } else if let Some(consumer) = self.core.consumers.index_of(self.batch.consumer)
            && let Some(it) = self.core.consumers.at_mut(consumer)
        {
            it.send_delay.on_waiting(now, leased_at);
        }
    }

    /// A record would wait for the same disk. The next leader therefore uses the end that the
    /// delivery announces.
    fn extend_leases(&mut self, until: Millis) {
        let Some(index) = self.core.index_of(self.batch.queue_id) else {
            return;
        };
        let queue = self.core.queue_mut(index);
        let consumer = self.batch.consumer;
        for item in &self.batch.items {
            if let Some(lease) = queue.leases.find(item.id)
                && lease.is_timed()
                && lease.expires_at < until
                && lease.is_delivery(&queue.state, consumer, item.deliveries, item.redrives)
            {
                queue.leases.extend(item.id, lease, until);
            }
        }
    }
}
