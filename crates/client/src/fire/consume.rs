//! The subscription builder.

use std::sync::Arc;

use super::error::RequestError;
use super::fields::Fields;
use super::shell::job::Call;
use super::shell::protocol::FireMq;
use super::shell::subscriber::Subscriber;
use super::subscription::Subscription;
use crate::driver::{Handle, feed};

/// Default prefetch, in messages.
const PREFETCH_DEFAULT: u32 = 100;

/// A builder for a subscription.
#[derive(Debug, Clone)]
#[must_use = "call open() to subscribe"]
pub struct Subscribe {
    handle: Arc<Handle<FireMq>>,
    queue: Arc<str>,
    prefetch: u32,
    messages_max: Option<u64>,
    no_ack: bool,
    is_exclusive: bool,
    tag: String,
    arguments: Fields,
}

impl Subscribe {
    pub(super) const fn new(handle: Arc<Handle<FireMq>>, queue: Arc<str>) -> Self {
        Self {
            handle,
            queue,
            prefetch: PREFETCH_DEFAULT,
            messages_max: None,
            no_ack: false,
            is_exclusive: false,
            tag: String::new(),
            arguments: Fields::new(),
        }
    }

    /// Sets the maximum number of deliveries that are neither settled nor dropped; 100 by default,
    /// 0 counts as 1. Credit is replenished when half of them are done. After a reconnect the limit
    /// may be exceeded by one.
    pub const fn prefetch(mut self, messages: u32) -> Self {
        self.prefetch = messages;
        self
    }

    /// Limits the total number of messages requested, so that none is delivered without being read.
    /// The subscription stays open at the limit, which may be exceeded by one after a reconnect.
    pub const fn messages_max(mut self, messages: u64) -> Self {
        self.messages_max = Some(messages);
        self
    }

    /// Enables automatic acknowledgement; do not settle these deliveries. Messages in flight are
    /// lost if the connection breaks.
    pub const fn no_ack(mut self) -> Self {
        self.no_ack = true;
        self
    }

    /// Requests exclusive access: fails if the queue has other consumers, and prevents new ones.
    pub const fn exclusive(mut self) -> Self {
        self.is_exclusive = true;
        self
    }

    /// Sets the consumer tag that the server displays.
    pub fn tag(mut self, tag: impl Into<String>) -> Self {
        self.tag = tag.into();
        self
    }

    /// Sets optional arguments, such as `x-priority`.
    pub fn arguments(mut self, arguments: Fields) -> Self {
        self.arguments = arguments;
        self
    }

    /// Opens the subscription.
    ///
    /// # Errors
    /// 404 if the queue does not exist, 405 if the queue or its consumer is exclusive, 403 without
    /// permission.
    pub async fn open(self) -> Result<Subscription, RequestError> {
        let prefetch = Some(self.prefetch);
        let (feed, reader) = feed::channel(&self.handle, self.queue, prefetch, self.messages_max);
        let new = Subscriber {
            feed,
            no_ack: self.no_ack,
            is_exclusive: self.is_exclusive,
            tag: self.tag,
            arguments: self.arguments.encode(),
            on_end: None,
        };
        Call::Subscribe(new).send(&self.handle).await?;
        Ok(Subscription::new(reader, self.no_ack))
    }
}
