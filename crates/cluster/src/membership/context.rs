//! The context of one step of a member.

use tanda_model::{Millis, NodeFault};
use tanda_node::Entries;
use tanda_wal::Disk;

use crate::MemberConfig;
use crate::fitness::{DiskHealth, Fitness, Observation};
use crate::groups::GroupPlan;
use crate::member::role::Role;
use crate::network::packet::{Body, Outbox};
use crate::network::peers::{Peers, Status};
use crate::replication::Io;
use crate::view::published::PublishedState;

/// A follower drops new entries while its unsynced bytes exceed this.
const UNDURABLE_BYTES_MAX: usize = 64 << 20;

const DIVERGED: &str = "bug: this node's state differs from the leader's; stop the node and \
    delete its data directory, so that it copies the state again";

/// The member's state that exists in every stage, borrowed for one step.
pub(crate) struct Cx<'a, D: Disk> {
    pub(crate) now: Millis,
    pub(crate) role: &'a mut Role<D>,
    pub(crate) config: &'a MemberConfig,
    pub(crate) out: &'a mut Outbox,
    pub(crate) published: &'a PublishedState,
    /// In a data group, its plan from the meta group.
    pub(crate) plan: Option<&'a GroupPlan>,
}

impl<D: Disk> Cx<'_, D> {
    /// `None` while the log is closed.
    pub(super) fn io<'a>(&'a mut self, peers: &'a Peers) -> Option<Io<'a, D>> {
        Some(Io {
            now: self.now,
            store: self.role.store_mut()?,
            peers,
            out: self.out,
        })
    }

    /// A deposed node must reopen its log before it accepts entries.
    pub(super) fn takes_entries(&self) -> bool {
        let store = self.role.store().filter(|_| !self.role.is_deposed());
        store.is_some_and(|it| {
            it.entries().is_some_and(Entries::is_complete)
                && it.undurable_bytes() <= UNDURABLE_BYTES_MAX
        })
    }

    pub(super) fn check_log(&mut self) -> Result<(), String> {
        if self.role.entries().is_some_and(Entries::has_diverged) {
            self.out.note(DIVERGED.to_owned());
        }
        if let Some(problem) = self.role.store().and_then(|store| store.failed()) {
            return Err(format!(
                "this node's log failed: {problem}; repair its disk and restart it, or \
                 delete its data directory so that it copies the state again"
            ));
        }
        Ok(())
    }

    /// Reports the disk's state and this tick's flush.
    pub(super) fn check_disk(&mut self, disk: &mut DiskHealth, fitness: &mut Fitness) {
        disk.on_tick();
        let error = self.role.store().and_then(|it| it.storage_error());
        if disk.is_stalled() || error.is_some_and(|it| !it.is_out_of_descriptors()) {
            fitness.observe(
                self.now,
                Observation::Fault(NodeFault::StalledDisk),
                self.out,
            );
        }
        if let Some(sample) = disk.sample.take() {
            fitness.observe(self.now, Observation::Sync(sample), self.out);
        }
        if fitness.slow_disk.take_probe(self.now)
            && !self.role.is_deposed()
            && let Some(store) = self.role.store_mut()
            && store.undurable_bytes() == 0
            && !store.is_disk_short()
            && let Some(vote) = store.entries().map(Entries::vote)
        {
            // Repeating the vote changes no state.
            store.replicated_log().append_vote(vote);
        }
    }

    pub(super) fn send_status(&mut self, peers: &Peers, status: &Status) {
        for id in peers.ids() {
            peers.send(self.out, id, Body::Status(Box::new(status.clone())));
        }
        // Also try the join addresses: an unreachable node may have moved to one, or they may
        // belong to another cluster.
        for address in peers.unreached(self.now, &self.config.join) {
            if *address != self.config.info.address {
                self.out
                    .send_to_address(address, Body::Status(Box::new(status.clone())));
            }
        }
    }
}
