//! The messages of one subscription, as a stream.

use std::fmt;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll, ready};

use futures_core::Stream;

use crate::delivery::Delivery;
use crate::driver::feed::{Incoming, Reader};
use crate::error::SubscriptionError;
use crate::fila::shell::control::Control;
use crate::fila::shell::protocol::Fila;
use crate::fila::shell::subscriber::DeliveryFrame;
use crate::lease::Lease;
use crate::log::Log;

/// The messages of one subscription. Read them with [`next`](Self::next),
/// [`next_batch`](Self::next_batch) or as a [`Stream`].
///
/// The subscription survives reconnects. It ends after [`cancel`](Self::cancel), or with an error
/// as its last item. Dropping it cancels it; unread messages are redelivered when their leases
/// expire.
pub struct Subscription {
    reader: Reader<Fila>,
    /// Bytes of the frames in `reader`.
    buffered_bytes: Arc<AtomicUsize>,
    reading: Option<DeliveryFrame>,
    is_ended: bool,
    /// The error that ended the subscription, until it is returned.
    error: Option<SubscriptionError>,
}

impl Subscription {
    pub(crate) const fn new(reader: Reader<Fila>, buffered_bytes: Arc<AtomicUsize>) -> Self {
        Self {
            reader,
            buffered_bytes,
            reading: None,
            is_ended: false,
            error: None,
        }
    }

    /// The queue name.
    #[must_use]
    pub fn queue(&self) -> &str {
        &self.reader.source.queue
    }

    /// Returns the next message, or `None` once the subscription has ended. Cancel safe.
    pub async fn next(&mut self) -> Option<Result<Delivery, SubscriptionError>> {
        poll_fn(|cx| Pin::new(&mut *self).poll_next(cx)).await
    }

    /// Waits for one message, then returns up to `max` (at least 1) of those already received.
    /// Cheaper than `next` at high rates. An empty list means that the subscription ended normally.
    /// Cancel safe.
    ///
    /// # Errors
    /// Returns the error that ended the subscription, after all earlier messages.
    pub async fn next_batch(&mut self, max: usize) -> Result<Vec<Delivery>, SubscriptionError> {
        let first = match self.next().await {
            None => return Ok(Vec::new()),
            Some(first) => first?,
        };
        let ready = self
            .reading
            .as_ref()
            .map_or(0, |reading| reading.left as usize);
        let mut batch = Vec::with_capacity(max.min(ready + 1));
        batch.push(first);
        batch.extend(std::iter::from_fn(|| self.take_ready()).take(max.saturating_sub(1)));
        Ok(batch)
    }

    /// Cancels the subscription. The stream ends after the buffered deliveries.
    pub fn cancel(&mut self) {
        let source = &self.reader.source;
        source.handle.control(Control::Cancel(source.id));
    }

    /// Like [`cancel`](Self::cancel), but the stream also has the deliveries that are in flight.
    pub(crate) fn drain(&self) {
        let source = &self.reader.source;
        source.handle.control(Control::Drain(source.id));
    }

    pub(crate) fn log(&self) -> &Log {
        &self.reader.source.handle.shared.log
    }

    /// The next buffered message, without waiting.
    fn take_ready(&mut self) -> Option<Delivery> {
        loop {
            let delivery = self.take_read();
            if delivery.is_some() || self.is_ended {
                return delivery;
            }
            let incoming = self.reader.receiver.try_recv().ok()?;
            self.begin(incoming);
        }
    }

    /// The next message of the frame that is being read.
    fn take_read(&mut self) -> Option<Delivery> {
        self.reading.take_if(|frame| frame.left == 0);
        let frame = self.reading.as_mut()?;
        frame.left -= 1;
        // Only a malformed message has no lease.
        let lease = frame.leases.next().unwrap_or_else(Lease::ended);
        match Delivery::decode(&self.reader.source, &frame.body, frame.offset, lease) {
            Ok((mut delivery, next)) => {
                frame.offset = next;
                let taken = self.reader.taken - u64::from(frame.left);
                delivery.exceeds_prefetch = self.reader.source.exceeds_prefetch(taken);
                Some(delivery)
            }
            Err(error) => {
                let reason = Arc::from(error.to_string());
                self.cancel();
                self.end(SubscriptionError::InvalidDelivery { reason });
                None
            }
        }
    }

    fn begin(&mut self, incoming: Incoming<Fila>) {
        match incoming {
            Ok(frame) => {
                let bytes = frame.body.len();
                self.buffered_bytes.fetch_sub(bytes, Ordering::Relaxed);
                self.reader.taken += u64::from(frame.left);
                self.reading = Some(frame);
            }
            Err(error) => self.end(error),
        }
    }

    fn end(&mut self, error: SubscriptionError) {
        self.is_ended = true;
        self.error = Some(error);
        self.reading = None;
        self.reader.receiver.close();
    }
}

impl Stream for Subscription {
    type Item = Result<Delivery, SubscriptionError>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        loop {
            if let Some(delivery) = self.take_read() {
                return Poll::Ready(Some(Ok(delivery)));
            }
            if self.is_ended {
                return Poll::Ready(self.error.take().map(Err));
            }
            match ready!(self.reader.poll(cx)) {
                Some(incoming) => self.begin(incoming),
                None => self.is_ended = true,
            }
        }
    }
}

impl Drop for Subscription {
    fn drop(&mut self) {
        self.cancel();
    }
}

impl fmt::Debug for Subscription {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Subscription")
            .field("queue", &self.queue())
            .finish_non_exhaustive()
    }
}
