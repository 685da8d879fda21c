//! Settlements that a session originates: oversized deliveries, which are requeued for other
//! consumers, and no-ack deliveries that the engine holds until they are sent.

use tanda_model::{DeliveryBatch, DeliveryItem, FrameLimit, SettleItem, SettleQueue, Settlement};

use crate::unacked::HeldMessage;

/// The settlements of one batch.
#[derive(Debug, Default)]
pub(crate) struct OwnSettlements {
    pub(crate) items: Vec<SettleItem>,
    /// How many were oversized.
    pub(crate) oversized: u32,
}

impl OwnSettlements {
    /// Returns a message that exceeds the peer's frame size.
    pub(crate) fn oversized(
        &mut self,
        batch: &DeliveryBatch,
        item: &DeliveryItem,
        limit: FrameLimit,
    ) {
        self.oversized += 1;
        self.items.push(SettleItem {
            queue: SettleQueue::Id(batch.queue_id),
            id: item.id,
            settlement: Settlement::Oversized {
                consumer: batch.consumer,
                deliveries: item.deliveries,
                redrives: item.redrives,
                frame_limit: limit,
            },
        });
    }

    /// Acks a written no-ack delivery if the engine leased it.
    pub(crate) fn sent(&mut self, batch: &DeliveryBatch, item: &DeliveryItem) {
        if item.is_leased {
            let held = HeldMessage::new(batch, item, HeldMessage::GET);
            self.items.push(held.settled(Settlement::Ack));
        }
    }
}
