//! Notices a leader that cannot commit.
//!
//! Raft keeps a leader while a majority answers its heartbeats. That majority may still store no
//! entries: a member receives a snapshot, a disk is full or has stalled, or a link carries only
//! heartbeats. Requests would then wait without limit.

use tanda_model::{Millis, NodeFault};
use tanda_node::Entries;
use tanda_wal::Disk;

use super::{Grade, Observation, Succession};
use crate::membership::{Cx, GroupMembership};

/// A request that its node has not sent yet then waits 5 s for a session, so every request is
/// answered within 15 s.
const WAIT_MS: u64 = 9_000;
/// A large entry gets at least its transfer time at this rate.
const BYTES_PER_MS: u64 = 4 << 10;
/// The same before the leader takes the blame, because its successor may have an equally slow link.
const SLOW_BYTES_PER_MS: u64 = 128;
/// A longer time between two updates is a pause of this process, and counts only this much.
const STEP_MS_MAX: u64 = 1_000;
/// An unfit leader that has waited this long could not commit the last records of a handover.
const UNFIT_WAIT_MS: u64 = 2_000;
/// The time that followers get to store the entries once they have recovered.
const CONFIRM_MS: u64 = 500;

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct CommitWatch {
    applied: u64,
    /// For how long the next entry has been the oldest that is uncommitted or unsynced.
    waited_ms: u64,
    /// The last update, if an entry was waiting then.
    waiting_at: Option<Millis>,
    /// The size of that entry.
    bytes: u64,
    /// Since when the others could have served instead.
    replaceable_at: Option<Millis>,
}

impl CommitWatch {
    /// Returns whether a leader must step down, because it cannot commit while the others could, or
    /// because its transfer has failed. An elected member may fail before its engine starts.
    pub(crate) fn run<D: Disk>(own: &mut GroupMembership<D>, cx: &mut Cx<'_, D>) -> bool {
        let mut watch = core::mem::take(&mut own.commits);
        let Some(entries) = cx.role.entries().filter(|_| own.group().can_propose()) else {
            return false;
        };
        watch.update(cx.now, entries);
        let is_stuck =
            watch.must_step_down(cx.now, Succession::new(cx.now, own, cx.published, entries));
        if is_stuck && watch.is_overdue() {
            let fault = Observation::Fault(NodeFault::CannotCommit);
            own.fitness.observe(cx.now, fault, cx.out);
        }
        own.commits = watch;
        is_stuck || cx.role.is_deposed()
    }

    fn update(&mut self, now: Millis, entries: &Entries) {
        let has_advanced =
            core::mem::replace(&mut self.applied, entries.applied()) != entries.applied();
        self.waited_ms = match self.waiting_at.filter(|_| !has_advanced) {
            Some(at) => self.waited_ms + at.until(now).min(STEP_MS_MAX),
            None => 0,
        };
        let next = entries.get(self.applied + 1);
        self.waiting_at = next.map(|_| now);
        self.bytes = next.map_or(0, |it| it.len.into());
    }

    /// Whether the leader should step down, so that the others elect one of themselves. A transfer
    /// would wait for entries that do not reach them.
    fn must_step_down(&mut self, now: Millis, mut members: Succession<'_>) -> bool {
        if self.has_waited(SLOW_BYTES_PER_MS) {
            members.own_grade = members.own_grade.max(Grade::Stuck);
        }
        let is_replaceable = self.waited_ms >= UNFIT_WAIT_MS
            && members.own_grade >= Grade::Stuck
            && members.can_others_elect();
        self.replaceable_at = is_replaceable.then(|| self.replaceable_at.unwrap_or(now));
        self.replaceable_at
            .is_some_and(|at| at.until(now) >= CONFIRM_MS)
    }

    pub(crate) fn is_overdue(&self) -> bool {
        self.has_waited(BYTES_PER_MS)
    }

    fn has_waited(&self, bytes_per_ms: u64) -> bool {
        self.waiting_at.is_some() && self.waited_ms >= WAIT_MS.max(self.bytes / bytes_per_ms)
    }
}
