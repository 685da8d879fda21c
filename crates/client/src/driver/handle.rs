//! The application's end of the command channel. Each request holds a [`Permit`] until it
//! completes, so a caller faster than the broker waits, and the channel needs no bound of its own.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll};

use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};

use super::{LossError, Protocol, SubscriptionId};

/// Every request takes at least one unit of the budget.
const BYTES_PER_UNIT: usize = 1024;
/// The budget: 64 Ki small requests, or 64 MiB of larger ones.
const UNITS: usize = 64 * 1024;

/// A command from a handle to the task.
pub(crate) enum TaskCommand<P: Protocol> {
    Job(P::Job),
    Control(P::Control),
    /// Closes the client after earlier commands. The sender is dropped when it is closed.
    Close(oneshot::Sender<()>),
}

/// The task closes when this is dropped.
pub(crate) type TaskSender<P> = mpsc::UnboundedSender<TaskCommand<P>>;

/// What all public handles of one client share.
#[derive(Debug)]
pub(crate) struct Handle<P: Protocol> {
    commands: TaskSender<P>,
    budget: Arc<Semaphore>,
    /// Limits the number of FireMQ's unconfirmed publishes, or of Amaquet's commands.
    window: Arc<Semaphore>,
    next_subscription: AtomicU64,
    pub(crate) shared: P::ClientState,
}

impl<P: Protocol> Handle<P> {
    pub(crate) fn new(commands: TaskSender<P>, shared: P::ClientState, window: usize) -> Arc<Self> {
        Arc::new(Self {
            commands,
            budget: Arc::new(Semaphore::new(UNITS)),
            window: Arc::new(Semaphore::new(window.clamp(1, Semaphore::MAX_PERMITS))),
            next_subscription: AtomicU64::new(1),
            shared,
        })
    }

    pub(crate) fn next_subscription(&self) -> SubscriptionId {
        SubscriptionId(self.next_subscription.fetch_add(1, Ordering::Relaxed))
    }

    /// Waits for capacity for a request of this size. One larger than the budget takes all of it.
    pub(crate) async fn permit(&self, bytes: usize) -> Permit {
        let units = bytes.div_ceil(BYTES_PER_UNIT).clamp(1, UNITS);
        let units = u32::try_from(units).unwrap_or(u32::MAX);
        // Acquiring cannot fail, because the semaphores are never closed.
        let budget = Arc::clone(&self.budget).acquire_many_owned(units).await;
        Permit {
            _budget: budget.ok(),
            _window: None,
        }
    }

    /// Like [`permit`](Self::permit), for a request that also counts against the window.
    pub(crate) async fn window_permit(&self, bytes: usize) -> Permit {
        Permit {
            _window: Arc::clone(&self.window).acquire_owned().await.ok(),
            ..self.permit(bytes).await
        }
    }

    /// Queues a job; fails if the task has ended.
    pub(crate) fn submit(&self, job: P::Job) -> Result<(), P::Error> {
        let sent = self.commands.send(TaskCommand::Job(job));
        sent.map_err(|_closed| P::Error::closed(false))
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.commands.is_closed()
    }

    /// Does nothing if the task has ended.
    pub(crate) fn control(&self, control: P::Control) {
        drop(self.commands.send(TaskCommand::Control(control)));
    }

    /// Closes the client, and waits until the task has ended.
    pub(crate) async fn close(&self) {
        let (sender, closed) = oneshot::channel();
        drop(self.commands.send(TaskCommand::Close(sender)));
        drop(closed.await);
    }
}

/// The capacity that a request uses, released on drop.
#[derive(Debug)]
pub(crate) struct Permit {
    _budget: Option<OwnedSemaphorePermit>,
    _window: Option<OwnedSemaphorePermit>,
}

/// A future for the result of a job. The outcome is unknown if the task ends first.
#[derive(Debug)]
pub(crate) struct Response<T, E>(oneshot::Receiver<Result<T, E>>);

impl<T, E> Response<T, E> {
    pub(crate) fn channel() -> (oneshot::Sender<Result<T, E>>, Self) {
        let (sender, receiver) = oneshot::channel();
        (sender, Self(receiver))
    }
}

impl<T, E: LossError> Future for Response<T, E> {
    type Output = Result<T, E>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let result = Pin::new(&mut self.0).poll(cx);
        result.map(|result| result.unwrap_or_else(|_dropped| Err(E::closed(true))))
    }
}
