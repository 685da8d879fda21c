//! One delivery's way through a worker: waiting for a slot, the handler, renewals and settlement.

use std::fmt::Display;
use std::future::{Future, pending, poll_fn};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use tanda_wire::fila::{ErrorCode, REQUEUE_ERROR, RETRY_PREFIX};
use tokio::runtime::Handle;
use tokio::sync::{Mutex, Semaphore, SemaphorePermit, watch};
use tokio::task::yield_now;
use tokio::time::{Instant, timeout};

use super::failure::{CancelCause, PermanentError, describe};
use crate::delivery::Delivery;
use crate::error::RequestError;
use crate::fila::shell::control::Control;
use crate::fila::shell::linger::Linger;
use crate::message::JOB_NAME_HEADER;
use crate::trace::Span;

/// What the tasks of one worker share.
pub(super) struct Processor<H> {
    handler: H,
    timeout: Option<Duration>,
    renew_interval: Duration,
    pub(super) linger: Option<Linger>,
    pub(super) retry: Option<RetryRule>,
    pub(super) own_timeout: Option<TimeoutRule>,
    /// One permit per running handler. Closed at shutdown, so that no further handler starts.
    pub(super) slots: Semaphore,
    /// Lets one handler start at a time.
    turn: Mutex<()>,
    /// Set when the shutdown times out.
    pub(super) is_cancelled: watch::Sender<bool>,
}

pub(crate) type RetryRule = Box<dyn Fn(&Delivery) -> Retry + Send + Sync>;
/// Returns a delivery's own time limit, which overrides the worker's.
pub(crate) type TimeoutRule = Box<dyn Fn(&Delivery) -> Option<Duration> + Send + Sync>;

/// What follows a handler's failure. The default leaves that to the queue.
#[derive(Default)]
pub(crate) struct Retry {
    pub(crate) is_exhausted: bool,
    /// The job's attempts replace the queue's default `max-attempts`.
    pub(crate) has_own_limit: bool,
    pub(crate) delay: Option<Duration>,
}

enum Outcome {
    Done,
    Failed(String),
    Rejected(String),
    Interrupted,
}

