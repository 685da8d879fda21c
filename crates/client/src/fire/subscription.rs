//! The messages of one subscription, as a stream.

use std::fmt;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use futures_core::Stream;
use tokio::sync::oneshot;

use super::core::Received;
use super::delivery::{Delivery, Origin};
use super::error::SubscriptionError;
use super::shell::protocol::{Control, FireMq};
use crate::driver::feed::{Reader, Source};

/// The messages of one queue, in arrival order. Read them with [`next`](Self::next) or as a
/// [`Stream`].
///
/// The subscription survives reconnects. It ends after [`cancel`](Self::cancel), or with an error
/// as its last item. Dropping it cancels it and requeues unread deliveries.
pub struct Subscription {
    reader: Reader<FireMq>,
    no_ack: bool,
}

impl Subscription {
    pub(crate) const fn new(reader: Reader<FireMq>, no_ack: bool) -> Self {
        Self { reader, no_ack }
    }

    /// The queue name that the subscription was opened with.
    #[must_use]
    pub fn queue(&self) -> &str {
        &self.reader.source.queue
    }

    /// Returns the next message, or `None` once the subscription has ended. Cancel safe.
    pub async fn next(&mut self) -> Option<Result<Delivery, SubscriptionError>> {
        poll_fn(|cx| Pin::new(&mut *self).poll_next(cx)).await
    }

    /// Cancels the subscription. The stream ends after the buffered deliveries.
    pub fn cancel(&mut self) {
        let Source { handle, id, .. } = &*self.reader.source;
        handle.control(Control::Cancel(*id, None));
    }

    /// Cancels the subscription and waits for the server to confirm. Unread deliveries are
    /// requeued.
    pub async fn unsubscribe(mut self) {
        self.requeue_unread();
        let (sender, ended) = oneshot::channel();
        let Source { handle, id, .. } = &*self.reader.source;
        handle.control(Control::Cancel(*id, Some(sender)));
        // The sender is never used; it is dropped when the subscription ends.
        drop(ended.await);
    }

    fn delivery(&mut self, (generation, received): (u64, Received)) -> Delivery {
        self.reader.taken += 1;
        let origin = Origin::Subscription(Arc::clone(&self.reader.source));
        Delivery::new(origin, self.no_ack, generation, received)
    }

    fn requeue_unread(&mut self) {
        self.reader.receiver.close();
        while let Ok(Ok(message)) = self.reader.receiver.try_recv() {
            // Fails harmlessly for stale and `no_ack` deliveries.
            drop(self.delivery(message).nack());
        }
    }
}

impl Stream for Subscription {
    type Item = Result<Delivery, SubscriptionError>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        while let Some(incoming) = ready!(self.reader.poll(cx)) {
            let delivery = incoming.map(|message| self.delivery(message));
            // A stale delivery will be redelivered; dropping it frees credit for that.
            if !delivery.as_ref().is_ok_and(Delivery::is_stale) {
                return Poll::Ready(Some(delivery));
            }
        }
        Poll::Ready(None)
    }
}

impl Drop for Subscription {
    fn drop(&mut self) {
        self.cancel();
        self.requeue_unread();
    }
}

impl fmt::Debug for Subscription {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Subscription")
            .field("queue", &self.queue())
            .finish_non_exhaustive()
    }
}
