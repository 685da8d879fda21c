//! One turn of one queue: moves the messages that are ready, and recovers from failures.

use std::{
    cell::{Cell, OnceCell, RefCell},
    rc::Rc,
    time::{Duration, Instant},
};

use super::{
    api::{Api, Queue},
    delay::Delay,
    drain::Drain,
    error::Error,
    pass::{Pass, PassLimits, Reading},
    plan::RefusedDefinitions,
    refusals::{Refusal, Refusals},
    renewals::Renewals,
    retry::Retries,
    seen::SeenProperties,
    sink::Sink,
    source::{Source, connection::Counts},
    tenants::TenantCheck,
};
use crate::text::note;

/// Without `--finish`, a long queue then lets the others move, and its consumers are checked again.
const TURN: Duration = Duration::from_secs(5);
/// Passes in a row that may fail. Each spends a delivery of its window.
const FAILURES_MAX: u32 = 3;
/// RabbitMQ loads the whole window into its memory.
const PASS_BYTES_MAX: u64 = 64 << 20;
pub(super) const REQUESTS_WARNING: &str =
    "moved messages have reply_to; an RPC caller that waits at the source gets no reply from Tanda";

/// What all transfers share.
pub(super) struct Context {
    pub(super) source: Source,
    pub(super) tanda: Rc<Api>,
    pub(super) retries: Retries,
    pub(super) refusals: Refusals,
    pub(super) renewals: Renewals,
    pub(super) refused_definitions: RefusedDefinitions,
    pub(super) drain: Rc<Drain>,
    pub(super) started_at: Instant,
    pub(super) window: u16,
    pub(super) is_finishing: bool,
}

/// The state of one queue in this run.
#[derive(Default)]
pub(super) struct QueueProgress {
    pub(super) moved: Cell<u64>,
    /// The value of `moved` at which the source will be empty.
    pub(super) total: Cell<u64>,
    /// The delayed messages at the source that `total` leaves out.
    pub(super) delayed: Cell<u64>,
    /// The messages that remained when the source deleted the queue.
    pub(super) deleted: Cell<u64>,
    /// A transfer is running or queued.
    pub(super) is_scheduled: Cell<bool>,
    /// The queue has consumers at the source, or none on Tanda.
    pub(super) is_waiting: Cell<bool>,
    pub(super) delay: Delay,
    /// A moved message has `reply_to`.
    pub(super) has_requests: Cell<bool>,
    pub(super) error: OnceCell<String>,
    failures: Cell<u32>,
    /// See [`TenantCheck::cursor`].
    checked_until: RefCell<Option<String>>,
    /// The most messages of the next pass: 1 after a refusal or a failure, and then doubling.
    pass_max: Cell<Option<u64>>,
}

impl QueueProgress {
    pub(super) fn set_remaining(&self, messages: u64) {
        if self.delay.is_left_at_source.get() {
            let left = self.remaining().saturating_sub(messages);
            self.delay.drained.update(|it| it + left);
        }
        self.total.set(self.moved.get() + messages);
    }

    pub(super) const fn remaining(&self) -> u64 {
        self.total.get().saturating_sub(self.moved.get())
    }

    pub(super) const fn at_source(&self) -> u64 {
        self.remaining() + self.delayed.get()
    }

    pub(super) const fn has_messages_to_drain(&self) -> bool {
        self.delay.is_left_at_source.get() && self.remaining() > 0
    }
}

pub(super) struct Transfer {
    pub(super) context: Rc<Context>,
    pub(super) queue: Queue,
    pub(super) progress: Rc<QueueProgress>,
    pub(super) has_target_consumers: bool,
    pub(super) is_target_temporary: bool,
    /// The queue is a delay queue, and `--finish` waits for it.
    pub(super) may_drain: bool,
}

impl Transfer {
    pub(super) async fn run(self) {
        let result = self.move_ready().await;
        (self.progress.delay.is_left_at_source).update(|it| it && result.is_ok());
        match result {
            // If the queue is only unavailable, the source keeps listing it.
            Ok(()) | Err(Error::NotFound(_)) => {}
            Err(Error::Delayed(expiration)) => self.progress.delay.on_expiration(expiration),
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
            // Later, the listed counts are out of date.
            if goal.is_none() {
                progress.delayed.set(self.queue.uncounted_delayed(ready));
            }
            progress
                .is_waiting
                .set(consumers > 0 && !context.is_finishing);
            let before = progress.moved.get();
            if ready == 0 {
                context.refusals.forget(&self.queue.id).await;
                // The cursor would be wrong for a new queue of this name.
                progress.checked_until.take();
            }
            let is_done = ready == 0 || before >= *goal.get_or_insert(before + ready);
            if is_done || progress.is_waiting.get() {
                break;
            }
            let (delay, queue) = (&progress.delay, &self.queue);
            let ttl_max = delay.ttl_max(context.drain.duration, context.started_at, consumers);
            let ttl_max = ttl_max.filter(|_| self.may_drain);
            let expires_in_time = ttl_max.is_some_and(|it| delay.expires_within(queue, it));
            delay.is_left_at_source.set(expires_in_time);
            if expires_in_time {
                break;
            }
            self.check_definition()?;
            let result = Box::pin(self.pass(ready, deadline, ttl_max)).await;
            let has_moved = progress.moved.get() > before;
            // Only a completed pass shows that the source has read the acknowledgements.
            if result.is_ok() {
                progress.failures.set(0);
            }
            match result {
                Ok(()) if !has_moved => break,
                Err(cause @ (Error::Unavailable(_) | Error::Congested))
                    if progress.failures.get() + 1 < FAILURES_MAX =>
                {
                    progress.failures.update(|it| it + 1);
                    context
                        .retries
                        .pause(&format!("{}: {cause}", self.queue.id))
                        .await;
                }
                result => result?,
            }
        }
        Ok(())
    }

