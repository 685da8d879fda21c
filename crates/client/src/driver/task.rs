//! The task behind a client: the connection loop, timers and reconnection. The driver interprets
//! commands and events.

use std::future::{Future, poll_fn};
use std::hash::{BuildHasher, RandomState};
use std::pin::{Pin, pin};
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::sync::mpsc;
use tokio::time::{Instant, Sleep, sleep_until};

use super::connector::{Connector, Servers};
use super::dial::Dial;
use super::protocol::{Drive, Endpoint, OpenError};
use super::stream::Link;
use crate::log::Log;
use crate::policy::ReconnectPolicy;
use crate::shell::job::Loss;
use crate::state::{ConnectionState, StateListener};

/// Commands processed per loop iteration.
const COMMANDS_PER_TURN: usize = 1_024;
/// How long closing waits for responses.
const CLOSE_WAIT_MS: u64 = 5_000;
/// Failed attempts to reconnect per log line.
const FAILURES_PER_REMINDER: u32 = 8;

/// Connection and reconnection settings.
#[derive(Debug, Clone)]
pub(crate) struct TaskConfig<C> {
    pub(crate) connection: C,
    pub(crate) connect_timeout_ms: u64,
    pub(crate) reconnect: ReconnectPolicy,
    pub(crate) listener: StateListener,
    pub(crate) log: Log,
}

type Config<V> = TaskConfig<<<V as Drive>::Endpoint as Endpoint>::Config>;
type Error<V> = <<V as Drive>::Endpoint as Endpoint>::OpenError;

/// Opens the first connection, then spawns the task on the current runtime. The task ends when all
/// senders of `commands` are dropped.
pub(crate) async fn start<D: Dial, V: Drive>(
    servers: Servers<D>,
    config: Config<V>,
    mut driver: V,
    commands: mpsc::UnboundedReceiver<V::Command>,
) -> Result<(), Error<V>> {
    let clock = Clock {
        epoch: Instant::now(),
    };
    let mut connector = Connector::new(servers, config, clock);
    // `?` would try to convert the error from `io::Error`.
    let (link, connection) = match connector.open().await {
        Ok(opened) => opened,
        Err(error) => return Err(error),
    };
    driver.attach(connection);
    let inbox = Inbox {
        commands,
        taken: Vec::new(),
        is_ended: false,
    };
    let task = Task {
        connector,
        clock,
        driver,
        inbox,
    };
    drop(tokio::spawn(task.run(link)));
    Ok(())
}

/// Like [`start`], but the task opens the first connection, and retries as after a loss.
pub(crate) fn start_in_background<D: Dial, V: Drive>(
    servers: Servers<D>,
    config: Config<V>,
    driver: V,
    commands: mpsc::UnboundedReceiver<V::Command>,
) {
    let clock = Clock {
        epoch: Instant::now(),
    };
    let mut task = Task {
        connector: Connector::new(servers, config, clock),
        clock,
        driver,
        inbox: Inbox {
            commands,
            taken: Vec::new(),
            is_ended: false,
        },
    };
    drop(tokio::spawn(async move {
        let link = match task.connector.open().await {
            Ok((link, connection)) => {
                task.driver.attach(connection);
                Some(link)
            }
            Err(error) => task.reconnect(Loss::new(error.to_string())).await,
        };
        match link {
            Some(link) => task.run(link).await,
            None => task.driver.give_up(&Loss::new("the client is closed")),
        }
    }));
}

/// Milliseconds since the client was created.
#[derive(Debug, Clone, Copy)]
pub(super) struct Clock {
    epoch: Instant,
}

