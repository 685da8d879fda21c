//! Compares the counts of both brokers at the end of a run.

use std::time::{Duration, Instant};

use serde::Serialize;
use tanda_text::{counted, grouped};
use tokio::time::sleep;

use super::{
    api::{Queue, QueueName, Queues},
    error::Error,
    migration::Progress,
    transfer::{Context, QueueProgress},
};
use crate::{
    failure::Failure,
    output::Output,
    text::{Table, note},
};

/// Only RabbitMQ's statistics count unacknowledged messages. It updates them every 5 s.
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
    /// `None` if the source does not tell.
    at_source: Option<u64>,
    on_tanda: Option<u64>,
    /// The last count of a queue that the source deleted during this run.
    deleted_at_source: u64,
    has_consumers_at_source: bool,
    /// Why the queue stopped, or has messages left after `--finish`.
    error: Option<String>,
}

impl Summary {
    pub(super) async fn collect(context: &Context, progress: &Progress) -> Result<Self, Error> {
        let (source, retries, start) = (&context.source, &context.retries, Instant::now());
        if context.is_finishing {
            note("comparing the counts");
        }
        loop {
            let is_recent = start.elapsed() >= STATISTICS_AGE;
            let at_source = retries.run(|| source.api.queues()).await?;
            let on_tanda = retries.run(|| context.tanda.queues()).await?;
            let row = |id: &QueueName| {
                let progress = progress.get(id).cloned().unwrap_or_default();
                Row::new(id, &progress, &at_source, &on_tanda)
            };
            let deleted = progress.keys().filter(|it| !at_source.contains_key(it));
            let (mut queues, mut is_settled) = (deleted.map(row).collect::<Vec<_>>(), true);
            for queue in at_source.values() {
                let row = queues.push_mut(row(&queue.id));
                let agrees = row.count(context, queue).await;
                is_settled &= agrees && (is_recent || !row.has_consumers_at_source);
            }
            let is_late = retries.is_stopping() || start.elapsed() >= STATISTICS_TIMEOUT;
            if is_settled || is_late || !source.is_rabbitmq() {
                let is_finishing = context.is_finishing;
                return Ok(Self {
                    queues,
                    is_finishing,
                });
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
            if queue.deleted_at_source > 0 {
                let (id, count) = (&queue.id, counted(queue.deleted_at_source, "message"));
                out.line(format_args!(
                    "{id}: the source deleted the queue, which last had {count}"
                ))?;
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
        let last_count = (!at_source.contains_key(id)).then(|| progress.remaining());
        Self {
            id: id.clone(),
            moved,
            at_source: Some(0),
            on_tanda: on_tanda.get(id).and_then(|it| it.messages),
            deleted_at_source: progress.deleted.get() + last_count.unwrap_or(0),
            has_consumers_at_source: false,
            error: loss.or_else(|| progress.error.get().cloned()),
        }
    }

    /// Returns whether the statistics agree with the queue's current count.
    async fn count(&mut self, context: &Context, queue: &Queue) -> bool {
        (self.at_source, self.has_consumers_at_source) = (queue.messages, queue.has_consumers());
        let (mut agrees, mut cause) = (
            queue.messages.is_some(),
            queue.obstacle().map(str::to_owned),
        );
        if cause.is_none() && (context.is_finishing || self.moved > 0) {
            match context
                .retries
                .run(|| context.source.counts(&queue.id))
                .await
            {
                Ok(counts) => {
                    agrees = queue.messages == Some(counts.ready);
                    let listed = queue.messages.filter(|_| context.is_finishing);
                    self.at_source = listed.max(Some(counts.ready));
                    self.has_consumers_at_source = counts.consumers > 0;
                    let may_be_recovering = queue.kind == "quorum" && context.retries.has_waited();
                    if queue.messages.is_none() && (counts.consumers > 0 || may_be_recovering) {
                        self.at_source = None;
                    }
                }
                Err(error) => {
                    agrees &= !matches!(error, Error::NotFound(_));
                    self.at_source = queue.messages.filter(|it| *it > 0);
                    cause = Some(error.to_string());
                }
            }
        }
        if context.is_finishing && self.at_source != Some(0) && self.error.is_none() {
            let guess = match (self.has_consumers_at_source, agrees) {
                _ if context.retries.is_stopping() => "the command stopped early",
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
