//! The task behind a client: the connection loop, timers and reconnection.

use std::future::{Future, poll_fn};
use std::pin::pin;
use std::task::{Context, Poll};

use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::mpsc;
use tokio::time::sleep_until;

use super::clock::{Clock, Timer};
use super::config::TaskConfig;
use super::connector::{Connector, Opened, Servers};
use super::deadlines::Deadlines;
use super::dial::Dial;
use super::drain::Drain;
use super::handle::TaskSender;
use super::renewer::Renewer;
use super::stream::BufferedStream;
use super::{ConnectionCore, Driver, Loss, OpenError, Protocol, TaskCommand};
use crate::panic;
use crate::policy::random;
use crate::state::ConnectionState;

/// Commands processed per loop iteration.
const COMMANDS_PER_TURN: usize = 1_024;
/// How long closing waits for responses.
const CLOSE_WAIT_MS: u64 = 5_000;
/// The last attempt to reconnect starts this long before the waiting requests fail.
const LAST_ATTEMPT_MS: u64 = 250;
/// Failed attempts to reconnect per log line.
const FAILURES_PER_REMINDER: u32 = 8;

type ConfigOf<P> = TaskConfig<<<P as Protocol>::Connection as ConnectionCore>::Config>;

/// Opens the first connection, then spawns the task on the current runtime.
pub(crate) async fn start<D: Dial, P: Protocol>(
    servers: Servers<D>,
    config: ConfigOf<P>,
    protocol: P,
) -> Result<TaskSender<P>, <P::Connection as ConnectionCore>::OpenError> {
    let (mut task, sender) = Task::new(servers, config, protocol);
    task.connector.open().await.map(|opened| {
        let stream = task.attach(opened);
        drop(tokio::spawn(task.run(Some(stream))));
        sender
    })
}

/// Like [`start`], but the task opens the first connection, and retries as after a loss.
pub(crate) fn start_in_background<D: Dial, P: Protocol>(
    servers: Servers<D>,
    config: ConfigOf<P>,
    protocol: P,
    first: TaskCommand<P>,
) -> TaskSender<P> {
    let (mut task, sender) = Task::new(servers, config, protocol);
    task.driver.on_command(first);
    drop(tokio::spawn(task.run(None)));
    sender
}

/// The receiving end of the command channel.
struct Inbox<P: Protocol> {
    commands: mpsc::UnboundedReceiver<TaskCommand<P>>,
    taken: Vec<TaskCommand<P>>,
    is_ended: bool,
}

impl<P: Protocol> Inbox<P> {
    /// Passes queued commands to the driver. Returns whether there were any.
    fn poll(&mut self, cx: &mut Context<'_>, driver: &mut Driver<P>) -> bool {
        if self.is_ended {
            return false;
        }
        match self
            .commands
            .poll_recv_many(cx, &mut self.taken, COMMANDS_PER_TURN)
        {
            Poll::Pending => false,
            Poll::Ready(0) => {
                self.is_ended = true;
                driver.close();
                true
            }
            Poll::Ready(_) => {
                self.taken
                    .drain(..)
                    .for_each(|command| driver.on_command(command));
                true
            }
        }
    }
}

struct Task<D: Dial, P: Protocol> {
    connector: Connector<D, P::Connection>,
    clock: Clock,
    driver: Driver<P>,
    inbox: Inbox<P>,
    deadlines: Deadlines,
    /// The state that was reported last is `Reconnecting`.
    is_reconnecting: bool,
}

impl<D: Dial, P: Protocol> Task<D, P> {
    fn new(servers: Servers<D>, config: ConfigOf<P>, protocol: P) -> (Self, TaskSender<P>) {
        let (sender, commands) = mpsc::unbounded_channel();
        let clock = Clock::start();
        let task = Self {
            connector: Connector::new(servers, config, clock),
            clock,
            driver: Driver::new(protocol),
            deadlines: Deadlines::default(),
            is_reconnecting: false,
            inbox: Inbox {
                commands,
                taken: Vec::new(),
                is_ended: false,
            },
        };
        (task, sender)
    }

