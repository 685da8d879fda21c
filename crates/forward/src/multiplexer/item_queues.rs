//! The queues that the items of a batch refer to.

use std::collections::BTreeMap;

use tanda_model::{
    Content, GroupId, PublishBatch, PublishItem, PublishTarget, QueueId, QueueKey, SettleBatch,
    SettleQueue,
};

use super::resolver::Resolver;

/// The name of an item's only queue, if no exchange is needed to find it.
pub(super) fn queue_name<'a>(batch: &'a PublishBatch, item: &PublishItem) -> Option<&'a str> {
    if let PublishTarget::Name(name) = item.target {
        return Some(name.text(&batch.data));
    }
    let (exchange, key) = Content::new(item.form, item.content.of(&batch.data)).address();
    let is_direct = item.target == PublishTarget::Route && item.extra_keys.len == 0;

    (is_direct && exchange.is_empty()).then_some(key)
}

/// The queue of a copy. The name takes precedence over the ID, because the queue may have been
/// deleted and declared again.
pub(super) fn copy_key(batch: &PublishBatch, name: Option<&str>, id: Option<QueueId>) -> QueueKey {
    let by_name = |it: &str| QueueKey::Name(batch.vhost, it.into());
    name.map_or_else(|| QueueKey::Id(id.unwrap_or_default()), by_name)
}

pub(super) fn settle_key(batch: &SettleBatch, queue: SettleQueue) -> QueueKey {
    match queue {
        SettleQueue::Name(name)
        | SettleQueue::Received { name, .. }
        | SettleQueue::Owned { name, .. } => {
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
    resolver: &mut Resolver<'_>,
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
                let found = resolver.resolve(&key);
                unknown.extend(found.is_none().then_some(key));
                found.flatten().map_or(GroupId::META, |it| it.1)
            }
        };
        last = Some((item.queue, group));
        groups.entry(group).or_default().push(at);
    }
    groups
}
