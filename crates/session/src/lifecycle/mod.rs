//! The lifecycle of an AMQP or FireMQ connection: states, timeouts, backpressure and closing.
//!
//! ```text
//!  Preamble ──► Handshake ──► Open ──► Closing ──► Gone
//! ```
//!
//! Any state may skip to `Closing` or `Gone`. Frame formats and their meaning belong to the
//! [`Protocol`].

#![expect(
    private_bounds,
    reason = "other crates use only the two aliases and `Session`"
)]

mod closing;
mod link;
mod protocol;
mod reading;
mod state;

use std::sync::Arc;

use bytes::{Buf, BytesMut};
use tanda_model::{Event, Millis, Request, VhostId};

use crate::audit::AuditEvent;
use crate::login::{Identity, Login, LoginError};
use crate::quota::Ledger;
use crate::session::FORCED_CLOSE_MS;
use crate::status::{Status, Summary};
use crate::{Buffers, Session, earlier};
use closing::Closing;
pub(crate) use link::{Limits, Link};
pub(crate) use protocol::{HandshakeState, OpenState, Protocol, Stall, Stop, Turn};
use reading::Reading;
use state::State;

const OVERLOAD: &str = "connections hold too much memory, and this one holds most";

/// The state of one connection. It uses no I/O, clock or threads.
#[derive(Debug)]
pub struct Lifecycle<P: Protocol> {
    pub(crate) link: Link<P>,
    state: State<P>,
    reading: Reading<P>,
}

impl<P: Protocol> Session for Lifecycle<P> {
    /// See [`crate::Session::on_bytes`]. Bodies are copied once, into the request.
    fn on_bytes(&mut self, now: Millis, input: &mut BytesMut) {
        self.tell(now);
        if input.len() > self.reading.seen_bytes && self.state.is_open() {
            self.reading.heartbeat.on_received(self.link.now);
        }
        if matches!(self.state, State::Preamble) {
            let turn = P::take_preamble(&mut self.link, input);
            self.on_turn(turn);
        }
        self.take_frames(input);
        self.reading.seen_bytes = input.len();
        self.after_input();
    }

    fn next_request(&mut self) -> Option<Request> {
        self.link.requests.pop(self.link.now)
    }

    /// Keeps the request; `next_request` returns it again after [`Session::next_deadline`].
    fn on_refused(&mut self, request: Request) {
        self.link.requests.keep(self.link.now, request);
        self.after_input();
    }

    fn on_event(&mut self, now: Millis, event: Event) {
        self.tell(now);
        if let Event::Blocked(reason) = event {
            self.link.blocked = reason;
            return self.on_pause_changed();
        }
        match &mut self.state {
            State::Preamble | State::Gone => {}
            State::Handshake(handshake) => {
                let turn = handshake.on_event(&mut self.link, event);
                self.on_turn(turn);
            }
            State::Open(open) => {
                if let Err(fault) = open.on_engine_event(&mut self.link, event) {
                    self.fail(&fault);
                }
            }
            State::Closing(closing) => closing.on_last_event(&mut self.link, &event),
        }
        self.link.report_drained();
        self.after_input();
    }

    fn output(&mut self) -> &mut BytesMut {
        self.link.outbound.writing()
    }

    fn on_written(&mut self, bytes: usize) {
        self.link.outbound.on_written(bytes);
        self.link.report_drained();
        self.after_input();
    }

    fn on_timer(&mut self, now: Millis) {
        self.tell(now);
        let is_late = self.reading.open_by <= self.link.now;
        match &mut self.state {
            State::Preamble | State::Handshake(_) if is_late => self.end(),
            State::Preamble | State::Gone => {}
            State::Handshake(_) | State::Open(_) => self.check_heartbeat(),
            State::Closing(closing) => closing.say_close(&mut self.link),
        }
        self.after_input();
    }