    fn attach(&mut self, opened: Opened<D, P::Connection>) -> BufferedStream<D::Stream> {
        let (stream, connection) = opened;
        self.driver.attach(connection);
        stream
    }

    /// Opens the first connection unless there is one.
    async fn run(mut self, first: Option<BufferedStream<D::Stream>>) {
        let served = panic::catch_future(pin!(self.serve_connections(first))).await;
        if let Err(message) = served {
            let loss = Loss::new(format_args!("a background task panicked: {message}"));
            let log = &self.connector.config.log;
            log.write("the client has stopped", &loss.reason);
            let loss = self.driver.on_lost(loss);
            self.driver.give_up(&loss);
        }
        // Close the channel, then fail the commands already in it.
        self.inbox.commands.close();
        self.driver.give_up(&Loss::closed());
        while let Ok(command) = self.inbox.commands.try_recv() {
            self.driver.on_command(command);
        }
        self.report(ConnectionState::Closed);
    }

    async fn serve_connections(&mut self, mut next: Option<BufferedStream<D::Stream>>) {
        if next.is_none() {
            next = match self.connector.open().await {
                Ok(opened) => Some(self.attach(opened)),
                Err(error) => self.reconnect(Loss::new(error), None).await,
            };
        }
        while let Some(mut stream) = next {
            let Some(loss) = self.serve(&mut stream).await else {
                return stream.shutdown().await;
            };
            next = self.replace(stream, loss).await;
        }
    }

    /// Ends a connection, and returns the next. Returns `None` if the client must stop.
    async fn replace(
        &mut self,
        stream: BufferedStream<D::Stream>,
        loss: Loss,
    ) -> Option<BufferedStream<D::Stream>> {
        if self.driver.is_closing && self.driver.is_peer_closing() {
            // `serve` has read the last replies.
            let loss = self.driver.on_lost(loss);
            return self.reconnect(loss, None).await;
        }
        let mut drain = Drain::new(stream, loss, self.clock);
        // A stopping server may need time for its last replies, so the client connects meanwhile.
        if !self.driver.is_peer_closing() || self.connector.is_redirecting() {
            drain.finish(&mut self.driver).await;
        }
        match self.connector.take_redirected().await {
            Some(opened) => Some(self.attach(opened)),
            None => self.reconnect(drain.loss.clone(), Some(drain)).await,
        }
    }

    fn report(&self, state: ConnectionState) {
        let TaskConfig { listener, log, .. } = &*self.connector.config;
        listener.report(state, log);
    }

    fn report_restored(&mut self) {
        if self.is_reconnecting && !self.driver.is_closing && self.driver.protocol.is_restored() {
            self.is_reconnecting = false;
            self.report(ConnectionState::Connected);
        }
    }

    /// Serves one connection until it is lost. Returns `None` after a graceful close.
    async fn serve(&mut self, stream: &mut BufferedStream<D::Stream>) -> Option<Loss> {
        let mut timer = Timer::new(self.clock);
        let mut close_by_ms = None;
        self.deadlines = Deadlines::new(self.connector.config.request_timeout_ms);
        let TaskConfig { tokens, log, .. } = &*self.connector.config;
        let mut renewer = tokens.clone().map(|it| Renewer::new(it, log.clone()));
        poll_fn(|cx| {
            loop {
                match self.turn(cx, stream, &mut timer, &mut close_by_ms, &mut renewer) {
                    Ok(_) if self.driver.is_peer_closing() && !self.driver.is_closing => {
                        return Poll::Ready(Some(Loss::new("the server ended the connection")));
                    }
                    Ok(true) => {}
                    Ok(false) if self.connector.is_moving() && self.driver.has_left() => {
                        return Poll::Ready(Some(Loss::new("the client moved to another node")));
                    }
                    Err(loss) if self.connector.is_moving() => return Poll::Ready(Some(loss)),
                    Ok(false) if self.driver.is_finished() => return Poll::Ready(None),
                    Ok(false) => return Poll::Pending,
                    // The server may close first.
                    Err(_) if self.driver.is_finished() => return Poll::Ready(None),
                    Err(loss) => return Poll::Ready(Some(loss)),
                }
            }
        })
        .await
    }

