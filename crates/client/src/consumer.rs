//! Receiving and settling messages.

use std::sync::Arc;
use std::sync::atomic::AtomicUsize;

use tokio::sync::oneshot;

use crate::delivery::Delivery;
use crate::driver::{Handle, LossError, feed};
use crate::error::RequestError;
use crate::fila::shell::Fila;
use crate::fila::shell::job::{Job, SubscribeJob};
use crate::fila::shell::resume::HeldLeases;
use crate::fila::shell::retry::{Interruptions, Retry};
use crate::fila::shell::subscriber::Subscriber;
use crate::message_id::MessageId;
use crate::settle::{Settled, encode_acks, release_settled};
use crate::subscription::Subscription;
use crate::throttle::{Throttle, check_all};
use crate::worker::Worker;

/// Default limit on the unread bytes of an unlimited subscription.
const BUFFER_BYTES_MAX_DEFAULT: usize = 256 * 1024 * 1024;
/// Default prefetch, in messages.
const PREFETCH_DEFAULT: u32 = 100;

/// Receives and settles messages. Cheap to clone; clones share the connection.
///
/// ```no_run
/// use tanda_client::Client;
///
/// # async fn example() -> Result<(), Box<dyn std::error::Error>> {
/// let consumer = Client::connect("127.0.0.1:5555").await?.consumer();
/// let mut orders = consumer.subscribe("orders").prefetch(100).open().await?;
/// while let Some(delivery) = orders.next().await {
///     let delivery = delivery?;
///     match handle(delivery.payload()) {
///         Ok(()) => delivery.ack().await?,
///         Err(error) => delivery.nack(&error).await?,
///     }
/// }
/// # Ok(())
/// # }
/// # fn handle(_: &[u8]) -> Result<(), String> { Ok(()) }
/// ```
#[derive(Debug, Clone)]
pub struct Consumer {
    handle: Arc<Handle<Fila>>,
}

impl Consumer {
    pub(crate) const fn new(handle: Arc<Handle<Fila>>) -> Self {
        Self { handle }
    }

    /// Starts building a subscription to a queue or dead-letter queue. Call
    /// [`open`](Subscribe::open) to subscribe.
    pub fn subscribe(&self, queue: impl Into<Arc<str>>) -> Subscribe {
        Subscribe {
            consumer: self.clone(),
            queue: queue.into(),
            prefetch: Some(PREFETCH_DEFAULT),
            messages_max: None,
            buffer_bytes_max: BUFFER_BYTES_MAX_DEFAULT,
            throttles: Vec::new(),
        }
    }

    /// Starts building a worker for a queue. Call [`run_until`](Worker::run_until) to run it.
    pub fn worker(&self, queue: impl Into<Arc<str>>) -> Worker {
        Worker::new(self.subscribe(queue))
    }

    /// Acknowledges messages in one request, from any queues. One result per message, in order.
    pub async fn ack_batch(&self, deliveries: &[Delivery]) -> Vec<Result<(), RequestError>> {
        let submitted = self.submit_acks(deliveries).await;
        let results = match submitted {
            Ok(settled) => settled.await,
            Err(error) => vec![Err(error); deliveries.len()],
        };
        release_settled(deliveries, &results);
        results
    }

    /// Sends acknowledgements in one request without waiting for the response. The messages count
    /// against the prefetch until their deliveries are dropped.
    ///
    /// # Errors
    /// Fails if the client is closed.
    pub async fn submit_acks(&self, deliveries: &[Delivery]) -> Result<Settled, RequestError> {
        let messages = deliveries
            .iter()
            .map(|delivery| (delivery.queue(), delivery.id()));
        let mut items = encode_acks(messages)?;
        items.leases = deliveries.iter().map(|it| Arc::clone(it.lease())).collect();
        Settled::submit(&self.handle, items).await
    }

