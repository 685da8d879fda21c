//! What a node calls between steps: views of the engine's state, snapshots and checks.

use tanda_model::{Lsn, Millis};

use super::Engine;
use crate::Journal;
use crate::leader::host::conditions::Conditions;
use crate::leader::host::pickup::Pickup;
use crate::leader::host::routes::RouteState;
use crate::leader::host::status::Status;
use crate::leader::inspect::consistency::Consistency;
use crate::leader::paging::relocate::Relocator;

impl Engine {
    /// Read-only counters and lookups.
    #[must_use]
    pub fn status(&self) -> Status<'_> {
        Status {
            store: &self.core,
            consumers: &self.core.consumers,
            inbound: &self.inbound,
            routes: &self.routes,
            grace: &self.grace,
            deleted_queues: &self.deleted_queues,
        }
    }

    /// The state that routes depend on.
    #[must_use]
    pub fn route_state(&self) -> RouteState<'_> {
        RouteState {
            store: &self.core,
            watches: &self.watches,
            policies: &self.policies,
        }
    }

    /// Tells the engine about its node: free space, the clock and the cluster version.
    #[must_use]
    pub const fn conditions(&mut self) -> Conditions<'_> {
        Conditions {
            core: &mut self.core,
            is_preparing: &mut self.is_preparing,
        }
    }

    /// Hands over what the engine has produced for its node, rather than for a connection.
    #[must_use]
    pub const fn pickup(&mut self) -> Pickup<'_> {
        Pickup {
            core: &mut self.core,
            scripts: &mut self.scripts,
            deleted_queues: &mut self.deleted_queues,
            taken: &mut self.taken,
        }
    }

    /// Frees the scratch buffers, which grow to the largest recent record.
    pub fn release_buffers(&mut self) {
        self.core.change().release_buffers();
        self.inbound.open.record = Vec::new();
    }

    /// Begins a snapshot of the state at the end of the journal, and returns that position.
    /// Call [`Self::snapshot_slice`] until the snapshot is complete.
    ///
    /// # Panics
    /// If a snapshot is in progress.
    pub fn begin_snapshot(&mut self, now: Millis, journal: &dyn Journal) -> Lsn {
        assert!(self.snapshot.is_none(), "one snapshot at a time");
        let now = now.max(self.inbound.ids.newest());
        self.snapshot = Some(
            self.core
                .change()
                .store
                .begin_snapshot(now, journal.order()),
        );
        journal.end()
    }

    /// Appends the records of about `budget` more messages to `out`. True when no snapshot is in
    /// progress any more.
    ///
    /// Replaying all its records, and then the log from its position, gives the current state.
    pub fn snapshot_slice(&mut self, budget: usize, out: &mut Vec<Vec<u8>>) -> bool {
        let (snapshot, core) = (self.snapshot.take(), &mut *self.core.change());
        self.snapshot = snapshot.and_then(|it| {
            core.store
                .advance_snapshot(it, &core.throttles, budget, out)
        });
        self.snapshot.is_none()
    }

    /// Borrows what relocating contents needs.
    pub fn relocator<'a>(&'a mut self, journal: &'a mut dyn Journal) -> Relocator<'a> {
        self.core.relocator(journal)
    }

    /// Checks internal consistency, for tests and the simulator.
    ///
    /// # Panics
    /// If an invariant is violated.
    pub fn assert_invariants(&self) {
        Consistency {
            core: &self.core,
            inbound: &self.inbound,
            routes: &self.routes,
            watches: &self.watches,
            deleted_queues: &self.deleted_queues,
        }
        .assert_all();
    }
}
