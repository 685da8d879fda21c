//! One round of overlapping connection attempts, to each IP address of each node.

use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::{Instant, timeout, timeout_at};

use super::clock::Clock;
use super::config::TaskConfig;
use super::connector::{OpenResult, Opened};
use super::dial::{ATTEMPT_DELAY, Dial};
use super::nodes::Nodes;
use super::protocol::{ConnectionCore, OpenError};
use super::stream::BufferedStream;

/// The time that a handshake has to itself, so that a slow password check does not multiply logins.
const HANDSHAKE_DELAY: Duration = Duration::from_secs(1);
/// Without retries, a dead node would make an election cost a whole connect timeout.
const RETRY_DELAY: Duration = Duration::from_secs(1);

pub(super) struct Round<'a, D: Dial, E: ConnectionCore> {
    nodes: &'a mut Nodes<D>,
    config: &'a TaskConfig<E::Config>,
    /// The connection's settings, with the token of this round.
    settings: E::Config,
    clock: Clock,
    waiting: VecDeque<Attempt>,
    /// Dropping it closes the sockets of the other attempts.
    running: JoinSet<(Attempt, StepResult<D, E>)>,
    next_at: Instant,
    /// The first node that was not ready. It still answers an operator if no node is ready.
    fallback: Option<Attempt>,
    /// The nodes that were not ready, each with the time of its next attempt.
    retries: VecDeque<(Instant, Attempt)>,
    /// The first attempts in `running`. Retries end with the last of them.
    first_attempts: usize,
    failure: Option<E::OpenError>,
}

#[derive(Clone)]
struct Attempt {
    kind: Kind,
    address: Arc<str>,
    /// `None` for the lookup of the name.
    ip: Option<SocketAddr>,
    /// The used part of the connect timeout.
    elapsed: Duration,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    First,
    Retry,
    Fallback,
}

impl Attempt {
    fn again(&self, kind: Kind) -> Self {
        Self {
            kind,
            elapsed: Duration::ZERO,
            ..self.clone()
        }
    }
}

enum Step<D: Dial, E> {
    Resolved(Vec<SocketAddr>),
    Dialed(D::Stream),
    Opened(Box<Opened<D, E>>),
}

type StepResult<D, E> = Result<Step<D, E>, <E as ConnectionCore>::OpenError>;

impl<'a, D: Dial, E: ConnectionCore> Round<'a, D, E> {
    pub(super) fn new(
        nodes: &'a mut Nodes<D>,
        config: &'a TaskConfig<E::Config>,
        settings: E::Config,
        clock: Clock,
    ) -> Self {
        let lookup = |address| Attempt {
            address,
            ip: None,
            kind: Kind::First,
            elapsed: Duration::ZERO,
        };
        Self {
            waiting: nodes.addresses().map(lookup).collect(),
            nodes,
            config,
            settings,
            clock,
            running: JoinSet::new(),
            next_at: Instant::now(),
            fallback: None,
            retries: VecDeque::new(),
            first_attempts: 0,
            failure: None,
        }
    }

    /// Returns the first connection to a node that is ready.
    pub(super) async fn run(mut self) -> OpenResult<D, E> {
        while let Some((attempt, step)) = self.next_step().await? {
            self.next_at = Instant::now();
            self.first_attempts -= usize::from(attempt.kind == Kind::First);
            match step {
                Ok(Step::Resolved(ips)) => self.on_resolved(&attempt, ips),
                Ok(Step::Dialed(stream)) => self.on_dialed(attempt, stream),
                Ok(Step::Opened(opened)) if opened.1.is_ready() == Some(false) => {
                    self.fallback
                        .get_or_insert_with(|| attempt.again(Kind::Fallback));
                    self.retry_later(&attempt);
                }
                Ok(Step::Opened(opened)) => {
                    self.nodes.select(&attempt.address, attempt.ip);
                    return Ok(*opened);
                }
                // Every node would refuse these settings.
                Err(error) if error.is_refusal() && !error.is_retryable() => return Err(error),
                Err(error) => {
                    if error.is_refusal() {
                        self.retry_later(&attempt);
                    }
                    self.on_failed(error);
                }
            }
        }
        let none = || io::Error::new(io::ErrorKind::NotFound, "the host has no address").into();
        Err(self.failure.unwrap_or_else(none))
    }

