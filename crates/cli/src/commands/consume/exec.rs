//! Runs a command for each message, several at a time.

use tokio::task::JoinSet;

use super::{
    intake::{Intake, requeue},
    job::{Job, Outcome},
};
use crate::{
    failure::{Failure, explain},
    text::{counted, note},
};

/// Runs a command for each delivery. The subscription's prefetch equals the parallelism, so every
/// message starts as soon as it arrives.
#[derive(Debug)]
pub(super) struct Workers {
    take: Intake,
    job: Job,
    running: JoinSet<Outcome>,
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
                counted(unsettled, "message")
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
                        self.running.spawn(self.job.clone().run(delivery));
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
                () = self.take.asked_to_stop() => {
                    let running = counted(self.running.len() as u64, "command");
                    self.running.shutdown().await;
                    return Err(Failure::Refused(format!(
                        "stopped {running} that had not finished; their messages will be \
                         redelivered when their leases expire"
                    )));
                }
            }
        }
    }

    fn on_ended(&mut self, ended: Result<Outcome, tokio::task::JoinError>) {
        let counts = &mut self.counts;
        match ended {
            Ok(Outcome::Done) => counts.done += 1,
            Ok(Outcome::Later) => counts.later += 1,
            Ok(Outcome::Failed(reason)) => {
                counts.failed += 1;
                note(format_args!("a message failed: {reason}"));
            }
            Ok(Outcome::Lost) => {
                counts.unsettled += 1;
                note("stopped a command: the lease of its message was lost");
            }
            Ok(Outcome::Unsettled(error)) => {
                counts.unsettled += 1;
                note(format_args!(
                    "a command finished, but its message was not settled: {}",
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
