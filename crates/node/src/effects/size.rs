//! Estimates the memory that a waiting event holds.

use tanda_model::{
    AdminReply, DeliveryBatch, DeliveryItem, Event, KvReply, QueueEvent, WatchEvent,
};

use super::WaitingOutput;

/// Estimates the memory that a waiting event holds, without contents that are stored in the log.
#[must_use]
pub fn event_bytes(event: &Event) -> usize {
    let held = match event {
        Event::Queue(_, event) => match event {
            QueueEvent::Published(results) => size_of_val(results.as_slice()),
            QueueEvent::Reasons(reasons) => reasons.memory_bytes(),
            QueueEvent::Settled(results) => size_of_val(results.as_slice()),
            QueueEvent::Committed(published, settled) => {
                size_of_val(published.as_slice()) + size_of_val(settled.as_slice())
            }
            QueueEvent::Delivery(batch) => delivery_bytes(batch),
            QueueEvent::Got(result) => {
                let got = result.as_ref().ok();
                got.and_then(|got| got.batch.as_ref())
                    .map_or(0, delivery_bytes)
            }
            QueueEvent::Subscribed(..)
            | QueueEvent::SubscribeFailed(_)
            | QueueEvent::Placed(_)
            | QueueEvent::Left(_)
            | QueueEvent::Cancelled(_)
            | QueueEvent::SubscriptionEnded(_) => 0,
            QueueEvent::Routed(routed) => size_of_val(routed.as_slice()),
        },
        Event::Admin { reply, .. } => reply_bytes(reply),
        Event::Kv { result, .. } => result.as_ref().map_or(0, KvReply::memory_bytes),
        // The content is shared with other watchers.
        Event::Watch(_, WatchEvent::Message(message)) => {
            message.budget_bytes().try_into().unwrap_or(0)
        }
        Event::Watch(_, WatchEvent::Started(_) | WatchEvent::Ended)
        | Event::Blocked(_)
        | Event::StorageFailed { .. }
        | Event::Unavailable { .. } => 0,
    };
    size_of::<WaitingOutput>() + held
}

fn delivery_bytes(batch: &DeliveryBatch) -> usize {
    // A chunk may be shared with messages that do not wait.
    let chunks: usize = batch.chunks.iter().map(bytes::Bytes::len).sum();
    let contents: usize = batch.items.iter().map(|item| item.len as usize).sum();
    let chunks = chunks.min(contents);
    batch.items.len() * size_of::<DeliveryItem>() + batch.keys.len() + chunks
}

/// Estimates the size of a reply. Only those that grow with the broker's state are large.
fn reply_bytes(reply: &AdminReply) -> usize {
    const ENTRY: usize = 64;
    let entries = match reply {
        AdminReply::Stats(Ok(stats)) => stats.keys.len(),
        AdminReply::Queues(queues) => queues.len(),
        AdminReply::ApiKeys(keys) => keys.len(),
        AdminReply::Acl(Ok(acl)) => acl.grants.len(),
        AdminReply::ConfigList(entries) => {
            return entries.iter().map(|(k, v)| ENTRY + k.len() + v.len()).sum();
        }
        AdminReply::Manage(reply) => return reply.weight_bytes(),
        AdminReply::Group(reply) => return reply.weight_bytes(),
        AdminReply::Vhosts(vhosts) => vhosts.len(),
        AdminReply::QueuesOf(Ok(queues)) => {
            // Each queue includes its counters.
            return queues.iter().map(|it| 5 * ENTRY + it.args.len()).sum();
        }
        AdminReply::Exchanges(Ok(exchanges)) => exchanges.len(),
        AdminReply::Bindings(Ok(bindings)) => bindings.len(),
        AdminReply::Channels(Ok(patterns)) => {
            return patterns
                .iter()
                .map(|it| size_of::<String>() + it.len())
                .sum();
        }
        AdminReply::Throttle(Ok(stats)) => stats.buckets.len() + stats.queues.len(),
        AdminReply::Throttle(Err(_))
        | AdminReply::ThrottleBucket(_)
        | AdminReply::Stats(Err(_))
        | AdminReply::Created(_)
        | AdminReply::Updated(_)
        | AdminReply::Deleted(_)
        | AdminReply::Purged(_)
        | AdminReply::ScriptsChecked(_)
        | AdminReply::Inspected(_)
        | AdminReply::Redriven(_)
        | AdminReply::ConfigSet(_)
        | AdminReply::Config(_)
        | AdminReply::RebalancingSet
        | AdminReply::ClusterStatus(_)
        | AdminReply::ClusterChanged(_)
        | AdminReply::Explained(_)
        | AdminReply::ApiKeyCreated(_)
        | AdminReply::Bootstrapped(_)
        | AdminReply::ApiKeyRevoked(_)
        | AdminReply::AclSet(_)
        | AdminReply::Acl(Err(_))
        | AdminReply::User(_)
        | AdminReply::Vhost(_)
        | AdminReply::VhostChanged(_)
        | AdminReply::VhostDeleted(_)
        | AdminReply::ExchangeDeclared(_)
        | AdminReply::ExchangeDeleted(_)
        | AdminReply::Bound(_)
        | AdminReply::Unbound(_)
        | AdminReply::Exchanges(Err(_))
        | AdminReply::Bindings(Err(_))
        | AdminReply::Channels(Err(_))
        | AdminReply::VhostCounts(_)
        | AdminReply::QueuesOf(Err(_))
        | AdminReply::QueueDeclared(_)
        | AdminReply::QueueRemoved(_)
        | AdminReply::QueuePurged(_) => 1,
    };
    entries * 2 * ENTRY
}
