//! The command channel shared by the public handles. Each request holds a [`Budget`] permit until
//! it completes, which bounds the channel.

use std::sync::Arc;

use bytes::Bytes;
use tanda_wire::fila::Body;
use tokio::sync::{OwnedSemaphorePermit, mpsc, oneshot};

use super::job::{CallJob, Job};
use super::retry::Retry;
use super::subscriptions::{Slot, SlotId};
use crate::driver::budget::Budget;
use crate::error::RequestError;
use crate::lease::LeaseTable;
use crate::log::Log;
use crate::policy::OverloadRetry;

/// A command from a handle to the task.
#[derive(Debug)]
pub(crate) enum Command {
    Job(Job),
    /// Grants due credit to a subscription.
    Credit(SlotId),
    Cancel(SlotId),
    /// Cancels a subscription, but first passes on the deliveries that are in flight.
    Drain(SlotId),
    /// Gives a task that has not connected yet a subscription of another task.
    Adopt(Box<Slot>),
    /// Closes the client after earlier commands. The sender is dropped when it is closed.
    Close(oneshot::Sender<()>),
}

/// A handle to the task. The task ends when the last handle is dropped.
#[derive(Debug, Clone)]
pub(crate) struct Handle {
    commands: mpsc::UnboundedSender<Command>,
    budget: Budget,
    overload: OverloadRetry,
    pub(crate) leases: Arc<LeaseTable>,
    pub(crate) log: Log,
}

impl Handle {
    pub(crate) fn new(
        commands: mpsc::UnboundedSender<Command>,
        overload: OverloadRetry,
        log: Log,
    ) -> Self {
        Self {
            commands,
            budget: Budget::default(),
            overload,
            leases: Arc::default(),
            log,
        }
    }

    pub(crate) const fn overload(&self) -> OverloadRetry {
        self.overload
    }

    /// Waits for capacity for a request of this size.
    pub(crate) async fn permit(&self, bytes: usize) -> Result<OwnedSemaphorePermit, RequestError> {
        let permit = self.budget.permit(bytes).await;
        // A request to a task that has ended is known not to be sent.
        let permit = permit.filter(|_| !self.commands.is_closed());
        permit.ok_or_else(|| RequestError::closed(false))
    }

    /// Sends a command to the task. If the task has ended, the caller sees its reply sender
    /// dropped.
    pub(crate) fn send(&self, command: Command) {
        drop(self.commands.send(command));
    }

    pub(crate) fn send_job(&self, job: Job) {
        self.send(Command::Job(job));
    }

    /// Sends a request in its own frame and returns the response body. A `Harmless` request is
    /// retried after a disconnect.
    pub(crate) async fn call<'a, B: Body<'a>>(
        &self,
        request: &B,
        repeat: Repeat,
    ) -> Result<Bytes, RequestError> {
        let mut body = Vec::with_capacity(request.size());
        request.write(&mut body)?;
        let permit = self.permit(body.len()).await?;
        let (reply, answer) = oneshot::channel();
        self.send_job(Job::Call(CallJob {
            opcode: B::OPCODE,
            body: Bytes::from(body),
            reply,
            retry: Retry::new(self.overload),
            is_repeatable: repeat == Repeat::Harmless,
            _permit: permit,
        }));
        answer
            .await
            .unwrap_or_else(|_dropped| Err(RequestError::closed(true)))
    }
}

/// Whether a request is safe to retry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Repeat {
    /// Read-only.
    Harmless,
    /// Modifies state.
    Harmful,
}
