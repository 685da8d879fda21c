//! How each [`MessageChange`](crate::state::messages::MessageChange) changes a queue.

use bytes::Bytes;
use tanda_model::MessageId;

use super::entries::{Entry, Flags, Location, NIL, Slot};
use super::job_batches::changes::JobBatchChanges;
use super::ledger::LedgerChange;
use super::transit::Transit;
use super::unclassified::Unclassified;
use super::{QueueState, Timing};
use crate::record::classified::{ClassifiedFields, FailedTry};
use crate::record::image::Image;
use crate::record::page::PagedLane;
use crate::record::relay::RelayRecord;
use crate::record::stored::StoredMessage;
use crate::state::messages::LeaseChange;
use crate::storage::page::PagedMessage;
use crate::storage::page_ref::PageRef;
use crate::storage::segments::SegmentRefs;

impl QueueState {
    pub(in crate::state) fn store(
        &mut self,
        id: MessageId,
        position: u64,
        message: &StoredMessage<'_>,
        is_transient: bool,
    ) -> Slot {
        let (key, priority, weight) = (message.key, message.priority, message.weight.max(1));
        let lane = self.keys.hold(
            PagedLane {
                key,
                priority,
                weight,
            },
            0,
            1,
        );
        if core::mem::replace(&mut self.keys.at_mut(lane).weight, weight) != weight
            && let Some(tracker) = self.copies.tracker_mut()
        {
            tracker.weights.insert(lane);
        }
        let dedup = (message.dedup).filter(|_| !is_transient && !message.is_spilled);
        let flags = Flags::of(&[
            (is_transient, Flags::TRANSIENT),
            (dedup.is_some(), Flags::DEDUP),
            (message.attributes, Flags::ATTRIBUTES),
            (message.unclassified.is_some(), Flags::UNCLASSIFIED),
            (message.expires.is_some(), Flags::EXPIRES),
            (true, Flags::of_form(message.form)),
        ]);
        self.next_position = position.saturating_add(1);
        let slot = self.insert(Entry {
            id,
            position,
            len: message.len,
            lane,
            weight,
            flags,
            ..Entry::default()
        });
        self.timings.set(slot, message.due.map(Timing::Due));
        self.groups.set(slot, message.group.map(u128::to_ne_bytes));
        self.expiries.set(slot, message.expires);
        self.body_lens.set(slot, message.body_len);
        if message.is_spilled {
            self.spilled.insert(slot, message.len);
        }
        if let Some(fields) = message.unclassified {
            self.unclassified.insert(slot, Unclassified::of(fields));
        }
        if let Some(joining) = message.job_batch {
            JobBatchChanges(self).join(slot, joining);
        }

        slot
    }

    pub(in crate::state) fn restore(&mut self, image: &Image<'_>) -> Slot {
        let message = StoredMessage {
            key: image.key,
            weight: image.weight,
            due: image.due,
            // Deduplication keys have records of their own.
            dedup: None,
            group: image.group,
            priority: image.priority,
            attributes: image.attributes,
            unclassified: image.unclassified,
            expires: image.expires,
            form: image.form,
            body_len: image.body_len,
            is_spilled: image.is_spilled,
            job_batch: None,
            report: None,
            len: image.content.len(),
        };
        // A snapshot lists messages in any order.
        let next_position = self.next_position;
        let slot = self.store(image.id, image.position, &message, false);
        self.next_position = self.next_position.max(next_position);
        let entry = self.entries.at_mut(slot);
        (entry.deliveries, entry.failures) = (image.deliveries, image.failures);
        entry.redrives = image.redrives;
        if image.dedup {
            entry.flags = entry.flags.with(Flags::DEDUP);
        }
        self.keys.at_mut(entry.lane).weight = image.key_weight.max(1);
        if let Some(number) = image.job_batch {
            JobBatchChanges(self).set_member(slot, number);
        }
        if image.has_consumer_delay {
            self.timings.set(slot, image.due.map(Timing::ConsumerDelay));
        }
        if let Some(lease) = image.lease {
            self.timings.set(slot, Some(lease.into()));
        }
        slot
    }

    #[inline]
    pub(in crate::state) fn change_lease(&mut self, slot: Slot, change: LeaseChange) {
        self.preserve(slot);
        let entry = self.entries.at_mut(slot);
        if let Some(tracker) = self.copies.tracker_mut() {
            tracker.on_lease(entry.position, change);
        }
        let timing = match change {
            LeaseChange::Leased(lease) => {
                entry.deliveries = entry.deliveries.saturating_add(1);
                Some(lease.into())
            }
            LeaseChange::Extended(end) => Some(Timing::extended(self.timings.get(slot), end)),
            LeaseChange::Failed(due) => {
                entry.failures = entry.failures.saturating_add(1);
                Some(Timing::Due(due))
            }
            LeaseChange::Requeued => None,
            LeaseChange::Postponed(due) => Some(Timing::Due(due)),
            LeaseChange::ConsumerDelay(due) => Some(Timing::ConsumerDelay(due)),
            LeaseChange::Returned => {
                entry.deliveries = entry.deliveries.saturating_sub(1);
                None
            }
        };
        self.timings.set(slot, timing);
    }

