//! The channel that carries a Fila or FireMQ subscription's deliveries from the task to the
//! application, and their credit back.

use std::fmt::Debug;
use std::sync::Arc;
use std::task::{Context, Poll};

use tokio::sync::mpsc;

use super::handle::Handle;
use super::{Protocol, SubscriptionId};
use crate::fila::core::CreditWindow;

/// A protocol whose subscriptions have credit.
pub(crate) trait CreditProtocol: Protocol {
    /// One or more messages.
    type Item: Debug;
    type SubscriptionError: Debug;

    /// Asks the task to grant a subscription the credit that is due.
    fn request_grant(handle: &Handle<Self>, id: SubscriptionId);
}

/// An error ends the subscription, so it is always last.
pub(crate) type Incoming<P> =
    Result<<P as CreditProtocol>::Item, <P as CreditProtocol>::SubscriptionError>;

/// Creates both ends for a new subscription, which is unlimited without a `prefetch`.
pub(crate) fn channel<P: CreditProtocol>(
    handle: &Arc<Handle<P>>,
    queue: Arc<str>,
    prefetch: Option<u32>,
    messages_max: Option<u64>,
) -> (Feed<P>, Reader<P>) {
    let total = messages_max.unwrap_or(u64::MAX);
    let (sender, receiver) = mpsc::unbounded_channel();
    let feed = Feed {
        id: handle.next_subscription(),
        queue: Arc::clone(&queue),
        window: prefetch.map(|it| Arc::new(CreditWindow::with_total(it, total))),
        delivered: 0,
        sender: Some(sender),
    };
    let source = Arc::new(Source {
        handle: Arc::clone(handle),
        id: feed.id,
        queue,
        window: feed.window.clone(),
    });
    (
        feed,
        Reader {
            source,
            receiver,
            taken: 0,
        },
    )
}

/// The task's end. It holds no handle, which would keep the task alive.
#[derive(Debug)]
pub(crate) struct Feed<P: CreditProtocol> {
    pub(crate) id: SubscriptionId,
    /// The application's name for the queue.
    pub(crate) queue: Arc<str>,
    window: Option<Arc<CreditWindow>>,
    /// Messages received across all connections.
    delivered: u64,
    sender: Option<mpsc::UnboundedSender<Incoming<P>>>,
}

impl<P: CreditProtocol> Feed<P> {
    /// The credit of a subscribe request, less the unsettled messages; 0 means unlimited.
    pub(crate) fn opening_credit(&self) -> u32 {
        let window = self.window.as_ref();
        window.map_or(0, |it| it.reopen(self.delivered))
    }

    pub(crate) fn take_grant(&self) -> Option<u32> {
        self.window.as_ref()?.take_grant()
    }

    /// The messages that the application has yet to settle; 0 without a prefetch.
    pub(crate) fn unsettled(&self) -> u64 {
        let window = self.window.as_ref();
        window.map_or(0, |it| self.delivered.saturating_sub(it.released()))
    }

    /// Whether the server may send another message.
    pub(crate) fn has_credit(&self) -> bool {
        let window = self.window.as_ref();
        window.is_none_or(|it| self.delivered < it.granted())
    }

    /// Returns `false` if the reader is gone.
    pub(crate) fn send(&mut self, item: P::Item, messages: u32) -> bool {
        self.delivered += u64::from(messages);
        let sender = self.sender.as_ref();
        sender.is_some_and(|it| it.send(Ok(item)).is_ok())
    }

    /// Ends the reader's stream after the buffered items.
    pub(crate) fn close(&mut self) {
        self.sender = None;
    }

    pub(crate) const fn is_closed(&self) -> bool {
        self.sender.is_none()
    }

    /// Like [`close`](Self::close), with an error as the last item.
    pub(crate) fn fail(&mut self, error: P::SubscriptionError) {
        if let Some(sender) = self.sender.take() {
            // The reader may be gone.
            drop(sender.send(Err(error)));
        }
    }
}

/// The application's end.
pub(crate) struct Reader<P: CreditProtocol> {
    pub(crate) source: Arc<Source<P>>,
    pub(crate) receiver: mpsc::UnboundedReceiver<Incoming<P>>,
    /// The messages in all items taken from `receiver`.
    pub(crate) taken: u64,
}

impl<P: CreditProtocol> Reader<P> {
    /// Polls for the next item, and asks for credit if the server has none to send one.
    pub(crate) fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Option<Incoming<P>>> {
        let window = self.source.window.as_ref();
        if self.receiver.is_empty() && window.is_some_and(|it| it.wait(self.taken)) {
            P::request_grant(&self.source.handle, self.source.id);
        }
        self.receiver.poll_recv(cx)
    }
}

/// The state that deliveries need to settle and to return credit.
pub(crate) struct Source<P: CreditProtocol> {
    pub(crate) handle: Arc<Handle<P>>,
    pub(crate) id: SubscriptionId,
    pub(crate) queue: Arc<str>,
    window: Option<Arc<CreditWindow>>,
}

impl<P: CreditProtocol> Source<P> {
    /// Whether more messages than the prefetch are unsettled, of the first `taken`.
    pub(crate) fn exceeds_prefetch(&self, taken: u64) -> bool {
        let window = self.window.as_ref();
        window.is_some_and(|it| taken > u64::from(it.prefetch()) + it.released())
    }

    /// Records settled or dropped messages.
    pub(crate) fn release(&self, messages: u64) {
        if self.window.as_ref().is_some_and(|it| it.release(messages)) {
            P::request_grant(&self.handle, self.id);
        }
    }
}
