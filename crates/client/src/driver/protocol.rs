//! The traits between the shared connection task and each protocol.

use std::fmt;
use std::io;

use bytes::BytesMut;

use super::nodes::Redirect;
use crate::shell::job::Loss;

/// A sans-I/O connection.
pub(crate) trait Endpoint: Sized + Send + 'static {
    type Config: Send + Sync + 'static;
    type OpenError: OpenError;
    /// A fatal protocol error.
    type Fault: fmt::Display;

    /// Creates a connection with its handshake queued for sending.
    fn begin(config: &Self::Config, now_ms: u64) -> Result<Self, Self::OpenError>;

    /// Whether the peer has accepted the handshake.
    fn is_accepted(&mut self) -> Result<bool, Self::OpenError>;

    /// The bytes to send.
    fn output(&self) -> &[u8];

    /// Consumes `bytes` bytes of the output.
    fn on_sent(&mut self, bytes: usize, now_ms: u64);

    /// The bytes to reserve so that the first frame of `input` can be read at once.
    fn missing_bytes(&self, input: &[u8]) -> usize;

    /// Consumes all complete frames in `input`.
    fn receive(&mut self, now_ms: u64, input: &mut BytesMut) -> Result<(), Self::Fault>;

    fn on_timer(&mut self, now_ms: u64) -> Result<(), Self::Fault>;
}

/// Why a connection could not be opened.
pub(crate) trait OpenError: fmt::Display + From<io::Error> + Send {
    fn timed_out(timeout_ms: u64) -> Self;

    /// The peer speaks another protocol.
    fn foreign(reason: String) -> Self;

    /// Whether the same settings may succeed later.
    fn is_retryable(&self) -> bool;
}

/// The protocol-specific handling of commands and events.
pub(crate) trait Drive: Send + 'static {
    type Endpoint: Endpoint;
    /// The commands that handles send.
    type Command: Send + 'static;

    /// Adopts a connection that has completed its handshake.
    fn attach(&mut self, connection: Self::Endpoint);

    fn connection(&mut self) -> Option<&mut Self::Endpoint>;

    /// Whether the client was closed or all its handles were dropped.
    fn is_closing(&self) -> bool;

    /// Whether the shutdown is complete and the socket can be closed.
    fn is_finished(&self) -> bool;

    /// The next timer deadline.
    fn next_deadline_ms(&self) -> Option<u64>;

    /// Whether the output is too full to accept more commands.
    fn is_congested(&self) -> bool;

    fn on_command(&mut self, command: Self::Command);

    /// Starts closing; earlier requests still complete.
    fn close(&mut self);

    /// Encodes queued requests until the output is congested.
    fn flush(&mut self, now_ms: u64);

    /// Drains the connection's events.
    fn on_events(&mut self, now_ms: u64);

    /// Takes the node that the server has named since the last call. Only Fila has redirects.
    fn take_redirect(&mut self) -> Option<Redirect> {
        None
    }

    /// Starts to leave the present connection, or learns why the other node cannot be reached.
    fn on_redirected(&mut self, _result: Result<(), String>) {}

    /// Whether the connection that is being left has answered all its requests.
    fn has_left(&self) -> bool {
        false
    }

    /// Handles a disconnect and returns the reason to report to callers.
    fn on_lost(&mut self, loss: &Loss) -> Loss;

    /// Fails queued requests, and new ones until the next connection, after the request wait
    /// expires.
    fn refuse(&mut self, loss: &Loss);

    /// Fails everything once reconnection is abandoned.
    fn give_up(&mut self, loss: &Loss);
}
