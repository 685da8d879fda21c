//! The messages of one subscription, as a stream.

use std::fmt;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use futures_core::Stream;
use tokio::sync::{mpsc, oneshot};

use super::delivery::Delivery;
use super::error::SubscriptionError;
use super::shell::handle::{Command, Handle};
use super::shell::job::Job;
use super::shell::subscriptions::Incoming;
use crate::core::CreditWindow;

/// The state that deliveries need to settle and to return credit.
#[derive(Debug)]
pub(crate) struct Source {
    pub(crate) handle: Handle,
    pub(crate) slot: u64,
    /// The application's name for the queue.
    pub(crate) queue: Arc<str>,
    pub(crate) no_ack: bool,
    pub(crate) window: Arc<CreditWindow>,
}

impl Source {
    /// A message was settled or dropped.
    pub(crate) fn release(&self) {
        if self.window.release(1) {
            self.handle.send(Command::Job(Job::Credit(self.slot)));
        }
    }

    /// Records that the reader is waiting after taking `taken` messages in total.
    fn wait(&self, taken: u64) {
        if self.window.wait(taken) {
            self.handle.send(Command::Job(Job::Credit(self.slot)));
        }
    }
}

/// The messages of one queue, in arrival order. Read them with [`next`](Self::next) or as a
/// [`Stream`].
///
/// The subscription survives reconnects. It ends after [`cancel`](Self::cancel), or with an error
/// as its last item. Dropping it cancels it and requeues unread deliveries.
pub struct Subscription {
    source: Arc<Source>,
    incoming: mpsc::UnboundedReceiver<Incoming>,
    /// Messages taken from `incoming`.
    taken: u64,
    is_ended: bool,
}

impl Subscription {
    pub(crate) const fn new(
        source: Arc<Source>,
        incoming: mpsc::UnboundedReceiver<Incoming>,
    ) -> Self {
        Self {
            source,
            incoming,
            taken: 0,
            is_ended: false,
        }
    }

    /// The queue name that the subscription was opened with.
    #[must_use]
    pub fn queue(&self) -> &str {
        &self.source.queue
    }

    /// Returns the next message, or `None` once the subscription has ended. Cancel safe.
    pub async fn next(&mut self) -> Option<Result<Delivery, SubscriptionError>> {
        poll_fn(|cx| self.poll_delivery(cx)).await
    }

    /// Cancels the subscription. The stream ends after the buffered deliveries.
    pub fn cancel(&mut self) {
        let slot = self.source.slot;
        self.source.handle.send(Command::Cancel(slot, None));
    }

    /// Cancels the subscription and waits for the server to confirm. Unread deliveries are
    /// requeued.
    pub async fn unsubscribe(mut self) {
        self.requeue_unread();
        let (sender, ended) = oneshot::channel();
        let slot = self.source.slot;
        self.source.handle.send(Command::Cancel(slot, Some(sender)));
        // The sender is never used; it is dropped when the subscription ends.
        drop(ended.await);
    }

    fn poll_delivery(
        &mut self,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Delivery, SubscriptionError>>> {
        loop {
            if self.is_ended {
                return Poll::Ready(None);
            }
            if self.incoming.is_empty() {
                self.source.wait(self.taken);
            }
            match ready!(self.incoming.poll_recv(cx)) {
                Some(Incoming::Message {
                    generation,
                    received,
                }) => {
                    self.taken += 1;
                    let delivery = Delivery::of(&self.source, generation, received);
                    // A stale delivery will be redelivered; dropping it frees credit for that.
                    if !delivery.is_stale() {
                        return Poll::Ready(Some(Ok(delivery)));
                    }
                }
                Some(Incoming::End(error)) => {
                    self.is_ended = true;
                    return Poll::Ready(Some(Err(error)));
                }
                None => self.is_ended = true,
            }
        }
    }

    fn requeue_unread(&mut self) {
        self.incoming.close();
        while let Ok(incoming) = self.incoming.try_recv() {
            if let Incoming::Message {
                generation,
                received,
            } = incoming
            {
                let delivery = Delivery::of(&self.source, generation, received);
                // Fails harmlessly for stale and `no_ack` deliveries.
                drop(delivery.nack());
            }
        }
    }
}

impl Stream for Subscription {
    type Item = Result<Delivery, SubscriptionError>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.poll_delivery(cx)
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
