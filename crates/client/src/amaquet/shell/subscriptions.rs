//! A client's subscriptions: routes events to them and counts the events dropped on overflow.

use std::collections::BTreeMap;
use std::sync::Arc;

use tokio::sync::{mpsc, oneshot};

use crate::amaquet::error::{RequestError, SubscriptionError};
use crate::amaquet::subscription::Event;

/// A request to subscribe.
#[derive(Debug)]
pub(crate) struct NewSubscription {
    /// Identifies the subscription within the client.
    pub(crate) slot: u64,
    pub(crate) key: String,
    pub(crate) channel: String,
    pub(crate) buffer: u32,
    pub(crate) events: mpsc::Sender<Event>,
    pub(crate) end: oneshot::Sender<SubscriptionError>,
    pub(crate) reply: oneshot::Sender<Result<(), RequestError>>,
}

#[derive(Debug)]
struct Subscription {
    key: Arc<str>,
    channel: Arc<str>,
    buffer: u32,
    events: mpsc::Sender<Event>,
    end: oneshot::Sender<SubscriptionError>,
    /// Set until the server first confirms the subscription.
    reply: Option<oneshot::Sender<Result<(), RequestError>>>,
    /// The subscribe request on the current connection.
    request_id: Option<u64>,
    /// Events dropped since the last one buffered.
    dropped: u64,
    is_after_reconnect: bool,
}

/// All pending and active subscriptions.
#[derive(Debug, Default)]
pub(crate) struct Subscriptions {
    by_slot: BTreeMap<u64, Subscription>,
    /// Slots by subscribe request id on the current connection.
    by_request: BTreeMap<u64, u64>,
}

/// A channel or pattern of a key.
#[derive(Debug, Clone)]
pub(crate) struct Topic {
    pub(crate) key: Arc<str>,
    pub(crate) channel: Arc<str>,
    pub(crate) buffer: u32,
}

impl Subscriptions {
    /// Registers a subscription without sending it to the server.
    pub(crate) fn add(&mut self, new: NewSubscription) -> u64 {
        let subscription = Subscription {
            key: new.key.into(),
            channel: new.channel.into(),
            buffer: new.buffer,
            events: new.events,
            end: new.end,
            reply: Some(new.reply),
            request_id: None,
            dropped: 0,
            is_after_reconnect: false,
        };
        self.by_slot.insert(new.slot, subscription);
        new.slot
    }

    /// All slots, in creation order.
    pub(crate) fn slots(&self) -> Vec<u64> {
        self.by_slot.keys().copied().collect()
    }

    /// `None` if the subscription has ended.
    pub(crate) fn topic(&self, slot: u64) -> Option<Topic> {
        let found = self.by_slot.get(&slot)?;
        Some(Topic {
            key: Arc::clone(&found.key),
            channel: Arc::clone(&found.channel),
            buffer: found.buffer,
        })
    }

    pub(crate) fn on_requested(&mut self, slot: u64, request_id: u64) {
        if let Some(found) = self.by_slot.get_mut(&slot) {
            found.request_id = Some(request_id);
            self.by_request.insert(request_id, slot);
        }
    }

    /// Confirms a subscription, which replaces older ones to the same key and channel.
    pub(crate) fn on_subscribed(&mut self, slot: u64) {
        let Some(found) = self.by_slot.get_mut(&slot) else {
            return;
        };
        if let Some(reply) = found.reply.take() {
            drop(reply.send(Ok(())));
        }
        let (key, channel) = (Arc::clone(&found.key), Arc::clone(&found.channel));
        let older: Vec<u64> = self
            .by_slot
            .range(..slot)
            .filter(|(_, it)| it.key == key && it.channel == channel)
            .map(|(slot, _)| *slot)
            .collect();
        for slot in older {
            self.end(slot, SubscriptionError::Replaced);
        }
    }

    pub(crate) fn end(&mut self, slot: u64, error: SubscriptionError) {
        let Some(ended) = self.remove(slot) else {
            return;
        };
        drop(ended.end.send(error));
    }

    /// Fails a subscription that could not be established.
    pub(crate) fn on_refused(&mut self, slot: u64, error: RequestError) {
        let Some(ended) = self.remove(slot) else {
            return;
        };
        match (ended.reply, error) {
            (Some(reply), error) => drop(reply.send(Err(error))),
            (None, RequestError::Refused(refusal)) => {
                drop(ended.end.send(SubscriptionError::Ended(refusal)));
            }
            (None, error) => {
                let reason = error.to_string().into();
                drop(ended.end.send(SubscriptionError::ConnectionLost { reason }));
            }
        }
    }

    /// Removes a dropped subscription. Returns the topic to unsubscribe from, if it was sent to the
    /// server and no other subscription uses it.
    pub(crate) fn leave(&mut self, slot: u64) -> Option<Topic> {
        let topic = self.topic(slot)?;
        let left = self.remove(slot)?;
        let has_other = self
            .by_slot
            .values()
            .any(|it| it.key == topic.key && it.channel == topic.channel);
        (left.request_id.is_some() && !has_other).then_some(topic)
    }

    fn remove(&mut self, slot: u64) -> Option<Subscription> {
        let removed = self.by_slot.remove(&slot)?;
        if let Some(request_id) = removed.request_id {
            self.by_request.remove(&request_id);
        }
        Some(removed)
    }

    pub(crate) fn of_request(&self, request_id: u64) -> Option<u64> {
        self.by_request.get(&request_id).copied()
    }

    /// Buffers an event for its subscriber, or drops it if the buffer is full.
    pub(crate) fn on_event(&mut self, request_id: u64, payload: &[u8]) {
        // Events may still arrive for a subscription that ended locally.
        let Some(slot) = self.of_request(request_id) else {
            return;
        };
        let Some(mut event) = Event::read(payload) else {
            let shown: String = String::from_utf8_lossy(payload).chars().take(100).collect();
            let reason = shown.into();
            self.end(slot, SubscriptionError::InvalidEvent { reason });
            return;
        };
        let Some(found) = self.by_slot.get_mut(&slot) else {
            return;
        };
        event.dropped = event.dropped.saturating_add(found.dropped);
        event.after_reconnect = found.is_after_reconnect;
        let dropped = event.dropped;
        match found.events.try_send(event) {
            Ok(()) => {
                found.dropped = 0;
                found.is_after_reconnect = false;
            }
            Err(_full) => found.dropped = dropped.saturating_add(1),
        }
    }

    /// Marks all subscriptions for resubscription after a disconnect.
    pub(crate) fn detach(&mut self) {
        self.by_request.clear();
        for found in self.by_slot.values_mut() {
            found.request_id = None;
            found.is_after_reconnect = found.reply.is_none();
        }
    }

    /// Fails unconfirmed subscriptions and ends the rest.
    pub(crate) fn end_all(&mut self, reason: &Arc<str>) {
        for slot in self.slots() {
            self.on_refused(slot, RequestError::lost(false, reason));
        }
    }

    /// Fails unconfirmed subscriptions.
    pub(crate) fn refuse_new(&mut self, reason: &Arc<str>) {
        for slot in self.slots() {
            if self.by_slot.get(&slot).is_some_and(|it| it.reply.is_some()) {
                self.on_refused(slot, RequestError::lost(false, reason));
            }
        }
    }
}