    pub(in crate::state) fn count_try(&mut self, slot: Slot, failed: FailedTry) {
        self.preserve(slot);
        let entry = self.entries.at_mut(slot);
        entry.flags = entry.flags.with(Flags::UNCLASSIFIED);
        let mut known = self.unclassified.remove(&slot).unwrap_or_default();
        known.tries = known.tries.saturating_add(1);
        known.timeouts = if failed.timed_out {
            known.timeouts.saturating_add(1)
        } else {
            0
        };
        known.version = failed.version;
        self.unclassified.insert(slot, known);
    }

    pub(in crate::state) fn classify(
        &mut self,
        slot: Slot,
        fields: &ClassifiedFields<'_>,
        segments: &mut SegmentRefs,
    ) {
        self.preserve(slot);
        self.unclassified.remove(&slot);
        self.groups.set(slot, fields.group.map(u128::to_ne_bytes));
        let old = *self.entries.at(slot);
        let is_transient = self.is_transient_message(slot);
        let key = fields.key;
        let priority = self.keys.priority(old.lane);
        let weight = fields.weight.max(1);
        self.keys.release(old.lane);
        let entry = self.entries.at_mut(slot);
        entry.lane = self.keys.hold(
            PagedLane {
                key,
                priority,
                weight,
            },
            0,
            1,
        );
        entry.weight = weight;
        entry.flags = old
            .flags
            .without(Flags::UNCLASSIFIED)
            .without(Flags::ATTRIBUTES);
        if fields.attributes {
            entry.flags = entry.flags.with(Flags::ATTRIBUTES);
        }
        if let Some(key) = fields.dedup.filter(|_| !is_transient) {
            entry.flags = entry.flags.with(Flags::DEDUP);
            self.dedup.insert(key, old.id, self.generation.is_odd());
            self.track_key(old.id);
        }
        if let Some((_, content)) = fields.content {
            self.replace_content(slot, content, segments);
        }
    }

    pub(in crate::state) fn rewrite(
        &mut self,
        slot: Slot,
        content: &[u8],
        segments: &mut SegmentRefs,
    ) {
        self.preserve(slot);
        let entry = self.entries.at_mut(slot);
        entry.flags = entry.flags.with(Flags::ATTRIBUTES);
        self.replace_content(slot, content, segments);
    }

    fn replace_content(&mut self, slot: Slot, content: &[u8], segments: &mut SegmentRefs) {
        let old = *self.entries.at(slot);
        let len = u32::try_from(content.len()).unwrap_or(u32::MAX);
        self.bytes = self.bytes - u64::from(old.len) + u64::from(len);
        if self.is_spilled(slot) {
            self.spilled.subtract(old.len);
            self.spilled.add(len);
        }
        if old.flags.has(Flags::TRANSIENT) {
            self.drop_body(&old);
            self.entries.at_mut(slot).len = len;
            self.keep_body(slot, &Bytes::copy_from_slice(content));
        } else {
            segments.remove(old.at, old.len);
            self.entries.at_mut(slot).len = len;
        }
    }

    pub(in crate::state) fn change_transit(&mut self, record: &RelayRecord) {
        self.preserve_transit();
        self.transit.is_odd = self.generation.is_odd();
        self.transit.apply(record);
        self.transit.free_if(Transit::is_empty);
    }

    pub(in crate::state) fn remove(&mut self, slot: Slot) -> Entry {
        if self.spilled.is_allocated() && self.is_spilled(slot) {
            self.spilled.subtract(self.entries.at(slot).len);
        }
        let entry = self.evict(slot);
        if let Some(tracker) = self.copies.tracker_mut() {
            tracker.on_removed(slot, &entry);
        }
        self.keys.release(entry.lane);
        self.bytes -= u64::from(entry.len);
        if entry.flags.has(Flags::TRANSIENT) {
            self.drop_body(&entry);
        }
        entry
    }

    pub(in crate::state) fn restore_page(
        &mut self,
        key: PagedLane<'_>,
        mut page: PageRef,
        segments: &mut SegmentRefs,
    ) -> u32 {
        self.count_restored(&mut page, segments);
        let lane = self.keys.hold(key, 0, page.count);
        self.keys.at_mut(lane).weight = key.weight.max(1);
        self.keys.add_page(lane, page);
        lane
    }

    pub(in crate::state) fn restore_mixed_page(
        &mut self,
        mut page: PageRef,
        segments: &mut SegmentRefs,
    ) {
        self.count_restored(&mut page, segments);
        if let Some(summary) = page.summary.as_ref().filter(|it| it.spilled.messages > 0) {
            self.spilled.total.messages += summary.spilled.messages;
            self.spilled.total.bytes += summary.spilled.bytes;
        }
        self.mixed.insert(page);
        self.mixed.is_from_snapshot = true;
    }

