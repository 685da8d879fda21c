//! The messages that an event carries.

use tanda_model::{DeliveryBatch, Event, Millis, QueueEvent, WatchEvent};

/// The messages of a delivery, or of the reply to a get.
pub(crate) const fn batch_of(event: &Event) -> Option<&DeliveryBatch> {
    if let Event::Queue(_, QueueEvent::Delivery(batch)) = event {
        Some(batch)
    } else if let Event::Queue(_, QueueEvent::Got(Ok(got))) = event {
        got.batch.as_ref()
    } else {
        None
    }
}

/// The bytes that an event counts against its connection's outbound budget, if it counts.
pub(crate) fn outbound_bytes(event: &Event) -> Option<u64> {
    if let Event::Watch(_, WatchEvent::Message(message)) = event {
        return Some(message.budget_bytes());
    }
    // A peek has no lease expiry, and does not count.
    let batch = batch_of(event).filter(|it| it.lease_expires_at != Millis(0))?;
    Some(batch.budget_bytes())
}
