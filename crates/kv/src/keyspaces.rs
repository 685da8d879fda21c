//! The key-value store: values, counters, maps, lists, sets, rankings and locks, per virtual host.
//!
//! Covers contents, expiry, blocking pops and lock waits, and their records. Permissions are
//! checked elsewhere, except for filtering scans.
//!
//! ```text
//!  KeyRequest ──► serve ──► on_* decide ──► Change ──► record ──► Journal
//!                                             └──► Store::apply ◄── replay
//! ```
//!
//! - A command produces a list of changes, written as one record and applied one by one; replay
//!   applies the same changes. They use unique key ids and absolute values, so they can be replayed
//!   onto a newer snapshot.
//! - An expired key is invisible. The first write to it, or a timer, removes it.
//! - Waiting clients are served in arrival order by the step that pushes an item or frees a lock,
//!   in the same record.

pub(crate) mod body;
pub(crate) mod capture;
pub(crate) mod change;
pub(crate) mod datum;
pub(crate) mod ids;
pub(crate) mod list;
pub(crate) mod on_collections;
pub(crate) mod on_keys;
pub(crate) mod on_lists;
pub(crate) mod on_request;
pub(crate) mod on_values;
pub(crate) mod op;
pub(crate) mod ranking;
pub(crate) mod space;
pub(crate) mod store;
pub(crate) mod waits;

use std::collections::BTreeMap;

use ahash::RandomState;
use change::Change;
use space::Keyspace;

use crate::record::reader::Reader;
use crate::{ConnId, Lsn, Millis, ReplayError, VhostId};

/// The key-value stores of all virtual hosts.
#[derive(Debug)]
pub(crate) struct Keyspaces {
    pub(crate) spaces: BTreeMap<VhostId, Keyspace>,
    hasher: RandomState,
    is_live: bool,
    /// The end of the log at startup.
    start: Lsn,
}

impl Keyspaces {
    pub(crate) fn new(hasher: &RandomState) -> Self {
        Self {
            spaces: BTreeMap::new(),
            hasher: hasher.clone(),
            is_live: false,
            start: Lsn::ZERO,
        }
    }

    /// Returns a virtual host's keyspace, creating it if needed.
    pub(crate) fn open(&mut self, vhost: VhostId) -> &mut Keyspace {
        let (hasher, is_live, start) = (&self.hasher, self.is_live, self.start);
        self.spaces.entry(vhost).or_insert_with(|| {
            let mut space = Keyspace::new(hasher);
            (space.deleted_lsn, space.newest) = (start, start);
            if is_live {
                // Cannot fail: an empty store has no duplicate names.
                drop(space.store.start());
            }
            space
        })
    }

    pub(crate) fn apply(&mut self, reader: &mut Reader<'_>) -> Result<(), ReplayError> {
        let space = self.open(VhostId(reader.u32()?));
        while reader.has_more() {
            let (id, change) = Change::decode(reader)?;
            space.store.apply(id, change);
        }
        Ok(())
    }

    /// Removes a deleted virtual host's keyspace. Also used by replay.
    pub(crate) fn forget_vhost(&mut self, vhost: VhostId) -> Option<Keyspace> {
        self.spaces.remove(&vhost)
    }

    /// Replays the deletion of a virtual host.
    pub(crate) fn apply_vhost_deleted(&mut self, vhost: VhostId) {
        drop(self.forget_vhost(vhost));
    }

    /// Virtual hosts that have a keyspace.
    pub(crate) fn vhosts(&self) -> impl Iterator<Item = VhostId> + '_ {
        self.spaces.keys().copied()
    }

    /// Removes inconsistent entries after salvaging a log with gaps.
    pub(crate) fn repair(&mut self) {
        for space in self.spaces.values_mut() {
            space.store.repair();
        }
    }

    /// Ends recovery and builds the name index and timers.
    pub(crate) fn start(&mut self, end: Lsn) -> Result<(), ReplayError> {
        (self.is_live, self.start) = (true, end);
        for (vhost, space) in &mut self.spaces {
            let started = space.store.start();
            started.map_err(|problem| ReplayError {
                problem: format!("virtual host {}: {problem}", vhost.0),
            })?;
            (space.deleted_lsn, space.newest) = (end, end);
            space.store.keys.change_all(|key| key.written = end);
        }
        Ok(())
    }

    /// The next key expiry or wait timeout.
    pub(crate) fn next_time(&self) -> Option<Millis> {
        let times = self.spaces.values().filter_map(Keyspace::next_time);
        times.min()
    }

    pub(crate) fn has_work(&self, now: Millis) -> bool {
        let is_due = |space: &Keyspace| space.next_time().is_some_and(|at| at <= now);
        let mut spaces = self.spaces.values();
        spaces.any(|space| space.store.has_garbage() || is_due(space))
    }

    /// Drops a closed connection's waits.
    pub(crate) fn forget_conn(&mut self, conn: ConnId) {
        for space in self.spaces.values_mut() {
            space.waits.forget(conn);
        }
    }

    /// Approximate memory usage.
    pub(crate) fn memory_bytes(&self) -> usize {
        self.spaces.values().map(Keyspace::memory_bytes).sum()
    }

    /// Number of keys in a virtual host.
    pub(crate) fn count(&self, vhost: VhostId) -> usize {
        let space = self.spaces.get(&vhost);
        space.map_or(0, |space| space.store.keys.len())
    }

    pub(crate) fn assert_invariants(&self) {
        for space in self.spaces.values() {
            space.assert_invariants();
        }
    }
}
