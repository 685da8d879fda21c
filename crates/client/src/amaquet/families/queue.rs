//! `queue.*`.

use std::collections::BTreeMap;
use std::time::Duration;

use tanda_wire::amaquet::json::{Json, Writer};

use super::family;
use crate::amaquet::client::AmaquetClient;
use crate::amaquet::command::{Argument, Command};
use crate::amaquet::error::RequestError;
use crate::amaquet::payload::Payload;
use crate::amaquet::reply::{Reply, field, text};
use crate::message::whole_ms;

family! {
    /// Commands on the broker's queues.
    Queues
}

/// Options for a new queue. Unset options use the broker's defaults.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct QueueOptions {
    /// How long a popped message is leased.
    pub visibility_timeout: Option<Duration>,
    /// Attempts before a message is dead-lettered; 0 = unlimited.
    pub attempts_max: Option<u32>,
    /// Parts of the ordering key: `header:NAME`, `fairness_key`, `attribute:NAME`.
    pub ordering_key: Vec<String>,
    /// Parts of the deduplication key: any ordering key part, `idempotency_key`, `payload`,
    /// `headers`.
    pub dedup_key: Vec<String>,
    /// The deduplication window.
    pub dedup_window: Option<Duration>,
}

/// A message to push to a queue.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PushMessage {
    payload: Payload,
    headers: Vec<(String, String)>,
    fairness_key: Option<String>,
    weight: Option<u32>,
    delay: Option<Duration>,
    idempotency_key: Option<String>,
}

/// The result of pushing one message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Pushed {
    /// The message was enqueued.
    Added {
        /// The message id.
        id: String,
    },
    /// The message is a duplicate.
    Duplicate {
        /// The id of the original message.
        id: String,
    },
    /// The message was rejected for this reason.
    Refused(String),
}

/// A message returned by a pop or peek.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Popped {
    /// The message id.
    pub id: String,
    /// The payload.
    pub payload: Payload,
    /// The headers.
    pub headers: BTreeMap<String, String>,
    /// The delivery count, including this delivery.
    pub attempts: u64,
    /// The fairness key.
    pub fairness_key: String,
}

/// The result of settling one message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Settled {
    /// The message id.
    pub id: String,
    /// The error, if settling failed.
    pub error: Option<String>,
}

/// The message counts of a queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct QueueCounts {
    /// Messages that are not leased, whether ready or waiting.
    pub depth: u64,
    /// Leased messages.
    pub in_flight: u64,
    /// Delayed messages.
    pub delayed: u64,
    /// Number of consumers.
    pub consumers: u64,
}

impl PushMessage {
    /// Creates a message with this payload.
    pub fn new(payload: impl Into<Payload>) -> Self {
        Self {
            payload: payload.into(),
            headers: Vec::new(),
            fairness_key: None,
            weight: None,
            delay: None,
            idempotency_key: None,
        }
    }

    /// Adds a header.
    #[must_use]
    pub fn header(mut self, name: impl Into<String>, value: impl Into<String>) -> Self {
        self.headers.push((name.into(), value.into()));
        self
    }

    /// Sets the fairness key. Deliveries are shared fairly among keys.
    #[must_use]
    pub fn fairness_key(mut self, key: impl Into<String>) -> Self {
        self.fairness_key = Some(key.into());
        self
    }

    /// Sets the weight of the fairness key.
    #[must_use]
    pub const fn weight(mut self, weight: u32) -> Self {
        self.weight = Some(weight);
        self
    }

    /// Delays delivery by this duration.
    #[must_use]
    pub const fn delay(mut self, delay: Duration) -> Self {
        self.delay = Some(delay);
        self
    }

    /// Sets the key used to detect duplicates.
    #[must_use]
    pub fn idempotency_key(mut self, key: impl Into<String>) -> Self {
        self.idempotency_key = Some(key.into());
        self
    }
}

impl Argument for PushMessage {
    fn write(&self, out: &mut Writer<'_>) {
        out.object(|out| {
            self.payload.write(out.key("payload"));
            if !self.headers.is_empty() {
                out.key("headers").object(|out| {
                    for (name, value) in &self.headers {
                        out.key(name).str(value);
                    }
                });
            }
            let texts = [
                ("fairness_key", &self.fairness_key),
                ("idempotency_key", &self.idempotency_key),
            ];
            for (name, text) in texts {
                if let Some(text) = text {
                    out.key(name).str(text);
                }
            }
            if let Some(weight) = self.weight {
                out.key("weight").u64(u64::from(weight));
            }
            if let Some(delay) = self.delay {
                out.key("delay_ms").u64(whole_ms(delay));
            }
        });
    }
}

impl Pushed {
    fn of(item: Json<'_>) -> Option<Self> {
        if let Some(error) = field(item, "error") {
            return Some(Self::Refused(error_text(error)));
        }
        let id = text(item, "id")?;
        let is_duplicate = field(item, "duplicate").and_then(Json::as_bool);
        Some(if is_duplicate.unwrap_or_default() {
            Self::Duplicate { id }
        } else {
            Self::Added { id }
        })
    }
}

impl Popped {
    fn of(item: Json<'_>) -> Option<Self> {
        let headers = field(item, "headers")?.as_object()?;
        Some(Self {
            id: text(item, "id")?,
            payload: Payload::of(field(item, "payload")?).ok()?,
            headers: headers
                .map(|(name, it)| Some((name.into_owned(), it.as_str()?.into_owned())))
                .collect::<Option<_>>()?,
            attempts: field(item, "attempts")?.as_u64()?,
            fairness_key: text(item, "fairness_key").unwrap_or_default(),
        })
    }
}