impl<H, F, E> Processor<H>
where
    H: Fn(Arc<Delivery>) -> F,
    F: Future<Output = Result<(), E>>,
    E: Display + 'static,
{
    pub(super) fn new(
        handler: H,
        concurrency: u16,
        timeout: Option<Duration>,
        renew_interval: Duration,
    ) -> Self {
        Self {
            handler,
            timeout,
            renew_interval,
            linger: None,
            retry: None,
            own_timeout: None,
            slots: Semaphore::new(concurrency.into()),
            turn: Mutex::new(()),
            is_cancelled: watch::Sender::new(false),
        }
    }

    pub(super) async fn process(self: Arc<Self>, mut delivery: Delivery) {
        delivery.is_in_worker = true;
        let delivery = Arc::new(delivery);
        let mut is_cancelled = self.is_cancelled.subscribe();
        let started_at = Instant::now();
        let outcome = tokio::select! {
            biased;
            outcome = self.run(&delivery) => outcome,
            _ = is_cancelled.wait_for(|it| *it) => {
                log(&delivery, CANCELLED, "the shutdown timeout has passed");
                Some(Outcome::Interrupted)
            }
        };
        let Some(outcome) = outcome else {
            log(&delivery, CANCELLED, "the lease has ended");
            return delivery.release();
        };
        if let Outcome::Failed(error) | Outcome::Rejected(error) = &outcome {
            log(&delivery, "the handler failed", error);
        }
        if delivery.is_released() {
            return;
        }
        if let Some(linger) = self.linger.filter(|it| started_at.elapsed() < it.gap) {
            let source = delivery.source();
            source.handle.control(Control::Linger(source.id, linger));
        }
        // The first poll queues the settlement. The credit follows it without waiting for the
        // reply, so that the broker commits both together.
        let settle = settle(&delivery, outcome, self.retry.as_ref());
        let (settled, ()) = tokio::join!(settle, async { delivery.release() });
        // A repeated settlement finds no lease if its first attempt has succeeded.
        if let Err(error) = settled
            && !(error.outcome_unknown() && error.code() == Some(ErrorCode::MessageNotFound))
        {
            log(&delivery, "cannot settle a message", error);
        }
    }

    /// Returns `None` if the lease is lost.
    async fn run(&self, delivery: &Arc<Delivery>) -> Option<Outcome> {
        // A broker without the capability may count a requeue as an attempt.
        if delivery.exceeds_prefetch && delivery.lease().origin.has_resume {
            return Some(Outcome::Interrupted);
        }
        // Until its handler starts, a job can wait for the broker's word on its lease.
        let lost_while_waiting = async {
            renew_until_lost(delivery, self.renew_interval).await;
            while confirm_lease(delivery).await {
                renew_until_lost(delivery, self.renew_interval).await;
            }
        };
        let slot = tokio::select! {
            biased;
            slot = self.take_slot() => slot,
            () = lost_while_waiting => return None,
        };
        if slot.is_some() && !delivery.lease().is_surely_held() && !confirm_lease(delivery).await {
            return None;
        }
        if self.slots.is_closed() {
            return Some(Outcome::Interrupted);
        }
        // `select!` drops the handler before it runs a branch, so this future sets the cause.
        let lost_while_running = async {
            renew_until_lost(delivery, self.renew_interval).await;
            delivery.cancel(CancelCause::LeaseLost);
        };
        tokio::select! {
            biased;
            outcome = self.handle(delivery) => Some(outcome),
            () = lost_while_running => None,
        }
    }

    /// Returns `None` once the slots are closed.
    async fn take_slot(&self) -> Option<SemaphorePermit<'_>> {
        let slot = self.slots.acquire().await.ok()?;
        // On one thread, handlers that block would run back to back, before any ack or renewal is
        // sent. On several, the lock would keep them from running in parallel.
        if Handle::current().metrics().num_workers() == 1 {
            let _turn = self.turn.lock().await;
            yield_now().await;
        }
        Some(slot)
    }

    async fn handle(&self, delivery: &Arc<Delivery>) -> Outcome {
        let mut handler = pin!(async {
            match (self.handler)(Arc::clone(delivery)).await {
                Ok(()) => Outcome::Done,
                Err(error) if PermanentError::is_in(&error) => Outcome::Rejected(describe(&error)),
                Err(error) => Outcome::Failed(describe(&error)),
            }
        });
        // Declared after the handler, so that it is dropped first.
        let mut run = Run::start(delivery);
        let finished = poll_fn(|cx| {
            let poll = || run.span.in_scope(|| handler.as_mut().poll(cx));
            catch_unwind(AssertUnwindSafe(poll))
                .unwrap_or_else(|_panic| Poll::Ready(Outcome::Failed(PANICKED.to_owned())))
        });
        let own_timeout = self.own_timeout.as_ref().and_then(|rule| rule(delivery));
        let outcome = match own_timeout.or(self.timeout) {
            None => finished.await,
            Some(limit) => timeout(limit, finished).await.unwrap_or_else(|_elapsed| {
                delivery.cancel(CancelCause::Timeout);
                Outcome::Failed(format!("the handler exceeded its time limit of {limit:?}"))
            }),
        };
        run.result = Some(match outcome {
            Outcome::Done => Ok(()),
            Outcome::Rejected(_) => Err("PermanentError"),
            Outcome::Failed(_) | Outcome::Interrupted => Err("HandlerError"),
        });
        outcome
    }
}

async fn settle(
    delivery: &Delivery,
    outcome: Outcome,
    retry: Option<&RetryRule>,
) -> Result<(), RequestError> {
    match outcome {
        Outcome::Done => delivery.ack().await,
        Outcome::Failed(mut error) => {
            let retry = retry.map(|rule| rule(delivery)).unwrap_or_default();
            if retry.has_own_limit && !retry.is_exhausted {
                error.insert_str(0, RETRY_PREFIX);
            }
            error.truncate(error.floor_char_boundary(u16::MAX.into()));
            match retry.delay {
                _ if retry.is_exhausted => delivery.reject(&error).await,
                Some(delay) => delivery.retry_after(delay, &error).await,
                None => delivery.nack(&error).await,
            }
        }
        Outcome::Rejected(error) => delivery.reject(&error).await,
        Outcome::Interrupted => delivery.retry_after(Duration::ZERO, REQUEUE_ERROR).await,
    }
}

