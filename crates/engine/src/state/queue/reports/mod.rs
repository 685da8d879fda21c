//! The reports of a queue and its dead-letter queue, and how records change them (ADR 53).

mod accounts;
pub(crate) mod table;

use std::sync::Arc;

use tanda_model::ids::QueueIndex;
use tanda_model::manage::reports::ValueKind;
use tanda_model::report::ReportKey;
use tanda_model::{DepartureReason, Lsn, MessageId, Millis};

use self::table::ReportTable;
use super::QueueState;
use super::entries::{Flags, Slot};
use super::snapshot::RECORD_BYTES;
use crate::record::report::{ReportImage, ReportRecord, Role, Row, Tracking, Value};
use crate::state::queues::{QueueRole, Queues};
use crate::storage::segments::SegmentRefs;

/// A message that is about to leave its queue.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Departure {
    pub(crate) slot: Slot,
    pub(crate) time: Millis,
    pub(crate) reason: DepartureReason,
    /// It moves between the queue and its dead-letter queue.
    pub(crate) is_move: bool,
}

pub(in crate::state) struct ReportChanges<'a> {
    pub(in crate::state) queue: &'a mut QueueState,
    pub(in crate::state) segments: &'a mut SegmentRefs,
}

impl ReportChanges<'_> {
    /// Applies a record whose first byte is at `at`.
    #[inline(never)]
    pub(in crate::state) fn apply(&mut self, record: &ReportRecord<'_>, at: Lsn, time: Millis) {
        match record {
            ReportRecord::Set(images) => {
                for mut image in images.iter().cloned() {
                    if let Some((offset, _)) = image.inline {
                        image.row.at = Lsn(at.0.saturating_add(offset as u64));
                    }
                    self.set(image);
                }
            }
            ReportRecord::Forgotten(keys) => keys.iter().for_each(|it| self.forget(*it)),
            ReportRecord::Released(keys) => {
                for key in keys {
                    self.edit(*key, None, |it| (it.is_pinned, it.since) = (false, time));
                }
            }
        }
    }

    /// Starts the report of a new message.
    #[inline(never)]
    pub(in crate::state) fn track(&mut self, id: MessageId, tenant: &str, tracking: Tracking) {
        // The job that loses its report still owes its notice.
        if let Some(table) = &self.queue.reports
            && let Some(old) = table
                .get(tracking.key)
                .filter(|it| it.is_held && it.notifies)
        {
            let tenant = Arc::clone(table.accounts.tenant(old.account));
            let mut row = *old;
            row.drop_value();
            (row.key, row.role) = (ReportKey::of_message(row.id, 0), Role::Untracked);
            row.is_pinned = false;
            self.forget(tracking.key);
            self.add(row, &tenant);
        }
        let row = Row {
            key: tracking.key,
            id,
            since: id.enqueued_at(),
            role: tracking.role,
            is_held: true,
            is_pinned: tracking.role == Role::Part,
            notifies: tracking.notifies,
            ..Row::default()
        };
        self.add(row, tenant);
    }

    /// Call while the message is in the queue at `index`.
    #[inline(never)]
    pub(in crate::state) fn depart<Q: QueueRole>(
        queues: &mut Queues<Q>,
        index: QueueIndex,
        it: Departure,
        segments: &mut SegmentRefs,
    ) -> Option<()> {
        let (holder, owner) = (queues.at(index).state(), queues.dedup_owner(index));
        let entry = *holder.entries.at(it.slot);
        let row = *queues
            .at(owner)
            .state()
            .reports
            .as_ref()?
            .of_job(entry.id)?;
        // A script may have changed the tenant.
        let tenant = holder.keys.at(entry.lane).name.clone();
        let queue = queues.at_mut(owner).state_mut();
        let mut changes = ReportChanges { queue, segments };
        changes.edit(row.key, Some(&tenant), |row| {
            if owner == index || it.is_move {
                row.reason = (owner == index).then_some(it.reason);
            }
            if row.value == Some(Value::Of(ValueKind::Error)) && !row.reason.is_some_and(has_failed)
            {
                row.drop_value();
            }
            if !it.is_move {
                (row.is_held, row.since) = (false, it.time);
            }
        });
        let is_logged = !entry.flags.has(Flags::TRANSIENT);
        if row.notifies && owner == index && has_failed(it.reason) && is_logged {
            let notice = Row {
                key: ReportKey::of_message(entry.id, 1 + u32::from(entry.redrives)),
                id: entry.id,
                since: it.time,
                role: Role::Notice,
                reason: Some(it.reason),
                is_pinned: true,
                value: Some(Value::Content(entry.flags.form())),
                len: entry.len,
                at: entry.at,
                ..Row::default()
            };
            changes.add(notice, &tenant);
        }
        Some(())
    }

    fn add(&mut self, row: Row, tenant: &str) {
        self.set(ReportImage {
            row,
            tenant,
            link: None,
            inline: None,
        });
    }

    fn edit(&mut self, key: ReportKey, tenant: Option<&str>, change: impl FnOnce(&mut Row)) {
        let Some(table) = &self.queue.reports else {
            return;
        };
        let Some(mut row) = table.get(key).copied() else {
            return;
        };
        change(&mut row);
        let known = Arc::clone(table.accounts.tenant(row.account));
        let link = table.link(key).cloned();
        self.set(ReportImage {
            row,
            tenant: tenant.unwrap_or(&known),
            link,
            inline: None,
        });
    }

    fn set(&mut self, mut image: ReportImage<'_>) {
        if image.row.role == Role::Untracked && image.row.has_ended() {
            return self.forget(image.row.key);
        }
        self.before_change(image.row.key);
        image.row.is_odd = self.queue.generation.is_odd();
        let seed = self.queue.dedup.args;
        let new = || Box::new(ReportTable::new(seed.hasher()));
        (self.queue.reports.get_or_insert_with(new)).set(image, self.segments);
    }

    fn forget(&mut self, key: ReportKey) {
        if let Some(slot) = self.before_change(key)
            && let Some(table) = &mut self.queue.reports
        {
            table.remove(slot, self.segments);
            self.queue.reports.take_if(|it| it.is_unused());
        }
    }

    /// Returns the report's slot, if it exists.
    fn before_change(&mut self, key: ReportKey) -> Option<u32> {
        if let Some(tracker) = self.queue.copies.tracker_mut() {
            tracker.on_report(key);
        }
        let slot = self.queue.reports.as_ref()?.slot_of(key)?;
        self.queue.preserve_report(slot);
        Some(slot)
    }
}

