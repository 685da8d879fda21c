//! The lifecycle of every connection: states, timeouts, backpressure, revocation and closing.
//!
//! ```text
//!  Handshake ──► Open ──► Closing ──► Gone
//! ```
//!
//! A connection may start as `Open`, and any state may skip to `Closing` or `Gone`. Frame formats
//! and their meaning belong to the [`Protocol`].

#![expect(
    private_bounds,
    reason = "other crates use only the protocols' aliases and `Session`"
)]

mod access;
mod link;
mod protocol;
mod reading;
mod state;

use std::sync::Arc;

use bytes::BytesMut;
use tanda_model::{ApiKeyTable, ClusterView, Event, Millis, Request, VhostId, WallOffset};

use crate::audit::AuditEvent;
use crate::login::{Identity, Login, LoginResult};
use crate::quota::Ledger;
use crate::status::{Status, Summary};
use crate::{Actor, Buffers, Session, Work, earlier};
pub(crate) use access::{Access, KeyAccess, UserAccess};
pub(crate) use link::{Limits, Link};
pub(crate) use protocol::{PeerTimer, Protocol};
use reading::Reading;
pub(crate) use reading::Stall;
use state::State;
pub(crate) use state::{CloseReason, ClosingState, HandshakeState, OpenState, Transition};

/// The state of one connection. It uses no I/O, clock or threads.
#[derive(Debug)]
pub struct Lifecycle<P: Protocol> {
    pub(crate) link: Link<P>,
    state: State<P>,
    reading: Reading<P>,
    /// The deadline of the handshake.
    open_by: Millis,
}

impl<P: Protocol> Session for Lifecycle<P> {
    fn on_bytes(&mut self, now: Millis, input: &mut BytesMut) {
        self.link.set_now(now);
        self.check_token();
        if input.len() > self.reading.seen_bytes && self.state.is_open() {
            P::Timer::on_received(&mut self.link);
        }
        self.take_frames(input);
        self.reading.seen_bytes = input.len();
        self.after_input();
    }

    fn next_request(&mut self) -> Option<Request> {
        self.link.requests.pop(self.link.now)
    }

    fn on_refused(&mut self, request: Request) {
        P::on_refused(&mut self.link, request);
        self.after_input();
    }

    fn on_event(&mut self, now: Millis, event: Event) {
        self.link.set_now(now);
        if P::STALLS
            && let Event::Blocked(reason) = event
        {
            self.link.blocked = reason;
            return self.on_pause_changed();
        }
        match &mut self.state {
            State::Handshake(handshake) => {
                let transition = handshake.on_event(&mut self.link, event);
                self.apply(transition);
            }
            State::Open(open) => {
                if let Err(fault) = open.on_engine_event(&mut self.link, event) {
                    self.begin_closing(CloseReason::Failed(fault));
                }
            }
            State::Closing(closing) => closing.on_event(&mut self.link, event),
            State::Gone if self.link.was_connected => {
                P::on_event_after_close(&mut self.link, event)
            }
            State::Gone => {}
        }
        self.after_output();
    }

    fn output(&mut self) -> &mut BytesMut {
        if self.is_closing()
            && let State::Closing(closing) = &mut self.state
        {
            closing.write_last_frame(&mut self.link);
        }
        self.link.outbound.writing()
    }

    fn on_written(&mut self, bytes: usize) {
        self.link.outbound.on_written(bytes);
        P::on_written(&mut self.link);
        self.after_output();
    }

    fn is_long(&self, work: Work<'_>) -> bool {
        P::is_long(&self.link, work)
    }

    fn on_timer(&mut self, now: Millis) {
        self.link.set_now(now);
        self.check_token();
        if let Some(reason) = self.state.on_timer(&mut self.link, self.open_by) {
            self.begin_closing(reason);
        }
        P::on_timer(&mut self.link);
        self.after_input();
    }

    fn next_deadline(&self) -> Option<Millis> {
        let link = &self.link;
        let state = match &self.state {
            State::Handshake(_) => earlier(Some(self.open_by), P::Timer::deadline(link)),
            State::Open(_) => {
                let own = earlier(self.reading.deadline(link.now), link.key_deadline());
                earlier(
                    earlier(own, link.token_deadline()),
                    P::Timer::deadline(link),
                )
            }
            State::Closing(_) | State::Gone => (!self.is_closing()).then_some(link.close_by),
        };
        let other = earlier(link.requests.deadline(), P::next_deadline(link));
        earlier(state, other)
    }

    fn wants_read(&self) -> bool {
        self.reading.wants_read(&self.state, &self.link)
    }

    fn wants_input(&self) -> bool {
        self.reading.wants_input(&self.state, &self.link)
    }

    fn announced_bytes(&self, input: &[u8]) -> Option<usize> {
        if matches!(&self.state, State::Handshake(it) if it.awaits_preamble()) {
            return None;
        }
        P::announced_bytes(&self.link, input)
    }

    #[inline]
    fn is_closing(&self) -> bool {
        self.state.is_done(&self.link)
    }

