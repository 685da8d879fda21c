//! What tests and the simulator need to know about a member.

use tanda_engine::ReplicaDigest;
use tanda_model::{Millis, NodeId};
use tanda_node::Entries;
use tanda_wal::Disk;

use crate::member::role::Role;
use crate::member::stage::Stage;

/// Read access to a [`Member`](crate::Member)'s internals.
pub struct Probe<'a, D: Disk> {
    pub(crate) role: &'a mut Role<D>,
    pub(crate) stage: &'a Stage<D>,
    /// The number of messages that the node has routed without the meta leader.
    pub routed_messages: u64,
}

impl<D: Disk> Probe<'_, D> {
    /// The newest entry that is committed, synced and applied.
    #[must_use]
    pub fn applied_index(&self) -> u64 {
        self.role.entries().map_or(0, Entries::applied)
    }

    /// The newest entry in the log.
    #[must_use]
    pub fn last_index(&self) -> u64 {
        self.role.entries().map_or(0, Entries::last)
    }

    /// The newest entry that the member knows to be committed.
    #[must_use]
    pub fn commit_index(&self) -> u64 {
        self.stage.membership().map_or(0, |it| it.group().commit())
    }

    /// The newest entry that the member has synced.
    #[must_use]
    pub fn durable_index(&self) -> u64 {
        self.stage.membership().map_or(0, |it| it.group().synced())
    }

    /// The voters as of the applied entry. The member's view shows them only after its next tick.
    pub fn voters(&self) -> impl Iterator<Item = NodeId> {
        let membership = self.stage.membership();
        membership
            .into_iter()
            .flat_map(|it| it.configuration.voters())
    }

    /// See [`tanda_node::Follower::digest`]; `None` while the member leads.
    pub fn state_digest(&mut self) -> Option<ReplicaDigest> {
        self.role.follower_mut()?.digest()
    }

    /// The engine's time while the member leads.
    #[must_use]
    pub fn engine_time(&self, now: Millis) -> Option<Millis> {
        let offset_ms = self.role.leadership()?.node.store().engine_offset_ms();
        Some(Millis(now.0.saturating_add_signed(offset_ms)))
    }

    /// Checks the internal invariants.
    ///
    /// # Panics
    /// If one is violated, which is a bug.
    pub fn assert_invariants(&self) {
        if let Some(it) = self.role.leadership() {
            it.node.assert_invariants();
        }
        let has_diverged = self.role.entries().is_some_and(Entries::has_diverged);
        assert!(
            !has_diverged,
            "entries change messages that the replica lacks"
        );
        // There are no entries while the log is being reopened.
        if self.stage.membership().is_some() && self.role.entries().is_some() {
            let (applied, commit) = (self.applied_index(), self.commit_index());
            assert!(
                applied <= commit,
                "entry {applied} is applied, but only {commit} committed"
            );
            assert!(
                commit <= self.last_index(),
                "entry {commit} is committed, but not in the log"
            );
        }
    }
}