impl Clock {
    pub(super) fn now_ms(self) -> u64 {
        u64::try_from(self.epoch.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    fn instant(self, at_ms: u64) -> Instant {
        // On overflow, use a time that is effectively never.
        let far = self.epoch + Duration::from_hours(24 * 365);
        self.epoch
            .checked_add(Duration::from_millis(at_ms))
            .unwrap_or(far)
    }
}

/// The receiving end of the command channel.
#[derive(Debug)]
struct Inbox<C> {
    commands: mpsc::UnboundedReceiver<C>,
    taken: Vec<C>,
    is_ended: bool,
}

impl<C> Inbox<C> {
    /// Passes queued commands to the driver. Returns whether there were any.
    fn poll<V: Drive<Command = C>>(&mut self, cx: &mut Context<'_>, driver: &mut V) -> bool {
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

/// A timer that is reset only when its deadline changes.
#[derive(Debug)]
struct Timer {
    sleep: Pin<Box<Sleep>>,
    at_ms: u64,
    clock: Clock,
}

impl Timer {
    fn new(clock: Clock) -> Self {
        let at_ms = clock.now_ms();
        Self {
            sleep: Box::pin(sleep_until(clock.instant(at_ms))),
            at_ms,
            clock,
        }
    }

    fn poll_at(&mut self, cx: &mut Context<'_>, at_ms: u64) -> Poll<()> {
        if at_ms != self.at_ms {
            self.at_ms = at_ms;
            self.sleep.as_mut().reset(self.clock.instant(at_ms));
        }
        self.sleep.as_mut().poll(cx)
    }
}

struct Task<D: Dial, V: Drive> {
    connector: Connector<D, V::Endpoint>,
    clock: Clock,
    driver: V,
    inbox: Inbox<V::Command>,
}

impl<D: Dial, V: Drive> Task<D, V> {
    async fn run(mut self, mut link: Link<D::Stream>) {
        loop {
            let lost = self.serve(&mut link).await;
            let Some(loss) = lost else {
                link.shutdown().await;
                break;
            };
            // Close the socket now instead of after reconnecting.
            drop(link);
            let loss = self.driver.on_lost(&loss);
            let next = match self.connector.take_redirected().await {
                Some((link, connection)) => {
                    self.driver.attach(connection);
                    Some(link)
                }
                None => self.reconnect(loss).await,
            };
            let Some(next) = next else {
                break;
            };
            link = next;
        }
        // Close the channel, then fail the commands already in it.
        self.inbox.commands.close();
        let loss = Loss::new("the client is closed");
        self.driver.give_up(&loss);
        while let Ok(command) = self.inbox.commands.try_recv() {
            self.driver.on_command(command);
        }
        self.report(ConnectionState::Closed);
    }

    fn report(&self, state: ConnectionState) {
        self.connector.config.listener.report(state);
    }

    /// Serves one connection until it is lost. Returns `None` after a graceful close.
    async fn serve(&mut self, link: &mut Link<D::Stream>) -> Option<Loss> {
        let mut timer = Timer::new(self.clock);
        let mut close_by_ms = None;
        poll_fn(|cx| {
            loop {
                match self.turn(cx, link, &mut timer, &mut close_by_ms) {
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
        link: &mut Link<D::Stream>,
        timer: &mut Timer,
        close_by_ms: &mut Option<u64>,
    ) -> Result<bool, Loss> {
        let now_ms = self.clock.now_ms();
        let mut is_busy = !self.driver.is_congested() && self.inbox.poll(cx, &mut self.driver);
        self.driver.flush(now_ms);
        let Some(connection) = self.driver.connection() else {
            return Ok(false);
        };
        is_busy |= link.poll_send(cx, connection, now_ms)?;
        let received = link.poll_receive(cx, connection, now_ms);
        // Handle the events received before any error.
        self.driver.on_events(now_ms);
        if let Some(redirect) = self.driver.take_redirect() {
            self.connector.follow(redirect);
        }
        is_busy |= received?;
        if let Poll::Ready(result) = self.connector.poll_redirect(cx) {
            self.driver.on_redirected(result);
            is_busy = true;
        }
        if self.driver.is_closing() {
            close_by_ms.get_or_insert(now_ms + CLOSE_WAIT_MS);
        }
        let deadline_ms = self
            .driver
            .next_deadline_ms()
            .into_iter()
            .chain(*close_by_ms)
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
        let connection = self.driver.connection();
        let alive = connection.map_or(Ok(()), |connection| connection.on_timer(now_ms));
        alive.map_err(|error| Loss::new(error.to_string()))
    }

    /// Reconnects according to the policy. Returns `None` if the client must stop.
    async fn reconnect(&mut self, mut loss: Loss) -> Option<Link<D::Stream>> {
        let policy = self.connector.config.reconnect;
        let refuse_at_ms = self.clock.now_ms().saturating_add(policy.request_wait_ms);
        let log = self.connector.config.log.clone();
        let mut attempt = 0;
        loop {
            let is_over = policy
                .attempts_max
                .is_some_and(|attempts_max| attempt >= attempts_max);
            if !policy.enabled || is_over || self.driver.is_closing() {
                if policy.enabled && is_over {
                    log.write("the client has stopped", &loss.reason);
                }
                self.driver.give_up(&loss);
                return None;
            }
            if attempt == 0 {
                log.write("reconnecting", &loss.reason);
                self.report(ConnectionState::Reconnecting);
            } else if attempt % FAILURES_PER_REMINDER == 0 {
                log.write("still reconnecting", &loss.reason);
            }
            let delay_ms = policy.delay_ms(attempt, random());
            let wake_at_ms = self.clock.now_ms().saturating_add(delay_ms);
            let mut waiting = Waiting {
                driver: &mut self.driver,
                inbox: &mut self.inbox,
                clock: self.clock,
                refuse_at_ms,
                loss: loss.clone(),
            };
            waiting
                .until(sleep_until(self.clock.instant(wake_at_ms)))
                .await?;
            let opened = waiting.until(self.connector.open()).await?;
            match opened {
                Ok((link, connection)) => {
                    self.driver.attach(connection);
                    log.write(
                        "reconnected",
                        format_args!("attempt {}", attempt.saturating_add(1)),
                    );
                    self.report(ConnectionState::Connected);
                    return Some(link);
                }
                Err(error) => {
                    loss = Loss::new(error.to_string());
                    if !error.is_retryable() {
                        log.write("the client has stopped", &loss.reason);
                        self.driver.give_up(&loss);
                        return None;
                    }
                }
            }
            attempt = attempt.saturating_add(1);
        }
    }
}

/// Handles commands while disconnected.
struct Waiting<'a, V: Drive> {
    driver: &'a mut V,
    inbox: &'a mut Inbox<V::Command>,
    clock: Clock,
    /// When waiting requests fail.
    refuse_at_ms: u64,
    loss: Loss,
}

impl<V: Drive> Waiting<'_, V> {
    /// Processes commands until `event` completes. Returns `None` if the client is closing.
    async fn until<F: Future>(&mut self, event: F) -> Option<F::Output> {
        let mut event = pin!(event);
        let mut refusal = Timer::new(self.clock);
        let mut is_refusing = false;
        poll_fn(|cx| {
            if let Poll::Ready(output) = event.as_mut().poll(cx) {
                return Poll::Ready(Some(output));
            }
            while self.inbox.poll(cx, self.driver) {}
            if self.driver.is_closing() {
                self.driver.give_up(&self.loss);
                return Poll::Ready(None);
            }
            if !is_refusing && refusal.poll_at(cx, self.refuse_at_ms).is_ready() {
                is_refusing = true;
                self.driver.refuse(&self.loss);
            }
            Poll::Pending
        })
        .await
    }
}

/// Randomness for reconnect jitter. It is not security-sensitive, so std's hash seed is enough.
fn random() -> u64 {
    RandomState::new().hash_one(0_u8)
}
