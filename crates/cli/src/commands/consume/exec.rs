//! Runs a command for each message, several at a time.

use std::time::Duration;

use tokio::{sync::watch, task::JoinSet, time::timeout};

use super::{
    intake::{Intake, requeue},
    job::{Job, Outcome},
};
use crate::{
    failure::{Failure, explain},
    text::{counted, note},
};

/// How long the messages of stopped commands may take to be requeued.
const REQUEUE_WAIT: Duration = Duration::from_secs(5);

/// Runs a command for each delivery. The subscription's prefetch equals the parallelism, so every
/// message starts as soon as it arrives.
#[derive(Debug)]
pub(super) struct Workers {
    take: Intake,
    job: Job,
    running: JoinSet<Outcome>,
    is_interrupted: watch::Sender<bool>,
    counts: Outcomes,
}

/// Message counts by outcome.
#[derive(Clone, Copy, Debug, Default)]
struct Outcomes {
    done: u64,
    failed: u64,
    later: u64,
    unsettled: u64,
    requeued: u64,
}

impl Workers {
    pub(super) fn new(take: Intake, job: Job) -> Self {
        Self {
            take,
            job,
            running: JoinSet::new(),
            is_interrupted: watch::Sender::new(false),
            counts: Outcomes::default(),
        }
    }

    pub(super) async fn run(mut self) -> Result<(), Failure> {
        let taken = self.take_all().await;
        let rest = self.take.rest().await;
        self.counts.requeued = requeue(rest).await;
        let finished = self.finish().await;
        let Outcomes {
            done,
            failed,
            later,
            unsettled,
            requeued,
        } = self.counts;
        note(format_args!(
            "{done} done, {failed} failed, {later} to be retried later, {unsettled} not \
             settled, {requeued} requeued"
        ));
        taken.and(finished)?;
        if unsettled > 0 {
            return Err(Failure::Refused(format!(
                "{} may be delivered again although a command ran",
                counted(unsettled, "job")
            )));
        }
        Ok(())
    }

    /// Starts a command for each message until consumption stops.
    async fn take_all(&mut self) -> Result<(), Failure> {
        loop {
            self.take.set_working(self.running.len());
            tokio::select! {
                Some(ended) = self.running.join_next() => {
                    self.on_ended(ended);
                }
                batch = self.take.next(1) => {
                    let batch = batch?;
                    if batch.is_empty() {
                        return Ok(());
                    }
                    for delivery in batch {
                        let is_interrupted = self.is_interrupted.subscribe();
                        self.running.spawn(self.job.clone().run(delivery, is_interrupted));
                    }
                }
            }
        }
    }

    /// Waits for the running commands. A second signal kills them.
    async fn finish(&mut self) -> Result<(), Failure> {
        loop {
            tokio::select! {
                ended = self.running.join_next() => match ended {
                    Some(ended) => self.on_ended(ended),
                    None => return Ok(()),
                },
                () = self.take.asked_to_stop() => return Err(self.interrupt().await),
            }
        }
    }

    async fn interrupt(&mut self) -> Failure {
        let running = counted(self.running.len() as u64, "command");
        self.is_interrupted.send_replace(true);
        let requeue_all = async {
            while let Some(ended) = self.running.join_next().await {
                self.on_ended(ended);
            }
        };
        timeout(REQUEUE_WAIT, requeue_all).await.unwrap_or_default();
        self.counts.unsettled += self.running.len() as u64;
        self.running.shutdown().await;
        Failure::Refused(format!("stopped {running} that had not finished"))
    }

    fn on_ended(&mut self, ended: Result<Outcome, tokio::task::JoinError>) {
        let counts = &mut self.counts;
        match ended {
            Ok(Outcome::Done) => counts.done += 1,
            Ok(Outcome::Interrupted) => counts.requeued += 1,
            Ok(Outcome::Later) => counts.later += 1,
            Ok(Outcome::Failed(reason)) => {
                counts.failed += 1;
                note(format_args!("a job failed: {reason}"));
            }
            Ok(Outcome::Lost) => {
                counts.unsettled += 1;
                note("stopped a command: the lease of its job was lost");
            }
            Ok(Outcome::Unsettled(error)) => {
                counts.unsettled += 1;
                note(format_args!(
                    "a command finished, but its job was not settled: {}",
                    explain(&error)
                ));
            }
            Err(error) => {
                counts.unsettled += 1;
                note(format_args!("a task failed: {error}"));
            }
        }
    }
}
