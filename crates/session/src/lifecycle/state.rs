//! The states of a connection, and what a protocol provides in each.

use std::convert::Infallible;
use std::fmt::Debug;

use bytes::BytesMut;
use tanda_model::{Event, Millis};

use super::{Link, PeerTimer, Protocol, Stall};
use crate::login::LoginResult;
use crate::session::FORCED_CLOSE_MS;
use crate::status::Summary;

#[derive(Debug)]
pub(super) enum State<P: Protocol> {
    Handshake(P::Handshake),
    Open(P::Open),
    Closing(P::Closing),
    Gone,
}

impl<P: Protocol> State<P> {
    /// Forwards the complete messages and settlements to the engine.
    pub(super) fn send_rest(&mut self, link: &mut Link<P>) {
        if let Self::Open(open) = self {
            open.send_rest(link);
        }
    }

    pub(super) const fn open(&self) -> Option<&P::Open> {
        match self {
            Self::Open(open) => Some(open),
            Self::Handshake(_) | Self::Closing(_) | Self::Gone => None,
        }
    }

    pub(super) const fn is_open(&self) -> bool {
        self.open().is_some()
    }

    /// Whether only the output remains to be written.
    #[inline]
    pub(super) fn is_done(&self, link: &Link<P>) -> bool {
        match self {
            Self::Handshake(_) | Self::Open(_) => false,
            Self::Closing(it) => link.close_by <= link.now || it.is_done(link),
            Self::Gone => true,
        }
    }

    /// Returns a reason if the connection must close. `open_by` is the handshake's deadline.
    pub(super) fn on_timer(
        &mut self,
        link: &mut Link<P>,
        open_by: Millis,
    ) -> Option<CloseReason<P>> {
        match self {
            Self::Handshake(_) if open_by <= link.now => Some(CloseReason::HandshakeTimeout),
            Self::Handshake(_) | Self::Open(_) => P::Timer::on_timer(link),
            Self::Closing(closing) => {
                closing.on_timer(link);
                None
            }
            Self::Gone => None,
        }
    }

    pub(super) fn on_login(&mut self, link: &mut Link<P>, answer: LoginResult) -> Transition<P> {
        match self {
            Self::Handshake(handshake) => handshake.on_login(link, answer),
            Self::Open(open) => match open.on_new_secret(link, answer) {
                Ok(()) => Transition::Stay,
                Err(fault) => Transition::fail(fault),
            },
            Self::Closing(_) | Self::Gone => Transition::Stay,
        }
    }
}

/// The effect of an input on the connection.
#[derive(Debug)]
pub(crate) enum Transition<P: Protocol> {
    Stay,
    /// The handshake is complete.
    Open,
    Stall(Stall<P::Blocker>),
    /// The peer has sent its close, and expects the responses to its earlier requests first.
    Drain,
    Close(CloseReason<P>),
}

impl<P: Protocol> Transition<P> {
    pub(crate) const END: Self = Self::Close(CloseReason::Ended);

    pub(crate) const fn fail(fault: P::Fault) -> Self {
        Self::Close(CloseReason::Failed(fault))
    }
}

/// Why a connection begins to close.
#[derive(Debug)]
pub(crate) enum CloseReason<P: Protocol> {
    /// The protocol has already written all that the peer is told.
    Ended,
    /// The peer has sent its close.
    ByPeer,
    EndOfInput,
    /// The rest of the input may hold the peer's confirmation.
    Failed(P::Fault),
    /// The rest of the input is discarded.
    Aborted(P::Fault),
    HandshakeTimeout,
    /// The output is discarded, because the peer would not read it.
    Unresponsive,
    Overload,
    Shutdown,
    /// See [`crate::Session::on_dismissed`].
    Dismissed(String),
    /// See [`crate::Session::on_node_unavailable`].
    NodeUnavailable,
    /// See [`crate::Session::on_forced_close`].
    Forced(String),
}

/// A connection that is not open yet.
pub(crate) trait HandshakeState<P: Protocol>: Debug {
    /// Whether [`crate::Session::pause_reading`] applies before the connection is open.
    const IS_PAUSABLE: bool = false;

