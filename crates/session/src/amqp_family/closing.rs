//! The close handshake.

use bytes::{Buf, BytesMut};
use tanda_model::{AdminRequest, Event, Held, QueueEvent};
use tanda_wire::amqp::ReplyCode;

use super::{AmqpFamily, Waiting};
use crate::lease_guard::NODE_UNAVAILABLE;
use crate::lifecycle::{CloseReason, ClosingState, Link};

const OVERLOAD: &str = "connections hold too much memory, and this one holds most";

/// What a closing connection waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CloseHandshake {
    /// The server has sent its close, and the peer may confirm it.
    AwaitsPeer,
    /// The peer's close is confirmed once its exclusive queues are deleted.
    AwaitsEngine,
    Done,
}

impl<P: AmqpFamily> ClosingState<P> for CloseHandshake {
    fn begin(link: &mut Link<P>, open: Option<&P::Open>, reason: CloseReason<P>) -> Self {
        match reason {
            CloseReason::ByPeer => Self::by_peer(link),
            CloseReason::Failed(fault) => Self::failed(link, &fault),
            CloseReason::Aborted(fault) => {
                P::write_fault(link, &fault);
                Self::Done
            }
            CloseReason::Ended
            | CloseReason::EndOfInput
            | CloseReason::HandshakeTimeout
            | CloseReason::Unresponsive => Self::Done,
            // Only an open connection is told why the server closes it.
            _ if open.is_none() => Self::Done,
            CloseReason::Overload => {
                Self::failed(link, &P::fault(ReplyCode::ResourceError, OVERLOAD.into()))
            }
            CloseReason::Shutdown => Self::forced(link, P::SHUTDOWN_REASON),
            CloseReason::NodeUnavailable => Self::forced(link, NODE_UNAVAILABLE),
            CloseReason::Dismissed(text) | CloseReason::Forced(text) => Self::forced(link, &text),
        }
    }

    fn is_done(&self, _link: &Link<P>) -> bool {
        *self == Self::Done
    }

    fn on_event(&mut self, link: &mut Link<P>, event: Event) {
        match event {
            Event::Admin { token, .. }
            | Event::StorageFailed { token }
            | Event::Unavailable { token, .. } => {
                if let Some(Waiting::Closing) = link.pending.remove(token) {
                    self.confirm_when_due(link);
                }
            }
            Event::Queue(token, QueueEvent::Delivery(batch)) => {
                // Otherwise a no-ack consumer would empty its queue while nothing is sent.
                if link.is_connected {
                    link.unsubscribe(token, Held::Requeue);
                }
                link.outbound.count_drained(batch.budget_bytes());
            }
            Event::Queue(..) | Event::Kv { .. } | Event::Watch(..) | Event::Blocked(_) => {}
        }
    }

    fn on_bytes(&mut self, link: &mut Link<P>, input: &mut BytesMut) {
        loop {
            let (frame, consumed) = match P::split(input, link.frame_max) {
                Ok(Some(found)) => found,
                Ok(None) => return,
                Err(_) => break,
            };
            if P::on_closing_frame(link, frame) && *self == Self::AwaitsPeer {
                *self = Self::Done;
            }
            input.advance(consumed);
        }
        // The input after a framing error cannot be decoded.
        *self = Self::Done;
        input.clear();
    }

    fn on_timer(&mut self, link: &mut Link<P>) {
        self.confirm_when_due(link);
    }

    fn on_end(&mut self) {
        if *self == Self::AwaitsPeer {
            *self = Self::Done;
        }
    }
}

impl CloseHandshake {
    fn by_peer<P: AmqpFamily>(link: &mut Link<P>) -> Self {
        if core::mem::take(&mut link.access.has_exclusive_queues) {
            link.ask(Waiting::Closing, AdminRequest::RemoveOwnQueues);
        }
        let mut closing = Self::AwaitsEngine;
        closing.confirm_when_due(link);
        closing
    }

    fn failed<P: AmqpFamily>(link: &mut Link<P>, fault: &P::Fault) -> Self {
        P::write_fault(link, fault);
        if P::CONFIRMS_FAULTS {
            Self::AwaitsPeer
        } else {
            Self::Done
        }
    }

    fn forced<P: AmqpFamily>(link: &mut Link<P>, reason: &str) -> Self {
        P::write_forced_close(link, reason);
        Self::AwaitsPeer
    }

    fn confirm_when_due<P: AmqpFamily>(&mut self, link: &mut Link<P>) {
        let is_due = || !link.pending.delays_close() || link.close_by <= link.now;
        if *self == Self::AwaitsEngine && is_due() {
            *self = Self::Done;
            P::write_close_ok(link);
        }
    }
}