    /// Polls commands, output, input and timers once. Returns whether any made progress.
    fn turn(
        &mut self,
        cx: &mut Context<'_>,
        stream: &mut BufferedStream<D::Stream>,
        timer: &mut Timer,
        close_by_ms: &mut Option<u64>,
        renewer: &mut Option<Renewer>,
    ) -> Result<bool, Loss> {
        let now_ms = self.clock.now_ms();
        let mut is_busy = !self.driver.is_congested() && self.inbox.poll(cx, &mut self.driver);
        if is_busy && self.driver.protocol.linger() {
            self.inbox.poll(cx, &mut self.driver);
        }
        self.driver.flush(now_ms);
        self.report_restored();
        let Some(connection) = self.driver.connection.as_mut() else {
            return Ok(false);
        };
        let has_sent = stream.poll_send(cx, connection, now_ms)?;
        let is_uploading = has_sent && !connection.output().is_empty();
        let received = stream.poll_receive(cx, connection, now_ms);
        // Handle the events received before any error.
        let protocol = &mut self.driver.protocol;
        if let Some(redirect) = protocol.on_events(now_ms, connection, &mut self.driver.backlog) {
            self.connector.follow(redirect);
        }
        if let Some(renewer) = renewer {
            is_busy |= renewer.poll(cx, connection)?;
        }
        let has_received = received?;
        if has_sent || has_received {
            is_busy = true;
            self.deadlines.schedule(now_ms);
        }
        if is_uploading || (has_received && stream.is_downloading()) {
            self.deadlines.on_transfer();
        }
        if let Poll::Ready(result) = self.connector.poll_redirect(cx) {
            protocol.on_redirected(connection, result);
            is_busy = true;
        }
        if self.driver.is_closing {
            close_by_ms.get_or_insert(now_ms + CLOSE_WAIT_MS);
        }
        let deadline_ms = self
            .driver
            .next_deadline_ms()
            .into_iter()
            .chain(*close_by_ms)
            .chain(self.deadlines.check_at_ms)
            .min();
        if let Some(deadline_ms) = deadline_ms
            && timer.poll_at(cx, deadline_ms).is_ready()
        {
            self.on_time(close_by_ms.as_ref())?;
            is_busy = true;
        }
        Ok(is_busy)
    }

    fn on_time(&mut self, close_by_ms: Option<&u64>) -> Result<(), Loss> {
        let now_ms = self.clock.now_ms();
        if close_by_ms.is_some_and(|close_by_ms| now_ms >= *close_by_ms) {
            return Err(Loss::new(
                "the server did not answer before the client closed",
            ));
        }
        let Some(connection) = &mut self.driver.connection else {
            return Ok(());
        };
        if self.deadlines.check_at_ms.is_some_and(|at| at <= now_ms) {
            connection.probe();
            self.deadlines
                .check(now_ms, &connection.pending_requests())?;
        }
        connection.on_timer(now_ms).map_err(Loss::new)
    }

    /// Reconnects, and finishes the previous connection. Returns `None` if the client must stop.
    async fn reconnect(
        &mut self,
        mut loss: Loss,
        mut drain: Option<Drain<D::Stream>>,
    ) -> Option<BufferedStream<D::Stream>> {
        let opened = self.open_with_retries(&mut loss, &mut drain).await;
        if let Some(drain) = &mut drain {
            drain.finish(&mut self.driver).await;
        }
        let Some(opened) = opened else {
            self.driver.give_up(&loss);
            return None;
        };
        let stream = self.attach(opened);
        self.report_restored();
        Some(stream)
    }