    fn next_deadline(&self) -> Option<Millis> {
        let state = self.reading.deadline(&self.state, self.link.now);
        earlier(state, self.link.requests.deadline())
    }

    fn wants_read(&self) -> bool {
        self.reading.wants_read(&self.state, &self.link)
    }

    fn wants_input(&self) -> bool {
        self.reading.wants_input(&self.state, &self.link)
    }

    fn announced_bytes(&self, input: &[u8]) -> Option<usize> {
        if matches!(self.state, State::Preamble) {
            return None;
        }
        P::announced_bytes(input, self.link.frame_max)
    }

    fn is_closing(&self) -> bool {
        self.state.is_done(self.link.now)
    }

    fn held_bytes(&self) -> usize {
        let held = self.state.open().map_or(0, OpenState::<P>::held_bytes);
        held + self.link.outbound.held_bytes()
    }

    fn buffers(&self) -> Buffers {
        let open = self.state.open();
        Buffers {
            unanswered_bytes: open.map_or(0, |_| self.link.pending.published_bytes()),
            delivery_bytes: self.link.outbound.delivery_bytes(),
            ..open.map(OpenState::<P>::incomplete).unwrap_or_default()
        }
    }

    fn has_unsent_deliveries(&self) -> bool {
        self.link.outbound.has_deliveries()
    }

    fn pause_reading(&mut self, now: Millis, is_paused: bool) {
        self.tell(now);
        self.reading.lacks_memory = is_paused;
        self.after_input();
    }

    fn begin_shutdown(&mut self, now: Millis) {
        self.on_dismissed(now, P::SHUTDOWN_REASON);
    }

    fn on_overload(&mut self, now: Millis) {
        self.tell(now);
        match &self.state {
            State::Preamble | State::Handshake(_) => self.end(),
            State::Open(_) => self.fail(&P::resource_error(OVERLOAD)),
            State::Closing(_) | State::Gone => {}
        }
    }

    /// The peer sends no more: nothing it could still be told matters in this protocol.
    fn on_end(&mut self, now: Millis) {
        self.tell(now);
        match &self.state {
            // The peer still gets the reply to its `close`.
            State::Open(_) if self.reading.closes_at.is_some() => {}
            State::Preamble | State::Handshake(_) | State::Open(_) => {
                if let State::Open(open) = &mut self.state {
                    open.on_end(&mut self.link);
                }
                self.send_rest();
                self.end();
            }
            State::Closing(closing) if P::STOPS_WAITING_AT_EOF && closing.awaits_close => {
                self.end();
            }
            State::Closing(_) | State::Gone => {}
        }
    }

    fn close(&mut self) {
        self.send_rest();
        self.state = State::Gone;
        self.link.disconnect();
    }

    fn use_quotas(&mut self, ledger: &Arc<Ledger>) {
        self.link.quota.attach(ledger);
    }

    fn take_audit(&mut self) -> Vec<AuditEvent> {
        core::mem::take(&mut self.link.audit)
    }

    fn take_login(&mut self) -> Option<Login> {
        self.link.login.take()
    }

    fn on_login(&mut self, now: Millis, answer: Result<Arc<dyn Identity>, LoginError>) {
        self.tell(now);
        match &mut self.state {
            State::Handshake(handshake) => {
                let turn = handshake.on_login(&mut self.link, answer);
                self.on_turn(turn);
            }
            State::Open(open) => {
                if let Err(fault) = open.on_new_secret(&mut self.link, answer) {
                    self.fail(&fault);
                }
            }
            State::Preamble | State::Closing(_) | State::Gone => {}
        }
        self.after_input();
    }

    fn on_identity(&mut self, now: Millis, identity: Arc<dyn Identity>) {
        self.tell(now);
        self.link.identity = identity;
        if let State::Open(open) = &mut self.state {
            open.forget_permissions();
        }
    }

