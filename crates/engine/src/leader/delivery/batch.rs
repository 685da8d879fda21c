//! Builds the batches in which messages are delivered.

use bytes::Bytes;
use tanda_model::{DeliveryBatch, DeliveryCount, DeliveryItem, KeyKind, Millis, Span};

use super::Delivery;
use crate::leader::queue::Queue;
use crate::state::queue::entries::{Flags, Location};

pub(crate) fn new_batch(
    queue: &Queue,
    consumer: u64,
    leased_at: Millis,
    lease_expires_at: Millis,
) -> DeliveryBatch {
    DeliveryBatch {
        consumer,
        queue_id: queue.identity().id,
        queue: std::sync::Arc::clone(&queue.identity().name),
        leased_at,
        lease_expires_at,
        has_types: queue.settings().type_header.is_some(),
        delivery_count: match queue.settings() {
            it if !it.delivery_count_header => DeliveryCount::Off,
            it if it.counts_only_failures => DeliveryCount::Failures,
            _ => DeliveryCount::Requeues,
        },
        keys: match queue.settings().dedup_key.as_deref() {
            // This key is the default, for which the sessions have their own marker.
            Some([only]) if only.kind == KeyKind::IdempotencyKey && only.name.is_empty() => {
                Vec::new()
            }
            Some(_) => vec![DeliveryBatch::NEEDS_MARKER],
            None => Vec::new(),
        },
        ..DeliveryBatch::default()
    }
}

pub(crate) fn add_item(
    queue: &Queue,
    delivery: Delivery,
    batch: &mut DeliveryBatch,
) -> DeliveryItem {
    let entry = queue.entries.at(delivery.slot);
    let is_leased = entry.location == Location::Leased;
    let key = queue.keys.at(entry.lane).name.as_bytes();
    let start = u32::try_from(batch.keys.len()).unwrap_or(u32::MAX);
    batch.keys.extend_from_slice(key);
    let mut item = DeliveryItem {
        id: entry.id,
        at: entry.at,
        len: entry.len,
        form: entry.flags.form(),
        has_attributes: entry.flags.has(Flags::ATTRIBUTES),
        is_leased,
        is_unchecked: is_leased && delivery.is_unchecked,
        chunk: 0,
        start: 0,
        fairness_key: Span {
            start,
            len: u32::try_from(key.len()).unwrap_or(0),
        },
        weight: entry.weight,
        attempts: entry.failures.saturating_add(1),
        deliveries: entry.deliveries,
        redrives: u32::from(entry.redrives),
        permit: delivery.permit,
    };
    batch.throttled |= delivery.permit != 0;
    if entry.flags.has(Flags::TRANSIENT) {
        item.at = DeliveryItem::RESOLVED;
        if let Some((buffer, start)) = queue.transient.buffer_of(entry) {
            item.start = start;
            item.chunk = chunk_of(buffer, &mut batch.chunks);
        }
    }
    batch.items.push(item);
    item
}

/// The index of a buffer in a batch's chunks. Consecutive messages usually share one.
fn chunk_of(buffer: &Bytes, chunks: &mut Vec<Bytes>) -> u32 {
    let is_last = chunks
        .last()
        .is_some_and(|last| (last.as_ptr(), last.len()) == (buffer.as_ptr(), buffer.len()));
    if !is_last {
        chunks.push(buffer.clone());
    }
    u32::try_from(chunks.len() - 1).unwrap_or(u32::MAX)
}