impl QueueState {
    pub(crate) fn report(&self, key: ReportKey) -> Option<&Row> {
        self.reports.as_ref()?.get(key)
    }

    /// The job that holds a deduplication key beyond the window: a part that has a report, or a
    /// parent whose continuation lasts.
    #[inline]
    pub(crate) fn key_holder(&self, key: u128) -> Option<MessageId> {
        let row = self.report(ReportKey(key))?;
        let continues = row.is_pinned && row.reason != Some(DepartureReason::Cancelled);
        (row.role == Role::Part || row.role == Role::Job && continues).then_some(row.id)
    }

    /// Points a report to a copy of its value, unless the value has changed.
    pub(crate) fn relocate_report(&mut self, slot: u32, from: Lsn, to: Lsn, log: &mut SegmentRefs) {
        let row = self.reports.as_mut().and_then(|it| it.at_mut(slot));
        if let Some(row) = row.filter(|it| it.value.is_some() && it.at == from) {
            row.at = to;
            log.add(to, row.len);
            log.remove(from, row.len);
        }
    }

    /// Adds the reports in `budget` slots to the running snapshot. Returns the next slot, if any.
    pub(super) fn snapshot_reports(&mut self, from: u32, budget: u32) -> Option<u32> {
        let slots = self.reports.as_ref()?.slots();
        let end = from.saturating_add(budget).min(slots);
        (from..end).for_each(|slot| _ = self.preserve_report(slot));
        self.collect_saved_reports(1);
        (end < slots).then_some(end)
    }

    fn preserve_report(&mut self, slot: u32) -> Option<()> {
        let is_odd = self.generation.is_odd();
        let table = self.reports.as_mut()?;
        let row = table.at_mut(slot).filter(|it| it.is_odd != is_odd)?;
        row.is_odd = is_odd;
        let row = *row;
        let mut saved = core::mem::take(&mut table.saved);
        if saved.is_empty() {
            ReportRecord::begin_set(&mut saved, self.identity.id, Millis(0));
        }
        table.image(&row).encode(&mut saved);
        table.saved = saved;
        self.collect_saved_reports(RECORD_BYTES)
    }

    fn collect_saved_reports(&mut self, bytes_min: usize) -> Option<()> {
        let table = (self.reports.as_mut()).filter(|it| it.saved.len() >= bytes_min)?;
        let record = core::mem::take(&mut table.saved);
        self.copies.images.full.push(record);
        self.reports.take_if(|it| it.is_unused()).map(drop)
    }
}

/// Whether the job itself has failed for good. An overflow says nothing about the job.
const fn has_failed(reason: DepartureReason) -> bool {
    use DepartureReason as R;
    matches!(
        reason,
        R::DeadLetteredRejected
            | R::DeadLetteredExpired
            | R::DeadLetteredDeliveryLimit
            | R::DroppedRejected
            | R::DroppedExpired
            | R::DroppedDeliveryLimit
            | R::DeadLetterDropped
    )
}
