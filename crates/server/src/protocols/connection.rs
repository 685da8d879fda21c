//! The task that moves bytes between one connection's socket and its session, for any protocol.
//!
//! ```text
//!  socket ──► Input ──► Session ──► requests ──► shard
//!  socket ◄── output ◄─ Session ◄── events ◄─── mailbox
//! ```
//!
//! The task wakes when the socket is readable, or writable while output is pending, when its
//! mailbox has events, and on a timer. Broadcasts to all connections also arrive through the
//! mailbox. Work is batched: all requests from one read go to the shard together, and all responses
//! of a batch go to the socket in one write.

mod authorization;
mod broadcasts;
mod requests;
mod waiting;

use std::{io, pin::Pin, sync::Arc, time::Duration};

use tanda_api::identity;
use tanda_model::{Event, Millis, Request};
use tanda_runtime::{
    listen::{Busy, ConnectionSlot},
    login::users::Authenticated,
    registry::Presence,
    shard::Mailbox,
};
use tanda_session::{
    Buffers, LeaseGuard, Session, Work,
    login::{Authentication, LoginError},
};
use tokio::{
    sync::watch,
    time::{Instant, Sleep, sleep_until},
};

use self::{broadcasts::Broadcasts, waiting::Woken};
use super::{
    admission::Reservation,
    blocking::{self, LONG_INPUT_BYTES},
    input::Input,
    login::{self, LoginCheck},
    memory::Share,
    output::Output,
    protocol::{Protocol, ProtocolService},
    registration::Registration,
    stream::Stream,
    throttle_check::ThrottleChecks,
};

/// How often a peer that is blocked by an alarm is checked for a disconnect.
const PROBE_EVERY: Duration = Duration::from_secs(1);

/// How long a peer may leave the socket unread once an operator has closed its connection.
const FORCED_WRITE_TIMEOUT: Duration = Duration::from_secs(1);

pub(super) struct Connection<P: Protocol> {
    service: Arc<ProtocolService<P>>,
    registration: Registration,
    presence: Presence,
    stream: Stream,
    slot: Arc<ConnectionSlot>,
    /// Set once the handshake is complete, which protects the connection from eviction.
    handshake_done: Option<Busy>,
    session: P::Session,
    mailbox: Arc<Mailbox>,
    broadcasts: Broadcasts,
    input: Input,
    /// The login check in progress.
    login: LoginCheck,
    /// The peer's identity, once it has logged in.
    admitted: Option<Authenticated>,
    /// Whether authentication was on when the connection last checked.
    authentication: Authentication,
    /// The login is that of an HTTP request.
    is_upgraded: bool,
    share: Share,
    reservation: Reservation,
    woke_at: Instant,
    /// `woke_at` on the broker's clock.
    now: Millis,
    /// When bytes last arrived.
    read_at: Instant,
    output: Output,
    lease_guard: LeaseGuard,
    /// When the peer is probed next; `None` unless an alarm blocks it.
    probe_at: Option<Instant>,
    /// A reused buffer; empty between rounds.
    events: Vec<Event>,
    /// Empty between rounds, except while throttles are checked. All requests then wait, to stay in
    /// order, and the socket is not read.
    requests: Vec<Request>,
    throttle_checks: ThrottleChecks,
    /// `input` may hold complete frames that the session had no capacity for.
    undecoded: bool,
    /// The session has been notified of the shutdown.
    stopping: bool,
    /// The peer has closed its write side. It may still be waiting for responses.
    ended: bool,
}

/// Why the task ends.
enum End {
    /// The session is done and all its output is written.
    Finished,
    /// The socket failed or was closed.
    Gone,
}

