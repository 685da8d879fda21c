//! The tokio side of all three clients: one task that owns the connection, and the handles that
//! send it commands. Each client's `shell` supplies a [`Protocol`].
//!
//! ```text
//!   Handle ─ commands ─► Driver ─► Backlog ─► Protocol ─► connection ─► socket
//!   Response, Reader ◄─────────────────────── Protocol ◄─ connection ◄─ socket
//! ```

mod backlog;
mod clock;
mod config;
pub(crate) mod connector;
mod deadlines;
pub(crate) mod dial;
mod drain;
pub(crate) mod feed;
pub(crate) mod handle;
pub(crate) mod listed_hosts;
pub(crate) mod nodes;
#[cfg(test)]
pub(crate) mod pipe;
mod protocol;
mod renewer;
mod round;
mod stream;
mod subscriptions;
mod task;

use tokio::sync::oneshot;

pub(crate) use backlog::Backlog;
pub(crate) use config::TaskConfig;
pub(crate) use deadlines::PendingRequest;
pub(crate) use handle::{Handle, Permit, Response, TaskCommand};
pub(crate) use protocol::{ConnectionCore, Loss, LossError, OpenError, Protocol};
pub(crate) use subscriptions::{SubscriptionId, Subscriptions};
pub(crate) use task::{start, start_in_background};

/// The I/O-free state of the task: its current connection, its queued jobs and its shutdown.
struct Driver<P: Protocol> {
    connection: Option<P::Connection>,
    backlog: Backlog<P::Job>,
    protocol: P,
    /// While set, new jobs fail immediately.
    refusing: Option<Loss>,
    /// The client was closed, or all its handles were dropped.
    is_closing: bool,
    /// Dropped on exit to wake callers of `close`.
    closers: Vec<oneshot::Sender<()>>,
}

impl<P: Protocol> Driver<P> {
    fn new(protocol: P) -> Self {
        Self {
            connection: None,
            backlog: Backlog::default(),
            protocol,
            refusing: None,
            is_closing: false,
            closers: Vec::new(),
        }
    }

    /// Adopts a connection that has completed its handshake.
    fn attach(&mut self, mut connection: P::Connection) {
        self.refusing = self.is_closing.then(Loss::closed);
        self.protocol
            .on_connected(&mut connection, &mut self.backlog);
        self.connection = Some(connection);
    }

    /// Whether the connection has ended in order, so that its socket can be closed.
    fn has_left(&self) -> bool {
        self.connection.as_ref().is_none_or(|it| it.is_finished())
    }

    fn is_finished(&self) -> bool {
        self.is_closing && self.has_left()
    }

    fn is_peer_closing(&self) -> bool {
        (self.connection.as_ref()).is_some_and(|it| it.is_peer_closing())
    }

    fn is_congested(&self) -> bool {
        self.connection.as_ref().is_some_and(|it| it.is_congested())
    }

    fn next_deadline_ms(&self) -> Option<u64> {
        let connection = self.connection.as_ref();
        let keepalive = connection.and_then(|it| it.next_deadline_ms());
        let retries = [self.backlog.next_due_ms(), self.protocol.next_deadline_ms()];
        retries.into_iter().flatten().chain(keepalive).min()
    }

    fn on_command(&mut self, command: TaskCommand<P>) {
        match command {
            TaskCommand::Job(mut job) => match &self.refusing {
                Some(loss) => self.protocol.fail(job, loss),
                None => {
                    self.protocol.on_queued(&mut job);
                    self.backlog.push(job);
                }
            },
            TaskCommand::Control(control) => {
                let (connection, backlog) = (self.connection.as_mut(), &mut self.backlog);
                self.protocol.on_control(control, connection, backlog);
            }
            TaskCommand::Close(closer) => {
                self.closers.push(closer);
                self.close();
            }
        }
    }

    /// Starts closing; earlier jobs still complete.
    fn close(&mut self) {
        self.is_closing = true;
        self.refusing = Some(Loss::closed());
        self.protocol.on_closing();
    }

    fn flush(&mut self, now_ms: u64) {
        self.backlog.wake_delayed(now_ms);
        if let Some(connection) = self.connection.as_mut().filter(|it| it.is_open()) {
            self.protocol.flush(now_ms, connection, &mut self.backlog);
            self.is_closing |= self.protocol.is_unused();
            if self.is_closing && self.backlog.is_empty() {
                self.protocol.close_when_idle(connection);
            }
        }
    }

    /// Handles a disconnect, and returns the reason to report to callers.
    fn on_lost(&mut self, loss: Loss) -> Loss {
        match self.connection.take() {
            Some(connection) => self.protocol.on_lost(connection, loss, &mut self.backlog),
            None => loss,
        }
    }

    /// Fails the queued jobs, and new ones until the next connection.
    fn refuse(&mut self, loss: &Loss) {
        self.refusing.get_or_insert_with(|| loss.clone());
        self.protocol.fail_waiting(loss);
        for job in self.backlog.take_all() {
            self.protocol.fail(job, loss);
        }
    }

    /// Fails everything, because no connection will follow.
    fn give_up(&mut self, loss: &Loss) {
        self.protocol.on_stopping(loss);
        self.refuse(loss);
        self.protocol.end_subscriptions(loss);
    }
}