impl Settled {
    fn of(item: Json<'_>) -> Option<Self> {
        Some(Self {
            id: text(item, "id")?,
            error: field(item, "error").map(error_text),
        })
    }
}

/// Formats an error that is either a string or an object with `code` and `message`.
fn error_text(error: Json<'_>) -> String {
    match (error.as_str(), text(error, "code"), text(error, "message")) {
        (Some(text), _, _) => text.into_owned(),
        (None, Some(code), Some(message)) => format!("{code}: {message}"),
        _ => error.text().to_owned(),
    }
}

fn on(name: &str, queue: &str) -> Command {
    Command::new(name).arg("queue", queue)
}

impl Queues<'_> {
    /// Creates a queue and its dead-letter queue.
    ///
    /// # Errors
    /// `EXISTS` if the queue exists.
    pub async fn create(self, queue: &str, options: &QueueOptions) -> Result<(), RequestError> {
        let parts = |parts: &Vec<String>| (!parts.is_empty()).then(|| parts.clone());
        let command = on("queue.create", queue)
            .ms("visibility_timeout_ms", options.visibility_timeout)
            .maybe("max_attempts", options.attempts_max)
            .maybe("ordering_key", parts(&options.ordering_key))
            .maybe("dedup_key", parts(&options.dedup_key))
            .ms("dedup_window_ms", options.dedup_window);
        self.run(command).await.map(drop)
    }

    /// Enqueues messages and returns one result per message, in order.
    ///
    /// # Errors
    /// `NOT_FOUND` if the queue does not exist.
    pub async fn push(
        self,
        queue: &str,
        messages: &[PushMessage],
    ) -> Result<Vec<Pushed>, RequestError> {
        let command = on("queue.push", queue).arg("messages", messages);
        let reply = self.run(command).await?;
        reply.read("messages", |it| it.as_array()?.map(Pushed::of).collect())
    }

    /// Leases up to `max` messages (1..=1000), waiting up to `wait` for the first. The result is
    /// empty if none arrives.
    ///
    /// # Errors
    /// `NOT_FOUND` if the queue does not exist.
    pub async fn pop(
        self,
        queue: &str,
        max: u32,
        wait: Duration,
    ) -> Result<Vec<Popped>, RequestError> {
        let command = on("queue.pop", queue).arg("max", max);
        self.messages(command.arg("wait_ms", whole_ms(wait))).await
    }

    /// Returns up to `max` messages without leasing them.
    ///
    /// # Errors
    /// Same as [`pop`](Self::pop).
    pub async fn peek(self, queue: &str, max: u32) -> Result<Vec<Popped>, RequestError> {
        self.messages(on("queue.peek", queue).arg("max", max)).await
    }

    async fn messages(self, command: Command) -> Result<Vec<Popped>, RequestError> {
        let reply = self.run(command).await?;
        reply.read("messages", |it| it.as_array()?.map(Popped::of).collect())
    }

    /// Acknowledges messages.
    ///
    /// # Errors
    /// Same as [`pop`](Self::pop). Per-message errors are in the results.
    pub async fn ack(self, queue: &str, ids: &[&str]) -> Result<Vec<Settled>, RequestError> {
        self.settle(on("queue.ack", queue).arg("ids", ids)).await
    }

    /// Marks deliveries as failed, with `error` as the reason.
    ///
    /// # Errors
    /// Same as [`ack`](Self::ack).
    pub async fn nack(
        self,
        queue: &str,
        ids: &[&str],
        error: &str,
    ) -> Result<Vec<Settled>, RequestError> {
        let command = on("queue.nack", queue).arg("ids", ids);
        self.settle(command.arg("error", error)).await
    }

    /// Extends leases to `by` from now.
    ///
    /// # Errors
    /// Same as [`ack`](Self::ack).
    pub async fn extend(
        self,
        queue: &str,
        ids: &[&str],
        by: Duration,
    ) -> Result<Vec<Settled>, RequestError> {
        let command = on("queue.extend", queue).arg("ids", ids);
        self.settle(command.arg("extend_by_ms", whole_ms(by))).await
    }

    async fn settle(self, command: Command) -> Result<Vec<Settled>, RequestError> {
        let reply = self.run(command).await?;
        reply.read("results", |it| it.as_array()?.map(Settled::of).collect())
    }

    /// Returns a queue's message counts.
    ///
    /// # Errors
    /// Same as [`pop`](Self::pop).
    pub async fn counts(self, queue: &str) -> Result<QueueCounts, RequestError> {
        let reply = self.run(on("queue.stats", queue)).await?;
        Ok(QueueCounts {
            depth: reply.u64("depth")?,
            in_flight: reply.u64("in_flight")?,
            delayed: reply.u64("delayed")?,
            consumers: reply.u64("consumers")?,
        })
    }

    /// Moves up to `count` messages (0 = all) from a dead-letter queue back to its parent, and
    /// returns how many moved.
    ///
    /// # Errors
    /// Same as [`pop`](Self::pop).
    pub async fn redrive(self, queue: &str, count: u64) -> Result<u64, RequestError> {
        let command = on("queue.redrive", queue).arg("count", count);
        self.run(command).await?.u64("redriven")
    }

    /// Deletes a queue and its messages. Returns `false` if it did not exist.
    ///
    /// # Errors
    /// `FORBIDDEN` without permission for the queue.
    pub async fn delete(self, queue: &str) -> Result<bool, RequestError> {
        self.run(on("queue.delete", queue)).await?.bool("deleted")
    }
}
