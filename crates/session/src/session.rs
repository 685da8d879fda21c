//! The interface between a protocol session and the task that drives its connection.
//!
//! The driver owns the socket, the buffers and the clock. It must:
//! - call [`Session::on_bytes`] when bytes arrive, and after an event if `input` is not empty;
//!   frames over the limits stay in `input` until replies free capacity;
//! - after every call, drain [`Session::next_request`], answer [`Session::take_login`], write
//!   [`Session::output`], and report it with [`Session::on_written`];
//! - read the socket only while [`Session::wants_read`];
//! - call [`Session::on_timer`] at [`Session::next_deadline`];
//! - once [`Session::is_closing`] and the output is written, shut down the write side, briefly
//!   drain the input (unread bytes would cause a reset that discards the last reply), close the
//!   socket and call [`Session::close`].

use std::sync::Arc;

use bytes::BytesMut;
use tanda_model::{ApiKeyTable, ClusterView, Event, Millis, Request, VhostId, WallOffset};

use crate::Actor;
use crate::audit::AuditEvent;
use crate::login::{Identity, Login, LoginError};
use crate::quota::Ledger;
use crate::status::{Status, Summary};

/// How long a forced close waits for the peer's confirmation, or for requests in flight.
pub(crate) const FORCED_CLOSE_MS: u64 = 1_000;

/// What a session's memory is used for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Buffers {
    /// The received part of incomplete messages and transactions.
    pub partial_bytes: usize,
    /// The announced rest of those messages.
    pub missing_bytes: usize,
    /// Published messages that the engine has not answered.
    pub unanswered_bytes: usize,
    /// Unwritten deliveries, with their shared bodies.
    pub delivery_bytes: usize,
}

