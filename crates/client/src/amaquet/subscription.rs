//! Events of one channel, as a stream.

use std::fmt;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use futures_core::Stream;
use tanda_wire::amaquet::json::Json;
use tokio::sync::{mpsc, oneshot};

use super::error::{RequestError, SubscriptionError};
use super::payload::Payload;
use super::reply;
use super::shell::protocol::{Amaquet, Control, Job};
use super::shell::subscriber::{Subscriber, Topic};
use crate::driver::{Handle, LossError, SubscriptionId};

/// A published message.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Event {
    /// The channel it was published to, even for a pattern subscription.
    pub channel: String,
    /// The payload.
    pub payload: Payload,
    /// When it was published (RFC 3339).
    pub published_at: String,
    /// Events dropped since the previous one, by the server (slow connection) or the client (full
    /// buffer). Events published while disconnected are not counted.
    pub dropped: u64,
    /// Whether this is the first event after a reconnect.
    pub after_reconnect: bool,
}

impl Event {
    pub(crate) fn read(payload: &[u8]) -> Option<Self> {
        let object = Json::parse(payload).ok()?;
        Some(Self {
            channel: reply::text(object, "channel")?,
            payload: Payload::of(reply::field(object, "payload")?).ok()?,
            published_at: reply::text(object, "published_at")?,
            dropped: reply::field(object, "dropped").map_or(Some(0), Json::as_u64)?,
            after_reconnect: false,
        })
    }
}

/// The events of a channel or pattern. Read them with [`next`](Self::next) or as a [`Stream`].
///
/// Publishers never wait for subscribers: when the buffer is full, events are dropped and counted.
/// The subscription survives reconnects, but events published in between are lost. An error is
/// always the last item. Dropping the subscription unsubscribes.
pub struct Subscription {
    handle: Arc<Handle<Amaquet>>,
    id: SubscriptionId,
    topic: Topic,
    events: mpsc::Receiver<Event>,
    /// The error that ended the subscription.
    end: oneshot::Receiver<SubscriptionError>,
}

impl Subscription {
    pub(super) async fn open(
        handle: &Arc<Handle<Amaquet>>,
        topic: Topic,
        buffer: usize,
    ) -> Result<Self, RequestError> {
        let (sender, events) = mpsc::channel(buffer);
        let (end_sender, end) = oneshot::channel();
        let (reply, opened) = oneshot::channel();
        let id = handle.next_subscription();
        let new = Subscriber {
            topic: topic.clone(),
            events: sender,
            end: end_sender,
            reply: Some(reply),
            dropped: 0,
            is_after_reconnect: false,
        };
        handle.submit(Job::Subscribe(id, Some(Box::new(new))))?;
        // Created before the await, so that dropping this future unsubscribes.
        let subscription = Self {
            handle: Arc::clone(handle),
            id,
            topic,
            events,
            end,
        };
        let opened = opened.await;
        opened.unwrap_or_else(|_dropped| Err(RequestError::closed(false)))?;
        Ok(subscription)
    }

    /// The key: the topic exchange.
    #[must_use]
    pub fn key(&self) -> &str {
        &self.topic.key
    }

    /// The channel or pattern.
    #[must_use]
    pub fn channel(&self) -> &str {
        &self.topic.channel
    }

    /// Returns the next event, or `None` once the subscription has ended. Cancel safe.
    pub async fn next(&mut self) -> Option<Result<Event, SubscriptionError>> {
        poll_fn(|cx| Pin::new(&mut *self).poll_next(cx)).await
    }
}

impl Stream for Subscription {
    type Item = Result<Event, SubscriptionError>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let event = ready!(self.events.poll_recv(cx)).map(Ok);
        Poll::Ready(event.or_else(|| self.end.try_recv().ok().map(Err)))
    }
}

impl Drop for Subscription {
    fn drop(&mut self) {
        self.handle.control(Control::Unsubscribe(self.id));
    }
}

impl fmt::Debug for Subscription {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Subscription")
            .field("key", &self.topic.key)
            .field("channel", &self.topic.channel)
            .finish_non_exhaustive()
    }
}
