//! The worker: a subscription that runs a handler for each delivery.

mod processor;

use std::fmt::Display;
use std::future::{Future, pending};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Semaphore, watch};
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::consumer::Subscribe;
use crate::delivery::Delivery;
use crate::error::{RequestError, SubscriptionError};
use crate::throttle::Throttle;
use processor::Processor;

const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a shutdown that has timed out waits for the broker to requeue the messages.
const REQUEUE_TIMEOUT: Duration = Duration::from_secs(5);

/// Runs a handler for each message of a queue, each on a task of its own.
///
/// | the handler | the worker |
/// |---|---|
/// | returns `Ok` | acknowledges the message |
/// | returns `Err`, or panics | nacks it with the error's text |
/// | has settled the message, as with [`Delivery::retry_after`] | leaves it alone |
/// | is still running | renews the lease after each third of its length |
///
/// If the broker refuses a renewal, or none succeeds before the lease ends, another consumer may
/// have the message. The worker then cancels the handler by dropping its future. If a settlement
/// fails, the broker redelivers the message, so handlers must tolerate duplicates. The worker
/// [logs](crate::ClientBuilder::log) these failures, and those of handlers.
///
/// Renewals run on the handler's task, so move blocking work to `tokio::task::spawn_blocking`. A
/// handler that settles its message should return that call's error, or the worker acknowledges it.
///
/// ```no_run
/// # async fn example(stop: impl Future<Output = ()>) -> Result<(), Box<dyn std::error::Error>> {
/// let client = tanda_client::Client::connect("127.0.0.1:5555").await?;
/// let worker = client.consumer().worker("emails").concurrency(8);
/// worker
///     .run_until(stop, |job| async move {
///         println!("sending to {}", str::from_utf8(job.payload())?);
///         Ok::<_, std::str::Utf8Error>(())
///     })
///     .await?;
/// # Ok(())
/// # }
/// ```
#[derive(Debug, Clone)]
#[must_use = "call run() or run_until() to start the worker"]
pub struct Worker {
    subscribe: Subscribe,
    concurrency: u16,
    prefetch: u32,
    shutdown_timeout: Duration,
}

/// Why a worker stopped without a request to.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum WorkerError {
    /// The subscription could not be opened.
    #[error("cannot subscribe: {0}")]
    Subscribe(#[from] RequestError),
    /// The subscription ended, for example because its queue was deleted.
    #[error(transparent)]
    Subscription(#[from] SubscriptionError),
}

impl Worker {
    pub(crate) const fn new(subscribe: Subscribe) -> Self {
        Self {
            subscribe,
            concurrency: 1,
            prefetch: 0,
            shutdown_timeout: SHUTDOWN_TIMEOUT,
        }
    }

    /// Sets the maximum number of running handlers; 1 by default, 0 counts as 1.
    pub fn concurrency(mut self, handlers: u16) -> Self {
        self.concurrency = handlers.max(1);
        self
    }

    /// Sets the maximum number of leased messages, which is at least the concurrency (the default).
    /// A higher value keeps short handlers busy, but withholds messages from other consumers.
    pub const fn prefetch(mut self, messages: u32) -> Self {
        self.prefetch = messages;
        self
    }

    /// Declares a throttle, as [`Subscribe::throttle`] does.
    pub fn throttle(mut self, throttle: Throttle) -> Self {
        self.subscribe = self.subscribe.throttle(throttle);
        self
    }

    /// Sets how long a shutdown waits for running handlers; 30 s by default. The worker then
    /// cancels them, and requeues their messages without using an attempt.
    pub const fn shutdown_timeout(mut self, timeout: Duration) -> Self {
        self.shutdown_timeout = timeout;
        self
    }

    /// Runs until the client is closed.
    ///
    /// # Errors
    /// Same as [`run_until`](Self::run_until).
    pub async fn run<H, F, E>(self, handler: H) -> Result<(), WorkerError>
    where
        H: Fn(Arc<Delivery>) -> F + Send + Sync + 'static,
        F: Future<Output = Result<(), E>> + Send + 'static,
        E: Display + 'static,
    {
        self.run_until(pending(), handler).await
    }

    /// Runs until `shutdown` completes. The worker then cancels its subscription, requeues the
    /// messages whose handlers have not started, and waits for the others to be settled.
    ///
    /// Dropping the returned future cancels all handlers at once, and lets their leases expire.
    ///
    /// # Errors
    /// Fails if the subscription cannot be opened, or ends with an error. In the second case the
    /// worker first shuts down.
    pub async fn run_until<H, F, E>(
        self,
        shutdown: impl Future<Output = ()>,
        handler: H,
    ) -> Result<(), WorkerError>
    where
        H: Fn(Arc<Delivery>) -> F + Send + Sync + 'static,
        F: Future<Output = Result<(), E>> + Send + 'static,
        E: Display + 'static,
    {
        let mut shutdown = pin!(shutdown);
        let prefetch = self.prefetch.max(self.concurrency.into());
        let mut subscription = tokio::select! {
            opened = self.subscribe.prefetch(prefetch).open() => opened?,
            () = &mut shutdown => return Ok(()),
        };
        let processor = Arc::new(Processor {
            handler,
            slots: Semaphore::new(self.concurrency.into()),
            is_cancelled: watch::Sender::new(false),
        });
        let mut tasks = JoinSet::new();
        let result = loop {
            tokio::select! {
                biased;
                () = &mut shutdown => break Ok(()),
                Some(_) = tasks.join_next() => {}
                next = subscription.next() => match next {
                    Some(Ok(delivery)) => {
                        tasks.spawn(Arc::clone(&processor).process(delivery));
                    }
                    Some(Err(error)) => break Err(error.into()),
                    None => break Ok(()),
                },
            }
        };

        if let Err(error) = &result {
            let detail = format!("queue {:?}: {error}", subscription.queue());
            subscription.log().write("the worker has stopped", detail);
        }
        subscription.drain();
        processor.slots.close();
        let drain = async {
            while let Some(Ok(delivery)) = subscription.next().await {
                tasks.spawn(Arc::clone(&processor).process(delivery));
            }
            while tasks.join_next().await.is_some() {}
        };
        let mut drain = pin!(drain);
        if timeout(self.shutdown_timeout, &mut drain).await.is_err() {
            processor.is_cancelled.send_replace(true);
            // If the broker does not answer, the leases expire.
            timeout(REQUEUE_TIMEOUT, drain).await.unwrap_or_default();
        }
        result
    }
}
