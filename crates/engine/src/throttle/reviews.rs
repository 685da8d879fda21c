//! The buckets whose tickets are reviewed after a change, at a bounded rate.

use std::collections::BTreeSet;

use tanda_model::Millis;

use super::buckets::Buckets;

/// The tickets that one pass reviews, and the rate that bounds the CPU time of all passes.
const PASS_TICKETS: usize = 256;
const TICKETS_PER_MS: usize = 8;

#[derive(Debug, Default)]
pub(crate) struct Reviews {
    pub(super) buckets: BTreeSet<u32>,
    /// The number of buckets to review, in a cycle that continues with the bucket `from`.
    left: usize,
    from: u32,
    at: Millis,
}

impl Reviews {
    /// Call after any change that may hold a ticket's job back.
    pub(crate) fn begin(&mut self) {
        self.left = self.buckets.len();
    }

    pub(crate) fn take_due(&mut self, now: Millis, buckets: &Buckets) -> Vec<u32> {
        let mut due = Vec::new();
        if self.next_time().is_none_or(|at| now < at) {
            return due;
        }
        self.left = self.left.min(self.buckets.len());
        let cycle = (self.buckets.range(self.from..)).chain(self.buckets.range(..self.from));
        let mut tickets = 0;
        for &bucket in cycle.take(self.left) {
            due.push(bucket);
            tickets += buckets.at(bucket).tickets().len();
            if tickets >= PASS_TICKETS {
                break;
            }
        }
        self.left -= due.len();
        self.from = due.last().map_or(0, |it| it.saturating_add(1));
        self.at = now.after_ms((tickets / TICKETS_PER_MS) as u64);
        due
    }

    pub(super) fn next_time(&self) -> Option<Millis> {
        (self.left > 0).then_some(self.at)
    }
}
