//! The backups and compactions that an operator starts on a member.

use tanda_model::Millis;
use tanda_node::{BackupRefused, CompactionStatus};
use tanda_wal::Disk;

use super::Member;
use crate::backup::{BackupOwner, BackupPhase, PhaseResult};
use crate::compaction::MemberCompaction;

/// Starts a member's backups and compactions, and returns their results.
pub struct Maintenance<'a, D: Disk>(pub(super) &'a mut Member<D>);

impl<D: Disk> Maintenance<'_, D> {
    /// Begins a phase of a backup of this node's state. The backup has everything that any node has
    /// confirmed before its cut.
    ///
    /// # Errors
    /// Another backup or a snapshot for another node is in progress, or this backup has ended.
    pub fn begin_backup(
        self,
        owner: &BackupOwner,
        phase: BackupPhase,
    ) -> Result<(), BackupRefused> {
        let membership = self.0.stage.membership_mut();
        self.0.backup.begin(self.0.now, owner, phase, membership)
    }

    /// The result of that phase. Poll it after each pass.
    pub fn take_backup(self) -> Option<PhaseResult<D>> {
        let membership = self.0.stage.membership();
        self.0.backup.take(self.0.now, membership, &mut self.0.role)
    }

    /// Begins to erase what any node has removed so far; see [`tanda_node::Compactor`].
    pub fn begin_compaction(self, now: Millis) {
        self.0.compaction = MemberCompaction::begin(self.0.now.max(now), &mut self.0.stage);
    }

    /// The status of the newest compaction, if any.
    #[must_use]
    pub fn compaction(self) -> Option<CompactionStatus> {
        self.0.compaction.status.clone()
    }
}
