//! The [`Session`] implementation of [`FilaSession`].

use std::sync::Arc;

use bytes::BytesMut;
use tanda_model::{ApiKeyTable, ClusterView, Event, Millis, Outcome, Request, WallOffset};
use tanda_wire::fila::ErrorCode;
use tanda_wire::fila::frame::LENGTH_BYTES;

use super::cluster::{Cluster, Refusal};
use super::keepalive::Due;
use super::slots::Slots;
use super::{FilaSession, LONE_LENGTH_MS, State, events};
use crate::audit::AuditEvent;
use crate::quota::Ledger;
use crate::session::FORCED_CLOSE_MS;
use crate::status::{Status, Summary};
use crate::{Buffers, Session};

impl Session for FilaSession {
    /// Consumes complete frames from `input` while the limits allow, and leaves the rest.
    ///
    /// The driver may only append to `input` between calls. Bodies are not copied, except once to
    /// join continuation frames.
    fn on_bytes(&mut self, now: Millis, input: &mut BytesMut) {
        self.set_now(now);
        if input.len() > self.seen_bytes
            && let State::Open(open) = &mut self.state
        {
            open.keepalive.on_received(self.link.now);
        }
        while self.is_receiving() && self.link.has_capacity() {
            let Some((header, part)) = self.take_frame(input) else {
                break;
            };
            self.on_frame(header, part);
        }
        if !self.is_receiving() {
            input.clear();
        }
        self.seen_bytes = input.len();
        self.after_input();
    }

    /// The next request for the engine. Drain it after every other call.
    ///
    /// The first is `Connect` (after the handshake) and the last is `Disconnect` (after
    /// [`FilaSession::close`]). A connection without a handshake sends neither.
    fn next_request(&mut self) -> Option<Request> {
        if self
            .drained_due
            .is_some_and(|at| at <= self.link.now || !self.link.requests.is_empty())
        {
            self.report_drained();
        }
        self.link.requests.pop(self.link.now)
    }

    /// Handles a request that the engine's full inbox rejected.
    ///
    /// Requests that the peer can retry fail with `ChannelFull`; `next_request` offers the others
    /// again after [`FilaSession::next_deadline`].
    fn on_refused(&mut self, request: Request) {
        let token = request.reply_to().map(|reply| reply.token);
        match token.filter(|token| *token != Slots::NO_ANSWER) {
            None => self.link.requests.keep(self.link.now, request),
            Some(token) => {
                if let Some(entry) = self.link.slots.remove(token) {
                    self.link.channel_full(entry.request_id);
                }
            }
        }
        self.after_input();
    }

    /// Handles an engine event and encodes its frames.
    fn on_event(&mut self, now: Millis, event: Event) {
        self.set_now(now);
        if !matches!(self.state, State::Gone) {
            events::on_event(&mut self.link, event);
        }
        self.after_output();
        self.after_input();
    }

    fn output(&mut self) -> &mut BytesMut {
        self.link.outbound.writing()
    }

    fn on_written(&mut self, bytes: usize) {
        self.link.outbound.on_written(bytes);
        self.after_output();
        self.after_input();
    }

    fn on_timer(&mut self, now: Millis) {
        self.set_now(now);
        let now = self.link.now;
        if let Some((since, error)) = self.lone_length
            && since.after_ms(LONE_LENGTH_MS) <= now
        {
            self.refuse_stream(&error);
        }
        let lost = self.link.authority.lost;
        match &mut self.state {
            State::Open(_) if lost.is_some_and(|lost| lost.close_at <= now) => {
                if let Some(lost) = lost {
                    self.link.unauthorized(0, lost.error);
                }
                self.begin_closing();
            }
            State::AwaitHandshake(waiting) if waiting.deadline <= now => {
                let waited_ms = self.link.config.handshake_timeout_ms;
                let problem = format!("no Handshake arrived within {waited_ms} ms");
                self.link.invalid_frame(0, &problem);
                self.begin_closing();
            }
            State::Open(open) => match open.keepalive.due(now, &self.link.config) {
                Due::Nothing => {}
                Due::Ping(id) => {
                    self.link.outbound.on_idle();
                    self.link
                        .outbound
                        .body(id, &tanda_wire::fila::control::Ping {});
                }
                Due::Dead => self.on_dead(),
            },
            State::AwaitHandshake(_) | State::Closing(_) | State::Gone => {}
        }
        self.after_input();
    }