    /// Starts attempts as they become due, until a step of one ends. `None` after the last.
    async fn next_step(&mut self) -> io::Result<Option<(Attempt, StepResult<D, E>)>> {
        while let Some(due_at) = self.next_due_at() {
            if due_at > Instant::now()
                && let Ok(Some(joined)) = timeout_at(due_at, self.running.join_next()).await
            {
                return Ok(Some(joined?));
            }
            let first = self.waiting.pop_front();
            if let Some(attempt) = first.or_else(|| Some(self.retries.pop_front()?.1)) {
                self.start(attempt);
            }
        }
        if self.running.is_empty()
            && let Some(attempt) = self.fallback.take()
        {
            self.start(attempt);
        }
        Ok(self.running.join_next().await.transpose()?)
    }

    fn next_due_at(&self) -> Option<Instant> {
        if !self.waiting.is_empty() {
            return Some(self.next_at);
        }
        let (due_at, _) = self.retries.front()?;
        (self.first_attempts > 0).then_some(*due_at)
    }

    fn retry_later(&mut self, attempt: &Attempt) {
        self.retries
            .push_back((Instant::now() + RETRY_DELAY, attempt.again(Kind::Retry)));
    }

    fn start(&mut self, attempt: Attempt) {
        self.next_at = Instant::now() + ATTEMPT_DELAY;
        if attempt.ip.is_none() {
            let lookup = (self.nodes.resolver)(Arc::clone(&attempt.address));
            return self.spawn(attempt, async { Ok(Step::Resolved(lookup.await?)) });
        }
        let keepalive = self.config.tcp_keepalive;
        let mut dial = self
            .nodes
            .transport(&attempt.address, attempt.ip, keepalive);
        self.spawn(attempt, async move { Ok(Step::Dialed(dial.dial().await?)) });
    }

    fn on_resolved(&mut self, lookup: &Attempt, mut ips: Vec<SocketAddr>) {
        // The node that the client has just left goes last.
        let left = ips.iter().position(|it| Some(*it) == self.nodes.last_ip);
        ips.rotate_left(left.map_or(0, |index| index + 1));
        for ip in ips.into_iter().rev() {
            self.waiting.push_front(Attempt {
                address: Arc::clone(&lookup.address),
                ip: Some(ip),
                kind: Kind::First,
                elapsed: lookup.elapsed,
            });
        }
    }

    fn on_dialed(&mut self, attempt: Attempt, stream: D::Stream) {
        self.next_at += HANDSHAKE_DELAY;
        let has_choice = match attempt.kind {
            Kind::First => !self.waiting.is_empty() || !self.running.is_empty(),
            Kind::Retry => true,
            Kind::Fallback => false,
        };
        // The only address may be a load balancer that has chosen the lost node again.
        if attempt.kind == Kind::First && !has_choice && self.nodes.last_ip.is_some() {
            self.retry_later(&attempt);
        }
        let settings = self.settings.clone();
        let now_ms = self.clock.now_ms();
        self.spawn(attempt, async move {
            let (mut stream, mut connection) =
                BufferedStream::open::<E>(stream, &settings, now_ms).await?;
            if has_choice {
                stream.ask_readiness(&mut connection, now_ms).await?;
            }
            Ok(Step::Opened(Box::new((stream, connection))))
        });
    }

    /// Prefers a broker's refusal, and then an error that permits another round.
    fn on_failed(&mut self, error: E::OpenError) {
        let rank = |it: &E::OpenError| (it.is_refusal(), it.is_retryable());
        if self
            .failure
            .as_ref()
            .is_none_or(|it| rank(it) < rank(&error))
        {
            self.failure = Some(error);
        }
    }

    fn spawn(
        &mut self,
        mut attempt: Attempt,
        step: impl Future<Output = StepResult<D, E>> + Send + 'static,
    ) {
        let timeout_ms = self.config.connect_timeout_ms;
        let left = Duration::from_millis(timeout_ms).saturating_sub(attempt.elapsed);
        let step = Box::pin(step);
        self.first_attempts += usize::from(attempt.kind == Kind::First);
        self.running.spawn(async move {
            let start = Instant::now();
            let result = timeout(left, step).await;
            attempt.elapsed += start.elapsed();
            let late = |_elapsed| Err(E::OpenError::timed_out(timeout_ms));
            (attempt, result.unwrap_or_else(late))
        });
    }
}