    fn on_dismissed(&mut self, now: Millis, reason: &str) {
        self.tell(now);
        match &self.state {
            State::Preamble | State::Handshake(_) => self.end(),
            State::Open(_) if self.reading.closes_at.is_some() => self.finish_close(),
            State::Open(_) => {
                self.send_rest();
                P::write_forced_close(&mut self.link, reason);
                self.begin_closing(Closing::by_server(self.link.close_deadline()));
            }
            State::Closing(_) | State::Gone => {}
        }
    }

    fn on_forced_close(&mut self, now: Millis, reason: &str) {
        self.on_dismissed(now, reason);
        self.state.close_by(self.link.now.after_ms(FORCED_CLOSE_MS));
    }

    fn summary(&self) -> Option<Summary> {
        let mut summary = self.state.open()?.summary();
        summary.is_blocked = self.is_blocked();
        Some(summary)
    }

    fn status(&self) -> Status {
        let mut status = self.link.status();
        status.heartbeat_ms = self.reading.heartbeat.interval_ms;
        if let State::Open(open) = &self.state {
            open.describe_channels(&self.link, &mut status);
        }
        status
    }

    fn vhost(&self) -> Option<(VhostId, &str)> {
        let vhost = (self.link.vhost, &*self.link.vhost_name);
        self.state.is_open().then_some(vhost)
    }

    fn on_alarm(&mut self, now: Millis, reason: Option<&str>) {
        self.tell(now);
        self.link.alarm = reason.map(str::to_owned);
        self.on_pause_changed();
    }

    fn is_blocked(&self) -> bool {
        self.state.is_open() && self.reading.is_blocked(&self.link)
    }

    fn probe(&mut self) {
        self.link.probe();
    }

    fn assert_invariants(&self) {
        self.link.outbound.assert_invariants();
        if let State::Open(open) = &self.state {
            open.assert_invariants();
        }
    }
}

impl<P: Protocol> Lifecycle<P> {
    /// A connection that starts with `handshake`, or with the preamble if that is `None`.
    pub(crate) fn start(link: Link<P>, handshake: Option<P::Handshake>) -> Self {
        Self {
            state: handshake.map_or(State::Preamble, State::Handshake),
            reading: Reading::new(&link),
            link,
        }
    }

    fn tell(&mut self, now: Millis) {
        self.link.now = self.link.now.max(now);
    }

    fn on_pause_changed(&mut self) {
        self.link.probes = 0;
        if let State::Open(open) = &mut self.state {
            open.on_alarm(&mut self.link);
        }
        self.after_input();
    }

    /// Takes whole frames off the front of `input` while that is possible.
    fn take_frames(&mut self, input: &mut BytesMut) {
        loop {
            let taken = match &mut self.state {
                State::Preamble => return,
                State::Handshake(handshake) if !handshake.takes_frames() => return,
                State::Handshake(_) | State::Closing(_) => self.take_frame(input),
                State::Open(open) if self.reading.closes_at.is_none() => {
                    let mut at = 0;
                    self.link.quota.refresh();
                    let stop = open.read_frames(&mut self.link, input, &mut at);
                    input.advance(at);
                    open.send_batch(&mut self.link);
                    self.on_stop(stop, input)
                }
                State::Open(_) | State::Gone => return input.clear(),
            };
            if !taken {
                return;
            }
        }
    }

    /// Consumes one frame during the handshake or close. Returns false if none is available.
    fn take_frame(&mut self, input: &mut BytesMut) -> bool {
        let taken = P::split(input, self.link.frame_max).map(|found| {
            let (frame, consumed) = found?;
            self.on_frame(frame);
            Some(consumed)
        });
        match taken {
            Ok(Some(consumed)) => {
                input.advance(consumed);
                true
            }
            Ok(None) => false,
            // Nothing after bytes that are no frame can be understood.
            Err(fault) => {
                if matches!(&self.state, State::Handshake(handshake) if handshake.reports_errors())
                {
                    P::write_fault(&mut self.link, &fault);
                }
                self.end();
                input.clear();
                false
            }
        }
    }