    fn next_deadline(&self) -> Option<Millis> {
        let state = match &self.state {
            State::AwaitHandshake(waiting) => Some(waiting.deadline),
            State::Open(open) => {
                let keepalive = open.keepalive.deadline(&self.link.config);
                let key = self.link.authority.deadline(self.link.wall_offset);
                keepalive.into_iter().chain(key).min()
            }
            State::Closing(closing) => Some(closing.give_up_at).filter(|_| !self.is_closing()),
            State::Gone => None,
        };
        let lone_length = self
            .lone_length
            .map(|(since, _)| since.after_ms(LONE_LENGTH_MS));
        let all = [
            state,
            lone_length,
            self.drained_due,
            self.link.requests.retry_at(),
        ];
        all.into_iter().flatten().min()
    }

    /// Whether to read the socket. False under backpressure from the engine or the peer. A closing
    /// session reads and discards.
    fn wants_read(&self) -> bool {
        self.wants_input() && !(self.lacks_memory && self.is_receiving())
    }

    fn wants_input(&self) -> bool {
        match self.state {
            State::AwaitHandshake(_) | State::Open(_) => self.link.has_capacity(),
            State::Closing(_) => true,
            State::Gone => false,
        }
    }

    fn is_closing(&self) -> bool {
        match &self.state {
            State::AwaitHandshake(_) | State::Open(_) => false,
            State::Closing(closing) => {
                self.link.slots.waiting() == 0 || closing.give_up_at <= self.link.now
            }
            State::Gone => true,
        }
    }

    /// Memory held for partial bodies and unwritten output.
    fn held_bytes(&self) -> usize {
        let unfinished = match &self.state {
            State::Open(open) => open.held_bytes(),
            State::AwaitHandshake(_) | State::Closing(_) | State::Gone => 0,
        };
        unfinished + self.link.outbound.held_bytes()
    }

    fn buffers(&self) -> Buffers {
        Buffers {
            partial_bytes: self.held_bytes() - self.link.outbound.held_bytes(),
            missing_bytes: 0,
            unanswered_bytes: self.link.slots.published_bytes(),
            delivery_bytes: self.link.outbound.delivery_bytes(),
        }
    }

    fn has_unsent_deliveries(&self) -> bool {
        self.link.outbound.has_deliveries()
    }

    fn withdraw_deliveries(&mut self) -> bool {
        // A subscription that continued would have lost the credit of its deliveries.
        self.link
            .refuse_subscriptions(&Refusal::Unavailable(Outcome::NotExecuted));
        for lot in &self.link.outbound.withdraw(|_| false) {
            self.link.requeue_lot(lot);
        }
        self.after_output();
        true
    }

    fn pause_reading(&mut self, now: Millis, is_paused: bool) {
        self.set_now(now);
        self.lacks_memory = is_paused;
        self.after_input();
    }

    fn assert_invariants(&self) {
        self.link.slots.assert_invariants();
        self.link.outbound.assert_invariants();
    }

    /// Starts a graceful close: notifies the peer, stops reading requests and finishes those in
    /// flight. [`FilaSession::is_closing`] reports completion.
    fn begin_shutdown(&mut self, now: Millis) {
        self.set_now(now);
        match &mut self.state {
            State::AwaitHandshake(_) => self.begin_closing(),
            State::Open(open) => {
                open.on_shutdown(&mut self.link);
                self.begin_closing();
            }
            State::Closing(_) | State::Gone => {}
        }
    }

