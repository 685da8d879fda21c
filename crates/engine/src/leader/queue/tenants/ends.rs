//! The latest settlements of a consumer. One that runs `c` jobs in order of delivery starts its
//! `n`th job at settlement `n - c`.

use std::collections::VecDeque;

use tanda_base::collections::ShrinkIfSparse;
use tanda_model::Millis;

use super::concurrency::Operation;

/// The history does not shrink below this, because a buffer may soon fill again.
const ENDS_KEPT: usize = 1024;
pub(super) const ACCOUNTS_KEPT: usize = 512;

#[derive(Debug, Default)]
pub(super) struct Ends {
    latest: VecDeque<Millis>,
    /// The number of earlier settlements.
    pub(super) forgotten: usize,
    /// The accounts of the newest jobs, beginning with the newest.
    accounts: VecDeque<u32>,
}

impl Ends {
    pub(super) fn push(&mut self, now: Millis, account: u32, needed: usize) {
        self.accounts.truncate(needed.min(ACCOUNTS_KEPT) - 1);
        self.accounts.push_front(account);
        self.latest.push_back(now);
        if self.latest.len() > needed {
            let surplus = (self.latest.len().saturating_sub(needed.max(ENDS_KEPT))).max(1);
            self.latest.drain(..surplus);
            self.latest.shrink_if_sparse();
            self.forgotten += surplus;
        }
    }

    /// `None` if the job waits in the consumer's buffer, or started too long ago.
    pub(super) fn start_of(&self, concurrency: usize, job: &Operation) -> Option<Millis> {
        let Some(end) = job.number.checked_sub(concurrency) else {
            return Some(job.earliest_start);
        };
        let at = self.latest.get(end.checked_sub(self.forgotten)?)?;
        Some(job.earliest_start.max(*at))
    }

    pub(super) fn job_ms(&self, concurrency: usize, job: &Operation, end: Millis) -> u64 {
        (self.start_of(concurrency, job)).map_or(0, |it| it.until(end))
    }

    /// The account whose settlement made room for the job.
    pub(super) fn account_before(&self, concurrency: usize, job: &Operation) -> Option<u32> {
        let end = job.number.checked_sub(concurrency)?;
        let later = (self.forgotten + self.latest.len()).checked_sub(end + 1)?;
        self.accounts.get(later).copied()
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.latest.len() * size_of::<Millis>() + self.accounts.len() * size_of::<u32>()
    }
}
