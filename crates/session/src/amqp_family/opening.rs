//! The handshake: a preamble, the protocol's negotiation and login, and the virtual host lookup.

use std::fmt::Debug;

use bytes::{Buf, BytesMut};
use tanda_model::{AdminReply, Event, TopologyError, VhostId};
use tanda_wire::amqp::ReplyCode;

use super::{AmqpFamily, Waiting};
use crate::lifecycle::{CloseReason, HandshakeState, Link, Transition};
use crate::login::{LoginError, LoginResult};

/// A protocol's own part of the handshake.
pub(crate) trait Negotiation<P: AmqpFamily>: Debug + Sized {
    /// Consumes the bytes that identify the protocol. `None` if they are incomplete.
    fn take_preamble(
        link: &mut Link<P>,
        input: &mut BytesMut,
    ) -> Result<Option<Self>, CloseReason<P>>;

    /// Whether frames can be processed in this step.
    fn takes_frames(&self) -> bool;

    /// Whether the peer is told of a framing error.
    fn reports_errors(&self) -> bool {
        true
    }

    fn on_frame(&mut self, link: &mut Link<P>, frame: P::Frame<'_>) -> Transition<P>;

    /// Handles the authentication result.
    fn on_login(&mut self, link: &mut Link<P>, answer: LoginResult) -> Transition<P>;

    /// Completes the handshake, and starts the heartbeats.
    fn on_vhost(
        &self,
        link: &mut Link<P>,
        vhost: Result<VhostId, TopologyError>,
    ) -> Result<(), P::Fault>;
}

/// Holds the negotiation, once the preamble has arrived.
#[derive(Debug)]
pub(crate) struct Opening<N>(pub(crate) Option<N>);

impl<P: AmqpFamily, N: Negotiation<P>> HandshakeState<P> for Opening<N> {
    fn read_frame(&mut self, link: &mut Link<P>, input: &mut BytesMut) -> Option<Transition<P>> {
        if self.0.is_none() {
            match N::take_preamble(link, input) {
                Ok(negotiation) => self.0 = negotiation,
                Err(reason) => return Some(Transition::Close(reason)),
            }
        }
        let negotiation = self.0.as_mut().filter(|it| it.takes_frames())?;
        let (transition, consumed) = match P::split(input, link.frame_max).transpose()? {
            Ok((frame, consumed)) => (negotiation.on_frame(link, frame), consumed),
            Err(_) if !negotiation.reports_errors() => (Transition::END, input.len()),
            Err(fault) => (Transition::Close(CloseReason::Aborted(fault)), input.len()),
        };
        input.advance(consumed);
        Some(transition)
    }

    /// A client pipelines at most one frame here, which can wait in the socket.
    fn wants_input(&self, _link: &Link<P>) -> bool {
        self.0.as_ref().is_none_or(N::takes_frames)
    }

    fn awaits_preamble(&self) -> bool {
        self.0.is_none()
    }

    fn on_login(&mut self, link: &mut Link<P>, answer: LoginResult) -> Transition<P> {
        // The driver accepts a token without asking whether the node is current.
        let answer = if link.refuses_handshakes {
            Err(LoginError::Stale)
        } else {
            answer
        };
        let negotiation = self.0.as_mut();
        negotiation.map_or(Transition::Stay, |it| it.on_login(link, answer))
    }

    fn on_event(&mut self, link: &mut Link<P>, event: Event) -> Transition<P> {
        let Some(negotiation) = &self.0 else {
            return Transition::Stay;
        };
        let fail = |code, text| Transition::fail(P::fault(code, text));
        match event {
            Event::Admin { token, reply } => {
                if let AdminReply::Vhost(vhost) = *reply
                    && let Some(Waiting::Vhost) = link.pending.remove(token)
                {
                    let opened = negotiation.on_vhost(link, vhost);
                    return opened.map_or_else(Transition::fail, |()| Transition::Open);
                }
                Transition::Stay
            }
            Event::Unavailable { outcome, .. } => {
                fail(ReplyCode::ConnectionForced, outcome.to_string())
            }
            Event::StorageFailed { .. } => fail(ReplyCode::InternalError, "the log failed".into()),
            Event::Queue(..) | Event::Kv { .. } | Event::Watch(..) | Event::Blocked(_) => {
                Transition::Stay
            }
        }
    }
}
