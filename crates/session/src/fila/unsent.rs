//! Requeues unsent deliveries, so that other consumers need not wait for their leases to expire.

use std::sync::Arc;

use tanda_model::{
    DeliveryBatch, DeliveryItem, MessageId, Millis, QueueId, SettleItem, SettleQueue, Settlement,
    VhostId,
};

use super::link::Link;
use super::slots::Slots;

/// Leases with less time left are not requeued, since they expire before the request would help.
const REQUEUE_MARGIN_MS: u64 = 1_000;

/// Messages that were leased together.
#[derive(Debug)]
pub(crate) struct Undelivered {
    pub(super) queue: Arc<str>,
    queue_id: QueueId,
    consumer: u64,
    lease_expires_at: Millis,
    items: Vec<Leased>,
}

#[derive(Debug)]
struct Leased {
    id: MessageId,
    deliveries: u32,
    redrives: u32,
}

impl Undelivered {
    pub(super) fn of(batch: &DeliveryBatch, items: &[DeliveryItem]) -> Self {
        let items = items.iter().map(|item| Leased {
            id: item.id,
            deliveries: item.deliveries,
            redrives: item.redrives,
        });
        Self {
            queue: Arc::clone(&batch.queue),
            queue_id: batch.queue_id,
            consumer: batch.consumer,
            lease_expires_at: batch.wall_offset.to_wall(batch.lease_expires_at),
            items: items.collect(),
        }
    }
}

impl Link {
    /// Requeues all deliveries whose first byte is unwritten.
    pub(super) fn requeue_unwritten(&mut self) {
        for undelivered in &self.outbound.withdraw(|_| false) {
            self.requeue_undelivered(undelivered);
        }
    }

    /// Requeues messages whose subscription or permission has ended.
    pub(super) fn requeue_undelivered(&mut self, undelivered: &Undelivered) {
        if self.wall_now().after_ms(REQUEUE_MARGIN_MS) >= undelivered.lease_expires_at {
            return;
        }
        let items = undelivered.items.iter().map(|item| SettleItem {
            queue: SettleQueue::Id(undelivered.queue_id),
            id: item.id,
            settlement: Settlement::Unsent {
                consumer: undelivered.consumer,
                deliveries: item.deliveries,
                redrives: item.redrives,
            },
        });
        self.send_settlements(Slots::NO_ANSWER, VhostId::DEFAULT, items.collect());
    }
}
