//! Notices a leader that cannot commit.
//!
//! Raft keeps a leader while a majority answers its heartbeats. That majority may still store no
//! entries: a member receives a snapshot, a disk is full or has stalled, or a link carries only
//! heartbeats. Requests would then wait without limit.

use tanda_model::Millis;
use tanda_node::Entries;

/// A request that its node has not sent yet then waits 5 s for a session, so every request is
/// answered within 15 s.
const WAIT_MS: u64 = 9_000;
/// A large entry gets at least its transfer time at this rate.
const BYTES_PER_MS: u64 = 4 << 10;
/// A longer time between two updates is a pause of this process, and counts only this much.
const STEP_MS_MAX: u64 = 1_000;

#[derive(Debug)]
pub(crate) struct CommitWatch {
    applied: u64,
    /// For how long the next entry has been the oldest that is uncommitted or unsynced.
    waited_ms: u64,
    /// The last update, if an entry was waiting then.
    waiting_at: Option<Millis>,
    is_overdue: bool,
}

impl CommitWatch {
    pub(crate) const fn new() -> Self {
        Self {
            applied: 0,
            waited_ms: 0,
            waiting_at: None,
            is_overdue: false,
        }
    }

    /// Returns whether [`Self::is_overdue`] has changed.
    pub(crate) fn update(&mut self, now: Millis, entries: &Entries) -> bool {
        let has_advanced =
            core::mem::replace(&mut self.applied, entries.applied()) != entries.applied();
        self.waited_ms = match self.waiting_at.filter(|_| !has_advanced) {
            Some(at) => self.waited_ms + at.until(now).min(STEP_MS_MAX),
            None => 0,
        };
        let next = entries.get(self.applied + 1);
        self.waiting_at = next.map(|_| now);
        let is_overdue =
            next.is_some_and(|it| self.waited_ms >= WAIT_MS.max(u64::from(it.len) / BYTES_PER_MS));
        core::mem::replace(&mut self.is_overdue, is_overdue) != is_overdue
    }

    pub(crate) const fn is_overdue(&self) -> bool {
        self.is_overdue
    }
}
