//! Writes the records of leases, one for each batch of changes of the same kind.
//!
//! Deliveries of fast queues do not wait for these records, so a process crash can lose the
//! newest. Declared queues also pass them to the delivery journal, which keeps `redelivered`
//! correct. In a cluster, no queue is fast.

use std::collections::BTreeMap;

use tanda_model::ids::QueueIndex;

use crate::leader::consumers::turn::PassScratch;
use crate::leader::context::Cx;
use crate::record::{Kind, POSITIONS_MAX, begin, put_positions};
use crate::state::messages::LeaseChange;
use crate::state::queue::entries::{Flags, Location, Slot};
use crate::{Engine, Lsn, Millis, Ordering, QueueId};

/// Positions with a time each.
#[derive(Debug, Default)]
pub(crate) struct Timed {
    positions: Vec<u64>,
    times: Vec<Millis>,
}

impl Timed {
    pub(crate) fn push(&mut self, position: Option<u64>, time: Millis) {
        if let Some(position) = position {
            self.positions.push(position);
            self.times.push(time);
        }
    }
}

impl Engine {
    /// Logs the turn's throttle charges and leases. Returns the log position its deliveries wait
    /// for.
    pub(crate) fn write_leases(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        pass: &mut PassScratch,
    ) -> Lsn {
        let charged = !pass.throttle.charged.is_empty();
        if charged {
            // Fast queues too: a crash must not allow deliveries beyond the limits.
            let permits = core::mem::take(&mut pass.throttle.permits);
            self.throttles.write_charges(
                &mut cx.writer(&mut self.record),
                &mut pass.throttle.charged,
                permits,
            );
            self.state.queues.at_mut(index).last_lsn = cx.journal.end();
        }
        let queue = self.state.queues.at(index);
        let fast = queue.is_fast();
        if !pass.gone.is_empty() {
            if fast && queue.remembers_deliveries() {
                self.journal_removed(cx, index, &pass.gone);
            }
            self.remove_all(cx, index, &pass.gone);
            pass.gone.clear();
        }
        let queue = self.state.queues.at(index);
        if !queue.remembers_deliveries() {
            pass.positions.clear();
            pass.untimed.clear();
            pass.custom_leases.clear();
        }
        let before = queue.last_lsn;
        self.write_leased(cx, index, pass);
        let queue = self.state.queues.at_mut(index);
        if !fast {
            return queue.last_lsn;
        }
        // Nothing waits for a fast queue's lease records.
        queue.last_lsn = before;
        if queue.config().ordering == Ordering::None && !charged {
            queue.stored_lsn
        } else {
            // A group's next message may be sent only once its predecessor's removal is durable.
            queue.last_lsn
        }
    }

    fn write_leased(&mut self, cx: &mut Cx<'_>, index: QueueIndex, pass: &mut PassScratch) {
        let queue = self.state.queues.at(index);
        let timed_end = cx.now.after_ms(queue.config().lease_ms);
        let fast = queue.is_fast();
        let id = queue.identity().id;
        pass.custom_leases.sort_unstable();
        let mut custom_leases: Vec<(Millis, Vec<u64>)> = Vec::new();
        for (end, position) in pass.custom_leases.drain(..) {
            match custom_leases.last_mut().filter(|last| last.0 == end) {
                Some((_, positions)) => positions.push(position),
                None => custom_leases.push((end, vec![position])),
            }
        }
        let custom_leases = custom_leases
            .iter_mut()
            .map(|(end, positions)| (positions, *end));
        let others = [
            (&mut pass.positions, timed_end),
            (&mut pass.untimed, Millis::NEVER),
        ];
        for (positions, end) in others.into_iter().chain(custom_leases) {
            if positions.is_empty() {
                continue;
            }
            positions.sort_unstable();
            begin(&mut self.record, Kind::Leased, id, cx.now);
            self.record.extend_from_slice(&end.0.to_be_bytes());
            put_positions(&mut self.record, positions);
            positions.clear();
            let end = self.append(cx);
            if fast {
                cx.journal.journal_deliveries(&self.record);
            }
            self.state.queues.at_mut(index).last_lsn = end;
        }
    }

