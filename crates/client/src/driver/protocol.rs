//! The traits between the shared connection task and each protocol.

use std::fmt;
use std::io;
use std::sync::Arc;

use bytes::BytesMut;

use super::nodes::Redirect;
use super::{Backlog, PendingRequest};
use crate::token::{TokenError, TokenLogin};

/// Encoding pauses while this much output is unsent.
const OUTPUT_BYTES_HIGH: usize = 1024 * 1024;

/// A protocol's handling of jobs and events, with its state that survives a reconnect.
pub(crate) trait Protocol: Sized + Send + 'static {
    type Connection: ConnectionCore;
    /// Work that waits in the backlog until a connection can take it.
    type Job: Send;
    /// A command that takes effect at once, with or without a connection.
    type Control: Send;
    /// The protocol's state in the handle.
    type ClientState: fmt::Debug;
    type Error: LossError;

    /// Starts to restore the subscriptions on a new connection.
    fn on_connected(&mut self, connection: &mut Self::Connection, backlog: &mut Backlog<Self::Job>);

    /// Whether the client can report the new connection to the application.
    fn is_restored(&self) -> bool {
        true
    }

    /// Called before a new job enters the backlog.
    fn on_queued(&mut self, _job: &mut Self::Job) {}

    fn on_control(
        &mut self,
        control: Self::Control,
        connection: Option<&mut Self::Connection>,
        backlog: &mut Backlog<Self::Job>,
    );

    /// Waits briefly for commands that should share the next write. Returns whether any are due.
    fn linger(&mut self) -> bool {
        false
    }

    /// Encodes jobs until the output is congested. The connection is open.
    fn flush(
        &mut self,
        now_ms: u64,
        connection: &mut Self::Connection,
        backlog: &mut Backlog<Self::Job>,
    );

    /// Drains the connection's events, and returns the node that they redirect to.
    fn on_events(
        &mut self,
        now_ms: u64,
        connection: &mut Self::Connection,
        backlog: &mut Backlog<Self::Job>,
    ) -> Option<Redirect>;

    /// Starts to leave the connection, or learns why the other node cannot be reached.
    fn on_redirected(&mut self, _connection: &mut Self::Connection, _result: Result<(), String>) {}

    /// When `flush` must run for work outside the backlog.
    fn next_deadline_ms(&self) -> Option<u64> {
        None
    }

    /// Whether the task should close although its command channel is open.
    fn is_unused(&self) -> bool {
        false
    }

    fn on_closing(&mut self) {}

    /// Ends the subscriptions and the connection, unless that would lose a response.
    fn close_when_idle(&mut self, connection: &mut Self::Connection);

    /// Requeues the unanswered jobs that are safe to repeat, and fails the others. Returns the
    /// reason to report to callers.
    fn on_lost(
        &mut self,
        connection: Self::Connection,
        loss: Loss,
        backlog: &mut Backlog<Self::Job>,
    ) -> Loss;

    /// Fails a job for lack of a connection.
    fn fail(&mut self, job: Self::Job, loss: &Loss);

    /// Fails the requests that wait outside the backlog.
    fn fail_waiting(&mut self, _loss: &Loss) {}

    /// Called when no connection will follow, before the jobs fail and the subscriptions end.
    fn on_stopping(&mut self, _loss: &Loss) {}

    fn end_subscriptions(&mut self, loss: &Loss);
}

/// A sans-I/O connection.
pub(crate) trait ConnectionCore: Sized + Send + 'static {
    type Config: Clone + Send + Sync + 'static;
    type OpenError: OpenError;
    /// A fatal protocol error.
    type Fault: fmt::Display;

    /// Creates a connection with its handshake queued for sending.
    fn begin(config: &Self::Config, now_ms: u64) -> Result<Self, Self::OpenError>;

    /// Returns the settings for a login with `token`.
    fn with_token(config: &Self::Config, token: &str) -> Self::Config;

    fn token_login(&mut self) -> &mut TokenLogin;

    /// Queues a request that replaces the token, and returns its ID.
    fn renew_token(&mut self, token: &str) -> Result<u64, Self::OpenError>;

    /// Whether the peer has accepted the handshake.
    fn is_accepted(&mut self) -> Result<bool, Self::OpenError>;

    /// Asks whether the node can serve, if the handshake has left that open.
    fn ask_readiness(&mut self) {}

    /// `None` while that question has no answer.
    fn is_ready(&self) -> Option<bool> {
        Some(true)
    }

    /// Pings the server if nothing else would show that it has received the latest output.
    fn probe(&mut self) {}

    /// The unanswered requests that the request timeout applies to.
    fn pending_requests(&self) -> Vec<PendingRequest>;

    /// Whether requests can be sent.
    fn is_open(&self) -> bool;

    /// Whether the server has announced that it closes the connection after its last replies.
    fn is_peer_closing(&self) -> bool {
        false
    }

    /// Whether the connection has closed, and has nothing left to send or receive.
    fn is_finished(&self) -> bool;

    /// The bytes to send.
    fn output(&self) -> &[u8];

    /// Whether the output is too full for more requests.
    fn is_congested(&self) -> bool {
        self.output().len() >= OUTPUT_BYTES_HIGH
    }

    /// Consumes `bytes` bytes of the output.
    fn on_sent(&mut self, bytes: usize, now_ms: u64);

    /// The bytes to reserve so that the first frame of `input` can be read at once.
    fn missing_bytes(&self, input: &[u8]) -> usize;

    /// Consumes all complete frames in `input`.
    fn receive(&mut self, now_ms: u64, input: &mut BytesMut) -> Result<(), Self::Fault>;

    fn next_deadline_ms(&self) -> Option<u64> {
        None
    }

    fn on_timer(&mut self, _now_ms: u64) -> Result<(), Self::Fault> {
        Ok(())
    }
}

/// Why a connection could not be opened.
pub(crate) trait OpenError:
    fmt::Display + From<io::Error> + From<TokenError> + Send + 'static
{
    fn timed_out(timeout_ms: u64) -> Self;

    /// The peer speaks another protocol.
    fn foreign(reason: String) -> Self;

    /// Whether the same settings may succeed later.
    fn is_retryable(&self) -> bool;

    /// Whether a broker answered the handshake with an error.
    fn is_refusal(&self) -> bool;

    /// Whether other credentials may succeed.
    fn is_login_refused(&self) -> bool;
}

/// A request error that can report the loss of the connection.
pub(crate) trait LossError: Sized {
    fn lost(outcome_unknown: bool, reason: &Arc<str>) -> Self;

    /// The client's task has ended: the client was closed or its runtime shut down.
    fn closed(outcome_unknown: bool) -> Self {
        Loss::closed().error(outcome_unknown)
    }
}

/// The reason a connection was lost or could not be opened.
#[derive(Debug, Clone)]
pub(crate) struct Loss {
    pub(crate) reason: Arc<str>,
}

impl Loss {
    pub(super) fn new(reason: impl fmt::Display) -> Self {
        let reason = reason.to_string().into();
        Self { reason }
    }

    pub(super) fn closed() -> Self {
        Self::new("the client is closed")
    }

    /// Adds the server's last error, which usually explains why it closed the connection.
    pub(crate) fn after(self, server_error: Option<impl fmt::Display>) -> Self {
        match server_error {
            Some(error) => Self::new(format_args!("{error}; {}", self.reason)),
            None => self,
        }
    }

    pub(crate) fn error<E: LossError>(&self, outcome_unknown: bool) -> E {
        E::lost(outcome_unknown, &self.reason)
    }
}