    /// Consumes the preamble or one frame. `None` if it is incomplete or must wait.
    fn read_frame(&mut self, link: &mut Link<P>, input: &mut BytesMut) -> Option<Transition<P>>;

    fn wants_input(&self, link: &Link<P>) -> bool {
        P::has_capacity(link)
    }

    /// Whether the input starts with a protocol header instead of a frame.
    fn awaits_preamble(&self) -> bool {
        false
    }

    fn on_login(&mut self, _link: &mut Link<P>, _answer: LoginResult) -> Transition<P> {
        Transition::Stay
    }

    fn on_event(&mut self, _link: &mut Link<P>, _event: Event) -> Transition<P> {
        Transition::Stay
    }
}

/// For a protocol whose connections are open from the start.
impl<P: Protocol> HandshakeState<P> for Infallible {
    fn read_frame(&mut self, _link: &mut Link<P>, _input: &mut BytesMut) -> Option<Transition<P>> {
        match *self {}
    }
}

/// An open connection. A returned fault ends it.
pub(crate) trait OpenState<P: Protocol>: Debug {
    fn new(link: &Link<P>) -> Self;

    /// Consumes frames until one has to wait, or ends the connection.
    fn read_frames(&mut self, link: &mut Link<P>, input: &mut BytesMut) -> Transition<P>;

    /// Sends the messages and settlements of the frames read so far to the engine.
    fn send_rest(&mut self, _link: &mut Link<P>) {}

    fn on_engine_event(&mut self, link: &mut Link<P>, event: Event) -> Result<(), P::Fault>;

    /// Runs the requests that were read earlier and no longer have to wait.
    fn resume(&mut self, _link: &mut Link<P>) -> Result<(), P::Fault> {
        Ok(())
    }

    /// The peer has disconnected, so requests no longer wait to keep their replies in order.
    fn on_end(&mut self, _link: &mut Link<P>) {}

    /// Handles the result of a login that was requested after the handshake.
    fn on_new_secret(&mut self, _link: &mut Link<P>, _answer: LoginResult) -> Result<(), P::Fault> {
        Ok(())
    }

    /// Forgets the cached checks, and ends the subscriptions that are no longer permitted.
    fn on_permissions_changed(&mut self, _link: &mut Link<P>) {}

    /// Called when the connection opens and whenever [`Link::is_paused`] may have changed.
    fn on_alarm(&mut self, _link: &mut Link<P>) {}

    fn is_blocked_by(&self, _link: &Link<P>, _blocker: P::Blocker) -> bool {
        false
    }

    /// Whether [`Transition::Drain`] still has to wait.
    fn has_unanswered(&self, _link: &Link<P>) -> bool {
        false
    }

    /// The channel counts of [`crate::Session::summary`].
    fn summary(&self) -> Summary {
        Summary::default()
    }
}

/// A connection that accepts no more requests. It ends at [`Link::close_by`] at the latest.
///
/// The defaults suit a protocol without a close handshake, which only sends outstanding replies.
pub(crate) trait ClosingState<P: Protocol>: Debug {
    /// Tells the peer the reason, as far as the protocol can. `open` is `None` in the handshake.
    fn begin(link: &mut Link<P>, open: Option<&P::Open>, reason: CloseReason<P>) -> Self;

    /// Whether neither the engine nor the peer still has to answer.
    fn is_done(&self, link: &Link<P>) -> bool;

    fn on_event(&mut self, link: &mut Link<P>, event: Event);

    fn on_bytes(&mut self, _link: &mut Link<P>, input: &mut BytesMut) {
        input.clear();
    }

    fn on_timer(&mut self, _link: &mut Link<P>) {}

    fn on_end(&mut self) {}

    fn on_forced_close(&mut self, link: &mut Link<P>) {
        link.close_by = link.close_by.min(link.now.after_ms(FORCED_CLOSE_MS));
    }

    /// Writes what must follow all replies. Runs each time the output is taken after the wait.
    fn write_last_frame(&mut self, _link: &mut Link<P>) {}
}
