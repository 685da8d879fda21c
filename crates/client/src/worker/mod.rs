//! The worker: a subscription that runs a handler for each delivery.

mod failure;
mod group;
mod hooks;
mod processor;
mod shutdown;
mod signals;
mod test_job;

use std::fmt::Display;
use std::future::{Future, pending, poll_fn};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use tokio::runtime::Handle;
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::consumer::Subscribe;
use crate::delivery::Delivery;
use crate::error::{RequestError, SubscriptionError};
use crate::fila::shell::linger::Linger;
use crate::subscription::Subscription;
use crate::throttle::Throttle;
#[cfg(feature = "management")]
pub(crate) use failure::describe;
pub use failure::{CancelCause, HandlerError, PermanentError};
pub use group::WorkerGroup;
use hooks::NoRouter;
pub(crate) use hooks::{Hooks, Router};
use processor::Processor;
#[cfg(feature = "management")]
pub(crate) use processor::Retry;
pub use shutdown::Shutdown;
pub(crate) use signals::Signals;
pub use test_job::{JobOutcome, TestJob};

const RENEW_INTERVAL: Duration = Duration::from_secs(5);
pub(crate) const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a shutdown that has timed out waits for the broker to requeue the messages.
pub(crate) const REQUEUE_TIMEOUT: Duration = Duration::from_secs(5);

/// Runs a handler for each message of a queue, each on a task of its own.
///
/// | the handler | the worker |
/// |---|---|
/// | returns `Ok` | acknowledges the message |
/// | returns `Err`, or panics | nacks it with the text of the error and of its sources |
/// | returns a [`PermanentError`] | dead-letters it without a retry |
/// | exceeds the [time limit](Self::timeout) | cancels the handler, and nacks the message |
/// | has settled the message, as with [`Delivery::postpone`] | leaves it alone |
/// | is still running | [renews](Self::renew_interval) the lease |
///
/// If the broker refuses a renewal, or none succeeds before the lease ends, the message was
/// cancelled or another consumer may have it. The worker then cancels the handler: it sets
/// [`Delivery::cancel_cause`] and drops the handler's future. No handler starts after its lease
/// has ended.
///
/// The worker retries a settlement, also a handler's own, for as long as the lease may be held. If
/// that fails, the broker redelivers the message, so handlers must tolerate duplicates. The worker
/// [logs](crate::ClientBuilder::log) these failures, and those of handlers.
///
/// Renewals and the time limit run on the handler's task, so move blocking work to
/// `tokio::task::spawn_blocking`. That work continues after a cancellation, outside the concurrency
/// limit, unless it checks the cause. A handler that settles its message should return that call's
/// error, or the worker acknowledges it.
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
    timeout: Option<Duration>,
    renew_interval: Duration,
    shutdown_timeout: Duration,
    pub(crate) linger: Linger,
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
    /// The named option of the worker is zero.
    #[error("the worker's {0} is zero: set a positive duration, or keep the default")]
    ZeroDuration(&'static str),
    /// A [`WorkerGroup`] could not install its signal handlers.
    #[error("cannot handle SIGTERM and SIGINT: {0}")]
    Signals(String),
}

impl Worker {
    pub(crate) const fn new(subscribe: Subscribe) -> Self {
        Self {
            subscribe,
            concurrency: 1,
            prefetch: 0,
            timeout: None,
            renew_interval: RENEW_INTERVAL,
            shutdown_timeout: SHUTDOWN_TIMEOUT,
            linger: Linger::DEFAULT,
        }
    }

    /// Sets the maximum number of running handlers; 1 by default, 0 counts as 1.
    pub fn concurrency(mut self, handlers: u16) -> Self {
        self.concurrency = handlers.max(1);
        self
    }

    /// Sets the maximum number of leased messages, which is at least the concurrency (the default).
    /// A higher value keeps short handlers busy, but withholds messages from other consumers, and
    /// makes a new tenant wait behind them.
    pub const fn prefetch(mut self, messages: u32) -> Self {
        self.prefetch = messages;
        self
    }

    /// Declares a throttle, as [`Subscribe::throttle`] does.
    pub fn throttle(mut self, throttle: Throttle) -> Self {
        self.subscribe = self.subscribe.throttle(throttle);
        self
    }

    /// Limits each handler's time, counted from its start; no limit by default. Exceeding the limit
    /// uses an attempt.
    pub const fn timeout(mut self, limit: Duration) -> Self {
        self.timeout = Some(limit);
        self
    }

