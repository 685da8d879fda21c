//! The queues that the items of a batch refer to.

use tanda_model::{
    Content, PublishBatch, PublishItem, PublishTarget, QueueKey, SettleBatch, SettleQueue,
};

/// The name of an item's only queue, if no exchange is needed to find it.
pub(super) fn queue_name<'a>(batch: &'a PublishBatch, item: &PublishItem) -> Option<&'a str> {
    if let PublishTarget::Name(name) = item.target {
        return Some(name.text(&batch.data));
    }
    let (exchange, key) = Content::new(item.form, item.content.of(&batch.data)).address();
    let is_direct = item.target == PublishTarget::Route && item.extra_keys.len == 0;

    (is_direct && exchange.is_empty()).then_some(key)
}

pub(super) fn settle_key(batch: &SettleBatch, queue: SettleQueue) -> QueueKey {
    match queue {
        SettleQueue::Name(name) | SettleQueue::Received { name, .. } => {
            QueueKey::Name(batch.vhost, name.text(&batch.data).into())
        }
        SettleQueue::Id(id)
        | SettleQueue::Held { queue: id, .. }
        | SettleQueue::Delivered { queue: id, .. } => QueueKey::Id(id),
    }
}