impl<P: Protocol> Connection<P> {
    pub(super) fn new(
        service: Arc<ProtocolService<P>>,
        stream: Stream,
        slot: Arc<ConnectionSlot>,
        stop: watch::Receiver<bool>,
    ) -> Self {
        let conn = service.shard.new_conn();
        let mailbox = Arc::<Mailbox>::default();
        let mut broadcasts = Broadcasts::subscribe(&service.shard, conn, &mailbox, stop);
        let now = service.clock.now();
        // In this order, the task notices if authentication turns on after the session has read it.
        let keys = Arc::clone(&broadcasts.principals.borrow_and_update().keys);
        let authentication = service.authenticator.authentication();
        let mut session = service.protocol.session(conn, now, &stream);
        session.set_wall_offset(service.clock.wall_offset());
        session.use_quotas(service.shard.quotas());
        session.on_keys(now, &keys);
        if let Some(reason) = broadcasts.alarms.borrow_and_update().reason() {
            session.on_alarm(now, Some(&reason));
        }
        let registration = Registration::new(&service.shard, conn);
        let transport = stream.transport(P::NAME);
        let presence = Presence::new(&service.registry, conn, transport, &mailbox, now);
        let share = Share::new(Arc::clone(&service.memory));
        let reservation = Reservation::new(&service.memory.admission, &mailbox);
        Self {
            service,
            registration,
            presence,
            stream,
            slot,
            handshake_done: None,
            session,
            mailbox,
            broadcasts,
            input: Input::default(),
            login: LoginCheck::default(),
            admitted: None,
            authentication,
            is_upgraded: false,
            share,
            reservation,
            woke_at: Instant::now(),
            now,
            read_at: Instant::now(),
            output: Output::default(),
            lease_guard: LeaseGuard::default(),
            probe_at: None,
            events: Vec::new(),
            requests: Vec::new(),
            throttle_checks: ThrottleChecks::default(),
            undecoded: false,
            stopping: false,
            ended: false,
        }
    }

    pub(super) async fn run(mut self) {
        let mut timer = Box::pin(sleep_until(Instant::now()));
        self.check_broadcasts(self.service.clock.now());
        let end = self.serve(timer.as_mut()).await;
        self.session.close();
        self.presence.leave();
        self.send_last_requests();
        if matches!(end, End::Finished) {
            // A connection that only waits for its peer can be evicted.
            self.handshake_done = None;
            if self.session.peer_closes_socket() && !self.stopping {
                self.stream.wait_for_close().await;
            }
            self.stream.linger().await;
        }
    }

    async fn serve(&mut self, mut timer: Pin<&mut Sleep>) -> End {
        loop {
            if self
                .settle()
                .and_then(|()| self.enforce_memory_limit())
                .is_err()
            {
                return End::Gone;
            }
            if self.session.is_closing() && self.is_written() {
                return End::Finished;
            }
            self.presence.on_activity(&self.session, self.now);
            self.watch_blocked();
            self.arm(timer.as_mut());
            let woken = match self.wait(timer.as_mut()).await {
                Ok(woken) => self.on_woken(woken).await,
                Err(error) => Err(error),
            };
            if woken.is_err() {
                return End::Gone;
            }
        }
    }

    async fn on_woken(&mut self, woken: Woken) -> io::Result<()> {
        self.woke_at = Instant::now();
        let now = self.service.clock.at(self.woke_at.into_std());
        self.now = now;
        self.session
            .set_wall_offset(self.service.clock.wall_offset());
        if woken.mail {
            self.on_mail(now);
        }
        if let Some(answer) = woken.login {
            self.on_login(now, answer);
        }
        if let Some(result) = woken.throttles {
            self.on_throttles_checked(now, result);
        }
        if woken.socket {
            self.on_socket(now).await?;
        }
        if woken.timer {
            self.on_timer(now)?;
        }
        Ok(())
    }

    fn wants_read(&self) -> bool {
        self.session.wants_read() && !self.ended && !self.throttle_checks.is_pending()
    }

    /// Reads if the session wants input. Every round attempts a write anyway.
    async fn on_socket(&mut self, now: Millis) -> io::Result<()> {
        if !self.wants_read() {
            return Ok(());
        }
        let announced = self.session.announced_bytes(self.input.bytes());
        let unfinished = self.stream.unfinished_bytes();
        match self.input.read(&mut self.stream, announced).await? {
            None if self.stream.unfinished_bytes() > unfinished => self.read_at = self.woke_at,
            None => {}
            Some(0) => {
                self.ended = true;
                self.decode(now);
            }
            Some(count) => {
                self.presence.received_bytes += count as u64;
                self.read_at = self.woke_at;
                let is_first = self.presence.received_bytes == self.input.len() as u64;
                if !is_first || !identity::REQUEST.starts_with(self.input.bytes()) {
                    self.decode(now);
                } else if self.input.len() == identity::REQUEST.len() {
                    return self.send_identity();
                }
            }
        }
        Ok(())
    }