    /// Sets the time between the renewals of a lease; 5 s by default, and at most a third of the
    /// lease.
    pub const fn renew_interval(mut self, interval: Duration) -> Self {
        self.renew_interval = interval;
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
    /// Fails if an option is invalid, or the subscription cannot be opened or ends with an error.
    /// In the last case the worker first shuts down.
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
        let (stop, grace) = (Shutdown::new(), self.shutdown_timeout);
        let mut run = pin!(self.run_with(stop.clone(), handler));
        tokio::select! {
            biased;
            () = shutdown => stop.stop(grace),
            result = &mut run => return result,
        }
        run.await
    }

    /// Like [`run_until`](Self::run_until), but [`Shutdown::stop`] begins the shutdown and sets its
    /// grace period. If the subscription ends, the worker calls that method itself.
    ///
    /// # Errors
    /// Same as [`run_until`](Self::run_until).
    pub async fn run_with<H, F, E>(self, shutdown: Shutdown, handler: H) -> Result<(), WorkerError>
    where
        H: Fn(Arc<Delivery>) -> F + Send + Sync + 'static,
        F: Future<Output = Result<(), E>> + Send + 'static,
        E: Display + 'static,
    {
        self.run_with_hooks(shutdown, handler, Hooks::default())
            .await
    }

    pub(crate) async fn run_with_hooks<H, F, E>(
        self,
        shutdown: Shutdown,
        handler: H,
        hooks: Hooks<'_>,
    ) -> Result<(), WorkerError>
    where
        H: Fn(Arc<Delivery>) -> F + Send + Sync + 'static,
        F: Future<Output = Result<(), E>> + Send + 'static,
        E: Display + 'static,
    {
        if self.timeout == Some(Duration::ZERO) {
            return Err(WorkerError::ZeroDuration("timeout"));
        }
        if self.renew_interval.is_zero() {
            return Err(WorkerError::ZeroDuration("renew_interval"));
        }
        let mut begun = pin!(shutdown.begun());
        let prefetch = self.prefetch.max(self.concurrency.into());
        let mut subscription = tokio::select! {
            opened = self.subscribe.prefetch(prefetch).open() => opened?,
            () = &mut begun => return Ok(()),
        };
        let mut processor =
            Processor::new(handler, self.concurrency, self.timeout, self.renew_interval);
        processor.retry = hooks.retry;
        processor.own_timeout = hooks.timeout;
        // The other handlers need a thread during the wait, and a larger prefetch must be refilled
        // before it is empty.
        if Handle::current().metrics().num_workers() > 1 && prefetch == u32::from(self.concurrency)
        {
            processor.linger = Some(self.linger);
        }
        let processor = Arc::new(processor);
        let mut tasks = JoinSet::new();
        let mut spawn = |delivery| {
            // Awaiting the finished tasks would wake this one for every job.
            while tasks.try_join_next().is_some() {}
            tasks.spawn(Arc::clone(&processor).process(delivery));
        };
        let router = hooks.router.unwrap_or(&NoRouter);
        // `None` if the shutdown has ended the subscription.
        let ended = tokio::select! {
            biased;
            () = &mut begun => None,
            ended = receive(&mut subscription, router, &mut spawn) => Some(ended),
        };

        if let Some(Err(error)) = &ended {
            let detail = format!("queue {:?}: {error}", subscription.queue());
            subscription.log().write("the worker has stopped", detail);
        }
        if ended.is_some() {
            shutdown.stop(self.shutdown_timeout);
        }
        subscription.drain();
        processor.slots.close();
        router.close();
        router.take_passed().into_iter().for_each(spawn);
        let drain = async {
            while let Some(Ok(delivery)) = subscription.next().await {
                tasks.spawn(Arc::clone(&processor).process(delivery));
            }
            while tasks.join_next().await.is_some() {}
        };
        let mut drain = pin!(drain);
        let is_late = tokio::select! {
            biased;
            () = &mut drain => false,
            () = shutdown.grace_ended() => true,
        };
        if is_late {
            processor.is_cancelled.send_replace(true);
            // If the broker does not answer, the leases expire.
            timeout(REQUEUE_TIMEOUT, drain).await.unwrap_or_default();
        }
        ended.unwrap_or(Ok(()))
    }
}

/// Calls `spawn` with each delivery that this worker must run, until the subscription ends.
async fn receive(
    subscription: &mut Subscription,
    router: &dyn Router,
    mut spawn: impl FnMut(Delivery),
) -> Result<(), WorkerError> {
    loop {
        tokio::select! {
            biased;
            Some(delivery) = poll_fn(|cx| router.poll_passed(cx)) => spawn(delivery),
            next = subscription.next() => match next.transpose()? {
                Some(delivery) => router.route(delivery).into_iter().for_each(&mut spawn),
                None => return Ok(()),
            },
        }
    }
}
