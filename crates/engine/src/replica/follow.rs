//! What a replica needs to follow a leader for long: snapshots in slices, the tables that
//! authenticate clients, and freeing memory that no record frees.

use std::sync::Arc;

use tanda_base::collections::ShrinkIfSparse;
use tanda_model::ids::QueueIndex;
use tanda_model::{ApiKeyTable, Lsn, PageSlot, QuotaTable, UserTable, VhostId};
use tanda_routing::ExchangeKinds;

use super::Replica;
use crate::SegmentUse;
use crate::record::catalog::CatalogRecord;
use crate::record::page::PageWritten;
use crate::state::snapshot::SnapshotProgress;
use crate::state::users::published::PublishedUsers;
use crate::storage::page::PageKind;

/// Queues, deduplication keys and throttle buckets that one [`Replica::sweep`] visits.
const SWEEP_STEPS: u32 = 8192;

#[derive(Debug, Default)]
pub(super) struct Following {
    snapshot: Option<(SnapshotProgress, Vec<Vec<u8>>)>,
    /// The versions of the tables that were taken; `None` if they must be taken again.
    api_keys: Option<u64>,
    users: PublishedUsers,
    has_quotas: bool,
    next_queue: QueueIndex,
    next_bucket: u32,
    are_buckets_swept: bool,
    /// The memory of the queues in the last complete sweep, and so far in this one.
    queue_bytes: usize,
    swept_bytes: usize,
}

impl Following {
    pub(super) fn on_catalog_change(&mut self, record: &CatalogRecord) {
        // A quota is a parameter, and ends with its virtual host, user or key.
        self.has_quotas &= matches!(
            record,
            CatalogRecord::Queue(_) | CatalogRecord::QueueDeleted { .. }
        );
    }
}

impl Replica {
    /// Begins a snapshot of the present state; see [`crate::Engine::begin_snapshot`].
    ///
    /// # Panics
    /// If a snapshot is in progress.
    pub fn begin_snapshot(&mut self) {
        assert!(!self.is_taking_snapshot(), "one snapshot at a time");
        let (now, order) = (self.newest_time(), self.order.unwrap_or(Lsn::ZERO));
        // Should this replica become the leader, it must make the others load these pages.
        let skipped = self.skipped_pages().into_iter().map(|(queue, id)| {
            let (mut record, positions) = (Vec::new(), Vec::new());
            let kind = PageKind::Ready;
            PageWritten {
                id,
                kind,
                positions,
            }
            .encode(&mut record, queue, now);
            record
        });
        let progress = SnapshotProgress::begin(&mut self.state, now, order);
        self.following.snapshot = Some((progress, skipped.collect()));
    }

    pub(super) const fn is_taking_snapshot(&self) -> bool {
        self.following.snapshot.is_some()
    }

    /// See [`crate::Engine::snapshot_slice`].
    pub fn snapshot_slice(&mut self, budget: usize, out: &mut Vec<Vec<u8>>) -> bool {
        let Some((progress, last)) = self.following.snapshot.take() else {
            return true;
        };
        let throttles = self.throttles.for_snapshot(self.order.unwrap_or(Lsn::ZERO));
        match progress.advance(&mut self.state, throttles, budget, out) {
            Some(progress) => self.following.snapshot = Some((progress, last)),
            None => out.extend(last),
        }
        !self.is_taking_snapshot()
    }

    /// See `Status::segment_use`.
    #[must_use]
    pub fn segment_use(&self, segment: u64) -> SegmentUse {
        self.storage.segments.needed_of(segment)
    }

    /// See `Pickup::take_unreferenced`.
    pub fn take_unreferenced(&mut self, out: &mut Vec<u64>) {
        self.storage.segments.take_unreferenced(out);
    }

    /// Takes the pages that no message needs any more, although a snapshot may.
    pub fn take_freed_pages(&mut self) -> Vec<PageSlot> {
        core::mem::take(&mut self.freed)
    }

    /// The API keys, if they changed since the last call.
    pub fn take_api_keys(&mut self) -> Option<Arc<ApiKeyTable>> {
        let keys = &self.state.api_keys;
        let taken = self.following.api_keys.replace(keys.version());
        (taken != Some(keys.version())).then(|| Arc::new(keys.table().clone()))
    }

    /// The users, if they changed since the last call.
    pub fn take_users(&mut self) -> Option<Arc<UserTable>> {
        self.following.users.take(&self.state, &self.config)
    }

    /// The types of the exchanges, if permissions depend on them.
    #[must_use]
    pub fn exchange_kinds(&self) -> Option<Arc<ExchangeKinds>> {
        let is_needed = self.config.restricts_only_topic_exchanges;
        is_needed.then(|| Arc::clone(self.state.topology.kinds()))
    }

    /// The quotas, if they may have changed since the last call.
    pub fn take_quotas(&mut self) -> Option<Arc<QuotaTable>> {
        let is_known = core::mem::replace(&mut self.following.has_quotas, true);
        (!is_known).then(|| Arc::new(self.state.quotas()))
    }

    /// The virtual host with this name.
    #[must_use]
    pub fn find_vhost(&self, name: &str) -> Option<VhostId> {
        self.state.topology.find_vhost(name)
    }

    /// All virtual hosts.
    pub fn vhosts(&self) -> impl ExactSizeIterator<Item = VhostId> {
        self.state.topology.vhosts().keys().copied()
    }

    /// The state with which this node routes publishes.
    #[must_use]
    pub fn route_tables(&self) -> &dyn crate::RouteTables {
        &self.state
    }

    /// Approximate memory used, as of the last complete sweep.
    #[must_use]
    pub fn memory_bytes(&self) -> u64 {
        let throttles = self.throttles.throttles.memory_bytes();
        self.catalog_bytes() + (self.following.queue_bytes + throttles) as u64
    }

    /// Takes a bounded step of dropping idle throttle buckets, deleted collections and the tables
    /// of empty queues. Returns true if the sweep is not complete.
    pub fn sweep(&mut self) -> bool {
        let had_garbage = self.state.keyspaces.free_garbage(SWEEP_STEPS as usize);
        let (now, it) = (self.newest_time(), &mut self.following);
        if !it.are_buckets_swept && it.next_bucket == 0 {
            let vhosts = self.state.topology.vhosts();
            (self.throttles.throttles).forget_deleted(|it| vhosts.contains_key(&it));
        }
        if !it.are_buckets_swept
            && self
                .throttles
                .drop_idle(&mut it.next_bucket, SWEEP_STEPS, now)
        {
            return true;
        }
        it.are_buckets_swept = true;
        for _ in 0..SWEEP_STEPS {
            if it.next_queue >= self.state.queues.end() {
                (it.queue_bytes, it.swept_bytes, it.next_queue) = (it.swept_bytes, 0, 0);
                it.are_buckets_swept = had_garbage;
                return had_garbage;
            }
            if let Some(queue) = self.state.queues.get_mut(it.next_queue) {
                let (state, index) = (&mut queue.state, &mut queue.by_position);
                if index.is_empty() {
                    state.trim();
                }
                state.shrink_if_sparse();
                index.shrink_if_sparse();
                it.swept_bytes += state.memory_bytes() + index.memory_bytes();
            }
            it.next_queue += 1;
        }
        true
    }
}
