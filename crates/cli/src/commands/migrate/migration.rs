//! Decides which queues move, and runs their transfers.

use std::{
    collections::{BTreeMap, VecDeque},
    rc::Rc,
    time::Duration,
};

use tokio::{
    task::JoinSet,
    time::{Instant, sleep_until},
};

use super::{
    api::{Queue, QueueName},
    drain::{Class, Evidence},
    error::Error,
    routes::Routes,
    status::Status,
    summary::Summary,
    transfer::{Context, QueueProgress, Transfer},
};
use crate::text::note;

const TRANSFERS_MAX: usize = 4;
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// `--finish` visits the queues again, for messages that were dead-lettered or requeued meanwhile.
const SWEEPS_MAX: usize = 5;

pub(super) type Progress = BTreeMap<QueueName, Rc<QueueProgress>>;

/// When [`Migration::work`] returns.
#[derive(Clone, Copy)]
enum Until {
    Time(Instant),
    Idle,
    /// Jobs that leave a delay queue must not wait for the backlogs of other queues.
    IdleOrDraining,
}

pub(super) struct Migration {
    context: Rc<Context>,
    progress: Progress,
    queued: VecDeque<Transfer>,
    running: JoinSet<()>,
    status: Status,
}

impl Migration {
    pub(super) fn new(context: Rc<Context>) -> Self {
        Self {
            context,
            progress: Progress::new(),
            queued: VecDeque::new(),
            running: JoinSet::new(),
            status: Status::new(),
        }
    }

    pub(super) async fn run(mut self) -> Result<Summary, Error> {
        let summary = self.move_and_compare().await?;
        // The comparison also finds what the last sweep missed: a dead letter on its way between
        // two queues, or the messages of a quorum queue that was recovering.
        let context = &self.context;
        if context.is_finishing
            && !context.retries.is_stopping()
            && summary.has_movable_messages(&self.progress)
        {
            return self.move_and_compare().await;
        }
        Ok(summary)
    }

    async fn move_and_compare(&mut self) -> Result<Summary, Error> {
        let result = match self.context.is_finishing {
            true => self.finish().await,
            false => self.follow_consumers().await,
        };
        if result.is_err() {
            self.context.retries.stop();
        }
        self.work(Until::Idle).await;
        result?;
        Summary::collect(&self.context, &self.progress).await
    }

    async fn follow_consumers(&mut self) -> Result<(), Error> {
        note(
            "a queue's messages move once all its consumers are on Tanda. After the publishers \
             have moved too, press Ctrl-C and repeat the command with --finish",
        );
        while !self.context.retries.is_stopping() {
            self.poll().await?;
        }
        Ok(())
    }

    async fn finish(&mut self) -> Result<(), Error> {
        let moved = |all: &Progress| all.values().map(|it| it.moved.get()).sum::<u64>();
        for _ in 0..SWEEPS_MAX {
            let before = moved(&self.progress);
            self.schedule().await?;
            self.work(Until::IdleOrDraining).await;
            if self.must_wait_for_drain() {
                self.drain().await?;
            } else if moved(&self.progress) == before {
                break;
            }
        }
        Ok(())
    }

    /// Moves the jobs of delay queues as they reach their next queues.
    async fn drain(&mut self) -> Result<(), Error> {
        note(format_args!(
            "waiting at most {} for delay queues to drain at the source; with --drain 0s they move \
             at once, and their jobs are late",
            tanda_text::durations::exact(
                self.context
                    .drain
                    .duration
                    .as_millis()
                    .try_into()
                    .unwrap_or(u64::MAX)
            )
        ));
        while self.must_wait_for_drain() {
            self.poll().await?;
        }
        Ok(())
    }

    fn must_wait_for_drain(&self) -> bool {
        !self.context.retries.is_stopping()
            && self.progress.values().any(|it| it.has_messages_to_drain())
    }

