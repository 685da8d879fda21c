//! The phase of a connection.

use tanda_model::Millis;

use super::Protocol;
use super::closing::Closing;

#[derive(Debug)]
pub(super) enum State<P: Protocol> {
    /// Waiting for the protocol header.
    Preamble,
    Handshake(P::Handshake),
    Open(P::Open),
    Closing(Closing),
    Gone,
}

impl<P: Protocol> State<P> {
    pub(super) const fn open(&self) -> Option<&P::Open> {
        match self {
            Self::Open(open) => Some(open),
            Self::Preamble | Self::Handshake(_) | Self::Closing(_) | Self::Gone => None,
        }
    }

    pub(super) const fn is_open(&self) -> bool {
        self.open().is_some()
    }

    /// Whether only the output remains to be written.
    pub(super) fn is_done(&self, now: Millis) -> bool {
        match self {
            Self::Preamble | Self::Handshake(_) | Self::Open(_) => false,
            Self::Closing(closing) => closing.is_done(now),
            Self::Gone => true,
        }
    }

    /// Ends a close handshake no later than `deadline`.
    pub(super) fn close_by(&mut self, deadline: Millis) {
        if let Self::Closing(closing) = self {
            closing.give_up_at = closing.give_up_at.min(deadline);
        }
    }
}
