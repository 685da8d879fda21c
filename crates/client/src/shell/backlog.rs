//! The requests that wait to be encoded, now or after a delay.

use std::collections::{BTreeMap, VecDeque};

use super::job::Job;

#[derive(Debug, Default)]
pub(super) struct Backlog {
    /// Requests not yet encoded, in submission order.
    ready: VecDeque<Job>,
    /// Requests awaiting a retry, by (due time in ms, sequence number).
    delayed: BTreeMap<(u64, u64), Job>,
    delayed_count: u64,
}

impl Backlog {
    pub(super) fn is_empty(&self) -> bool {
        self.ready.is_empty() && self.delayed.is_empty()
    }

    pub(super) fn push(&mut self, job: Job) {
        self.ready.push_back(job);
    }

    pub(super) fn pop(&mut self) -> Option<Job> {
        self.ready.pop_front()
    }

    pub(super) fn delay(&mut self, due_ms: u64, job: Job) {
        self.delayed_count += 1;
        self.delayed.insert((due_ms, self.delayed_count), job);
    }

    pub(super) fn next_due_ms(&self) -> Option<u64> {
        self.delayed.keys().next().map(|(due_ms, _)| *due_ms)
    }

    pub(super) fn wake_delayed(&mut self, now_ms: u64) {
        while let Some(entry) = self.delayed.first_entry() {
            if entry.key().0 > now_ms {
                return;
            }
            self.ready.push_back(entry.remove());
        }
    }

    /// Puts the jobs of a lost connection first.
    pub(super) fn requeue(&mut self, mut repeated: VecDeque<Job>) {
        // The next connection resubscribes everything, so drop these to avoid duplicates.
        let waiting = std::mem::take(&mut self.ready).into_iter();
        repeated.extend(waiting.filter(|job| !matches!(job, Job::Resubscribe(..))));
        self.ready = repeated;
        self.delayed
            .retain(|_, job| !matches!(job, Job::Resubscribe(..)));
    }

    pub(super) fn take_all(&mut self) -> Vec<Job> {
        let delayed = std::mem::take(&mut self.delayed).into_values();
        std::mem::take(&mut self.ready)
            .into_iter()
            .chain(delayed)
            .collect()
    }
}