    fn peer_closes_socket(&self) -> bool {
        self.link.peer_closes_socket
    }

    fn held_bytes(&self) -> usize {
        P::held_bytes(&self.link, self.state.open()) + self.link.outbound.held_bytes()
    }

    fn buffers(&self) -> Buffers {
        Buffers {
            delivery_bytes: self.link.outbound.delivery_bytes(),
            ..P::buffers(&self.link, self.state.open())
        }
    }

    fn has_unsent_deliveries(&self) -> bool {
        self.link.outbound.has_deliveries()
    }

    fn pause_reading(&mut self, now: Millis, is_paused: bool) {
        self.link.set_now(now);
        self.reading.lacks_memory = is_paused;
        self.after_input();
    }

    fn withdraw_deliveries(&mut self) -> bool {
        if P::WITHDRAWS {
            P::withdraw_deliveries(&mut self.link);
            self.link.report_drained();
        }
        P::WITHDRAWS
    }

    fn begin_shutdown(&mut self, now: Millis) {
        self.close_by_server(now, CloseReason::Shutdown);
    }

    fn on_dismissed(&mut self, now: Millis, reason: &str) {
        self.close_by_server(now, CloseReason::Dismissed(reason.to_owned()));
    }

    fn on_node_unavailable(&mut self, now: Millis) {
        self.close_by_server(now, CloseReason::NodeUnavailable);
        // A closing session sends no second reason.
        self.on_forced_close(now, "");
    }

    fn refuse_handshakes(&mut self, is_refusing: bool) {
        self.link.refuses_handshakes = is_refusing;
    }

    fn is_administrative(&self) -> bool {
        P::is_administrative(&self.link)
    }

    fn on_forced_close(&mut self, now: Millis, reason: &str) {
        self.close_by_server(now, CloseReason::Forced(reason.to_owned()));
        if let State::Closing(closing) = &mut self.state {
            closing.on_forced_close(&mut self.link);
        }
    }

    fn on_overload(&mut self, now: Millis) {
        self.link.set_now(now);
        self.begin_closing(CloseReason::Overload);
    }

    fn on_end(&mut self, now: Millis) {
        self.link.set_now(now);
        match &mut self.state {
            // The peer still gets the reply to its `close`.
            State::Open(_) if self.reading.drain_deadline().is_some() => return,
            State::Open(open) => open.on_end(&mut self.link),
            State::Closing(closing) => closing.on_end(),
            State::Handshake(_) | State::Gone => {}
        }
        self.begin_closing(CloseReason::EndOfInput);
    }

    fn close(&mut self) {
        self.state.send_rest(&mut self.link);
        self.state = State::Gone;
        P::close(&mut self.link);
        self.link.disconnect();
    }

    fn use_quotas(&mut self, ledger: &Arc<Ledger>) {
        self.link.quota.attach(ledger);
    }

    fn take_audit(&mut self) -> Vec<AuditEvent> {
        core::mem::take(&mut self.link.audit)
    }

    fn set_wall_offset(&mut self, offset: WallOffset) {
        self.link.wall_offset = offset;
    }

    fn on_keys(&mut self, now: Millis, keys: &Arc<ApiKeyTable>) {
        // An expiry that is due takes effect before the new table does.
        if self.link.access.key().is_some() {
            self.link.set_now(now);
        }
        if let Some(access) = self.link.access.key() {
            access.table = Arc::clone(keys);
            self.link.check_key();
        }
        if P::WITHDRAWS {
            self.after_output();
        }
    }

    fn on_cluster(&mut self, now: Millis, view: &Arc<ClusterView>) {
        if !P::WITHDRAWS {
            return P::on_cluster(&mut self.link, view);
        }
        self.link.set_now(now);
        P::on_cluster(&mut self.link, view);
        self.after_output();
    }

    fn subscriber(&mut self) -> Option<Actor> {
        P::subscriber(&mut self.link)
    }

    fn take_login(&mut self) -> Option<Login> {
        self.link.access.take_login()
    }

    fn on_login(&mut self, now: Millis, answer: LoginResult) {
        self.link.set_now(now);
        let transition = self.state.on_login(&mut self.link, answer);
        self.apply(transition);
        self.after_output();
    }

    fn on_identity(&mut self, now: Millis, identity: Arc<dyn Identity>) {
        if let Some(user) = self.link.access.user() {
            user.identity = identity;
            self.link.set_now(now);
        } else {
            self.link.set_now(now);
            P::on_user_changed(&mut self.link, &identity);
        }
        if let State::Open(open) = &mut self.state {
            open.on_permissions_changed(&mut self.link);
        }
        self.after_output();
    }

    fn summary(&self) -> Option<Summary> {
        let open = self.state.open().filter(|_| self.link.is_connected)?;
        let mut summary = open.summary();
        summary.is_blocked = self.is_blocked();
        Some(summary)
    }

    fn status(&self) -> Status {
        Status {
            frame_max: self.link.frame_max,
            ..P::status(&self.link, self.state.open())
        }
    }

    fn vhost(&self) -> Option<(VhostId, &str)> {
        P::vhost(&self.link, self.state.open())
    }

