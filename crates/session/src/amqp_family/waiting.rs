//! Engine requests that await a reply.

use super::AmqpFamily;
use crate::batch::Published;
use crate::pending::Awaited;

/// The request that a reply belongs to.
#[derive(Debug)]
pub(crate) enum Waiting<P: AmqpFamily> {
    Publish(Published<P::SegmentKind>),
    /// Settlements, which the peer gets no reply to.
    Settle,
    /// A request from the peer.
    Call(P::Origin, P::Call),
    /// The virtual host lookup.
    Vhost,
    /// Cleanup that must finish before `close` is answered.
    Closing,
}

impl<P: AmqpFamily> Awaited for Waiting<P> {
    fn published_bytes(&self) -> usize {
        match self {
            Self::Publish(published) => published.data.len(),
            Self::Settle | Self::Call(..) | Self::Vhost | Self::Closing => 0,
        }
    }

    fn is_large_read(&self) -> bool {
        matches!(self, Self::Call(_, call) if P::is_get(call))
    }

    /// Without confirms, only a later reply tells the peer that a publish caused no error.
    fn delays_requests(&self) -> bool {
        let Self::Publish(it) = self else {
            return false;
        };
        P::AWAITS_UNCONFIRMED && it.segments.iter().any(|run| run.first_tag.is_none())
    }

    fn delays_close(&self) -> bool {
        matches!(self, Self::Closing)
    }
}
