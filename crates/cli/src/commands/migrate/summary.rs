//! Compares the counts of both brokers at the end of a run.

use std::time::{Duration, Instant};

use serde::Serialize;
use tanda_text::{counted, durations, grouped};
use tokio::time::sleep;

use super::{
    api::{Queue, QueueName, Queues},
    error::Error,
    migration::Progress,
    source::connection::Counts,
    transfer::{Context, QueueProgress, REQUESTS_WARNING},
};
use crate::{
    failure::Failure,
    output::Output,
    text::{Table, note},
};

/// Only the management API counts unacknowledged messages, and RabbitMQ's count can be 5 s old.
const STATISTICS_AGE: Duration = Duration::from_secs(6);
const STATISTICS_TIMEOUT: Duration = Duration::from_secs(20);

pub(super) struct Summary {
    pub(super) queues: Vec<Row>,
    is_finishing: bool,
}

#[derive(Serialize)]
pub(super) struct Row {
    #[serde(flatten)]
    id: QueueName,
    /// By this run.
    moved: u64,
    /// The messages that left the source's queue while the command let them expire there.
    drained_at_source: u64,
    /// `None` if the source does not tell.
    at_source: Option<u64>,
    on_tanda: Option<u64>,
    /// The last count of a queue that the source deleted during this run.
    deleted_at_source: u64,
    has_consumers_at_source: bool,
    /// The most by which the move delays a message on its way to the dead-letter exchange.
    lateness_ms_max: Option<u64>,
    /// A moved message has `reply_to`.
    has_requests: bool,
    /// Why the queue stopped, or has messages left after `--finish`.
    error: Option<String>,
}

impl Summary {
    pub(super) async fn collect(context: &Context, progress: &Progress) -> Result<Self, Error> {
        let (source, retries, start) = (&context.source, &context.retries, Instant::now());
        if context.is_finishing {
            note("comparing the counts");
        }
        let has_statistics = context.is_finishing && source.is_rabbitmq();
        loop {
            let is_recent = !has_statistics || start.elapsed() >= STATISTICS_AGE;
            let at_source = retries.run(|| source.api.queues()).await?;
            if is_recent || at_source.is_empty() || retries.is_stopping() {
                let (queues, is_settled) = rows(context, progress, &at_source, is_recent).await?;
                let is_late = retries.is_stopping() || start.elapsed() >= STATISTICS_TIMEOUT;
                if is_settled || is_late || !has_statistics {
                    let is_finishing = context.is_finishing;
                    return Ok(Self {
                        queues,
                        is_finishing,
                    });
                }
            }
            sleep(Duration::from_secs(1)).await;
        }
    }

    /// Whether a queue that no error has stopped may have messages left at the source.
    pub(super) fn has_movable_messages(&self, progress: &Progress) -> bool {
        let mut left = self.queues.iter().filter(|it| it.at_source != Some(0));
        left.any(|row| {
            progress
                .get(&row.id)
                .is_some_and(|it| it.error.get().is_none())
        })
    }

    pub(super) fn print(&self, out: &mut Output) -> Result<(), Failure> {
        let mut table = Table::new(&["VHOST", "QUEUE"], &["MOVED", "AT SOURCE", "ON TANDA"]);
        for queue in self
            .queues
            .iter()
            .filter(|it| it.moved > 0 || it.at_source != Some(0))
        {
            let counts = [Some(queue.moved), queue.at_source, queue.on_tanda];
            let counts = counts.map(|it| it.map_or_else(|| "-".to_owned(), grouped));
            table.row(
                [queue.id.vhost.clone(), queue.id.name.clone()]
                    .into_iter()
                    .chain(counts),
            );
        }
        out.table(&table)?;
        for queue in &self.queues {
            if queue.drained_at_source > 0 {
                let (id, count) = (&queue.id, counted(queue.drained_at_source, "message"));
                out.line(format_args!(
                    "{id}: {count} drained to the dead-letter exchange at the source"
                ))?;
            }
            if queue.deleted_at_source > 0 {
                let (id, count) = (&queue.id, counted(queue.deleted_at_source, "message"));
                out.line(format_args!(
                    "{id}: the source deleted the queue, which last had {count}"
                ))?;
            }
            if let Some(ms) = queue.lateness_ms_max {
                let (id, time) = (&queue.id, durations::exact(ms));
                out.line(format_args!(
                    "{id}: the TTL of the moved messages started again, so they reach the \
                     dead-letter exchange up to {time} late"
                ))?;
            }
            if queue.has_requests {
                out.line(format_args!("{}: {REQUESTS_WARNING}", queue.id))?;
            }
            if let Some(remark) = queue.remark(self.is_finishing) {
                out.line(format_args!("{}: {remark}", queue.id))?;
            }
        }
        let moved = counted(self.queues.iter().map(|it| it.moved).sum(), "message");
        let left: Option<u64> = self.queues.iter().map(|it| it.at_source).sum();
        let left = left.map_or_else(|| "an unknown number".to_owned(), grouped);
        out.line(format_args!("moved {moved}; the source has {left} left"))
    }

