//! A client's subscriptions, which outlive its connections: their settings, delivery channels and
//! delivery counts.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use tanda_wire::fila::EncodeError;
use tanda_wire::fila::consume::Consume;
use tokio::sync::mpsc;

use crate::core::CreditWindow;
use crate::error::SubscriptionError;
use crate::lease::{Lease, LeaseTable};
use crate::throttle::Throttle;

/// Identifies a subscription for the lifetime of the client.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SlotId(pub(crate) u64);

/// An item sent to a subscription's reader.
#[derive(Debug)]
pub(crate) enum Incoming {
    /// The undecoded body of a `Delivery` frame, and the leases of its messages.
    Frame(Bytes, Vec<Arc<Lease>>),
    /// The error that ended the subscription; always the last item.
    End(SubscriptionError),
}

/// Flow control state shared by the task and the reader.
#[derive(Debug)]
pub(crate) struct Flow {
    /// `None`: unlimited.
    pub(crate) window: Option<CreditWindow>,
    /// Bytes of frames the reader has not taken yet.
    pub(crate) buffered_bytes: AtomicUsize,
    /// Bound on `buffered_bytes` of an unlimited subscription.
    pub(crate) buffer_bytes_max: usize,
}

/// The parameters of a subscription.
#[derive(Debug)]
pub(crate) struct NewSubscription {
    pub(crate) slot: SlotId,
    pub(crate) queue: Arc<str>,
    pub(crate) throttles: Vec<Throttle>,
    pub(crate) flow: Arc<Flow>,
    pub(crate) leases: Arc<LeaseTable>,
    pub(crate) incoming: mpsc::UnboundedSender<Incoming>,
}

impl NewSubscription {
    /// Appends the body of its `Consume`.
    pub(crate) fn write_consume(&self, out: &mut Vec<u8>) -> Result<(), EncodeError> {
        let credit = self.flow.window.as_ref().map_or(0, CreditWindow::prefetch);
        self.write_with_credit(credit, out)
    }

    fn write_with_credit(&self, credit: u32, out: &mut Vec<u8>) -> Result<(), EncodeError> {
        let throttles = self.throttles.iter().map(Throttle::to_wire).collect();
        Consume {
            queue: &self.queue,
            credit,
            throttles,
        }
        .encode(out)
    }
}

#[derive(Debug)]
pub(crate) struct Slot {
    subscription: NewSubscription,
    /// `None` while disconnected or waiting for the response to `Consume`.
    request_id: Option<u32>,
    /// Messages received across all connections.
    delivered: u64,
    /// It waits only for deliveries in flight, and is not reopened.
    is_draining: bool,
}

/// All subscriptions that are open or will be reopened.
#[derive(Debug, Default)]
pub(crate) struct Subscriptions {
    slots: BTreeMap<SlotId, Slot>,
    by_request: HashMap<u32, SlotId>,
}

/// The result of routing a delivery.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Delivered {
    /// Buffered for the reader.
    Buffered,
    /// The subscription has ended; cancel it on the connection.
    Ended,
}

impl Subscriptions {
    /// Records an open subscription.
    pub(crate) fn insert(&mut self, subscription: NewSubscription, request_id: u32) {
        let slot = subscription.slot;
        self.by_request.insert(request_id, slot);
        let entry = Slot {
            subscription,
            request_id: Some(request_id),
            delivered: 0,
            is_draining: false,
        };
        self.slots.insert(slot, entry);
    }

    /// Marks all subscriptions as not open after a disconnect.
    pub(crate) fn detach(&mut self) {
        self.by_request.clear();
        self.slots.retain(|_, slot| !slot.is_draining);
        self.slots
            .values_mut()
            .for_each(|slot| slot.request_id = None);
    }

    /// Marks the subscription of a request as not open, and returns it if it should be reopened.
    pub(crate) fn detach_request(&mut self, request_id: u32) -> Option<SlotId> {
        let slot = self.by_request.remove(&request_id)?;
        let entry = self.slots.get_mut(&slot)?;
        entry.request_id = None;
        (!entry.is_draining).then_some(slot)
    }

    /// Marks a subscription as draining, and returns its request ID if it is open.
    pub(crate) fn begin_drain(&mut self, slot: SlotId) -> Option<u32> {
        let entry = self.slots.get_mut(&slot)?;
        entry.is_draining = true;
        entry.request_id
    }

