//! A client's subscriptions, which outlive its connections: their settings, delivery channels and
//! delivery counts.

use std::collections::BTreeMap;
use std::sync::Arc;

use tanda_wire::firemq::RawMap;
use tanda_wire::firemq::consume::Subscribe;
use tokio::sync::{mpsc, oneshot};

use crate::core::CreditWindow;
use crate::fire::core::Received;
use crate::fire::error::SubscriptionError;

/// An item sent to a subscription's reader.
#[derive(Debug)]
pub(crate) enum Incoming {
    Message {
        /// The connection it arrived on.
        generation: u64,
        received: Received,
    },
    /// The error that ended the subscription; always the last item.
    End(SubscriptionError),
}

/// The parameters of a subscription.
#[derive(Debug)]
pub(crate) struct NewSubscription {
    /// Unique within the client; also the subscription id on the wire.
    pub(crate) slot: u64,
    /// The application's name for the queue.
    pub(crate) queue: Arc<str>,
    pub(crate) no_ack: bool,
    pub(crate) is_exclusive: bool,
    pub(crate) tag: String,
    /// Encoded arguments.
    pub(crate) arguments: Vec<u8>,
    pub(crate) window: Arc<CreditWindow>,
    pub(crate) incoming: mpsc::UnboundedSender<Incoming>,
}

impl NewSubscription {
    pub(crate) fn queue(&self) -> &str {
        &self.queue
    }

    pub(crate) fn first_credit(&self) -> u32 {
        self.window.prefetch()
    }

    /// Builds the subscribe request, using the application's queue name.
    pub(crate) fn to_wire(&self, credit: u32) -> Subscribe<'_> {
        Subscribe {
            sub: self.slot,
            queue: &self.queue,
            credit: credit.into(),
            no_ack: self.no_ack,
            exclusive: self.is_exclusive,
            tag: &self.tag,
            args: RawMap::from_checked(&self.arguments),
            ..Subscribe::default()
        }
    }
}

#[derive(Debug)]
enum SlotState {
    /// Not open on the current connection, or disconnected.
    Down,
    /// Receiving deliveries.
    Up,
    /// Unsubscribe was sent. Dropping the sender wakes the caller that waits for it.
    Ending(Option<oneshot::Sender<()>>),
}

#[derive(Debug)]
struct Slot {
    subscription: NewSubscription,
    state: SlotState,
    /// Messages received across all connections.
    delivered: u64,
}

/// All subscriptions that are open or will be reopened.
#[derive(Debug, Default)]
pub(crate) struct Subscriptions {
    slots: BTreeMap<u64, Slot>,
}

/// The result of routing a delivery.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Delivered {
    /// Buffered for the reader.
    Buffered,
    /// There is no reader; the message must be requeued unless `no_ack` is set.
    Unread { no_ack: bool },
    /// The server exceeded its credit; the subscription ends.
    TooMany,
}

impl Subscriptions {
    /// Records an open subscription.
    pub(crate) fn insert(&mut self, subscription: NewSubscription) {
        let slot = subscription.slot;
        let entry = Slot {
            subscription,
            state: SlotState::Up,
            delivered: 0,
        };
        self.slots.insert(slot, entry);
    }

    /// Marks all subscriptions down after a disconnect. Removes those being cancelled and returns
    /// their queues.
    pub(crate) fn detach(&mut self) -> Vec<Arc<str>> {
        let ended = self
            .slots
            .extract_if(.., |_, slot| matches!(slot.state, SlotState::Ending(_)));
        let queues = ended.map(|(_, slot)| slot.subscription.queue).collect();
        self.slots
            .values_mut()
            .for_each(|slot| slot.state = SlotState::Down);
        queues
    }

    pub(crate) fn slots(&self) -> impl Iterator<Item = u64> {
        self.slots.keys().copied()
    }

    /// The subscriptions to a queue, by the application's name.
    pub(crate) fn of_queue(&self, queue: &str) -> Vec<u64> {
        self.slots
            .iter()
            .filter(|(_, slot)| &*slot.subscription.queue == queue)
            .map(|(id, _)| *id)
            .collect()
    }

