//! The [`Session`] implementation of [`AmaquetSession`].

use std::sync::Arc;

use bytes::BytesMut;
use tanda_model::{
    ApiKeyTable, ClusterView, Event, Millis, OwnState, Request, VhostId, WallOffset,
};
use tanda_wire::amaquet::envelope::Failure;
use tanda_wire::amaquet::frame::HEADER_BYTES;
use tanda_wire::amaquet::{ErrorCode, Split};

use super::active::Active;
use super::outbound::Asked;
use super::subs::Subs;
use super::{AmaquetSession, State, Vhost, long_work, published};
use crate::audit::AuditEvent;
use crate::quota::Ledger;
use crate::session::FORCED_CLOSE_MS;
use crate::status::{Status, Summary};
use crate::{Buffers, Session, Work};

impl Session for AmaquetSession {
    fn on_bytes(&mut self, now: Millis, input: &mut BytesMut) {
        self.set_now(now);
        self.take_frames(input);
        self.update_frame_timer();
    }

    fn next_request(&mut self) -> Option<Request> {
        self.link.requests.pop(self.link.now)
    }

    /// See [`crate::Session::on_refused`]. Requests that the peer can retry fail with OVERLOADED;
    /// `next_request` offers the others again after [`AmaquetSession::next_deadline`].
    fn on_refused(&mut self, request: Request) {
        let token = request.reply_to().map(|reply| reply.token);
        // A published command may have had effects before this request.
        let token = token.filter(|_| !self.link.is_published());
        match token.and_then(|token| self.link.active.remove(token)) {
            Some(entry) => {
                let failure = self.link.overloaded("the broker has no room for more now");
                let asked = Asked::command(entry.request_id);
                self.link.outbound.failure(asked, &failure);
            }
            None => self.link.requests.keep(self.link.now, request),
        }
        self.update_frame_timer();
    }

    fn on_event(&mut self, now: Millis, event: Event) {
        self.set_now(now);
        match self.state {
            State::Open | State::Closing(_) => self.link.on_event(event),
            State::Gone if self.link.was_connected => self.link.on_event_after_close(event),
            State::Gone => {}
        }
        self.link.report_drained();
        self.update_frame_timer();
    }

    fn output(&mut self) -> &mut BytesMut {
        if self.last_frame.is_some()
            && self.is_closing()
            && let Some(failure) = self.last_frame.take()
        {
            self.link.outbound.failure(Asked::command(0), &failure);
        }
        self.link.outbound.writing()
    }

    fn on_written(&mut self, bytes: usize) {
        self.link.outbound.on_written(bytes);
        self.link.count_written();
        self.link.take_deferred();
        self.link.report_drained();
        self.link.outbound.on_idle();
        self.update_frame_timer();
    }

    fn is_long(&self, work: Work<'_>) -> bool {
        long_work::is_long(self, work)
    }

    fn on_timer(&mut self, now: Millis) {
        self.set_now(now);
        self.cut_off_when_late();
        self.link.report_written_when_due();
        self.update_frame_timer();
    }

    fn next_deadline(&self) -> Option<Millis> {
        let state = match self.state {
            State::Open => {
                let frame = self.frame_deadline();
                let key = self.link.authority.deadline(self.link.wall_offset);
                crate::earlier(frame, key)
            }
            State::Closing(closing) => Some(closing.give_up_at).filter(|_| !self.is_closing()),
            State::Gone => None,
        };
        let link = crate::earlier(self.link.requests.deadline(), self.link.subs.deadline());
        crate::earlier(state, link)
    }

    fn wants_read(&self) -> bool {
        self.wants_input() && !(self.lacks_memory && matches!(self.state, State::Open))
    }

    fn wants_input(&self) -> bool {
        match self.state {
            State::Open => self.link.has_capacity(),
            State::Closing(_) => true,
            State::Gone => false,
        }
    }

    fn is_closing(&self) -> bool {
        match self.state {
            State::Open => false,
            State::Closing(closing) => {
                let is_answered = self.link.active.is_empty() && !self.link.subs.are_starting();
                is_answered || closing.give_up_at <= self.link.now
            }
            State::Gone => true,
        }
    }

