//! Connects Amaquet to the shared [lifecycle](crate::lifecycle).

use std::convert::Infallible;
use std::ops::ControlFlow;
use std::sync::Arc;

use bytes::BytesMut;
use tanda_model::{
    ApiKey, ClusterView, CredentialError, Event, Millis, OwnState, Request, VhostId,
};
use tanda_wire::amaquet::envelope::Failure;
use tanda_wire::amaquet::frame::HEADER_BYTES;
use tanda_wire::amaquet::{ErrorCode, Split};

use super::active::{CancelReason, PendingCommands};
use super::input::{self, PartialFrame};
use super::link::{Amaquet, Link, VhostLookup};
use super::outbound::CallOrigin;
use super::subs::Subs;
use super::undelivered::Undelivered;
use super::{AmaquetConfig, Dialect, long_work, published};
use crate::Actor;
use crate::lease_guard::NODE_UNAVAILABLE;
use crate::lifecycle::{CloseReason, ClosingState, KeyAccess, OpenState, Protocol, Transition};
use crate::login::{Identity, LoginResult};
use crate::session::FORCED_CLOSE_MS;
use crate::status::Status;
use crate::{Buffers, Work};

impl Protocol for Amaquet {
    type Config = AmaquetConfig;
    type Access = KeyAccess;
    type Pending = PendingCommands;
    type Undelivered = Undelivered;
    type Encoder = Dialect;
    type Fault = Infallible;
    type Timer = Option<PartialFrame>;
    type Handshake = Infallible;
    type Open = Open;
    type Closing = Closing;
    type Blocker = Infallible;

    const STALLS: bool = false;

    #[inline]
    fn has_capacity(link: &Link) -> bool {
        link.protocol.vhost != VhostLookup::Asked
            && link.protocol.token_request.is_none()
            && link.pending.may_read()
            && !link.protocol.subs.are_starting()
            && link.outbound.unwritten() <= link.config.limits.reply_bytes_max
            && !link.requests.is_held_up()
    }

    fn announced_bytes(link: &Link, input: &[u8]) -> Option<usize> {
        match input::split(link, input).ok()? {
            Split::Frame(frame) => Some(frame.consumed()),
            Split::Incomplete { header, .. } => Some(HEADER_BYTES + header?.payload_bytes as usize),
        }
    }

    /// Requests that the peer can retry fail with OVERLOADED.
    fn on_refused(link: &mut Link, request: Request) {
        let token = request.reply_to().map(|reply| reply.token);
        // A published command may have had effects before this request.
        let token = token.filter(|_| !link.is_published());
        match token.and_then(|token| link.pending.remove(token)) {
            Some(entry) => {
                let failure = link.overloaded("the broker has no room for more now");
                let asked = CallOrigin::command(entry.request_id);
                link.outbound.failure(asked, &failure);
            }
            None => link.requests.keep(link.now, request),
        }
    }

    #[inline]
    fn on_written(link: &mut Link) {
        link.count_written();
        link.take_deferred();
        link.outbound.on_idle();
    }

    fn next_deadline(link: &Link) -> Option<Millis> {
        link.protocol.subs.deadline()
    }

    fn on_timer(link: &mut Link) {
        link.report_written_when_due();
    }

    fn on_key_changed(link: &mut Link, key: Result<Arc<ApiKey>, CredentialError>) {
        link.protocol.caller = key.ok().map(Actor::of_key);
        if link.protocol.caller.is_some() {
            return link.enforce_permissions();
        }
        link.stop_all(CancelReason::KeyLost);
        link.end_forbidden_subscriptions();
    }

    fn on_token_expired(link: &mut Link) -> bool {
        Self::on_key_changed(link, Err(CredentialError::Missing));
        link.protocol.is_upgraded
    }

    fn on_user_changed(link: &mut Link, identity: &Arc<dyn Identity>) {
        if let Some(caller) = &mut link.protocol.caller {
            caller.renew(identity);
            link.enforce_permissions();
        }
    }

    fn on_cluster(link: &mut Link, view: &Arc<ClusterView>) {
        link.protocol.is_stale = view.own_state != OwnState::Current;
    }