    /// Follows the reconnect policy, and keeps the latest failure in `loss`.
    async fn open_with_retries(
        &mut self,
        loss: &mut Loss,
        drain: &mut Option<Drain<D::Stream>>,
    ) -> Option<Opened<D, P::Connection>> {
        let policy = self.connector.config.reconnect;
        let refuse_at_ms = self.clock.now_ms().saturating_add(policy.request_wait_ms);
        let log = self.connector.config.log.clone();
        let mut attempt = 0;
        loop {
            let is_over = policy
                .attempts_max
                .is_some_and(|attempts_max| attempt >= attempts_max);
            if !policy.enabled || is_over || self.driver.is_closing {
                if policy.enabled && is_over {
                    log.write("the client has stopped", &loss.reason);
                }
                return None;
            }
            if attempt == 0 {
                log.write("reconnecting", &loss.reason);
                if !std::mem::replace(&mut self.is_reconnecting, true) {
                    self.report(ConnectionState::Reconnecting);
                }
            } else if attempt % FAILURES_PER_REMINDER == 0 {
                log.write("still reconnecting", &loss.reason);
            }
            let now_ms = self.clock.now_ms();
            let mut wake_at_ms = now_ms.saturating_add(policy.delay_ms(attempt, random()));
            let last_at_ms = refuse_at_ms.saturating_sub(LAST_ATTEMPT_MS);
            // An extra attempt must not use up a limited number of them sooner.
            if now_ms < last_at_ms && policy.attempts_max.is_none() {
                wake_at_ms = wake_at_ms.min(last_at_ms);
            }
            let mut waiting = Waiting {
                driver: &mut self.driver,
                inbox: &mut self.inbox,
                drain: drain.as_mut(),
                clock: self.clock,
                refuse_at_ms,
                loss: loss.clone(),
            };
            waiting
                .until(sleep_until(self.clock.instant(wake_at_ms)))
                .await?;
            let opened = waiting.until(self.connector.open()).await?;
            match opened {
                Ok(opened) => {
                    let number = attempt.saturating_add(1);
                    log.write("reconnected", format_args!("attempt {number}"));
                    return Some(opened);
                }
                Err(error) => {
                    *loss = Loss::new(&error);
                    // Unlike a password, the next token may be accepted.
                    let has_tokens = self.connector.config.tokens.is_some();
                    if !(error.is_retryable() || (has_tokens && error.is_login_refused())) {
                        log.write("the client has stopped", &loss.reason);
                        return None;
                    }
                }
            }
            attempt = attempt.saturating_add(1);
        }
    }
}

/// Handles commands while disconnected.
struct Waiting<'a, S, P: Protocol> {
    driver: &'a mut Driver<P>,
    inbox: &'a mut Inbox<P>,
    /// The previous connection.
    drain: Option<&'a mut Drain<S>>,
    clock: Clock,
    /// When waiting requests fail.
    refuse_at_ms: u64,
    loss: Loss,
}

impl<S: AsyncRead + AsyncWrite + Unpin, P: Protocol> Waiting<'_, S, P> {
    /// Processes commands until `event` completes. Returns `None` if the client is closing.
    async fn until<F: Future>(&mut self, event: F) -> Option<F::Output> {
        let mut event = pin!(event);
        let mut refusal = Timer::new(self.clock);
        let mut is_refusing = false;
        poll_fn(|cx| {
            let drain = self.drain.as_mut();
            let is_drained = drain.is_none_or(|it| it.poll(cx, self.driver).is_ready());
            if let Poll::Ready(output) = event.as_mut().poll(cx) {
                return Poll::Ready(Some(output));
            }
            while self.inbox.poll(cx, self.driver) {}
            if self.driver.is_closing {
                return Poll::Ready(None);
            }
            if is_drained && !is_refusing && refusal.poll_at(cx, self.refuse_at_ms).is_ready() {
                is_refusing = true;
                self.driver.refuse(&self.loss);
            }
            Poll::Pending
        })
        .await
    }
}