    fn on_alarm(&mut self, now: Millis, reason: Option<&str>) {
        self.link.alarm = reason.map(str::to_owned);
        if P::STALLS {
            self.link.set_now(now);
            self.on_pause_changed();
        }
    }

    fn is_blocked(&self) -> bool {
        self.state.is_open() && self.reading.is_blocked(&self.link)
    }

    fn probe(&mut self) {
        if self.reading.take_probe() {
            P::Timer::probe(&mut self.link);
        }
    }

    fn assert_invariants(&self) {
        self.link.outbound.assert_invariants();
        P::assert_invariants(&self.link, self.state.open());
    }
}

impl<P: Protocol> Lifecycle<P> {
    /// Without a handshake, the connection is open at once.
    pub(crate) fn start(link: Link<P>, handshake: Option<P::Handshake>) -> Self {
        Self {
            state: handshake.map_or_else(|| State::Open(P::Open::new(&link)), State::Handshake),
            reading: Reading::new(),
            open_by: link.now.after_ms(link.limits.handshake_timeout_ms),
            link,
        }
    }

    #[inline]
    fn check_token(&mut self) {
        if self.link.is_token_expired() && self.state.is_open() && self.link.end_token() {
            self.on_dismissed(self.link.now, "credential expired");
        }
    }

    fn on_pause_changed(&mut self) {
        self.reading.probes = 0;
        if let State::Open(open) = &mut self.state {
            open.on_alarm(&mut self.link);
        }
        self.after_input();
    }

    /// Passes `input` to the current state, and the rest of it to each state that follows.
    fn take_frames(&mut self, input: &mut BytesMut) {
        loop {
            let transition = match &mut self.state {
                State::Handshake(handshake) => match handshake.read_frame(&mut self.link, input) {
                    Some(transition) => transition,
                    None => return,
                },
                State::Open(open) if self.reading.drain_deadline().is_none() => {
                    match open.read_frames(&mut self.link, input) {
                        Transition::Stay => return,
                        Transition::Stall(stall) => {
                            return self.reading.on_stalled(&mut self.link, stall);
                        }
                        Transition::Drain => return self.apply(Transition::Drain),
                        transition @ (Transition::Open | Transition::Close(_)) => transition,
                    }
                }
                State::Closing(closing) => return closing.on_bytes(&mut self.link, input),
                State::Open(_) | State::Gone => return input.clear(),
            };
            if matches!(transition, Transition::Close(CloseReason::Aborted(_))) {
                input.clear();
            }
            self.apply(transition);
        }
    }

    #[cold]
    fn apply(&mut self, transition: Transition<P>) {
        match transition {
            Transition::Stay => {}
            Transition::Open => {
                let mut open = P::Open::new(&self.link);
                open.on_alarm(&mut self.link);
                self.state = State::Open(open);
                self.check_token();
            }
            Transition::Stall(stall) => self.reading.on_stalled(&mut self.link, stall),
            Transition::Drain => self.reading.closes_at = Some(self.link.close_deadline()),
            Transition::Close(reason) => self.begin_closing(reason),
        }
    }

    /// Runs after a call that may have written or withdrawn deliveries.
    #[inline]
    fn after_output(&mut self) {
        self.link.report_drained();
        self.after_input();
    }

    /// Continues waiting requests and a drain, and updates the peer's timer.
    #[inline]
    fn after_input(&mut self) {
        let State::Open(open) = &mut self.state else {
            // The handshake and the close have their own timeouts.
            return P::Timer::update(&mut self.link, false);
        };
        if let Err(fault) = open.resume(&mut self.link) {
            return self.begin_closing(CloseReason::Failed(fault));
        }
        let deadline = self.reading.drain_deadline();
        if deadline.is_some_and(|at| at <= self.link.now || !open.has_unanswered(&self.link)) {
            return self.begin_closing(CloseReason::ByPeer);
        }
        let is_reading = self.wants_read();
        P::Timer::update(&mut self.link, is_reading);
    }

    /// A peer that has already sent its close receives the confirmation instead of the reason.
    fn close_by_server(&mut self, now: Millis, reason: CloseReason<P>) {
        self.link.set_now(now);
        self.begin_closing(match self.reading.drain_deadline() {
            Some(_) => CloseReason::ByPeer,
            None => reason,
        });
    }

    /// Does nothing if the connection is already closing.
    #[cold]
    fn begin_closing(&mut self, reason: CloseReason<P>) {
        if matches!(self.state, State::Closing(_) | State::Gone) {
            return;
        }
        if !matches!(reason, CloseReason::ByPeer) {
            self.state.send_rest(&mut self.link);
        }
        let link = &mut self.link;
        link.close_by = link.close_deadline();
        if matches!(reason, CloseReason::Unresponsive) {
            link.outbound.shut();
            link.close_by = link.now;
        }
        self.state = State::Closing(P::Closing::begin(link, self.state.open(), reason));
        // The connection stops counting now, so that a client can reconnect once it sees the close.
        link.quota.release();
    }
}