    pub(super) fn result(&self) -> Result<(), Failure> {
        match self.queues.iter().filter(|it| it.error.is_some()).count() {
            0 => Ok(()),
            count => Err(Failure::Refused(format!(
                "{} did not move completely; remove the cause and repeat the command",
                counted(count as u64, "queue")
            ))),
        }
    }
}

/// Also returns whether the source's totals agree with its current counts.
async fn rows(
    context: &Context,
    progress: &Progress,
    at_source: &Queues,
    is_recent: bool,
) -> Result<(Vec<Row>, bool), Error> {
    let (source, retries) = (&context.source, &context.retries);
    let totals = match source.is_rabbitmq() {
        true => retries.run(|| source.api.queue_totals()).await?,
        false => Queues::new(),
    };
    let on_tanda = retries.run(|| context.tanda.queues()).await?;
    let row = |id: &QueueName| {
        let progress = progress.get(id).cloned().unwrap_or_default();
        Row::new(id, &progress, at_source, &on_tanda)
    };
    let deleted = progress.keys().filter(|it| !at_source.contains_key(it));
    let (mut rows, mut is_settled) = (deleted.map(row).collect::<Vec<_>>(), true);
    // A missing entry is suspicious after an outage, or if the source collects statistics.
    let expects_statistics =
        retries.has_waited() || at_source.values().any(|it| it.messages.is_some());
    for queue in at_source.values() {
        let total = totals.get(&queue.id).and_then(|it| it.messages);
        let total = total.or(queue.messages).filter(|_| is_recent);
        let total = total.filter(|it| *it > 0 || !(expects_statistics && may_be_recovering(queue)));
        let row = rows.push_mut(row(&queue.id));
        is_settled &= row.count(context, queue, total).await;
    }
    Ok((rows, is_settled))
}

/// A quorum queue counts 0 while it recovers, and then has no statistics.
fn may_be_recovering(queue: &Queue) -> bool {
    queue.kind == "quorum" && queue.messages.is_none()
}

impl Row {
    fn new(
        id: &QueueName,
        progress: &QueueProgress,
        at_source: &Queues,
        on_tanda: &Queues,
    ) -> Self {
        let moved = progress.moved.get();
        let loss = (moved > 0 && !on_tanda.contains_key(id)).then(|| {
            format!(
                "the queue has expired or was deleted on Tanda after {} moved; check whether \
                 consumers received them",
                counted(moved, "message")
            )
        });
        let last_count = (!at_source.contains_key(id)).then(|| progress.at_source());
        Self {
            id: id.clone(),
            moved,
            drained_at_source: progress.delay.drained.get(),
            at_source: Some(0),
            on_tanda: on_tanda.get(id).and_then(|it| it.messages),
            deleted_at_source: progress.deleted.get() + last_count.unwrap_or(0),
            has_consumers_at_source: false,
            lateness_ms_max: (progress.delay.lateness_max.get())
                .map(|it| it.as_millis().try_into().unwrap_or(u64::MAX)),
            has_requests: progress.has_requests.get(),
            error: loss.or_else(|| progress.error.get().cloned()),
        }
    }

    /// Returns whether `total`, which includes unacknowledged messages, equals the ready ones.
    async fn count(&mut self, context: &Context, queue: &Queue, total: Option<u64>) -> bool {
        (self.at_source, self.has_consumers_at_source) =
            (total, queue.has_consumers_by_statistics());
        let (mut agrees, mut cause) = (total.is_some(), queue.obstacle().map(str::to_owned));
        if cause.is_none() {
            let retries = &context.retries;
            match retries.run(|| context.source.counts(&queue.id)).await {
                Ok(Counts { ready, consumers }) => {
                    agrees = total == Some(ready) && !may_be_recovering(queue);
                    self.at_source = match context.is_finishing {
                        true => total.max(Some(ready).filter(|it| *it > 0)),
                        false => Some(ready + queue.uncounted_delayed(ready)),
                    };
                    self.has_consumers_at_source = consumers > 0;
                }
                Err(error) => {
                    agrees &= !matches!(error, Error::NotFound(_));
                    self.at_source = total.filter(|it| *it > 0);
                    cause = Some(error.to_string());
                }
            }
        }
        if context.is_finishing && self.at_source != Some(0) && self.error.is_none() {
            let guess = match (self.has_consumers_at_source, agrees) {
                _ if context.retries.is_stopping() => "the command stopped early",
                _ if self.at_source.is_none() => "the source does not report the queue's length",
                (true, _) => "consumers at the source hold messages; stop them",
                (false, true) => "the source still receives messages, or does not deliver them",
                (false, false) => "the source counts messages that are unacknowledged or delayed",
            };
            self.error = cause.or_else(|| Some(guess.to_owned()));
        }
        agrees
    }

    fn remark(&self, is_finishing: bool) -> Option<&str> {
        if self.error.is_some() || !is_finishing {
            self.error.as_deref()
        } else if self.has_consumers_at_source {
            Some("the queue still has consumers at the source")
        } else {
            let has_fewer = self.on_tanda.unwrap_or(0) < self.moved;
            has_fewer.then_some("some messages have since been consumed or have expired on Tanda")
        }
    }
}