    /// Answers [`identity::REQUEST`] and ends the connection. An unused socket accepts a short line
    /// in one write.
    fn send_identity(&mut self) -> io::Result<()> {
        let line = serde_json::to_string(&self.service.shard.identity())? + "\n";
        self.stream.try_write(line.as_bytes())?;
        self.session.close();
        Ok(())
    }

    fn on_login(&mut self, now: Millis, answer: login::LoginResult) {
        if !matches!(answer, Err(LoginError::Stale)) {
            self.service.authenticator.attempts.count(P::NAME, &answer);
        }
        let identity = answer.map(|admitted| {
            let identity = self.identity_of(&admitted);
            self.presence.is_user = admitted.user().is_some();
            self.admitted = Some(admitted);
            identity
        });
        self.session.on_login(now, identity);
        // Pick up changes made during the check.
        self.broadcasts.principals.mark_changed();
    }

    fn on_mail(&mut self, now: Millis) {
        self.check_broadcasts(now);
        self.mailbox.take(&mut self.events);
        for mut event in self.events.drain(..) {
            event.convert_to_wall_time(self.service.clock.engine_wall_offset());
            let session = &mut self.session;
            let is_long = blocking::is_long(&event) || session.is_long(Work::Event(&event));
            blocking::run(is_long, || session.on_event(now, event));
        }
        // An event may just have opened a virtual host that is already deleted.
        self.check_deleted_vhosts(now);
        if let Some(reason) = self.presence.close_reason() {
            self.session.on_forced_close(now, reason);
        }
    }

    fn on_timer(&mut self, now: Millis) -> io::Result<()> {
        self.session.on_timer(now);
        if self.credentials_expiry().is_some_and(|until| until <= now)
            && let Some(admitted) = &self.admitted
        {
            let reason = admitted.expiry();
            self.dismiss(now, &reason);
        }
        if self.probe_at.take_if(|at| *at <= self.woke_at).is_some() {
            self.probe(now);
        }
        if self.frame_deadline().is_some_and(|at| at <= Instant::now()) {
            tracing::debug!("closed a connection that stopped in the middle of a frame");
            return Err(io::ErrorKind::TimedOut.into());
        }
        if self.write_deadline().is_some_and(|at| at <= Instant::now()) {
            tracing::debug!("closed a connection whose peer stopped reading");
            return Err(io::ErrorKind::TimedOut.into());
        }
        Ok(())
    }

    /// Schedules probes while an alarm blocks the peer.
    fn watch_blocked(&mut self) {
        if self.session.is_blocked() {
            self.probe_at.get_or_insert(self.woke_at + PROBE_EVERY);
        } else if self.probe_at.take().is_some() {
            // The alarm stalled the frame, not the peer, so restart the frame timeout.
            self.read_at = self.woke_at;
        }
    }

    /// Detects a disconnect while the session has stopped reading.
    fn probe(&mut self, now: Millis) {
        self.read_at = self.woke_at;
        if !self.session.is_blocked() || self.session.wants_read() {
            return;
        }
        if self.stream.is_read_closed() {
            self.ended = true;
            self.session.on_end(now);
        } else if self.is_written() {
            self.session.probe();
        }
    }

    /// Passes the buffered input to the session.
    fn decode(&mut self, now: Millis) {
        self.check_principals(now);
        let input = self.input.bytes();
        let is_long = input.len() > LONG_INPUT_BYTES || self.session.is_long(Work::Bytes(input));
        blocking::run(is_long, || self.session.on_bytes(now, input));
        self.undecoded = !self.session.wants_input();
        // An alarm can last indefinitely, so frames blocked by it are dropped unconfirmed when the
        // peer disconnects.
        if self.ended && (!self.undecoded || self.session.is_blocked()) {
            self.session.on_end(now);
        }
        self.input.release_if_empty();
    }