    fn count_restored(&mut self, page: &mut PageRef, segments: &mut SegmentRefs) {
        for (segment, needed) in &page.segments {
            segments.add_many(*segment, *needed);
        }
        self.count(LedgerChange::Arrived(page.count.into()));
        self.bytes += page.bytes;
        self.next_position = self.next_position.max(page.last.saturating_add(1));
        page.is_odd = self.generation.is_odd();
    }

    pub(in crate::state) fn restore_mixed_lane(&mut self, key: PagedLane<'_>, count: u32) {
        let lane = self.keys.hold(key, 0, count);
        let key = self.keys.at_mut(lane);
        key.mark(self.generation.is_odd());
        key.mixed += count;
    }

    pub(in crate::state) fn set_weight(&mut self, key: PagedLane<'_>) {
        if let Some(lane) = self.keys.find(key.key, key.priority) {
            self.keys.at_mut(lane).weight = key.weight.max(1);
        }
    }

    pub(in crate::state) fn page_in_mixed(
        &mut self,
        id: u64,
        images: &[Image<'_>],
        slots: &mut Vec<Slot>,
    ) {
        let Some(page) = self.mixed.remove(id) else {
            return;
        };
        self.bytes -= page.bytes;
        self.preserve_mixed_page(page);
        if let Some(tracker) = self.copies.tracker_mut() {
            tracker.on_paged_in(id, images.iter().map(|it| it.position));
        }
        for image in images {
            // The lane counts the message already, and its weight is newer than the page.
            let lane = self.keys.hold(image.lane(), 0, 0);
            let key_weight = self.keys.at(lane).weight;
            let slot = self.restore(&Image {
                key_weight,
                ..*image
            });
            self.preserve_mixed_lanes(lane..lane + 1);
            // A snapshot may lack the counts of a queue that was deleted while it was taken.
            if let Some(rest) = self.keys.at(lane).mixed.checked_sub(1) {
                self.keys.at_mut(lane).mixed = rest;
                self.keys.release(lane);
            }
            if let Some(it) = self
                .job_batches
                .as_mut()
                .filter(|_| image.job_batch.is_some())
            {
                it.paged_members = it.paged_members.saturating_sub(1);
            }
            if image.is_spilled {
                self.spilled.subtract(image.content.len());
            }
            if self.is_dead_letter() && image.unclassified.is_some() {
                self.unclassified.remove(&slot);
            }
            self.entries.at_mut(slot).at = PagedMessage::from(image).at;
            slots.push(slot);
        }
    }

    pub(in crate::state) fn page_in(
        &mut self,
        lane: u32,
        id: u64,
        messages: &[PagedMessage],
        slots: &mut Vec<Slot>,
    ) {
        let Some(page) = self.keys.remove_page(lane, id, 0) else {
            return;
        };
        self.preserve_page(lane, &page);
        if let Some(tracker) = self.copies.tracker_mut() {
            tracker.on_paged_in(id, messages.iter().map(|it| it.position));
        }
        self.bytes -= page.bytes;
        slots.extend(messages.iter().map(|it| {
            self.insert(Entry {
                id: it.id,
                position: it.position,
                at: it.at,
                len: it.len,
                lane,
                weight: it.weight,
                deliveries: it.deliveries,
                failures: it.failures,
                redrives: it.redrives,
                flags: Flags::from_bits(it.flags),
                ..Entry::default()
            })
        }));
    }

    /// A running snapshot does not need a new entry: the record that adds it follows in the log.
    #[inline]
    pub(super) fn insert(&mut self, entry: Entry) -> Slot {
        self.bytes += u64::from(entry.len);
        let slot = self.entries.insert(Entry {
            next: NIL,
            group: NIL,
            location: Location::New,
            flags: self.generation.mark(entry.flags),
            ..entry
        });
        if let Some(tracker) = self.copies.tracker_mut() {
            tracker.on_inserted(slot, entry.position);
        }
        slot
    }

    /// Frees a message's slot. Its lane and the queue's bytes still count it.
    pub(super) fn evict(&mut self, slot: Slot) -> Entry {
        self.preserve(slot);
        let entry = self.entries.remove(slot);
        self.timings.remove(slot);
        self.groups.remove(slot);
        self.expiries.remove(slot);
        self.body_lens.remove(slot);
        if let Some(it) = &mut self.job_batches {
            it.members.remove(slot);
        }
        if let Some(spilled) = self.spilled.allocated_mut() {
            spilled.slots.remove(slot);
        }
        if entry.flags.has(Flags::UNCLASSIFIED) {
            self.unclassified.remove(&slot);
        }
        entry
    }
}
