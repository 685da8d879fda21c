//! A delivered message.

use std::fmt;
use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use super::core::{Content, Received};
use super::error::RequestError;
use super::shell::job::{Job, SettleKind, Settling};
use super::shell::protocol::FireMq;
use crate::driver::Handle;
use crate::driver::feed::Source;

pub(super) enum Origin {
    Subscription(Arc<Source<FireMq>>),
    Get(Arc<Handle<FireMq>>),
}

/// A message held by this client until it is settled or the connection closes. Dereferences to
/// [`Content`].
///
/// Dropping an unsettled delivery frees its prefetch slot, but the message stays unacknowledged on
/// the server until the connection closes or a later delivery is settled
/// [cumulatively](Self::ack_all).
pub struct Delivery {
    from: Origin,
    no_ack: bool,
    /// The connection it arrived on.
    generation: u64,
    received: Received,
    is_settled: AtomicBool,
    is_released: AtomicBool,
}

impl Delivery {
    pub(super) const fn new(
        from: Origin,
        no_ack: bool,
        generation: u64,
        received: Received,
    ) -> Self {
        Self {
            from,
            no_ack,
            generation,
            received,
            is_settled: AtomicBool::new(false),
            is_released: AtomicBool::new(false),
        }
    }

    /// The delivery tag on the connection it arrived on.
    #[must_use]
    pub const fn tag(&self) -> u64 {
        self.received.tag
    }

    /// Whether it was delivered before and not acknowledged.
    #[must_use]
    pub const fn redelivered(&self) -> bool {
        self.received.redelivered
    }

    /// The exchange, routing key, properties, headers and body.
    #[must_use]
    pub const fn content(&self) -> &Content {
        &self.received.content
    }

    /// Acknowledges the message, removing it from the queue.
    ///
    /// # Errors
    /// [`StaleDelivery`](RequestError::StaleDelivery) if its connection was lost, or
    /// [`AlreadySettled`](RequestError::AlreadySettled). Nothing is sent in either case.
    pub fn ack(&self) -> Result<(), RequestError> {
        self.settle(SettleKind::Ack, false)
    }

    /// Acknowledges this and all earlier deliveries on the connection, across subscriptions.
    ///
    /// # Errors
    /// Same as [`ack`](Self::ack).
    pub fn ack_all(&self) -> Result<(), RequestError> {
        self.settle(SettleKind::Ack, true)
    }

    /// Requeues the message for redelivery.
    ///
    /// # Errors
    /// Same as [`ack`](Self::ack).
    pub fn nack(&self) -> Result<(), RequestError> {
        self.settle(SettleKind::Nack { requeue: true }, false)
    }

    /// Requeues this and all earlier deliveries on the connection, across subscriptions.
    ///
    /// # Errors
    /// Same as [`ack`](Self::ack).
    pub fn nack_all(&self) -> Result<(), RequestError> {
        self.settle(SettleKind::Nack { requeue: true }, true)
    }

    /// Rejects the message. It is dead-lettered if its queue has a dead-letter exchange, and
    /// dropped otherwise.
    ///
    /// # Errors
    /// Same as [`ack`](Self::ack).
    pub fn reject(&self) -> Result<(), RequestError> {
        self.settle(SettleKind::Nack { requeue: false }, false)
    }

    /// Whether the delivery's connection was lost, so that it cannot be settled and will be
    /// redelivered. A `no_ack` delivery is never stale.
    #[must_use]
    pub fn is_stale(&self) -> bool {
        !self.no_ack && !self.handle().shared.is_current(self.generation)
    }

    fn settle(&self, kind: SettleKind, multiple: bool) -> Result<(), RequestError> {
        if self.no_ack || self.is_settled.swap(true, Ordering::Relaxed) {
            return Err(RequestError::AlreadySettled);
        }
        let settling = Settling {
            generation: self.generation,
            tag: self.received.tag,
            multiple,
            kind,
        };
        let marked = self.handle().shared.settle(&settling);
        let settled = marked.and_then(|()| self.handle().submit(Job::Settle(settling)));
        // The client no longer holds the message, whatever the result.
        self.release();
        settled
    }

    fn handle(&self) -> &Handle<FireMq> {
        match &self.from {
            Origin::Subscription(source) => &source.handle,
            Origin::Get(handle) => handle,
        }
    }

    /// Frees the prefetch slot, at most once.
    fn release(&self) {
        if let Origin::Subscription(source) = &self.from
            && !self.is_released.swap(true, Ordering::Relaxed)
        {
            source.release(1);
        }
    }
}

impl Deref for Delivery {
    type Target = Content;

    fn deref(&self) -> &Content {
        self.content()
    }
}

impl Drop for Delivery {
    fn drop(&mut self) {
        self.release();
    }
}

impl fmt::Debug for Delivery {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Delivery")
            .field("tag", &self.tag())
            .field("redelivered", &self.redelivered())
            .field("content", self.content())
            .finish_non_exhaustive()
    }
}