    /// Acknowledges messages by queue and ID without waiting for the response. The messages may
    /// come from an earlier connection. An ID does not tell two deliveries of a message apart, so
    /// prefer [`submit_acks`](Self::submit_acks).
    ///
    /// # Errors
    /// Fails if a queue name is too long for the protocol or the client is closed.
    pub async fn submit_ack_ids<'a>(
        &self,
        messages: impl IntoIterator<Item = (&'a str, MessageId)>,
    ) -> Result<Settled, RequestError> {
        let items = encode_acks(messages)?;
        Settled::submit(&self.handle, items).await
    }
}

/// A builder for a subscription.
#[derive(Debug, Clone)]
#[must_use = "call open() to subscribe"]
pub struct Subscribe {
    consumer: Consumer,
    queue: Arc<str>,
    prefetch: Option<u32>,
    messages_max: Option<u64>,
    buffer_bytes_max: usize,
    throttles: Vec<Throttle>,
}

impl Subscribe {
    /// Sets the maximum number of unsettled messages; 100 by default, 0 counts as 1. Each
    /// reconnect or failover may exceed it by one.
    pub const fn prefetch(mut self, messages: u32) -> Self {
        self.prefetch = Some(messages);
        self
    }

    /// Limits the total number of messages requested, so that none is leased without being read.
    /// The subscription stays open at the limit, which may be exceeded by one after a reconnect. No
    /// limit by default; ignored if [`unlimited`](Self::unlimited).
    pub const fn messages_max(mut self, messages: u64) -> Self {
        self.messages_max = Some(messages);
        self
    }

    /// Disables the prefetch limit: the server sends as fast as it can, including messages that
    /// idle consumers could process. Intended for consumers that settle immediately. Unread
    /// messages are limited by [`buffer_bytes_max`](Self::buffer_bytes_max).
    pub const fn unlimited(mut self) -> Self {
        self.prefetch = None;
        self
    }

    /// Limits the unread bytes of an unlimited subscription (256 MiB by default). Exceeding the
    /// limit ends the subscription with [`BufferFull`](crate::SubscriptionError::BufferFull).
    pub const fn buffer_bytes_max(mut self, bytes: usize) -> Self {
        self.buffer_bytes_max = bytes;
        self
    }

    /// Declares a throttle for the lifetime of the subscription. It applies to all consumers of the
    /// queue. To change it, subscribe again.
    pub fn throttle(mut self, throttle: Throttle) -> Self {
        self.throttles.push(throttle);
        self
    }

    /// Opens the subscription.
    ///
    /// # Errors
    /// Fails if there is no connection or the server rejects the request (`QueueNotFound`,
    /// `Forbidden`, `InvalidThrottle`, `ThrottleConflict`), or if the client cannot reach the
    /// queue's leader (`NotLeader`, `NodeNotReady`).
    pub async fn open(self) -> Result<Subscription, RequestError> {
        check_all(&self.throttles)?;
        let handle = self.consumer.handle;
        let (feed, reader) = feed::channel(
            &handle,
            Arc::clone(&self.queue),
            self.prefetch,
            self.messages_max,
        );
        let buffered_bytes = Arc::new(AtomicUsize::new(0));
        let new = Subscriber {
            feed,
            throttles: self.throttles,
            leases: Arc::clone(&handle.shared.leases),
            held: HeldLeases::default(),
            interruptions: Interruptions::default(),
            buffered_bytes: Arc::clone(&buffered_bytes),
            buffer_bytes_max: self.prefetch.is_none().then_some(self.buffer_bytes_max),
            is_draining: false,
        };
        let (reply, answer) = oneshot::channel();
        let retry = Retry::new(handle.shared.overload);
        handle.submit(Job::Subscribe(Box::new(SubscribeJob { new, reply, retry })))?;
        let answer = answer.await;
        if let Err(mut error) = answer.unwrap_or_else(|_dropped| Err(RequestError::closed(false))) {
            error.explain_missing(&self.queue);
            return Err(error);
        }
        Ok(Subscription::new(reader, buffered_bytes))
    }
}