    fn close(link: &mut Link) {
        link.timer = None;
        if link.is_connected {
            link.return_unwritten();
            published::abort_uploads(link);
        }
        link.pending = PendingCommands::default();
        link.protocol.subs = Subs::default();
    }

    fn on_event_after_close(link: &mut Link, event: Event) {
        link.on_event_after_close(event);
    }

    fn is_long(link: &Link, work: Work<'_>) -> bool {
        long_work::is_long(link, work)
    }

    fn held_bytes(link: &Link, _open: Option<&Open>) -> usize {
        link.protocol.deferred_bytes + link.pending.held_bytes()
    }

    /// A request is one frame, and `amaquet.limits.payload_reservation` bounds those in flight.
    fn buffers(_link: &Link, _open: Option<&Open>) -> Buffers {
        Buffers::default()
    }

    fn status(link: &Link, _open: Option<&Open>) -> Status {
        Status::of_caller(link.protocol.caller.as_ref(), link.vhost_name())
    }

    fn vhost<'a>(link: &'a Link, _open: Option<&Open>) -> Option<(VhostId, &'a str)> {
        match link.protocol.vhost {
            VhostLookup::Known(vhost) => Some((vhost, link.vhost_name())),
            VhostLookup::Asked | VhostLookup::Missing | VhostLookup::Unavailable => None,
        }
    }

    fn assert_invariants(link: &Link, _open: Option<&Open>) {
        link.pending.assert_invariants();
        link.protocol.subs.assert_invariants();
    }
}

/// Commands continue while the connection closes, so their state is in the [`Link`].
#[derive(Debug)]
pub(crate) struct Open;

impl OpenState<Amaquet> for Open {
    fn new(_link: &Link) -> Self {
        Self
    }

    #[inline]
    fn read_frames(&mut self, link: &mut Link, input: &mut BytesMut) -> Transition<Amaquet> {
        match input::take_frames(link, input) {
            ControlFlow::Continue(()) => Transition::Stay,
            ControlFlow::Break(()) => Transition::END,
        }
    }

    #[inline]
    fn on_engine_event(&mut self, link: &mut Link, event: Event) -> Result<(), Infallible> {
        link.on_event(event);
        Ok(())
    }

    fn on_new_secret(&mut self, link: &mut Link, answer: LoginResult) -> Result<(), Infallible> {
        if let Some(asked) = link.protocol.token_request.take()
            && let Err(failure) = link.on_token(asked, answer)
        {
            link.outbound.failure(asked, &failure);
        }
        Ok(())
    }
}

/// Finishes the commands in flight, and cancels blocking ones, whose results could be lost.
#[derive(Debug)]
pub(crate) struct Closing {
    /// Why the broker closes. Clients stop reading at it, so it follows all replies.
    last_frame: Option<Failure>,
}

impl ClosingState<Amaquet> for Closing {
    fn begin(link: &mut Link, _open: Option<&Open>, reason: CloseReason<Amaquet>) -> Self {
        let mut last_frame = None;
        if let CloseReason::Forced(reason) = reason {
            let text = format!("an operator closed the connection: {reason}");
            last_frame = Some(Failure::new(ErrorCode::Cancelled, text));
            link.close_by = link.now.after_ms(FORCED_CLOSE_MS);
        } else if matches!(reason, CloseReason::NodeUnavailable) {
            last_frame = Some(link.overloaded(NODE_UNAVAILABLE));
            link.close_by = link.now.after_ms(FORCED_CLOSE_MS);
        } else if matches!(reason, CloseReason::EndOfInput) {
            input::report_truncated(link);
        }
        link.timer = None;
        link.stop_all(CancelReason::Closing);
        link.end_subscriptions();
        Self { last_frame }
    }

    fn is_done(&self, link: &Link) -> bool {
        link.pending.is_empty() && !link.protocol.subs.are_starting()
    }

    fn on_event(&mut self, link: &mut Link, event: Event) {
        link.on_event(event);
    }

    /// A close that began for another reason keeps its deadline.
    fn on_forced_close(&mut self, _link: &mut Link) {}

    fn write_last_frame(&mut self, link: &mut Link) {
        if let Some(failure) = self.last_frame.take() {
            link.outbound.failure(CallOrigin::command(0), &failure);
        }
    }
}
