//! Runs a handler without a broker.

use std::fmt::Display;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tanda_wire::fila::delivery::{DeliveryItem, DeliveryMeta, DeliveryWriter};
use tanda_wire::fila::enqueue::encode_content;
use tanda_wire::fila::settle::NackBatch;
use tanda_wire::fila::{COOLDOWN_PREFIX, EncodeError, POSTPONE_PREFIX, REJECT_PREFIX};
use tokio::sync::mpsc;

use super::RENEW_INTERVAL;
use super::processor::Processor;
use crate::delivery::Delivery;
use crate::driver::{Handle, TaskCommand, feed};
use crate::fila::shell::client_state::ClientState;
use crate::fila::shell::job::{Job, Responder, SettleJob, SettleKind};
use crate::lease::{Lease, Origin, unix_ms};
use crate::log::Log;
use crate::message::{HeaderNames, Message};
use crate::policy::OverloadRetry;
use crate::trace::Tracer;

const LEASE_MS: u64 = 30_000;
/// The bytes of the count at the start of a `Delivery` body.
const COUNT_BYTES: usize = 4;

/// Runs a handler for one message as a [`Worker`](super::Worker) would, but without a broker.
///
/// ```
/// use std::sync::Arc;
/// use tanda_client::{Delivery, JobOutcome, Message, PermanentError, TestJob};
///
/// async fn send(job: Arc<Delivery>) -> Result<(), PermanentError> {
///     match job.payload().contains(&b'@') {
///         true => Ok(()),
///         false => Err(PermanentError::new("no domain")),
///     }
/// }
///
/// # tokio::runtime::Runtime::new().unwrap().block_on(async {
/// let job = TestJob::new(Message::to("emails").payload("ada"));
/// let error = "no domain".to_owned();
/// assert_eq!(job.run(send).await, JobOutcome::Rejected { error });
/// # });
/// ```
#[derive(Debug, Clone)]
#[must_use = "call run() to run a handler"]
pub struct TestJob {
    message: Message,
    attempt: u32,
    pub(crate) message_id: [u8; 16],
}

/// How a handler, or the worker after it, has settled a [`TestJob`].
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum JobOutcome {
    /// The message was acknowledged.
    Acked,
    /// The message was nacked.
    Nacked {
        /// The text that the broker would store.
        error: String,
        /// The delay of [`Delivery::retry_after`].
        retry_after: Option<Duration>,
    },
    /// The message would be dead-lettered at once.
    Rejected {
        /// The text that the broker would store.
        error: String,
    },
    /// The handler has let the lease end.
    Unsettled,
    /// The handler has called [`Delivery::postpone`].
    Postponed {
        /// How long the message would wait.
        delay: Duration,
        /// The text that the broker would store.
        reason: String,
    },
    /// The handler has called [`Delivery::cool_down`].
    CooledDown {
        /// How long the message and its fairness key would wait.
        delay: Duration,
        /// The text that the broker would store.
        reason: String,
    },
}

impl TestJob {
    /// Creates the first delivery of a message.
    pub const fn new(message: Message) -> Self {
        Self {
            message,
            attempt: 1,
            message_id: [1; 16],
        }
    }

    /// Sets [`Delivery::attempt`].
    pub const fn attempt(mut self, attempt: u32) -> Self {
        self.attempt = attempt;
        self
    }

    /// Runs the handler. Every settlement and lease extension succeeds.
    ///
    /// # Panics
    /// Panics if a name or header of the message is too long to be sent.
    #[expect(clippy::expect_used, reason = "only tests call it")]
    pub async fn run<H, F, E>(mut self, handler: H) -> JobOutcome
    where
        H: Fn(Arc<Delivery>) -> F,
        F: Future<Output = Result<(), E>>,
        E: Display + 'static,
    {
        let state = ClientState {
            overload: OverloadRetry::default(),
            leases: Arc::default(),
            log: Log::new(|_| ()),
            header_names: HeaderNames::default(),
            tracer: Tracer::default(),
        };
        state.header_names.apply(&mut self.message);
        let body = self.encode().expect("the message cannot be sent");
        let lease = state
            .leases
            .add(&self.message.queue, Origin::default(), &body)
            .pop();
        let (commands, mut received) = mpsc::unbounded_channel();
        let handle = Handle::new(commands, state, 1);
        let (_, reader) = feed::channel(&handle, self.message.queue, None, None);
        let lease = lease.unwrap_or_else(Lease::ended);
        let (delivery, _) = Delivery::decode(&reader.source, &body, COUNT_BYTES, lease)
            .expect("an encoded delivery is valid");

        let mut outcome = JobOutcome::Unsettled;
        let broker = async {
            while let Some(command) = received.recv().await {
                if let TaskCommand::Job(Job::Settle(job)) = command {
                    answer(job, &mut outcome);
                }
            }
        };
        let processor = Arc::new(Processor::new(handler, 1, None, RENEW_INTERVAL));
        tokio::select! {
            () = processor.process(delivery) => {}
            () = broker => {}
        }
        outcome
    }

