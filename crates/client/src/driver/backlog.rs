//! The requests that wait to be encoded, now or after a delay.

use std::collections::{BTreeMap, VecDeque};

#[derive(Debug)]
pub(crate) struct Backlog<J> {
    /// Requests not yet encoded, in submission order.
    ready: VecDeque<J>,
    /// Requests awaiting a retry, by (due time in ms, sequence number).
    delayed: BTreeMap<(u64, u64), J>,
    delayed_count: u64,
}

impl<J> Default for Backlog<J> {
    fn default() -> Self {
        Self {
            ready: VecDeque::new(),
            delayed: BTreeMap::new(),
            delayed_count: 0,
        }
    }
}

impl<J> Backlog<J> {
    pub(crate) fn is_empty(&self) -> bool {
        self.ready.is_empty() && self.delayed.is_empty()
    }

    pub(crate) fn push(&mut self, job: J) {
        self.ready.push_back(job);
    }

    pub(crate) fn pop(&mut self) -> Option<J> {
        self.ready.pop_front()
    }

    pub(crate) fn delay(&mut self, due_ms: u64, job: J) {
        self.delayed_count += 1;
        self.delayed.insert((due_ms, self.delayed_count), job);
    }

    pub(crate) fn next_due_ms(&self) -> Option<u64> {
        self.delayed.keys().next().map(|(due_ms, _)| *due_ms)
    }

    pub(crate) fn wake_delayed(&mut self, now_ms: u64) {
        while let Some(entry) = self.delayed.first_entry()
            && entry.key().0 <= now_ms
        {
            self.ready.push_back(entry.remove());
        }
    }

    /// Puts jobs before all others, in their order.
    pub(crate) fn prepend(&mut self, jobs: Vec<J>) {
        for job in jobs.into_iter().rev() {
            self.ready.push_front(job);
        }
    }

    pub(crate) fn retain(&mut self, keeps: impl Fn(&J) -> bool) {
        self.ready.retain(&keeps);
        self.delayed.retain(|_, job| keeps(job));
    }

    /// Removes the first matching job that is not delayed.
    pub(crate) fn remove(&mut self, matches: impl Fn(&J) -> bool) -> Option<J> {
        self.ready.remove(self.ready.iter().position(matches)?)
    }

    pub(super) fn take_all(&mut self) -> impl Iterator<Item = J> {
        let Self { ready, delayed, .. } = std::mem::take(self);
        ready.into_iter().chain(delayed.into_values())
    }
}