    /// Does all work that needs no waiting: sends requests to the shard, writes output, and decodes
    /// buffered frames. Each step can create work for the others (writes are reported to the shard,
    /// rejections produce responses), so it loops until none makes progress.
    fn settle(&mut self) -> io::Result<()> {
        loop {
            self.check_output()?;
            for event in self.session.take_audit() {
                self.service
                    .audit
                    .note(Some(self.stream.client_addr()), &event);
            }
            if let Some(login) = self.session.take_login() {
                self.check_login(login);
            }
            let sent = self.send_requests();
            self.presence.follow(&self.session, self.now);
            let (session, sent_bytes) = (&mut self.session, &mut self.presence.sent_bytes);
            let wrote = self.output.write(session, &mut self.stream, sent_bytes)?;
            let decodes = self.undecoded && self.session.wants_input();
            if decodes {
                // The broker held up the input, so the frame timeout starts again.
                self.read_at = self.woke_at;
                self.decode(self.service.clock.now());
            }
            if !sent && !wrote && !decodes {
                return Ok(());
            }
        }
    }

    /// Whether all session output has been written to the socket.
    fn is_written(&mut self) -> bool {
        self.session.output().is_empty() && self.stream.is_flushed()
    }

    /// Records the connection's memory use, and closes the connection if it exceeds its share.
    fn enforce_memory_limit(&mut self) -> io::Result<()> {
        let buffers = self.session.buffers();
        self.reserve_input(buffers)?;
        let read = self.input.len() + self.stream.unfinished_bytes();
        let held = read + self.session.held_bytes() + self.reservation.unanswered_bytes(&buffers);
        if self.share.note(held, buffers.delivery_bytes) {
            return Ok(());
        }
        self.share.warn_closed();
        if !self.is_written() {
            return Err(io::ErrorKind::OutOfMemory.into());
        }
        self.session.on_overload(self.service.clock.now());
        self.input.bytes().clear();
        self.input.release_if_empty();
        self.settle()
    }

    /// Pauses reading until there is memory for the partly received requests.
    fn reserve_input(&mut self, mut buffers: Buffers) -> io::Result<()> {
        // A peer that has not logged in must not take a turn from those that have.
        if self.handshake_done.is_none() {
            return Ok(());
        }
        // A blocked peer's next frame is not read, and so needs no reservation.
        let is_blocked = self.session.is_blocked();
        let frame = self.session.announced_bytes(self.input.bytes());
        (self.input).count_frame(frame.filter(|_| !is_blocked), &mut buffers);
        buffers.partial_bytes += self.stream.unfinished_bytes();
        let was_paused = self.reservation.is_paused();
        self.reservation.update(self.woke_at, &buffers);
        if self.reservation.is_paused() != was_paused {
            self.session.pause_reading(self.now, !was_paused);
            // The broker stalled the frame, not the peer, so restart the frame timeout.
            self.read_at = self.woke_at;
        }
        let since = self.reservation.obstructs_since();
        let is_late = since.is_some_and(|at| at + self.service.frame_timeout <= self.woke_at);
        if is_late && (is_blocked || self.session.wants_read()) {
            tracing::warn!("closed a connection whose unfinished request keeps others waiting");
            return Err(io::ErrorKind::TimedOut.into());
        }
        Ok(())
    }

    fn frame_deadline(&self) -> Option<Instant> {
        let begun = !self.input.is_empty() || self.stream.unfinished_bytes() > 0;
        let reads = self.session.wants_read() && !self.ended;
        let in_a_frame = begun && reads && self.probe_at.is_none();
        in_a_frame.then(|| self.read_at + self.service.frame_timeout)
    }

    /// Once a peer's unread responses reach their limit, the broker stops reading from it too, so a
    /// missing pong cannot detect that it is gone.
    fn write_deadline(&self) -> Option<Instant> {
        let since = self.output.blocked_at?;
        Some(match self.presence.close_reason() {
            Some(_) => since + FORCED_WRITE_TIMEOUT,
            None => since + self.service.frame_timeout,
        })
    }
}
