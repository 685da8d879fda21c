//! Deliveries whose message was cancelled, until their consumer settles them.
//!
//! Such a delivery still occupies the consumer's prefetch, so its acknowledgement timeout must
//! continue. A hung consumer would otherwise stop its queue for good.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use tanda_model::messaging::settle::holder_of;
use tanda_model::{MessageId, Millis, SettleItem, SettleQueue};

/// The time of each delivery, by its consumer and message.
#[derive(Debug, Default)]
pub(crate) struct CancelledDeliveries(BTreeMap<(u32, MessageId), Millis>);

impl CancelledDeliveries {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn insert(&mut self, consumer: u64, id: MessageId, since: Millis) {
        self.0.insert((holder_of(consumer), id), since);
    }

    /// Call with a settlement that has found no lease.
    #[cold]
    pub(crate) fn on_settled(&mut self, item: &SettleItem) {
        if let SettleQueue::Held { holder, .. } | SettleQueue::Delivered { holder, .. } = item.queue
        {
            self.0.remove(&(holder, item.id));
        } else if let Some((consumer, ..)) = item.settlement.of_lease() {
            self.remove(consumer, item.id);
        }
    }

    pub(crate) fn remove(&mut self, consumer: u64, id: MessageId) {
        self.0.remove(&(holder_of(consumer), id));
    }

    pub(super) fn remove_all(&mut self, consumer: u64) {
        self.0
            .extract_if(keys_of(consumer), |_, _| true)
            .for_each(drop);
    }

    pub(crate) fn oldest(&self, consumer: u64) -> Option<Millis> {
        self.0.range(keys_of(consumer)).map(|it| *it.1).min()
    }
}

fn keys_of(consumer: u64) -> RangeInclusive<(u32, MessageId)> {
    let holder = holder_of(consumer);
    (holder, MessageId(0))..=(holder, MessageId(u128::MAX))
}
