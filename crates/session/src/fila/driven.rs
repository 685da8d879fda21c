//! The [`Session`] implementation of [`FilaSession`].

use std::sync::Arc;

use bytes::BytesMut;
use tanda_engine::{Event, KeyTable, Millis, Request};
use tanda_wire::fila::frame::LENGTH_BYTES;

use super::keepalive::Due;
use super::slots::Slots;
use super::{FilaSession, LONE_LENGTH_MS, State, events};
use crate::Session;
use crate::audit::AuditEvent;

impl Session for FilaSession {
    /// Takes whole frames off the front of `input` while the bounds allow it, and leaves the rest.
    ///
    /// The driver only ever appends to `input` in between. Bodies are not copied; a body in
    /// continuation frames is copied once, when it is joined.
    fn on_bytes(&mut self, now: Millis, input: &mut BytesMut) {
        self.tell(now);
        if input.len() > self.seen_bytes
            && let State::Open(open) = &mut self.state
        {
            open.keepalive.on_heard(self.link.now);
        }
        while self.is_receiving() && self.link.has_room() {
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

    /// The next request for the engine. Pull until `None` after every other call.
    ///
    /// The first is `Connect` (after the handshake), the last is `Disconnect` (after
    /// [`FilaSession::close`]); a connection without handshake has neither.
    fn next_request(&mut self) -> Option<Request> {
        if self
            .drained_due
            .is_some_and(|at| at <= self.link.now || !self.link.requests.is_empty())
        {
            self.report_drained();
        }
        self.link.requests.pop(self.link.now)
    }

    /// The engine's channel had no room for this request.
    ///
    /// What the peer can repeat is answered with `ChannelFull`; the rest is offered again by
    /// `next_request` after [`FilaSession::next_deadline`].
    fn on_refused(&mut self, request: Request) {
        let token = request.answer_to().map(|reply| reply.token);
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

    /// Takes one event of the engine and encodes what it means for the peer.
    fn on_event(&mut self, now: Millis, event: Event) {
        self.tell(now);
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
        self.tell(now);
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
                let problem = format!("no Handshake came within {waited_ms} ms");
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
                let key = self.link.authority.deadline();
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

    /// Whether the socket should be read: false while too much waits for the engine or the peer.
    /// A closing session reads on, to throw away.
    fn wants_read(&self) -> bool {
        match self.state {
            State::AwaitHandshake(_) | State::Open(_) => self.link.has_room(),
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

    /// Bytes held for the peer: parts of unfinished bodies, and what is not written yet.
    fn held_bytes(&self) -> usize {
        let unfinished = match &self.state {
            State::Open(open) => open.held_bytes(),
            State::AwaitHandshake(_) | State::Closing(_) | State::Gone => 0,
        };
        unfinished + self.link.outbound.held_bytes()
    }

    fn assert_invariants(&self) {
        self.link.slots.assert_invariants();
        self.link.outbound.assert_invariants();
    }

    /// The server wants to stop: tells the peer, takes no more requests, finishes what is under
    /// way. [`FilaSession::is_closing`] says when that is done.
    fn begin_shutdown(&mut self, now: Millis) {
        self.tell(now);
        match &mut self.state {
            State::AwaitHandshake(_) => self.begin_closing(),
            State::Open(open) => {
                open.on_shutdown(&mut self.link);
                self.begin_closing();
            }
            State::Closing(_) | State::Gone => {}
        }
    }

    /// The connection must give up what it holds: tells the peer, takes no more requests, finishes
    /// what is under way. No request of the peer is to blame, so the answer names none.
    fn on_overload(&mut self, now: Millis) {
        self.tell(now);
        if self.is_receiving() {
            self.link.channel_full(0);
            self.begin_closing();
        }
    }

    /// The peer sends no more, but may still read: takes no more requests, finishes what is under
    /// way, as after a `Disconnect`. Bytes of an unfinished frame are lost with their request.
    fn on_end(&mut self, now: Millis) {
        self.tell(now);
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
        if was_connected {
            let conn = self.link.conn;
            self.link.requests.on_gone(conn);
        }
    }

    /// Takes the newest table of keys, with authentication on. What it takes from the peer is in
    /// force when this returns; call it before the bytes and events that come after the change.
    fn on_keys(&mut self, now: Millis, keys: &Arc<KeyTable>) {
        self.tell(now);
        self.link.authority.keys = Arc::clone(keys);
        self.check_key();
        self.after_output();
        self.after_input();
    }

    /// What is to be written down of keys and of who was turned away, oldest first. Pull it after
    /// every other call; a few denials are kept, more are forgotten.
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

    use tanda_engine::ConnId;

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