    fn encode(&self) -> Result<Bytes, EncodeError> {
        let (message, now_ms) = (&self.message, unix_ms());
        let (mut content, mut body) = (Vec::new(), Vec::new());
        let headers = message.headers.iter().map(|(name, value)| (name, value));
        encode_content(&mut content, headers, &message.payload)?;
        let mut writer = DeliveryWriter::new(&mut body);
        writer.push(&DeliveryItem {
            meta: DeliveryMeta {
                message_id: self.message_id,
                weight: message.weight.unwrap_or(1),
                attempt_count: self.attempt,
                redrive_count: 0,
                enqueued_at_ms: now_ms,
                leased_at_ms: now_ms,
                lease_expires_at_ms: now_ms + LEASE_MS,
            },
            queue: &message.queue,
            fairness_key: message.fairness_key.as_deref().unwrap_or_default(),
            content: &content,
        })?;
        writer.finish();
        Ok(body.into())
    }
}

fn answer(job: SettleJob, outcome: &mut JobOutcome) {
    let mut expires_at_ms = 0;
    match job.kind {
        SettleKind::Ack => *outcome = JobOutcome::Acked,
        SettleKind::Nack => *outcome = outcome_of_nack(&job.body).unwrap_or(JobOutcome::Unsettled),
        SettleKind::Extend => expires_at_ms = unix_ms() + LEASE_MS,
    }
    let result = Ok(expires_at_ms);
    (job.leases.iter()).for_each(|it| it.on_answer(job.kind, &result));
    if let Responder::One(reply) = job.reply {
        drop(reply.send(result));
    }
}

fn outcome_of_nack(body: &[u8]) -> Option<JobOutcome> {
    let item = NackBatch::decode_header(body).ok()?.next()?.ok()?;
    let after = |prefix: &str| item.error.strip_prefix(prefix).map(str::to_owned);
    let retry_after = item.retry_after_ms.map(Duration::from_millis);
    let extension = match retry_after {
        Some(Duration::ZERO) => after(REJECT_PREFIX).map(|error| JobOutcome::Rejected { error }),
        Some(delay) => after(POSTPONE_PREFIX)
            .map(|reason| JobOutcome::Postponed { delay, reason })
            .or_else(|| {
                after(COOLDOWN_PREFIX).map(|reason| JobOutcome::CooledDown { delay, reason })
            }),
        None => None,
    };
    Some(extension.unwrap_or_else(|| JobOutcome::Nacked {
        error: item.error.to_owned(),
        retry_after,
    }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::HandlerError;

    const DELAY: Duration = Duration::from_secs(9);

    async fn handler(job: Arc<Delivery>) -> Result<(), HandlerError> {
        assert_eq!((job.fairness_key(), job.attempt()), ("acme", 2));
        assert_eq!(job.header("tanda-priority"), Some("7"));
        // The handler outlasts the first lease.
        tokio::time::sleep(Duration::from_millis(3 * LEASE_MS)).await;
        match job.payload() {
            b"ack" => Ok(()),
            b"later" => Ok(job.retry_after(DELAY, "busy").await?),
            b"reserved" => Ok(job.retry_after(DELAY, "tanda:cooldown:").await?),
            b"postpone" => Ok(job.postpone(Duration::ZERO, "").await?),
            b"cool down" => Ok(job.cool_down(DELAY, "429").await?),
            b"reject" => Ok(job.reject("bad").await?),
            _ => Err("failed".into()),
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_outcome_is_what_the_broker_would_get() {
        let nacked = |error: &str, retry_after| JobOutcome::Nacked {
            error: error.to_owned(),
            retry_after,
        };
        let error = "bad".to_owned();
        let postponed = JobOutcome::Postponed {
            delay: Duration::from_millis(1),
            reason: String::new(),
        };
        let cooled_down = JobOutcome::CooledDown {
            delay: DELAY,
            reason: "429".to_owned(),
        };
        for (payload, expected) in [
            ("ack", JobOutcome::Acked),
            ("later", nacked("busy", Some(DELAY))),
            ("reserved", nacked(" tanda:cooldown:", Some(DELAY))),
            ("postpone", postponed),
            ("cool down", cooled_down),
            ("reject", JobOutcome::Rejected { error }),
            ("other", nacked("failed", None)),
        ] {
            let message = Message::to("q").fairness_key("acme").priority(7);
            let job = TestJob::new(message.payload(payload)).attempt(2);
            assert_eq!(job.run(handler).await, expected);
        }
    }
}