    /// A queue with another definition could drop messages that the source would keep.
    fn check_definition(&self) -> Result<(), Error> {
        if self.is_target_temporary {
            let text = "the queue is transient or auto-delete only on Tanda; delete it there";
            return Err(Error::Permanent(text.to_owned()));
        }
        let refused = self.context.refused_definitions.queues.get(&self.queue.id);
        refused.map_or(Ok(()), |reason| {
            Err(Error::Permanent(format!(
                "Tanda refused the queue's definition: {reason}. Correct the queue on Tanda, or \
                 pass --ignore refused-definitions"
            )))
        })
    }

    async fn pass(
        &self,
        ready: u64,
        deadline: Option<Instant>,
        ttl_max: Option<Duration>,
    ) -> Result<(), Error> {
        let Context {
            source,
            retries,
            refusals,
            ..
        } = &*self.context;
        let (queue, progress) = (&self.queue.id, &*self.progress);
        let sink = self.sink().await?;
        let known = refusals.next_size(queue, ready)?;
        let target = match sink.wait_for_room(known.unwrap_or_default()).await {
            Err(Error::Refused(..)) if retries.is_stopping() => return Ok(()),
            Err(Error::Refused(text, _)) if known.is_some() => Err(Error::Permanent(format!(
                "{text}. An earlier run found this message; if it has left, pass --retry"
            ))),
            checked => checked,
        }?;
        // The first message may have to return to the source.
        if refusals.contains(queue) || ttl_max.is_some() && progress.moved.get() == 0 {
            progress.pass_max.set(Some(1));
        }
        let messages = self
            .pass_size(&sink, ready.min(target.room.unwrap_or(u64::MAX)))
            .await?;
        let limits = PassLimits {
            deadline,
            ttl_max,
            ..self.limits(messages, target.max_message_bytes)
        };
        let (before, seen) = (
            progress.moved.get(),
            SeenProperties::new(self.queue.message_ttl()),
        );
        let mut connection = retries.run(|| source.connect(&queue.vhost)).await?;
        let result = Pass::new(&mut connection, &sink, &seen, limits).run().await;
        let result = source.release(connection, result).await;
        let moved = progress.moved.get() - before;
        progress
            .pass_max
            .update(|max| match (&result, sink.full_since.get()) {
                (Ok(()), None) => max.map(|it| it.max(2 * moved)),
                _ => Some(1),
            });
        if moved > 0 {
            self.on_moved(&seen);
            refusals.forget(queue).await;
        }
        let Err(Error::Refused(text, size)) = result else {
            return result;
        };
        let has_other_cause = !retries.is_stopping() && sink.accepts(size).await;
        let refusal = Refusal {
            size,
            remaining: progress.remaining(),
            other_cause: has_other_cause.then(|| text.clone()),
        };
        refusals.record(queue, refusal).await;
        Err(Error::Permanent(match has_other_cause {
            true => format!("{text}. Remove the cause, and pass --retry"),
            false => text,
        }))
    }

    /// Fails if a job of the queue would lose its tenant or weight.
    async fn sink(&self) -> Result<Sink<'_>, Error> {
        let (context, queue) = (&*self.context, &self.queue.id);
        let mut sink = Sink {
            tanda: &context.tanda,
            retries: &context.retries,
            queue,
            has_consumers: self.has_target_consumers,
            moved: &self.progress.moved,
            full_since: Cell::new(None),
            tenants: None,
        };
        if !context.source.is_rabbitmq() {
            let tenants = TenantCheck {
                source: &context.source.api,
                retries: &context.retries,
                queue,
                cursor: &self.progress.checked_until,
                target: sink.tenant_settings().await?,
            };
            tenants.run().await?;
            sink.tenants = Some(tenants);
        }
        Ok(sink)
    }

    fn on_moved(&self, seen: &SeenProperties) {
        let progress = &*self.progress;
        if self.queue.dead_letter_exchange().is_some() && !self.has_target_consumers {
            (progress.delay.lateness_max).update(|it| it.max(seen.ttl_max.get()));
        }
        if seen.has_reply_to.get() && !progress.has_requests.replace(true) {
            note(format_args!(
                "warning: {}: {REQUESTS_WARNING}",
                self.queue.id
            ));
        }
    }

    /// How many of `wanted` messages Tanda can probably store without waiting for its consumers.
    async fn pass_size(&self, sink: &Sink<'_>, wanted: u64) -> Result<u64, Error> {
        let Queue {
            message_bytes,
            messages,
            ..
        } = self.queue;
        let average = message_bytes
            .and_then(|it| it.checked_div(messages?))
            .unwrap_or(0)
            .max(1);
        let max = self.progress.pass_max.get().unwrap_or(u64::MAX);
        let max = (PASS_BYTES_MAX / average).clamp(1, max);
        sink.fitting(wanted.min(max), average).await
    }

    fn limits(&self, messages: u64, body_bytes_max: u64) -> PassLimits {
        let queue = &self.queue;
        PassLimits {
            reading: match (queue.auto_delete, self.context.source.is_rabbitmq()) {
                (true, _) => Reading::Get,
                (false, true) => Reading::ConsumeExactly,
                // An ordered queue delivers nothing more while an acknowledgement is delayed.
                (false, false) => Reading::Consume,
            },
            messages,
            window: messages.clamp(1, self.context.window.into()),
            body_bytes_max,
            has_count_headers: queue.kind == "quorum",
            deadline: None,
            ttl_max: None,
        }
    }
}