    fn held_bytes(&self) -> usize {
        self.link.outbound.held_bytes() + self.link.deferred_bytes + self.link.active.held_bytes()
    }

    /// A request is one frame, and `amaquet.limits.payload_reservation` bounds those in flight.
    fn buffers(&self) -> Buffers {
        Buffers {
            delivery_bytes: self.link.outbound.delivery_bytes(),
            ..Buffers::default()
        }
    }

    fn has_unsent_deliveries(&self) -> bool {
        self.link.outbound.has_deliveries()
    }

    fn pause_reading(&mut self, now: Millis, is_paused: bool) {
        self.set_now(now);
        self.lacks_memory = is_paused;
        self.update_frame_timer();
    }

    fn assert_invariants(&self) {
        self.link.active.assert_invariants();
        self.link.subs.assert_invariants();
        self.link.outbound.assert_invariants();
    }

    /// Starts a graceful close: stops reading requests, finishes those in flight and cancels
    /// blocking ones.
    fn begin_shutdown(&mut self, now: Millis) {
        self.set_now(now);
        self.finish();
    }

    /// Handles end of input. The peer is usually gone, so blocking commands are cancelled: anything
    /// they took would be lost.
    fn on_end(&mut self, now: Millis) {
        self.set_now(now);
        if !matches!(self.state, State::Open) {
            return;
        }
        if self.partial.is_some() {
            return self.cut_off();
        }
        self.finish();
    }

    fn close(&mut self) {
        self.partial = None;
        self.last_frame = None;
        self.state = State::Gone;
        if self.link.is_connected {
            self.link.return_unwritten();
            published::abort_uploads(&mut self.link);
        }
        self.link.outbound.shut();
        self.link.quota.release();
        self.link.active = Active::default();
        self.link.subs = Subs::default();
        if core::mem::take(&mut self.link.is_connected) {
            self.link.was_connected = self.link.requests.on_gone();
        }
    }

    fn announced_bytes(&self, input: &[u8]) -> Option<usize> {
        match self.split(input).ok()? {
            Split::Frame(frame) => Some(frame.consumed()),
            Split::Incomplete { header, .. } => Some(HEADER_BYTES + header?.payload_bytes as usize),
        }
    }

    fn on_overload(&mut self, now: Millis) {
        self.begin_shutdown(now);
    }

    fn set_wall_offset(&mut self, offset: WallOffset) {
        self.link.wall_offset = offset;
    }

    fn use_quotas(&mut self, ledger: &Arc<Ledger>) {
        self.link.quota.attach(ledger);
    }

    fn on_keys(&mut self, now: Millis, keys: &Arc<ApiKeyTable>) {
        self.set_now(now);
        self.link.authority.keys = Arc::clone(keys);
        self.link.check_key();
    }

    fn on_cluster(&mut self, _now: Millis, view: &Arc<ClusterView>) {
        self.link.authority.is_stale = view.own_state != OwnState::Current;
    }

    fn take_audit(&mut self) -> Vec<AuditEvent> {
        core::mem::take(&mut self.link.authority.audit)
    }

    fn on_alarm(&mut self, _now: Millis, reason: Option<&str>) {
        self.link.alarm = reason.map(str::to_owned);
    }

    fn on_forced_close(&mut self, now: Millis, reason: &str) {
        self.set_now(now);
        if matches!(self.state, State::Open) {
            let text = format!("an operator closed the connection: {reason}");
            self.last_frame = Some(Failure::new(ErrorCode::Cancelled, text));
            self.finish();
            self.close_after(FORCED_CLOSE_MS);
        }
    }

    fn summary(&self) -> Option<Summary> {
        let is_open = self.link.is_connected && matches!(self.state, State::Open);
        is_open.then(Summary::default)
    }

    fn status(&self) -> Status {
        let link = &self.link;
        Status {
            frame_max: link.config.limits.max_payload,
            ..Status::of_caller(link.authority.caller.as_ref(), &link.config.vhost)
        }
    }

    fn vhost(&self) -> Option<(VhostId, &str)> {
        match self.link.vhost {
            Vhost::Known(vhost) => Some((vhost, &self.link.config.vhost)),
            Vhost::Asked | Vhost::Missing | Vhost::Unavailable => None,
        }
    }
}
