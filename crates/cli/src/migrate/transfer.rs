//! One turn of one queue: moves the messages that are ready, and recovers from failures.

use std::{
    cell::{Cell, OnceCell},
    rc::Rc,
    time::{Duration, Instant},
};

use tanda_api::import::Imported;

use super::{
    api::{Api, Queue},
    error::Error,
    pass::{Pass, PassLimits, Reading},
    refusals::{Refusal, Refusals},
    retry::Retries,
    sink::Sink,
    source::{Source, connection::Counts},
};
use crate::note::note;

/// Without `--finish`, a long queue then lets the others move, and its consumers are checked again.
const TURN: Duration = Duration::from_secs(5);
/// Passes in a row that may fail without moving a message. Each spends a delivery of its window.
const FAILURES_MAX: u32 = 3;
/// RabbitMQ loads the whole window into its memory.
const WINDOW_BYTES_MAX: u64 = 64 << 20;

/// What all transfers share.
pub(super) struct Context {
    pub(super) source: Source,
    pub(super) tanda: Rc<Api>,
    pub(super) retries: Retries,
    pub(super) refusals: Refusals,
    pub(super) window: u16,
    pub(super) is_finishing: bool,
}

/// The state of one queue in this run.
#[derive(Default)]
pub(super) struct QueueProgress {
    pub(super) moved: Cell<u64>,
    /// The value of `moved` at which the source will be empty.
    pub(super) total: Cell<u64>,
    /// A transfer is running or queued.
    pub(super) is_scheduled: Cell<bool>,
    /// The queue has consumers at the source, or none on Tanda.
    pub(super) is_waiting: Cell<bool>,
    pub(super) error: OnceCell<String>,
    failures: Cell<u32>,
}

impl QueueProgress {
    pub(super) fn set_remaining(&self, messages: u64) {
        self.total.set(self.moved.get() + messages);
    }

    pub(super) const fn remaining(&self) -> u64 {
        self.total.get().saturating_sub(self.moved.get())
    }
}

pub(super) struct Transfer {
    pub(super) context: Rc<Context>,
    pub(super) queue: Queue,
    pub(super) progress: Rc<QueueProgress>,
    pub(super) has_target_consumers: bool,
}

impl Transfer {
    pub(super) async fn run(self) {
        match self.move_ready().await {
            // If the queue is only unavailable, the source keeps listing it.
            Ok(()) | Err(Error::NotFound(_)) => {}
            Err(error) => {
                note(format_args!("stopped the queue {}: {error}", self.queue.id));
                self.progress.error.get_or_init(|| error.to_string());
            }
        }
        self.progress.is_scheduled.set(false);
    }

    async fn move_ready(&self) -> Result<(), Error> {
        let (context, progress) = (&*self.context, &*self.progress);
        let deadline = (!context.is_finishing).then(|| Instant::now() + TURN);
        // Publishers may add messages for ever.
        let mut goal = None;
        while !context.retries.is_stopping() && deadline.is_none_or(|it| Instant::now() < it) {
            let counts = context
                .retries
                .run(|| context.source.counts(&self.queue.id));
            let Counts { ready, consumers } = counts.await?;
            progress.set_remaining(ready);
            progress
                .is_waiting
                .set(consumers > 0 && !context.is_finishing);
            let before = progress.moved.get();
            if ready == 0 {
                context.refusals.forget(&self.queue.id).await;
            }
            let is_done = ready == 0 || before >= *goal.get_or_insert(before + ready);
            if is_done || progress.is_waiting.get() {
                break;
            }
            let result = Box::pin(self.pass(ready, deadline)).await;
            let has_moved = progress.moved.get() > before;
            if has_moved {
                progress.failures.set(0);
            }
            match result {
                Ok(()) if !has_moved => break,
                Err(Error::Unavailable(cause)) if progress.failures.get() + 1 < FAILURES_MAX => {
                    progress.failures.update(|it| it + 1);
                    context.retries.pause(&cause).await;
                }
                result => result?,
            }
        }
        Ok(())
    }

    async fn pass(&self, ready: u64, deadline: Option<Instant>) -> Result<(), Error> {
        let Context {
            source,
            tanda,
            retries,
            refusals,
            ..
        } = &*self.context;
        let queue = &self.queue.id;
        let sink = Sink {
            tanda,
            retries,
            queue,
            has_consumers: self.has_target_consumers,
            moved: &self.progress.moved,
        };
        let known = refusals.next_size(queue, ready);
        let target = match sink.wait_for_room(known.unwrap_or_default()).await {
            Err(Error::Refused(..)) if retries.is_stopping() => return Ok(()),
            Err(Error::Refused(text, _)) if known.is_some() => Err(Error::Permanent(format!(
                "{text}. An earlier run found this message; if it has left, pass --retry"
            ))),
            checked => checked,
        }?;
        refusals.forget(queue).await;
        let mut connection = retries.run(|| source.connect(&queue.vhost)).await?;
        let limits = self.limits(ready, &target, deadline);
        let result = Pass::new(&mut connection, &sink, limits).run().await;
        let result = source.release(connection, result).await;
        if let Err(Error::Refused(_, size)) = result {
            let remaining = self.progress.remaining();
            refusals.record(queue, Refusal { size, remaining }).await;
        }
        result
    }

    fn limits(&self, ready: u64, target: &Imported, deadline: Option<Instant>) -> PassLimits {
        let (queue, messages) = (&self.queue, ready.min(target.room.unwrap_or(u64::MAX)));
        let average = queue
            .message_bytes
            .and_then(|it| it.checked_div(queue.messages?));
        let fitting = WINDOW_BYTES_MAX / average.unwrap_or(0).max(1);
        PassLimits {
            reading: match (queue.auto_delete, self.context.source.is_rabbitmq()) {
                (true, _) => Reading::Get,
                (false, true) => Reading::ConsumeExactly,
                // An ordered queue delivers nothing more while an acknowledgement is delayed.
                (false, false) => Reading::Consume,
            },
            messages,
            window: messages.min(fitting).clamp(1, self.context.window.into()),
            body_bytes_max: target.max_message_bytes,
            deadline,
        }
    }
}
