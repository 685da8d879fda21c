//! The queues that the items of a batch refer to.

use std::collections::BTreeMap;

use tanda_model::{
    Content, GroupId, PublishBatch, PublishItem, PublishTarget, QueueKey, SettleBatch, SettleQueue,
};

use super::places::Places;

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

/// Divides the settlements at `indexes` by group, and lists the queues that need a lookup.
pub(super) fn group_settlements(
    batch: &SettleBatch,
    indexes: &[u32],
    places: &Places,
    unknown: &mut Vec<QueueKey>,
) -> BTreeMap<GroupId, Vec<u32>> {
    let (mut groups, mut last) = (BTreeMap::<_, Vec<_>>::new(), None);
    for &at in indexes {
        let Some(item) = batch.items.get(at as usize) else {
            continue;
        };
        let group = match last {
            Some((known, group)) if batch.is_same_queue(known, item.queue) => group,
            _ => {
                let key = settle_key(batch, item.queue);
                let found = places.resolve(&key);
                unknown.extend(found.is_none().then_some(key));
                found.flatten().map_or(GroupId::META, |it| it.1)
            }
        };
        last = Some((item.queue, group));
        groups.entry(group).or_default().push(at);
    }
    groups
}
