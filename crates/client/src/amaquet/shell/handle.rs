//! State shared by the public handles: the command channel, in-flight limits and request ids.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use tanda_wire::amaquet::Opcode;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot, watch};

use super::subscriptions::NewSubscription;
use crate::amaquet::core::{Hello, Login};
use crate::amaquet::error::RequestError;
use crate::amaquet::reply::Reply;
use crate::amaquet::watch::ConnectionState;
use crate::driver::budget::Budget;

pub(crate) type CallResult = Result<Reply, RequestError>;

/// A command from a handle to the task.
#[derive(Debug)]
pub(crate) enum Command {
    Call(Call),
    Cancel(u64),
    Subscribe(Box<NewSubscription>),
    Unsubscribe(u64),
    /// Closes the client after earlier commands. The sender is dropped when it is closed.
    Close(oneshot::Sender<()>),
}

/// A pending request.
#[derive(Debug)]
pub(crate) struct Call {
    /// Stays the same across reconnects.
    pub(crate) request_id: u64,
    pub(crate) opcode: Opcode,
    pub(crate) payload: Vec<u8>,
    pub(crate) reply: oneshot::Sender<CallResult>,
    /// Safe to retry.
    pub(crate) is_repeatable: bool,
    pub(crate) was_sent: bool,
    /// Released on completion.
    pub(crate) _permits: Permits,
}

/// The permits a request holds until it completes.
#[derive(Debug)]
pub(crate) struct Permits {
    _window: OwnedSemaphorePermit,
    _budget: OwnedSemaphorePermit,
}

/// State that the task publishes to all handles.
#[derive(Debug, Default)]
pub(crate) struct Shared {
    greeting: Mutex<Option<(Hello, Option<Login>)>>,
    link: watch::Sender<ConnectionState>,
}

impl Shared {
    /// Records a completed handshake.
    pub(crate) fn greet(&self, hello: Hello, login: Option<Login>) {
        // A panic cannot leave the value inconsistent.
        *self.greeting.lock().unwrap_or_else(PoisonError::into_inner) = Some((hello, login));
        self.link.send_replace(ConnectionState::Up);
    }

    pub(crate) fn part(&self, link: ConnectionState) {
        self.link.send_replace(link);
    }

    pub(crate) fn greeting(&self) -> Option<(Hello, Option<Login>)> {
        let greeting = self.greeting.lock();
        greeting.unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub(crate) fn link(&self) -> watch::Receiver<ConnectionState> {
        self.link.subscribe()
    }
}

/// Allocates request ids.
#[derive(Debug, Clone)]
pub(crate) struct RequestIds(Arc<AtomicU64>);

impl RequestIds {
    pub(crate) fn new() -> Self {
        Self(Arc::new(AtomicU64::new(
            crate::amaquet::core::FIRST_REQUEST_ID,
        )))
    }

    pub(crate) fn next(&self) -> u64 {
        self.0.fetch_add(1, Ordering::Relaxed)
    }
}

/// A handle to the task. The task ends when the last handle is dropped.
#[derive(Debug, Clone)]
pub(crate) struct Handle {
    commands: mpsc::UnboundedSender<Command>,
    budget: Budget,
    /// One permit per command in flight.
    window: Arc<Semaphore>,
    ids: RequestIds,
    shared: Arc<Shared>,
}

impl Handle {
    pub(crate) fn new(
        commands: mpsc::UnboundedSender<Command>,
        ids: RequestIds,
        shared: Arc<Shared>,
        commands_max: usize,
    ) -> Self {
        let permits = commands_max.clamp(1, Semaphore::MAX_PERMITS);
        Self {
            commands,
            budget: Budget::default(),
            window: Arc::new(Semaphore::new(permits)),
            ids,
            shared,
        }
    }

    pub(crate) fn shared(&self) -> &Shared {
        &self.shared
    }

    pub(crate) fn next_id(&self) -> u64 {
        self.ids.next()
    }

    /// Waits for capacity for a request of this size.
    pub(crate) async fn permits(&self, bytes: usize) -> Result<Permits, RequestError> {
        let closed = || RequestError::closed(false);
        let window = Arc::clone(&self.window).acquire_owned().await;
        Ok(Permits {
            _window: window.map_err(|_closed| closed())?,
            _budget: self.budget.permit(bytes).await.ok_or_else(closed)?,
        })
    }

    /// Sends a command to the task. If the task has ended, the caller sees its reply sender
    /// dropped.
    pub(crate) fn send(&self, command: Command) {
        drop(self.commands.send(command));
    }

    /// Sends a request to the task; fails if the client is closed.
    pub(crate) fn send_call(&self, call: Call) -> Result<(), RequestError> {
        let sent = self.commands.send(Command::Call(call));
        sent.map_err(|_closed| RequestError::closed(false))
    }
}
