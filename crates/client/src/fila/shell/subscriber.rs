//! The task's state of one subscription.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use tanda_wire::fila::EncodeError;
use tanda_wire::fila::consume::Consume;
use tanda_wire::fila::field::Field;

use super::Fila;
use super::gather::COUNT_BYTES;
use super::resume::{HeldLeases, Resume};
use super::retry::Interruptions;
use crate::driver::feed::Feed;
use crate::error::SubscriptionError;
use crate::lease::{Lease, LeaseTable};
use crate::throttle::Throttle;

/// A `Delivery` frame, which the reader decodes.
#[derive(Debug)]
pub(crate) struct DeliveryFrame {
    pub(crate) body: Bytes,
    /// The offset of the next message.
    pub(crate) offset: usize,
    /// The number of unread messages, and their leases.
    pub(crate) left: u32,
    pub(crate) leases: std::vec::IntoIter<Arc<Lease>>,
}

#[derive(Debug)]
pub(crate) struct Subscriber {
    pub(crate) feed: Feed<Fila>,
    pub(crate) throttles: Vec<Throttle>,
    pub(crate) leases: Arc<LeaseTable>,
    pub(crate) held: HeldLeases,
    pub(crate) interruptions: Interruptions,
    /// Bytes of frames the reader has not taken yet.
    pub(crate) buffered_bytes: Arc<AtomicUsize>,
    /// `None` if a prefetch limits the buffer.
    pub(crate) buffer_bytes_max: Option<usize>,
    /// It waits only for deliveries in flight, and is not reopened.
    pub(crate) is_draining: bool,
}

impl Subscriber {
    /// Returns the body of a `Consume` that opens or reopens the subscription. The deliveries of
    /// earlier ones must no longer reach [`deliver`](Self::deliver).
    pub(super) fn next_consume(&mut self, resume: Resume) -> Result<Vec<u8>, EncodeError> {
        let consume = Consume {
            queue: &self.feed.queue,
            credit: self.feed.opening_credit(),
            throttles: self.throttles.iter().map(Throttle::to_wire).collect(),
        };
        let mut body = Vec::new();
        consume.encode(&mut body)?;
        if let Some(resumption) = self.held.next_epoch(resume, body.len()) {
            resumption.write(&mut body)?;
        }
        Ok(body)
    }

    /// Passes a frame on to the reader. Returns `false` if the subscription has ended.
    pub(super) fn deliver(&mut self, body: Bytes, messages: u32) -> bool {
        // A previous delivery is stale from now on, even if the reader never takes this one.
        let leases = self.leases.add(&self.feed.queue, self.held.origin(), &body);
        self.held.extend(&leases);
        let buffered = self.buffered_bytes.fetch_add(body.len(), Ordering::Relaxed) + body.len();
        if let Some(buffer_bytes_max) = self.buffer_bytes_max.filter(|max| buffered > *max) {
            let error = SubscriptionError::BufferFull { buffer_bytes_max };
            self.feed.fail(error);
            return false;
        }
        let frame = DeliveryFrame {
            body,
            offset: COUNT_BYTES,
            left: messages,
            leases: leases.into_iter(),
        };
        self.feed.send(frame, messages)
    }

    pub(super) fn on_cancelled(&self, message_id: [u8; 16]) {
        self.leases.cancel(&self.feed.queue, message_id);
    }
}