/// Records the end of a handler when it is dropped, which includes the abort of its task.
struct Run<'a> {
    delivery: &'a Delivery,
    span: Span,
    /// The error is the span's `error.type`.
    result: Option<Result<(), &'static str>>,
}

impl<'a> Run<'a> {
    fn start(delivery: &'a Delivery) -> Self {
        Self {
            delivery,
            span: delivery.source().handle.shared.tracer.process(delivery),
            result: None,
        }
    }
}

impl Drop for Run<'_> {
    fn drop(&mut self) {
        if self.result.is_none() {
            // Any other cause has been set already, and stays.
            self.delivery.cancel(CancelCause::Shutdown);
        }
        let cause = self.delivery.cancel_cause().map(CancelCause::name);
        self.span.end(cause.or_else(|| self.result?.err()));
    }
}

/// Renews a lease that may have ended, and returns whether it is held.
async fn confirm_lease(delivery: &Delivery) -> bool {
    // After an outage, the client may be unable to tell when the broker applied the first renewal.
    for _ in 0..2 {
        // This rare request would otherwise enlarge the task of every job.
        let renewal = Box::pin(delivery.extend_lease(lease_length(delivery)));
        if renewal.await.is_err() {
            return false;
        }
        if delivery.lease().is_held(Instant::now()) {
            return true;
        }
    }
    false
}

/// Returns when the lease is lost, or can no longer be assumed to hold.
async fn renew_until_lost(delivery: &Delivery, interval: Duration) {
    let length = lease_length(delivery);
    let interval = interval.min(length / 3);
    let remaining = || delivery.lease().remaining(Instant::now());
    let mut wait = interval.saturating_sub(length.saturating_sub(remaining()));
    let mut progress_due_at = None;
    loop {
        let changed = timeout(wait.min(remaining()), delivery.lease().changed.notified());
        if let (Ok(()), Some(due_at)) = (changed.await, progress_due_at) {
            // This wait would otherwise enlarge the task of every job.
            Box::pin(delivery.lease().wait_for_end(due_at)).await;
        }
        let left = remaining();
        if delivery.is_released() || left.is_zero() {
            break;
        }
        let sent_at = Instant::now();
        progress_due_at = Some(sent_at + PROGRESS_INTERVAL);
        // A renewal must not shorten a lease that the handler has extended.
        let renewal = timeout(left, delivery.extend_lease(length.max(left)));
        // The handler's own nack may be waiting for its answer.
        if let Ok(Err(error)) = renewal.await
            && !(error.retryable() || delivery.lease().is_nacked())
        {
            break;
        }
        // A slow reply must not delay the next renewal.
        wait = interval.saturating_sub(sent_at.elapsed());
    }
    // A handler that has settled its message needs no lease.
    if delivery.is_released() {
        pending::<()>().await;
    }
}

/// Only the difference of the broker's times is used, so the clocks need not agree.
const fn lease_length(delivery: &Delivery) -> Duration {
    let expires_at_ms = delivery.lease_expires_at_ms();
    Duration::from_millis(expires_at_ms.saturating_sub(delivery.leased_at_ms()))
}

fn log(delivery: &Delivery, event: &'static str, cause: impl Display) {
    let (queue, id, attempt) = (delivery.queue(), delivery.id(), delivery.attempt());
    let job = delivery.header(JOB_NAME_HEADER);
    let job = job.map(|it| format!("job {it:?}, ")).unwrap_or_default();
    let detail = format_args!("{job}queue {queue:?}, message {id}, attempt {attempt}: {cause}");
    delivery.source().handle.shared.log.write(event, detail);
}

/// The shortest time between two renewals that a progress triggers.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(100);
const CANCELLED: &str = "the handler was cancelled";
const PANICKED: &str = "the handler panicked";