    /// The application's name for a subscription's queue.
    pub(crate) fn queue(&self, slot: u64) -> Option<&str> {
        let entry = self.slots.get(&slot)?;
        Some(&entry.subscription.queue)
    }

    /// Returns a subscription to reopen and its credit, less the deliveries the reader still holds.
    /// `None` if it has ended.
    pub(crate) fn reopen(&self, slot: u64) -> Option<(&NewSubscription, u32)> {
        let Slot {
            subscription,
            delivered,
            ..
        } = self.slots.get(&slot)?;
        Some((subscription, subscription.window.reopen(*delivered)))
    }

    /// Marks a subscription open. Returns `false` if it was cancelled in the meantime.
    pub(crate) fn attach(&mut self, slot: u64) -> bool {
        let Some(entry) = self.slots.get_mut(&slot) else {
            return false;
        };
        entry.state = SlotState::Up;
        true
    }

    /// The credit to grant to a subscription now.
    pub(crate) fn take_grant(&self, slot: u64) -> Option<u32> {
        let entry = self.slots.get(&slot)?;
        // While it is down, reopening grants the due credit.
        if !matches!(entry.state, SlotState::Up) {
            return None;
        }
        entry.subscription.window.take_grant()
    }

    /// Passes a message on to its reader.
    pub(crate) fn deliver(&mut self, slot: u64, generation: u64, received: Received) -> Delivered {
        let Some(entry) = self.slots.get_mut(&slot) else {
            return Delivered::Unread { no_ack: false };
        };
        let subscription = &entry.subscription;
        let no_ack = subscription.no_ack;
        if !matches!(entry.state, SlotState::Up) {
            return Delivered::Unread { no_ack };
        }
        entry.delivered += 1;
        if entry.delivered > subscription.window.granted() {
            return Delivered::TooMany;
        }
        let message = Incoming::Message {
            generation,
            received,
        };
        match subscription.incoming.send(message) {
            Ok(()) => Delivered::Buffered,
            Err(_reader_gone) => Delivered::Unread { no_ack },
        }
    }

    /// Ends a subscription with an error for its reader; returns its queue.
    pub(crate) fn end(&mut self, slot: u64, error: SubscriptionError) -> Option<Arc<str>> {
        let entry = self.slots.remove(&slot)?;
        // The reader may be gone.
        drop(entry.subscription.incoming.send(Incoming::End(error)));
        Some(entry.subscription.queue)
    }

    pub(crate) fn end_all(&mut self, error: &SubscriptionError) {
        let slots: Vec<u64> = self.slots().collect();
        for slot in slots {
            self.end(slot, error.clone());
        }
    }

    /// Starts cancelling a subscription. Deliveries that arrive before the server confirms are
    /// requeued.
    pub(crate) fn begin_end(
        &mut self,
        slot: u64,
        waiting: Option<oneshot::Sender<()>>,
    ) -> CancelAction {
        let Some(entry) = self.slots.get_mut(&slot) else {
            return CancelAction::Over(None);
        };
        match &mut entry.state {
            SlotState::Down => {
                let ended = self.slots.remove(&slot);
                CancelAction::Over(ended.map(|slot| slot.subscription.queue))
            }
            SlotState::Up => {
                // Close the channel, so the reader sees the end after the buffered deliveries.
                let (closed, _) = mpsc::unbounded_channel();
                entry.subscription.incoming = closed;
                entry.state = SlotState::Ending(waiting);
                CancelAction::Ask
            }
            SlotState::Ending(known) => {
                if waiting.is_some() {
                    *known = waiting;
                }
                CancelAction::Ending
            }
        }
    }

    /// Forgets a subscription; returns its queue.
    pub(crate) fn remove(&mut self, slot: u64) -> Option<Arc<str>> {
        self.slots.remove(&slot).map(|slot| slot.subscription.queue)
    }
}

/// The next step in cancelling a subscription.
#[derive(Debug)]
pub(crate) enum CancelAction {
    /// Send an unsubscribe request.
    Ask,
    /// The request was already sent.
    Ending,
    /// The subscription is not open on the server. Holds its queue, if it existed.
    Over(Option<Arc<str>>),
}
