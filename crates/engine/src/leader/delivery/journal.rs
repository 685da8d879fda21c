//! What left a fast queue, for those who keep it where the end of the process does not lose it.
//!
//! Nobody waits until the records of these deliveries are on disk, so a process that is killed
//! loses the newest of them. What was delivered has to say so when it comes again nevertheless:
//! the journal is told of it apart, and at the next start tells what the log does not know.

use std::collections::BTreeMap;

use crate::api::ids::QueueIndex;
use crate::leader::Cx;
use crate::record::{Kind, POSITIONS_MAX, begin, put_positions};
use crate::state::queue::entries::{Flags, Slot};
use crate::{Engine, Millis, QueueId};

impl Engine {
    /// Messages leave a fast queue for good, and the record of that is not waited for.
    pub(crate) fn note_gone(&mut self, cx: &mut Cx<'_>, index: QueueIndex, gone: &[Slot]) {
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
        cx.journal.note_deliveries(&self.record);
    }

    /// The log says from here on what was known from notes only.
    pub(crate) fn write_noted(&mut self, cx: &mut Cx<'_>, noted: BTreeMap<QueueIndex, Vec<u64>>) {
        for (index, mut positions) in noted {
            let id = self.state.queues.at(index).identity().id;
            positions.sort_unstable();
            for positions in positions.chunks(POSITIONS_MAX) {
                self.put_delivered(cx, id, positions);
                self.append(cx);
            }
        }
    }

    /// The record under construction becomes one that says that these were delivered.
    fn put_delivered(&mut self, cx: &Cx<'_>, id: QueueId, positions: &[u64]) {
        begin(&mut self.record, Kind::Leased, id, cx.now);
        self.record
            .extend_from_slice(&Millis::NEVER.0.to_be_bytes());
        put_positions(&mut self.record, positions);
    }
}