    /// Writes a `Failed`, `Postponed` or `Extended` record: positions and a time for each.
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
        let queue = self.state.queues.at(index).identity().id;
        begin(&mut self.record, kind, queue, cx.now);
        put_positions(&mut self.record, &timed.positions);
        for time in &timed.times {
            self.record.extend_from_slice(&time.0.to_be_bytes());
        }
        timed.positions.clear();
        timed.times.clear();
        self.state.queues.at_mut(index).last_lsn = self.append(cx);
    }

    /// Logs requeued leases. Skipped for fast queues.
    pub(crate) fn write_requeued(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        positions: &mut Vec<u64>,
    ) {
        let queue = self.state.queues.at(index);
        if !queue.is_fast() && !positions.is_empty() {
            begin(
                &mut self.record,
                Kind::Requeued,
                queue.identity().id,
                cx.now,
            );
            put_positions(&mut self.record, positions);
            self.state.queues.at_mut(index).last_lsn = self.append(cx);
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
        let queue = self.state.queues.at(index);
        if !positions.is_empty() && queue.remembers_deliveries() {
            begin(
                &mut self.record,
                Kind::Returned,
                queue.identity().id,
                cx.now,
            );
            put_positions(&mut self.record, positions);
            let end = self.append(cx);
            let queue = self.state.queues.at_mut(index);
            if !queue.is_fast() {
                queue.last_lsn = end;
            }
        }
        positions.clear();
    }

    /// Journals messages removed from a fast queue on delivery, since their removal record is not
    /// awaited.
    pub(crate) fn journal_removed(&mut self, cx: &mut Cx<'_>, index: QueueIndex, gone: &[Slot]) {
        let queue = self.state.queues.at(index);
        let entries = gone.iter().map(|slot| queue.entries.at(*slot));
        let durable = entries.filter(|entry| !entry.flags.has(Flags::TRANSIENT));
        let mut positions: Vec<u64> = durable.map(|entry| entry.position).collect();
        if positions.is_empty() {
            return;
        }
        positions.sort_unstable();
        let id = queue.identity().id;
        self.put_delivered(cx, id, &positions);
        cx.journal.journal_deliveries(&self.record);
    }

    /// Copies deliveries known only from the delivery journal into the log.
    pub(crate) fn write_journaled(
        &mut self,
        cx: &mut Cx<'_>,
        journaled: BTreeMap<QueueIndex, Vec<u64>>,
    ) {
        for (index, mut positions) in journaled {
            let id = self.state.queues.at(index).identity().id;
            positions.sort_unstable();
            for positions in positions.chunks(POSITIONS_MAX) {
                self.put_delivered(cx, id, positions);
                self.append(cx);
            }
        }
    }

    /// Encodes a record that marks these positions as delivered.
    fn put_delivered(&mut self, cx: &Cx<'_>, id: QueueId, positions: &[u64]) {
        begin(&mut self.record, Kind::Leased, id, cx.now);
        self.record
            .extend_from_slice(&Millis::NEVER.0.to_be_bytes());
        put_positions(&mut self.record, positions);
    }

    /// A fast queue does not log its leases, but a committed queue needs them on disk.
    pub(crate) fn write_leases_now_committed(&mut self, cx: &mut Cx<'_>, index: QueueIndex) {
        let queue = self.state.queues.at(index);

        let slots = queue.entries.live_slots(0, queue.entries.slots());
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
                self.change_lease(index, *slot, LeaseChange::Extended(*end));
                timed.push(Some(*position), *end);
            }
            self.write_timed(cx, index, Kind::Extended, &mut timed);
        }
    }
}