/// A call that the driver is about to make.
#[derive(Clone, Copy, Debug)]
pub enum Work<'a> {
    /// [`Session::on_bytes`] with this input.
    Bytes(&'a [u8]),
    /// [`Session::on_event`] with this event.
    Event(&'a Event),
    /// [`Session::on_written`] with this count.
    Written(usize),
}

/// The state of one connection. It uses no I/O, clock or threads; the module describes how to drive
/// it.
pub trait Session {
    /// Consumes complete frames from `input` while the limits allow, and leaves the rest. The
    /// driver may only append to `input` between calls.
    fn on_bytes(&mut self, now: Millis, input: &mut BytesMut);

    /// The next request for the engine. Drain it after every other call. The first is `Connect` and
    /// the last is `Disconnect` (after [`Session::close`]); a connection that never opened sends
    /// neither.
    #[must_use]
    fn next_request(&mut self) -> Option<Request>;

    /// Handles a request that the engine's full inbox rejected. Report rejections in the order the
    /// requests were taken. The session fails the request if the peer can retry it, and otherwise
    /// offers it again after [`Session::next_deadline`].
    fn on_refused(&mut self, request: Request);

    /// Handles an engine event and encodes its frames.
    fn on_event(&mut self, now: Millis, event: Event);

    /// Bytes to send. The driver removes what it writes from the front, calls
    /// [`Session::on_written`], and checks again for more.
    fn output(&mut self) -> &mut BytesMut;

    /// Reports that `bytes` of the output were written.
    fn on_written(&mut self, bytes: usize);

    /// Whether the call may take longer than the size of its argument suggests, so that it should
    /// not share a thread with other connections.
    #[must_use]
    fn is_long(&self, work: Work<'_>) -> bool;

    /// Runs the work that is due at `now`.
    fn on_timer(&mut self, now: Millis);

    /// When to call [`Session::on_timer`]. May change after any call.
    #[must_use]
    fn next_deadline(&self) -> Option<Millis>;

    /// Whether to read the socket. A closing session reads and discards.
    #[must_use]
    fn wants_read(&self) -> bool;

    /// Whether buffered input may be offered to [`Session::on_bytes`] again without new bytes.
    /// Differs from [`Session::wants_read`] only while a blocked session reads ahead to detect a
    /// close.
    #[must_use]
    fn wants_input(&self) -> bool;

    /// The length of the first frame in `input`, if it is known and within the limit.
    #[must_use]
    fn announced_bytes(&self, input: &[u8]) -> Option<usize>;

    /// Whether the driver should flush the output and close the socket.
    #[must_use]
    fn is_closing(&self) -> bool;

    /// Whether the protocol leaves it to the peer to close the socket, after the last output.
    #[must_use]
    fn peer_closes_socket(&self) -> bool;

    /// Memory held for partial messages and unwritten output.
    #[must_use]
    fn held_bytes(&self) -> usize;

    /// The sizes that the driver needs to decide whether to read and whether to close.
    #[must_use]
    fn buffers(&self) -> Buffers;

    /// Tells the session that the driver stops or resumes reading for lack of memory. Meanwhile
    /// [`Session::wants_read`] is false for an open connection, and the peer's silence is no fault.
    fn pause_reading(&mut self, now: Millis, is_paused: bool);

    /// Starts a graceful close: notifies the peer, stops reading requests and finishes those in
    /// flight. [`Session::is_closing`] reports completion.
    fn begin_shutdown(&mut self, now: Millis);

    /// Closes gracefully to free the connection's memory.
    fn on_overload(&mut self, now: Millis);

    /// Handles end of input. The peer may still read.
    fn on_end(&mut self, now: Millis);

    /// Handles a closed socket. Requests already received still reach the engine.
    fn close(&mut self);

    /// Makes the connection count against the quotas. Call it before the first input.
    fn use_quotas(&mut self, ledger: &Arc<Ledger>);

    /// Reports how far the wall clock is ahead of `now`. The driver converts the times in events.
    fn set_wall_offset(&mut self, offset: WallOffset);

    /// Updates the API key table. Revocations take effect before this returns, so call it before
    /// passing later bytes and events. Protocols without API keys ignore it.
    fn on_keys(&mut self, now: Millis, keys: &Arc<ApiKeyTable>);

    /// Updates the node's view of its cluster. Call it before the first input, and when the leader
    /// or the node's own state changes. A single node never calls it.
    fn on_cluster(&mut self, now: Millis, view: &Arc<ClusterView>);

    /// Whether the output has messages from a queue or an exchange.
    #[must_use]
    fn has_unsent_deliveries(&self) -> bool;

    /// Ends the subscriptions, and requeues the deliveries whose first byte is unwritten. Returns
    /// false if the protocol can only do that by closing the connection.
    #[must_use]
    fn withdraw_deliveries(&mut self) -> bool;

    /// Takes the pending audit events, oldest first. Call it after every other method, because only
    /// a few denials are kept.
    fn take_audit(&mut self) -> Vec<AuditEvent>;

    /// The principal of the session's subscriptions; `None` if they cannot have throttles.
    fn subscriber(&mut self) -> Option<Actor>;

    /// Takes a login to verify off this task. Report the result with [`Session::on_login`]. At most
    /// one is pending.
    #[must_use]
    fn take_login(&mut self) -> Option<Login>;

    /// Reports the result of [`Session::take_login`].
    fn on_login(&mut self, now: Millis, answer: Result<Arc<dyn Identity>, LoginError>);

    /// Replaces the identity after a permission change. Not called before [`Session::on_login`].
    fn on_identity(&mut self, now: Millis, identity: Arc<dyn Identity>);

    /// Closes gracefully, sending the reason, because the user was deleted or must log in again.
    fn on_dismissed(&mut self, now: Millis, reason: &str);

    /// Closes with a retryable error, because the node has lacked its lease for too long. Waits at
    /// most a second for the peer.
    fn on_node_unavailable(&mut self, now: Millis);

    /// Sets whether a handshake fails with a retryable error, because the node is unavailable.
    fn refuse_handshakes(&mut self, is_refusing: bool);

    /// Whether the connection may be an operator's, who can inspect a node that has no lease.
    #[must_use]
    fn is_administrative(&self) -> bool;

    /// Closes at an operator's request. Sends the reason, and waits at most a second for the peer,
    /// which may be stuck while it holds messages.
    fn on_forced_close(&mut self, now: Millis, reason: &str);

    /// `None` unless the connection is open. Takes constant time.
    #[must_use]
    fn summary(&self) -> Option<Summary>;

    /// Describes an open connection. Allocates, so do not call it for every message.
    #[must_use]
    fn status(&self) -> Status;

    /// The connection's virtual host and its name, once open.
    fn vhost(&self) -> Option<(VhostId, &str)>;

    /// Raises a resource alarm that blocks publishers, or clears it with `None`. The reason is sent
    /// to the peer, so use plain words such as "memory" or "disk".
    fn on_alarm(&mut self, now: Millis, reason: Option<&str>);

    /// Whether the next frame of the peer waits for an alarm to clear.
    fn is_blocked(&self) -> bool;

    /// Writes a frame that a live peer ignores. A closed socket answers it with a reset, which is
    /// the only sign of a disconnect while unread data holds up the peer's FIN.
    fn probe(&mut self);

    /// Panics if the state is inconsistent. For tests and the simulator.
    fn assert_invariants(&self);
}
