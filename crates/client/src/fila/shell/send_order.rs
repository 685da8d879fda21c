//! Keeps retries from reordering the sends to a queue.
//!
//! While a send waits for its retry, later ones to its queue are held back. The refused frames are
//! repeated one at a time. A send that a later one has overtaken in transit fails instead.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::job::{EnqueueJob, Job};
use crate::driver::Backlog;
use crate::error::{Rejection, RequestError};

#[derive(Debug, Default)]
pub(super) struct SendOrder {
    /// The number of the latest send.
    count: u64,
    /// The queues that have a send in flight or awaiting a retry.
    queues: BTreeMap<Arc<str>, QueueOrder>,
    held: Vec<EnqueueJob>,
    /// The queues of `held`.
    held_queues: BTreeSet<Arc<str>>,
    /// Whether a held send may have become admissible.
    has_changed: bool,
}

#[derive(Debug, Default)]
struct QueueOrder {
    in_flight: usize,
    /// The [`Position::group`] of the latest send.
    group: Option<u64>,
    /// The numbers of the sends that await a retry.
    retries: BTreeSet<u64>,
    /// A refused send with a lower number is not repeated.
    repeats_from: u64,
}

/// A send's part of the [`SendOrder`].
#[derive(Debug, Default)]
pub(crate) struct Position {
    queues: Vec<Arc<str>>,
    number: u64,
    is_in_flight: bool,
    /// For a retry, identifies the sends that have failed together, and are repeated together.
    group: Option<u64>,
    refusal: Option<Box<RequestError>>,
}

impl Position {
    pub(crate) fn new(mut queues: Vec<Arc<str>>) -> Self {
        queues.sort_unstable();
        queues.dedup();
        Self {
            queues,
            ..Self::default()
        }
    }
}

impl SendOrder {
    /// Returns a number above all earlier ones, for a send or a group.
    pub(super) const fn next_number(&mut self) -> u64 {
        self.count += 1;
        self.count
    }

    pub(super) fn on_queued(&mut self, job: &mut Job) {
        if let Job::Enqueue(job) = job {
            job.position.number = self.next_number();
        }
    }

    /// Holds or fails a send from the backlog, or returns it and counts it as in flight.
    pub(super) fn admit(&mut self, mut job: EnqueueJob) -> Option<EnqueueJob> {
        let position = &mut job.position;
        if !position.queues.iter().all(|it| self.allows(it, position)) {
            self.held_queues.extend(position.queues.iter().cloned());
            self.held.push(job);
            return None;
        }
        // After an unknown outcome, the first attempt may have kept the order.
        if position.refusal.is_some() && !job.retry.may_have_run {
            let mut queues = position.queues.iter().filter_map(|it| self.queues.get(it));
            let is_overtaken = queues.any(|it| position.number < it.repeats_from);
            if let Some(refusal) = position.refusal.take_if(|_| is_overtaken) {
                self.fail(job, &refusal);
                return None;
            }
        }
        for name in &position.queues {
            let queue = self.queues.entry(Arc::clone(name)).or_default();
            self.has_changed |= queue.retries.remove(&position.number);
            queue.in_flight += 1;
            queue.group = position.group;
        }
        position.is_in_flight = true;
        Some(job)
    }

    /// Records that a send will be repeated, after a refusal or else the loss of its connection.
    pub(super) fn on_retry(&mut self, job: &mut Job, group: u64, why: Option<&Rejection>) {
        let Job::Enqueue(EnqueueJob { position, .. }) = job else {
            return;
        };
        position.group = Some(group);
        if let Some(rejection) = why {
            position.refusal = Some(Box::new(RequestError::rejected(rejection.clone(), None)));
        }
        let number = position.number;
        self.leave(position, |queue| {
            queue.retries.insert(number);
        });
    }

    /// Records the result of a send, of which the broker may have stored a message.
    pub(super) fn on_answered(&mut self, job: &mut EnqueueJob, is_stored: bool) {
        let number = job.position.number;
        self.leave(&mut job.position, |queue| {
            if is_stored {
                queue.repeats_from = queue.repeats_from.max(number);
            }
        });
    }

    /// Reports a failure. After a send's last retry, the refused ones behind it fail too, because
    /// each would take as long.
    pub(super) fn fail(&mut self, mut job: EnqueueJob, error: &RequestError) {
        let was_repeated = job.position.is_in_flight && job.position.refusal.is_some();
        self.leave(&mut job.position, |queue| {
            if was_repeated && let Some(last) = queue.retries.last() {
                queue.repeats_from = queue.repeats_from.max(last + 1);
            }
        });
        job.reply.fail(job.retry.final_error(error));
    }

    pub(super) fn fail_held(&mut self, error: &RequestError) {
        for job in self.take_held() {
            self.fail(job, error);
        }
    }

    /// Takes the backlog's next job, and looks at the held sends again after its last.
    pub(super) fn next(&mut self, backlog: &mut Backlog<Job>) -> Option<Job> {
        backlog.pop().or_else(|| {
            self.release(backlog);
            backlog.pop()
        })
    }

    /// Returns the held sends to the front of the backlog, if one may be admissible.
    pub(super) fn release(&mut self, backlog: &mut Backlog<Job>) {
        if std::mem::take(&mut self.has_changed) {
            backlog.prepend(self.take_held().into_iter().map(Job::Enqueue).collect());
        }
    }

    pub(super) const fn holds_sends(&self) -> bool {
        !self.held.is_empty()
    }

    fn take_held(&mut self) -> Vec<EnqueueJob> {
        self.held_queues.clear();
        self.held.sort_by_key(|it| it.position.number);
        std::mem::take(&mut self.held)
    }

    fn allows(&self, name: &str, position: &Position) -> bool {
        let queue = self.queues.get(name);
        if position.group.is_none() {
            return queue.is_none_or(|it| it.retries.is_empty())
                && !self.held_queues.contains(name);
        }
        queue.is_none_or(|it| {
            it.retries.first() == Some(&position.number)
                && (it.in_flight == 0 || it.group == position.group)
        })
    }

    /// Ends a send's attempt or wait, and applies `change` to each of its queues.
    fn leave(&mut self, position: &mut Position, change: impl Fn(&mut QueueOrder)) {
        let was_in_flight = std::mem::take(&mut position.is_in_flight);
        for name in &position.queues {
            let Some(queue) = self.queues.get_mut(name) else {
                continue;
            };
            queue.in_flight -= usize::from(was_in_flight);
            let was_retry = queue.retries.remove(&position.number);
            change(queue);
            self.has_changed |= was_retry || (queue.in_flight == 0 && !queue.retries.is_empty());
            if queue.in_flight == 0 && queue.retries.is_empty() {
                self.queues.remove(name);
            }
        }
    }
}