    pub(crate) fn slots(&self) -> impl Iterator<Item = SlotId> {
        self.slots.keys().copied()
    }

    /// Removes a subscription that is not open, for another task.
    pub(crate) fn take(&mut self, slot: SlotId) -> Option<Slot> {
        self.slots.remove(&slot)
    }

    pub(crate) fn adopt(&mut self, entry: Slot) -> SlotId {
        let slot = entry.subscription.slot;
        self.slots.insert(slot, entry);
        slot
    }

    pub(crate) fn contains(&self, slot: SlotId) -> bool {
        self.slots.contains_key(&slot)
    }

    /// Appends the `Consume` body that reopens a subscription, with credit reduced by its unsettled
    /// messages. Does nothing if it has ended.
    pub(crate) fn write_reopen(&self, slot: SlotId, out: &mut Vec<u8>) -> Result<(), EncodeError> {
        let Some(Slot {
            subscription,
            delivered,
            ..
        }) = self.slots.get(&slot)
        else {
            return Ok(());
        };
        let window = subscription.flow.window.as_ref();
        let credit = window.map_or(0, |window| window.reopen(*delivered));
        subscription.write_with_credit(credit, out)
    }

    /// Marks a subscription open. Returns `false` if it was cancelled in the meantime.
    pub(crate) fn attach(&mut self, slot: SlotId, request_id: u32) -> bool {
        let Some(entry) = self.slots.get_mut(&slot) else {
            return false;
        };
        entry.request_id = Some(request_id);
        self.by_request.insert(request_id, slot);
        true
    }

    /// The request ID of an open subscription, and the credit to grant it.
    pub(crate) fn take_grant(&self, slot: SlotId) -> Option<(u32, u32)> {
        let entry = self.slots.get(&slot)?;
        // While it is not open, reopening grants the due credit.
        let request_id = entry.request_id?;
        let credit = entry.subscription.flow.window.as_ref()?.take_grant()?;
        Some((request_id, credit))
    }

    /// Passes a frame on to its reader.
    pub(crate) fn deliver(&mut self, request_id: u32, messages: u32, body: Bytes) -> Delivered {
        let slot_id = self.by_request.get(&request_id).copied();
        let Some(slot_id) = slot_id else {
            return Delivered::Ended;
        };
        let Some(slot) = self.slots.get_mut(&slot_id) else {
            return Delivered::Ended;
        };
        slot.delivered += u64::from(messages);
        let NewSubscription {
            flow,
            leases,
            queue,
            ..
        } = &slot.subscription;
        // A previous delivery is stale from now on, even if the reader never takes this one.
        let leases = leases.add(queue, &body);
        let buffered = flow.buffered_bytes.fetch_add(body.len(), Ordering::Relaxed) + body.len();
        let buffer_bytes_max = flow.buffer_bytes_max;
        if flow.window.is_none() && buffered > buffer_bytes_max {
            self.end(slot_id, SubscriptionError::BufferFull { buffer_bytes_max });
            return Delivered::Ended;
        }
        if slot
            .subscription
            .incoming
            .send(Incoming::Frame(body, leases))
            .is_err()
        {
            self.remove(slot_id);
            return Delivered::Ended;
        }
        Delivered::Buffered
    }

    /// Ends the subscription of a request with an error for its reader.
    pub(crate) fn end_request(&mut self, request_id: u32, error: SubscriptionError) {
        if let Some(slot) = self.by_request.get(&request_id).copied() {
            self.end(slot, error);
        }
    }

    /// Ends a subscription with an error for its reader.
    pub(crate) fn end(&mut self, slot: SlotId, error: SubscriptionError) {
        if let Some(entry) = self.slots.get(&slot) {
            // The reader may be gone.
            drop(entry.subscription.incoming.send(Incoming::End(error)));
        }
        self.remove(slot);
    }

    pub(crate) fn end_all(&mut self, error: &SubscriptionError) {
        let slots: Vec<SlotId> = self.slots().collect();
        for slot in slots {
            self.end(slot, error.clone());
        }
    }

    /// Removes a subscription and returns its request ID if it is open. The reader's stream ends
    /// after the buffered frames.
    pub(crate) fn remove(&mut self, slot: SlotId) -> Option<u32> {
        let request_id = self.slots.remove(&slot)?.request_id?;
        self.by_request.remove(&request_id);
        Some(request_id)
    }
}