    async fn poll(&mut self) -> Result<(), Error> {
        let start = Instant::now();
        self.schedule().await?;
        // Listing many queues is expensive for the source.
        let pause = (4 * start.elapsed()).clamp(POLL_INTERVAL, 10 * POLL_INTERVAL);
        self.work(Until::Time(Instant::now() + pause)).await;
        Ok(())
    }

    async fn schedule(&mut self) -> Result<(), Error> {
        let context = &self.context;
        let at_source = context.retries.run(|| context.source.api.queues()).await?;
        let on_tanda = context.retries.run(|| context.tanda.queues()).await?;
        let waits = context.is_finishing && !context.drain.duration.is_zero();
        let read_routes = || Routes::read(&context.source.api, &at_source);
        let routes = match waits {
            true => context.retries.run(read_routes).await?,
            false => Routes::default(),
        };
        let evidence = Evidence {
            at_source: &at_source,
            on_tanda: &on_tanda,
            routes: &routes,
        };
        context.renewals.update(&at_source, &on_tanda);
        self.progress.retain(|id, it| {
            if !at_source.contains_key(id) {
                it.deleted.update(|count| count + it.at_source());
                it.delayed.set(0);
                it.delay.is_left_at_source.set(false);
                it.set_remaining(0);
            }
            let is_reported = it.moved.get() + it.deleted.get() + it.delay.drained.get() > 0;
            at_source.contains_key(id) || is_reported || it.is_scheduled.get()
        });
        for queue in at_source.values().filter(|it| it.obstacle().is_none()) {
            let progress = self.progress.entry(queue.id.clone()).or_default();
            if progress.is_scheduled.get() || progress.error.get().is_some() {
                continue;
            }
            let has_target_consumers = on_tanda
                .get(&queue.id)
                .is_some_and(Queue::has_consumers_by_statistics);
            let is_due = has_target_consumers || context.is_finishing;
            progress.is_waiting.update(|it| it || !is_due);
            progress.is_scheduled.set(is_due);
            if !context.is_finishing {
                let expires =
                    queue.dead_letter_exchange().is_some() && queue.message_ttl().is_some();
                let is_left = expires && !is_due && queue.consumers == Some(0);
                progress.delay.is_left_at_source.set(is_left);
            }
            // A transfer's own count is newer than the listed one.
            if !is_due || progress.moved.get() == 0 && !progress.delay.is_left_at_source.get() {
                progress.set_remaining(queue.messages.unwrap_or(0));
                progress.delayed.set(0);
            }
            self.queued.extend(is_due.then(|| Transfer {
                context: Rc::clone(context),
                progress: Rc::clone(progress),
                is_target_temporary: on_tanda.get(&queue.id).is_some_and(|it| queue.outlives(it)),
                may_drain: waits
                    && !has_target_consumers
                    && context.drain.classify(queue, &evidence) == Class::Delay,
                queue: queue.clone(),
                has_target_consumers,
            }));
        }
        if context.is_finishing {
            // The source would delete an expiring queue that waits too long for its turn.
            self.queued
                .make_contiguous()
                .sort_by_cached_key(|it| it.queue.expires().unwrap_or(Duration::MAX));
        }
        Ok(())
    }

    /// Runs the queued transfers.
    async fn work(&mut self, until: Until) {
        loop {
            while self.running.len() < TRANSFERS_MAX
                && let Some(transfer) = self.queued.pop_front()
            {
                self.running.spawn_local(transfer.run());
            }
            let now = Instant::now();
            let (is_idle, tick) = (self.running.is_empty(), now + POLL_INTERVAL);
            let (is_done, wake_at) = match until {
                Until::Time(end) => (end <= now, end),
                Until::Idle => (is_idle, tick),
                Until::IdleOrDraining => (is_idle || self.must_wait_for_drain(), tick),
            };
            if is_done {
                return;
            }
            tokio::select! {
                Some(ended) = self.running.join_next() => {
                    ended.unwrap_or_else(|it| std::panic::resume_unwind(it.into_panic()));
                }
                () = sleep_until(wake_at) => {}
            }
            self.status.update(&self.progress);
            self.context.source.close_unused().await;
        }
    }
}
