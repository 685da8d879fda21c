//! The delivery journal of fast queues.
//!
//! Their deliveries do not wait for the log, so a killed process loses the newest lease records.
//! Redeliveries must still be flagged, so deliveries are also journaled separately and merged in at
//! the next start.

use std::collections::BTreeMap;

use crate::api::ids::QueueIndex;
use crate::leader::Cx;
use crate::record::{Kind, POSITIONS_MAX, begin, put_positions};
use crate::state::queue::entries::{Flags, Slot};
use crate::{Engine, Millis, QueueId};

impl Engine {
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
}
