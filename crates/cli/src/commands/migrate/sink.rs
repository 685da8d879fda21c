//! Stores messages in one queue of the target.

use std::{
    cell::Cell,
    time::{Duration, Instant},
};

use hyper::Method;
use tanda_api::import::{Imported, MessageSize};
use tokio::time::sleep;

use super::{
    api::{Api, QueueName},
    batch::Batch,
    error::Error,
    retry::Retries,
    tenants::{TenantCheck, TenantSettings},
};
use crate::connect::queue_path;

/// How long a full queue's consumers get to free some room.
const FULL_TIMEOUT: Duration = Duration::from_secs(30);
const FULL_PAUSE: Duration = Duration::from_millis(100);
/// How long a pass may continue after the queue was full. RabbitMQ's consumer timeout is 30 min.
const CONGESTION_TIMEOUT: Duration = Duration::from_mins(5);
/// Requests of one batch without a response. Each may duplicate half a window.
const ATTEMPTS_MAX: usize = 2;

pub(super) struct Sink<'a> {
    pub(super) tanda: &'a Api,
    pub(super) retries: &'a Retries,
    pub(super) queue: &'a QueueName,
    pub(super) has_consumers: bool,
    /// Counts the messages that Tanda has confirmed.
    pub(super) moved: &'a Cell<u64>,
    /// When Tanda first refused a message of this pass.
    pub(super) full_since: Cell<Option<Instant>>,
    /// `None` if the source is RabbitMQ.
    pub(super) tenants: Option<TenantCheck<'a>>,
}

impl Sink<'_> {
    pub(super) async fn tenant_settings(&self) -> Result<TenantSettings, Error> {
        let queue = queue_path(Some(&self.queue.vhost), &self.queue.name);
        let path = format!("{queue}/settings");
        let settings = self.retries.run(|| self.tanda.read(&path)).await;
        Ok(TenantSettings::of(&settings.map_err(explain)?))
    }

    /// Asks whether the queue has room for this size.
    async fn check(&self, size: MessageSize) -> Result<Imported, Error> {
        let MessageSize {
            body_bytes,
            total_bytes,
        } = size;
        let path = format!(
            "{}?body_bytes={body_bytes}&total_bytes={total_bytes}",
            self.path()
        );
        self.retries
            .run(|| self.tanda.read(&path))
            .await
            .map_err(explain)
    }

    pub(super) async fn accepts(&self, size: MessageSize) -> bool {
        let answer = self.check(size).await;
        answer.is_ok_and(|it| it.refusal.is_none() && size.body_bytes <= it.max_message_bytes)
    }

    /// Halves a number of messages until they fit the limits and quotas on bytes, down to 1.
    pub(super) async fn fitting(
        &self,
        mut messages: u64,
        average_bytes: u64,
    ) -> Result<u64, Error> {
        while messages > 1 {
            let bytes = messages.saturating_mul(average_bytes);
            let size = MessageSize {
                body_bytes: bytes,
                total_bytes: bytes,
            };
            if self.check(size).await?.refusal.is_none() {
                break;
            }
            messages /= 2;
        }
        Ok(messages)
    }

    /// Waits until the queue is available and has room for a message of this size.
    pub(super) async fn wait_for_room(&self, size: MessageSize) -> Result<Imported, Error> {
        let start = Instant::now();
        loop {
            let answer = self.check(size).await?;
            check_size(size, answer.max_message_bytes)?;
            if answer.refusal.is_none() {
                return Ok(answer);
            }
            self.pause_if_full(&answer, size, start).await?;
        }
    }

    /// Keeps the batch while Tanda is unavailable, because a requeue would count against the
    /// source's delivery limit.
    pub(super) async fn store(&self, mut batch: Batch) -> Result<(), Error> {
        // The batch may have jobs that were sent after the pass began.
        if let Some(tenants) = &self.tenants {
            tenants.run().await?;
        }
        let (path, mut attempts, mut progress_at) = (self.path(), 1, Instant::now());
        loop {
            let answer = self
                .tanda
                .call::<Imported>(Method::POST, &path, batch.data.clone())
                .await;
            let stored = batch.advance(answer.as_ref().map_or(0, |it| it.stored));
            self.moved.set(self.moved.get() + stored);
            let Some(&next) = batch.sizes.first() else {
                return Ok(());
            };
            if stored > 0 {
                progress_at = Instant::now();
            }
            match answer {
                Ok(answer) => {
                    self.pause_if_full(&answer, next, progress_at).await?;
                    let since = self.full_since.get().unwrap_or_else(Instant::now);
                    self.full_since.set(Some(since));
                    // Without progress, `FULL_TIMEOUT` stops the queue and records the refusal.
                    if stored > 0 && since.elapsed() >= CONGESTION_TIMEOUT.min(self.retries.timeout)
                    {
                        return Err(Error::Congested);
                    }
                }
                Err(Error::Unavailable(cause)) if attempts < ATTEMPTS_MAX => {
                    attempts += 1;
                    self.retries.pause(&cause).await;
                }
                // A proxy may fail this batch in every run.
                Err(Error::Unavailable(text) | Error::Permanent(text)) => {
                    return Err(Error::Refused(text, next));
                }
                Err(error) => return Err(explain(error)),
            }
            self.wait_for_room(next).await?;
        }
    }

    /// Fails unless consumers may still end the refusal.
    async fn pause_if_full(
        &self,
        answer: &Imported,
        size: MessageSize,
        since: Instant,
    ) -> Result<(), Error> {
        let may_wait =
            self.has_consumers && since.elapsed() < FULL_TIMEOUT && !self.retries.is_stopping();
        let refusal = answer.refusal.as_ref();
        if may_wait && refusal.is_some_and(|it| it.is_full) {
            sleep(FULL_PAUSE).await;
            return Ok(());
        }
        let reason = refusal.map_or("it gives no reason", |it| &it.message);
        Err(Error::Refused(
            format!("Tanda refuses the next message: {reason}"),
            size,
        ))
    }

    fn path(&self) -> String {
        format!(
            "{}/import",
            queue_path(Some(&self.queue.vhost), &self.queue.name)
        )
    }
}

pub(super) fn check_size(size: MessageSize, bytes_max: u64) -> Result<(), Error> {
    if size.body_bytes <= bytes_max {
        return Ok(());
    }
    let text = format!(
        "the next message has {} bytes, and Tanda's limits.max_message is {bytes_max}; raise the \
         limit, or remove the message at the source",
        size.body_bytes
    );
    Err(Error::Refused(text, size))
}

fn explain(error: Error) -> Error {
    match error {
        Error::NotFound(_) => Error::Permanent(
            "the queue does not exist on Tanda; create it, or consume its messages at the source"
                .to_owned(),
        ),
        Error::Unavailable(_)
        | Error::Refused(..)
        | Error::Congested
        | Error::Delayed(_)
        | Error::Permanent(_) => error,
    }
}