    /// `Disconnect` has no field for a reason, so an `Error` with request ID 0 precedes it. The
    /// protocol has no specific code for this.
    fn on_forced_close(&mut self, now: Millis, reason: &str) {
        self.set_now(now);
        if matches!(self.state, State::Open(_)) {
            let text = format!("an operator closed the connection: {reason}");
            let outbound = &mut self.link.outbound;
            outbound.error(0, ErrorCode::InternalError, &text, &[]);
        }
        self.begin_shutdown(now);
        if let State::Closing(closing) = &mut self.state {
            let deadline = self.link.now.after_ms(FORCED_CLOSE_MS);
            closing.give_up_at = closing.give_up_at.min(deadline);
        }
    }

    fn summary(&self) -> Option<Summary> {
        matches!(self.state, State::Open(_)).then(Summary::default)
    }

    fn status(&self) -> Status {
        let link = &self.link;
        Status {
            frame_max: self.length_max(),
            ..Status::of_caller(Some(&link.authority.caller), &link.config.vhost_name)
        }
    }

    /// Closes gracefully to free the connection's memory. No request caused it, so the error has
    /// request ID 0.
    fn on_overload(&mut self, now: Millis) {
        self.set_now(now);
        if self.is_receiving() {
            self.link.channel_full(0);
            self.begin_closing();
        }
    }

    /// Handles end of input like a `Disconnect`: finishes the requests in flight, since the peer
    /// may still read. A partial frame is discarded.
    fn on_end(&mut self, now: Millis) {
        self.set_now(now);
        if self.is_receiving() {
            self.begin_closing();
        }
    }

    fn close(&mut self) {
        let was_connected = match core::mem::replace(&mut self.state, State::Gone) {
            State::AwaitHandshake(_) | State::Gone => false,
            State::Open(_) | State::Closing(_) => self.link.is_connected,
        };
        self.drained_due = None;
        self.lone_length = None;
        self.link.outbound.shut();
        self.link.quota.release();
        if was_connected {
            let conn = self.link.conn;
            self.link.requests.on_gone(conn);
        }
    }

    fn set_wall_offset(&mut self, offset: WallOffset) {
        self.link.wall_offset = offset;
    }

    fn use_quotas(&mut self, ledger: &Arc<Ledger>) {
        self.link.quota.attach(ledger);
    }

    /// Updates the API key table when authentication is on. Revocations take effect before this
    /// returns; call it before passing later bytes and events.
    fn on_keys(&mut self, now: Millis, keys: &Arc<ApiKeyTable>) {
        self.set_now(now);
        self.link.authority.keys = Arc::clone(keys);
        self.check_key();
        self.after_output();
        self.after_input();
    }

    fn on_cluster(&mut self, now: Millis, view: &Arc<ClusterView>) {
        self.set_now(now);
        self.link.cluster = Some(Cluster {
            view: Arc::clone(view),
            listener: self.listener,
        });
        self.link.check_leadership();
        self.after_output();
        self.after_input();
    }

    /// Takes the pending audit events, oldest first. Call it after every other method, because only
    /// a few denials are kept.
    fn take_audit(&mut self) -> Vec<AuditEvent> {
        core::mem::take(&mut self.link.authority.audit)
    }

    fn announced_bytes(&self, input: &[u8]) -> Option<usize> {
        let length = input.first_chunk::<LENGTH_BYTES>()?;
        let length = usize::try_from(u32::from_be_bytes(*length)).ok()?;
        (length <= self.link.outbound.frame_bytes_max())
            .then(|| length.saturating_add(LENGTH_BYTES))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use tanda_model::ConnId;

    use super::*;
    use crate::fila::SessionConfig;

    #[test]
    fn a_frame_is_announced_by_its_length_unless_that_is_over_the_limit() {
        let config = Arc::new(SessionConfig::default());
        let session = FilaSession::new(ConnId(1), config, Millis(1));
        assert_eq!(session.announced_bytes(&[0, 0, 0]), None);
        assert_eq!(session.announced_bytes(&[0, 0, 1, 0, 9]), Some(260));
        assert_eq!(session.announced_bytes(&[1, 0, 0, 0]), Some((16 << 20) + 4));
        assert_eq!(session.announced_bytes(&[1, 0, 0, 1]), None);
    }
}
