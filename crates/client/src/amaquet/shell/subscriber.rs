//! The task's state of one subscription.

use tanda_wire::amaquet::json::Writer;
use tokio::sync::{mpsc, oneshot};

use crate::amaquet::error::{RequestError, SubscriptionError};
use crate::amaquet::subscription::Event;

/// A channel or pattern of a key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Topic {
    pub(crate) key: String,
    pub(crate) channel: String,
}

impl Topic {
    pub(super) fn write(&self, out: &mut Writer<'_>) {
        out.key("key").str(&self.key);
        out.key("channel").str(&self.channel);
    }
}

#[derive(Debug)]
pub(crate) struct Subscriber {
    pub(crate) topic: Topic,
    /// The server is asked for a buffer of the same capacity.
    pub(crate) events: mpsc::Sender<Event>,
    pub(crate) end: oneshot::Sender<SubscriptionError>,
    /// Set until the server first confirms the subscription.
    pub(crate) reply: Option<oneshot::Sender<Result<(), RequestError>>>,
    /// Events dropped since the last one buffered.
    pub(crate) dropped: u64,
    pub(crate) is_after_reconnect: bool,
}

impl Subscriber {
    /// Buffers an event, or drops and counts it if the buffer is full.
    pub(super) fn deliver(&mut self, mut event: Event) {
        let dropped = event.dropped.saturating_add(self.dropped);
        event.dropped = dropped;
        event.after_reconnect = self.is_after_reconnect;
        match self.events.try_send(event) {
            Ok(()) => {
                self.dropped = 0;
                self.is_after_reconnect = false;
            }
            Err(_full) => self.dropped = dropped.saturating_add(1),
        }
    }

    /// Reports that the subscription could not be opened or reopened.
    pub(super) fn fail(self, error: RequestError) {
        match (self.reply, error) {
            (Some(reply), error) => drop(reply.send(Err(error))),
            (None, RequestError::Refused(it)) => drop(self.end.send(SubscriptionError::Ended(it))),
            (None, error) => {
                let reason = error.to_string().into();
                drop(self.end.send(SubscriptionError::ConnectionLost { reason }));
            }
        }
    }
}
