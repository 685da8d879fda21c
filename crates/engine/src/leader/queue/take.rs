//! Takes messages for delivery, when their delay ends, or for a purge or redrive.

use tanda_model::{FrameLimit, MessageId, Millis};

use super::Queue;
use super::delayed::DueKey;
use super::lanes::picks::Taken;
use super::leases::{Holder, Lease};
use crate::state::queue::entries::{Location, Slot};

impl Queue {
    /// Moves a leased message that exceeds `limit` to a lane for consumers with larger frames.
    pub(crate) fn set_oversized(&mut self, slot: Slot, limit: FrameLimit) {
        let lane = self.entries.at(slot).lane;
        let before = self.keys.at(lane).size_class;
        let size_class = self.lanes.size_classes.over(before, limit);
        if size_class == before {
            return;
        }
        // Counted first, or releasing the old lane would free the unused size class.
        self.lanes.size_classes.add_lane(size_class);
        self.lanes.size_classes.add_message(size_class);
        self.lanes.release(lane, &self.state.keys);
        let lane = self.state.set_size_class(slot, size_class);
        if self.keys.at(lane).held > 1 {
            self.lanes.size_classes.remove_lane(size_class);
        }
    }

    /// Removes a message's lease, if it has one.
    #[inline]
    pub(crate) fn end_lease(&mut self, id: MessageId) -> Option<Lease> {
        let lease = self.leases.remove(id)?;
        if let Some(it) = &mut self.tenants {
            it.on_lease_end(&self.state, lease);
        }
        Some(lease)
    }

    /// Changes a lease's expiry time.
    pub(crate) fn extend_lease(&mut self, id: MessageId, lease: Lease, expires_at: Millis) {
        let renewed = Lease {
            expires_at,
            holder: match lease.is_reclaim() {
                true => Holder::UNKNOWN,
                false => lease.holder,
            },
            ..lease
        };
        self.leases.insert(id, renewed);
    }

    /// Leases a message from [`Self::take_next`].
    pub(crate) fn lease(
        &mut self,
        slot: Slot,
        consumer: u64,
        holder: Holder,
        since: Millis,
        expires_at: Millis,
    ) {
        self.state.entries.set_location(slot, Location::Leased);
        self.leases.insert(
            self.state.entries.at(slot).id,
            Lease {
                slot,
                consumer,
                since,
                expires_at,
                holder,
            },
        );
    }

    /// Takes the next message for delivery. The same step must lease or remove it.
    pub(crate) fn take_next(&mut self, limit: FrameLimit) -> Taken {
        let taken = self.lanes.pick(&self.state, limit);
        if let Taken::Message(slot) = taken {
            self.state.entries.set_location(slot, Location::New);
            self.remove_pending(slot);
        }
        taken
    }

    /// Makes due messages ready, until `budget` is spent or the next one is in a page. Returns the
    /// due time of the first with a TTL of 0, which expires unless it is delivered in this step.
    pub(crate) fn release_due(&mut self, now: Millis, budget: &mut usize) -> Option<Millis> {
        let mut instant = None;
        let last = self
            .paged
            .next_due()
            .map_or((now, u64::MAX), |(key, _)| key.min((now, u64::MAX)));
        while *budget > 0
            && let Some(((due, _), slot)) = self.delayed.first().filter(|(key, _)| *key <= last)
        {
            *budget -= 1;
            self.take_delayed(due, slot);
            self.make_ready_or_delayed(slot, None);
            let ends_at = self
                .own_expiry(slot)
                .and_then(|it| it.end(self.expiry.ttl_ms));
            if instant.is_none() && ends_at == Some(due) {
                instant = Some(due);
            }
        }
        instant
    }

    /// When the next delayed message is due.
    pub(crate) fn next_due_at(&self) -> Option<Millis> {
        let in_memory = self.delayed.first().map(|(key, _)| key.0);
        let paged = self.paged.next_due().map(|(key, _)| key.0);
        in_memory.into_iter().chain(paged).min()
    }

    /// Removes a message from the delayed set; false if it is not delayed until `due`.
    pub(super) fn take_delayed(&mut self, due: Millis, slot: Slot) -> bool {
        self.delayed.remove(&self.state.entries, due, slot)
    }

    /// The position of the oldest delayed message in memory, in a queue that drops its head.
    pub(crate) fn oldest_delayed_position(&self) -> Option<u64> {
        let (_, slot) = self.delayed.oldest()?;
        Some(self.entries.at(slot).position)
    }

    /// Takes the oldest delayed message.
    pub(crate) fn take_oldest_delayed(&mut self) -> Option<Slot> {
        let (due, slot) = self.delayed.oldest()?;
        self.take_delayed(due, slot).then_some(slot)
    }

    /// Takes the next delayed message after `cursor` with a position below `limit`, within
    /// the visit budget.
    pub(crate) fn take_delayed_after(
        &mut self,
        cursor: &mut Option<DueKey>,
        limit: u64,
        visits: &mut u32,
    ) -> Option<Slot> {
        let mut found = None;
        for next in self.delayed.after(*cursor).take(*visits as usize) {
            *visits -= 1;
            *cursor = Some(next.0);
            if next.0.1 < limit {
                found = Some(next);
                break;
            }
        }
        let ((due, _), slot) = found?;
        self.take_delayed(due, slot).then_some(slot)
    }
}
