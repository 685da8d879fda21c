//! What a protocol provides to the [`Lifecycle`](super::Lifecycle).

use std::fmt::Debug;
use std::ops::DerefMut;
use std::sync::Arc;

use bytes::BytesMut;
use tanda_model::{Event, Millis};

use super::Link;
use crate::Buffers;
use crate::login::{Identity, LoginError};
use crate::outflow::Outflow;
use crate::pending::Awaited;
use crate::status::{Status, Summary};

/// A protocol's types and connection-level frames. The value is its own per-connection state.
pub(crate) trait Protocol: Debug + Sized {
    type Config: Debug;
    /// The context of a request that the engine has not answered.
    type Waiting: Awaited + Debug;
    type Outbound: DerefMut<Target = Outflow<()>> + Default + Debug;
    type Frame<'a>: Copy;
    /// An error that is reported to the peer.
    type Fault: Debug;
    type Handshake: HandshakeState<Self>;
    type Open: OpenState<Self>;
    /// What [`Stall::Engine`] waits for.
    type Blocker: Copy + Debug + Eq;

    /// Marks the request that has to complete before the peer's close is confirmed.
    const CLOSING: Self::Waiting;
    /// The close reason when the server shuts down.
    const SHUTDOWN_REASON: &'static str;
    /// Whether the peer confirms a close that reports a fault.
    const CONFIRMS_FAULTS: bool;
    /// Whether the end of the input also ends the wait for the peer's close confirmation.
    const STOPS_WAITING_AT_EOF: bool;

    /// Consumes the bytes that identify the protocol. [`Turn::Continue`] if they are incomplete.
    fn take_preamble(link: &mut Link<Self>, input: &mut BytesMut) -> Turn<Self>;

    /// The first frame of `input` and its length in bytes, if it is complete.
    fn split(input: &[u8], frame_max: u32)
    -> Result<Option<(Self::Frame<'_>, usize)>, Self::Fault>;

    /// See [`crate::Session::announced_bytes`].
    fn announced_bytes(input: &[u8], frame_max: u32) -> Option<usize>;

    /// Handles a frame of a closing connection. Returns whether it confirms the close.
    fn on_closing_frame(link: &mut Link<Self>, frame: Self::Frame<'_>) -> bool;

    /// The fault for a missing permission.
    fn access_refused(text: String) -> Self::Fault;

    /// The fault for a quota that the connection would exceed.
    fn not_allowed(text: String) -> Self::Fault;

    /// The fault for an exhausted resource.
    fn resource_error(text: &str) -> Self::Fault;

    fn write_heartbeat(link: &mut Link<Self>);

    /// Sends `connection.close`.
    fn write_fault(link: &mut Link<Self>, fault: &Self::Fault);

    /// Starts a close that the peer did not cause.
    fn write_forced_close(link: &mut Link<Self>, reason: &str);

    /// Confirms the peer's close.
    fn write_close_ok(link: &mut Link<Self>);
}

/// A connection between its preamble and the opening of its virtual host.
pub(crate) trait HandshakeState<P: Protocol>: Debug {
    /// Whether frames can be processed in this step.
    fn takes_frames(&self) -> bool;

    /// Whether the peer is told of a framing error.
    fn reports_errors(&self) -> bool {
        true
    }

    fn on_frame(&mut self, link: &mut Link<P>, frame: P::Frame<'_>) -> Turn<P>;

    /// Handles the authentication result.
    fn on_login(
        &mut self,
        link: &mut Link<P>,
        answer: Result<Arc<dyn Identity>, LoginError>,
    ) -> Turn<P>;

    fn on_event(&mut self, link: &mut Link<P>, event: Event) -> Turn<P>;
}

/// An open connection. A returned fault ends it.
pub(crate) trait OpenState<P: Protocol>: Debug + Default {
    /// Reads frames until something has to wait, or ends the connection.
    ///
    /// Advances `at` past the frames that were consumed.
    fn read_frames(&mut self, link: &mut Link<P>, input: &[u8], at: &mut usize) -> Stop<P>;

    /// Sends the messages and settlements of the frames read so far to the engine.
    fn send_batch(&mut self, link: &mut Link<P>);

    fn on_engine_event(&mut self, link: &mut Link<P>, event: Event) -> Result<(), P::Fault>;

    /// Runs the requests that were read earlier and no longer have to wait.
    fn resume(&mut self, _link: &mut Link<P>) -> Result<(), P::Fault> {
        Ok(())
    }

    /// The peer has disconnected, so requests no longer wait to keep their replies in order.
    fn on_end(&mut self, _link: &mut Link<P>) {}

    /// Handles the result of a login that was requested after the handshake.
    fn on_new_secret(
        &mut self,
        _link: &mut Link<P>,
        _answer: Result<Arc<dyn Identity>, LoginError>,
    ) -> Result<(), P::Fault> {
        Ok(())
    }

    /// Permissions have changed; what was found out by the old ones is asked again.
    fn forget_permissions(&mut self);

    /// Called when the connection opens and whenever [`Link::is_paused`] may have changed.
    fn on_alarm(&mut self, link: &mut Link<P>);

    fn is_blocked_by(&self, link: &Link<P>, blocker: P::Blocker) -> bool;

    /// Whether [`Stop::Draining`] has to wait for requests that [`Link::pending`] does not hold.
    fn has_unanswered(&self) -> bool {
        false
    }

    /// The channel counts of [`crate::Session::summary`].
    fn summary(&self) -> Summary {
        Summary::default()
    }

    /// Adds the channels and their limit, if the protocol has any.
    fn describe_channels(&self, _link: &Link<P>, _status: &mut Status) {}

    /// Memory held for the peer, excluding output.
    fn held_bytes(&self) -> usize;

    /// The sizes of the messages and transactions that span several frames.
    fn incomplete(&self) -> Buffers {
        Buffers::default()
    }

    /// Panics if the counters are inconsistent. For tests and the simulator.
    fn assert_invariants(&self);
}

/// The outcome of a handshake step.
#[derive(Debug)]
pub(crate) enum Turn<P: Protocol> {
    Continue,
    /// The preamble is valid, and the handshake begins.
    Started(P::Handshake),
    /// The peer expects heartbeats at this interval in milliseconds for the rest of the handshake.
    Tuned(u64),
    /// The connection is open, with this heartbeat interval in milliseconds.
    Opened(u64),
    ClosedByPeer,
    /// Close the socket without sending anything.
    Silent,
    Failed(P::Fault),
}

/// Why [`OpenState::read_frames`] returned.
#[derive(Debug)]
pub(crate) enum Stop<P: Protocol> {
    Stalled(Stall<P::Blocker>),
    /// The peer has closed the connection and expects no further responses.
    Closed,
    /// The peer has closed the connection and expects the responses to its earlier requests.
    Draining,
    /// The connection fails; the rest of the input may hold the peer's confirmation.
    Failed(P::Fault),
    /// The connection fails, and the rest of the input is discarded.
    Aborted(P::Fault),
}

/// What the frame at the front of the input waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stall<B> {
    /// The frame is incomplete.
    None,
    /// The engine's response to an earlier request.
    Engine(B),
    /// The end of an alarm, or of the limit that blocks the connection.
    Alarm,
    /// This time, because of the publish rate.
    Rate(Millis),
    /// Request or output capacity.
    Capacity,
}