    fn on_frame(&mut self, frame: P::Frame<'_>) {
        match &mut self.state {
            State::Handshake(handshake) => {
                let turn = handshake.on_frame(&mut self.link, frame);
                self.on_turn(turn);
            }
            State::Closing(closing) => {
                closing.awaits_close &= !P::on_closing_frame(&mut self.link, frame);
            }
            State::Preamble | State::Open(_) | State::Gone => {}
        }
    }

    fn on_turn(&mut self, turn: Turn<P>) {
        match turn {
            Turn::Continue => {}
            Turn::Started(handshake) => self.state = State::Handshake(handshake),
            Turn::Tuned(heartbeat_ms) => self.reading.start_heartbeat(self.link.now, heartbeat_ms),
            Turn::Opened(heartbeat_ms) => {
                self.reading.start_heartbeat(self.link.now, heartbeat_ms);
                let mut open = P::Open::default();
                open.on_alarm(&mut self.link);
                self.state = State::Open(open);
            }
            Turn::ClosedByPeer => self.finish_close(),
            Turn::Silent => self.end(),
            Turn::Failed(fault) => self.fail(&fault),
        }
    }

    /// Returns whether the rest of `input` is read now.
    fn on_stop(&mut self, stop: Stop<P>, input: &mut BytesMut) -> bool {
        match stop {
            Stop::Stalled(stall) => self.reading.on_stalled(&mut self.link, stall),
            Stop::Closed => self.finish_close(),
            Stop::Draining => self.reading.closes_at = Some(self.link.close_deadline()),
            Stop::Failed(fault) => self.fail(&fault),
            Stop::Aborted(fault) => {
                input.clear();
                P::write_fault(&mut self.link, &fault);
                self.end();
            }
        }
        !self.state.is_open()
    }

    fn check_heartbeat(&mut self) {
        if !self.reading.check_heartbeat(&mut self.link) {
            // Closes without flushing, because the peer is unresponsive.
            self.send_rest();
            self.link.outbound.shut();
            self.end();
        }
    }

    /// Runs after every call: continues waiting requests and a `close`, and updates the heartbeat.
    fn after_input(&mut self) {
        let State::Open(open) = &mut self.state else {
            return self.reading.update_heartbeat(&self.state, &self.link);
        };
        if let Err(fault) = open.resume(&mut self.link) {
            return self.fail(&fault);
        }
        let now = self.link.now;
        let is_answered = || self.link.pending.len() == 0 && !open.has_unanswered();
        let closes_at = self.reading.closes_at;
        if closes_at.is_some_and(|at| at <= now || is_answered()) {
            return self.finish_close();
        }
        self.reading.update_heartbeat(&self.state, &self.link);
    }

    /// Forwards the complete messages and settlements to the engine.
    fn send_rest(&mut self) {
        if let State::Open(open) = &mut self.state {
            open.send_batch(&mut self.link);
        }
    }

    /// Ends the connection without a close handshake.
    fn end(&mut self) {
        self.begin_closing(Closing::done(self.link.now));
    }

    /// Sends a fatal error and closes.
    fn fail(&mut self, fault: &P::Fault) {
        self.send_rest();
        P::write_fault(&mut self.link, fault);
        if P::CONFIRMS_FAULTS {
            self.begin_closing(Closing::by_server(self.link.close_deadline()));
        } else {
            self.end();
        }
    }

    /// Confirms the peer's close.
    fn finish_close(&mut self) {
        let closing = Closing::by_peer(&mut self.link);
        self.begin_closing(closing);
    }

    /// The connection stops counting now, so that a client can reconnect once it sees the close.
    fn begin_closing(&mut self, closing: Closing) {
        self.link.quota.release();
        self.state = State::Closing(closing);
    }
}
