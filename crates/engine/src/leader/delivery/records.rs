//! Logs the existing leases of a queue that changes from fast to committed.

use super::settle::Timed;
use crate::Engine;
use crate::api::ids::QueueIndex;
use crate::leader::Cx;
use crate::record::{Kind, POSITIONS_MAX};
use crate::state::messages::LeaseChange;
use crate::state::queue::entries::Location;

impl Engine {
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
                (entry.location == Location::Leased && !lease.reclaim)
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
