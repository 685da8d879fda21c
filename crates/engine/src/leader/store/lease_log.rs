//! Writes the records of leases, one for each batch of changes of the same kind.
//!
//! Deliveries of fast queues do not wait for these records, so a process crash can lose the
//! newest. Declared queues also pass them to the delivery journal, which keeps `redelivered`
//! correct. In a cluster, no queue is fast.

use std::collections::BTreeMap;

use tanda_model::Millis;
use tanda_model::ids::QueueIndex;

use super::QueueStore;
use crate::leader::context::Cx;
use crate::leader::policy::agenda::LeaseScan;
use crate::record::lease::LoggedLease;
use crate::record::{Kind, POSITIONS_MAX, begin, put_positions};
use crate::state::messages::LeaseChange;
use crate::state::queue::entries::{Flags, Location, Slot};

/// Positions with a time each.
#[derive(Debug, Default)]
pub(crate) struct Timed {
    positions: Vec<u64>,
    times: Vec<Millis>,
}

impl Timed {
    pub(crate) fn positions(&self) -> &[u64] {
        &self.positions
    }

    pub(crate) fn push(&mut self, position: Option<u64>, time: Millis) {
        if let Some(position) = position {
            self.positions.push(position);
            self.times.push(time);
        }
    }
}

/// Logs changes of leases.
#[derive(derive_more::Constructor)]
pub(crate) struct LeaseLog<'a> {
    store: &'a mut QueueStore,
}

impl LeaseLog<'_> {
    /// Writes a record such as `Failed` or `Extended`: positions and a time for each.
    pub(crate) fn write_timed(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        kind: Kind,
        timed: &mut Timed,
    ) {
        if timed.positions.is_empty() {
            return;
        }
        self.put(cx, index, kind, &timed.positions);
        for time in &timed.times {
            self.store.record.extend_from_slice(&time.0.to_be_bytes());
        }
        timed.positions.clear();
        timed.times.clear();
        self.store.queue_mut(index).last_lsn = self.store.append(cx);
    }

    /// Logs requeued leases. Skipped for fast queues.
    pub(crate) fn write_requeued(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        positions: &mut Vec<u64>,
    ) {
        if !self.store.queue(index).is_fast() && !positions.is_empty() {
            self.put(cx, index, Kind::Requeued, positions);
            self.store.queue_mut(index).last_lsn = self.store.append(cx);
        }
        positions.clear();
    }

    /// Logs leases that ended without a delivery.
    pub(crate) fn write_returned(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        positions: &mut Vec<u64>,
    ) {
        if !positions.is_empty() && self.store.queue(index).remembers_deliveries() {
            self.put(cx, index, Kind::Returned, positions);
            let end = self.store.append(cx);
            let queue = self.store.queue_mut(index);
            if !queue.is_fast() {
                queue.last_lsn = end;
            }
        }
        positions.clear();
    }

    /// Journals messages removed from a fast queue on delivery, since their removal record is not
    /// awaited.
    pub(crate) fn journal_removed(&mut self, cx: &mut Cx<'_>, index: QueueIndex, gone: &[Slot]) {
        let queue = self.store.queue(index);
        let entries = gone.iter().map(|slot| queue.entries.at(*slot));
        let durable = entries.filter(|entry| !entry.flags.has(Flags::TRANSIENT));
        let mut positions: Vec<u64> = durable.map(|entry| entry.position).collect();
        if positions.is_empty() {
            return;
        }
        positions.sort_unstable();
        self.put_leased(cx, index, LoggedLease::until(Millis::NEVER), &positions);
        cx.journal.journal_deliveries(&self.store.record);
    }

    /// Copies deliveries known only from the delivery journal into the log.
    pub(crate) fn write_journaled(
        &mut self,
        cx: &mut Cx<'_>,
        journaled: BTreeMap<QueueIndex, Vec<u64>>,
    ) {
        for (index, mut positions) in journaled {
            positions.sort_unstable();
            for positions in positions.chunks(POSITIONS_MAX) {
                self.put_leased(cx, index, LoggedLease::until(Millis::NEVER), positions);
                self.store.append(cx);
            }
        }
    }

    /// Encodes the record of messages that have the same lease.
    pub(crate) fn put_leased(
        &mut self,
        cx: &Cx<'_>,
        index: QueueIndex,
        lease: LoggedLease,
        all: &[u64],
    ) {
        let id = self.store.queue(index).identity().id;
        begin(&mut self.store.record, Kind::Leased, id, cx.now);
        lease.encode(&mut self.store.record);
        put_positions(&mut self.store.record, all);
    }

    fn put(&mut self, cx: &Cx<'_>, index: QueueIndex, kind: Kind, positions: &[u64]) {
        let id = self.store.queue(index).identity().id;
        begin(&mut self.store.record, kind, id, cx.now);
        put_positions(&mut self.store.record, positions);
    }

    /// A fast queue does not log its leases, but a committed queue needs them on disk. From now on
    /// the queue logs every change, and [`Self::continue_scans`] logs what this call leaves.
    pub(crate) fn commit_leases(&mut self, cx: &mut Cx<'_>, index: QueueIndex) {
        let it = self.store.queue_mut(index);
        it.state.is_committed_by_leader = true;
        let (vhost, queue) = (it.identity().vhost, it.identity().id);
        let scans = &mut self.store.agenda.policies.lease_scans;
        scans.retain(|it| it.queue != queue);
        let next = 0;
        self.scan_slice(cx, LeaseScan { vhost, queue, next });
    }

    pub(crate) fn continue_scans(&mut self, cx: &mut Cx<'_>) {
        if let Some(scan) = self.store.agenda.policies.lease_scans.pop_front() {
            self.scan_slice(cx, scan);
        }
    }

    fn scan_slice(&mut self, cx: &mut Cx<'_>, scan: LeaseScan) {
        let Some(index) = self.store.index_of(scan.queue) else {
            return;
        };
        let queue = self.store.state.queues.at(index);
        if queue.is_fast() || queue.leases.len() == 0 && queue.deciding.is_empty() {
            return;
        }
        let count = self.store.config.slice_messages.max(1);
        let next = scan.next.saturating_add(count);
        if next < queue.entries.slots() {
            let scans = &mut self.store.agenda.policies.lease_scans;
            scans.push_back(LeaseScan { next, ..scan });
        }
        let slots = queue.entries.live_slots(scan.next, count);
        let leased = slots.filter_map(|slot| {
            let entry = queue.entries.at(slot);
            let end = if entry.location == Location::Deciding {
                queue.deciding.get(&slot).copied().flatten()?
            } else {
                let lease = queue.leases.find(entry.id)?;
                (entry.location == Location::Leased && !lease.is_reclaim())
                    .then_some(lease.expires_at)?
            };
            Some((slot, queue.logged_position(slot)?, end))
        });
        let leased: Vec<_> = leased.collect();
        for leased in leased.chunks(POSITIONS_MAX) {
            let mut timed = Timed::default();
            for (slot, position, end) in leased {
                self.store
                    .change_lease(index, *slot, LeaseChange::Extended(*end));
                timed.push(Some(*position), *end);
            }
            self.write_timed(cx, index, Kind::Extended, &mut timed);
        }
    }
}
