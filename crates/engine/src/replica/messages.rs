//! Decodes the records of messages into changes, and finds their messages by position.

use tanda_model::ids::QueueIndex;
use tanda_model::{DepartureReason, Lsn, MessageId, Millis, QueueId, ReplayError};

use super::ReplayCounts;
use super::indexed_queue::IndexedQueue;
use crate::record::atomic::{absolute, is_relative};
use crate::record::classified::{Classified, ClassifiedFields};
use crate::record::dedup_key::{KEEPS_OUTCOMES, KeyImage};
use crate::record::image::{Image, ImageContent};
use crate::record::job_batch::JobBatchRecord;
use crate::record::lifetime::Lifetime;
use crate::record::reader::{Header, Reader};
use crate::record::relay::RelayRecord;
use crate::record::report::ReportRecord;
use crate::record::stored::{StoredAt, StoredHead, StoredMessage};
use crate::record::{MOVE_HAS_DEPARTURE, MoveReason, ledger, schedule};
use crate::state::Change;
use crate::state::State;
use crate::state::messages::{LeaseChange, MessageChange};
use crate::state::queue::entries::{Flags, Slot};
use crate::state::queue::job_batches::changes::JobBatchChange;
use crate::state::queue::ledger::LedgerChange;
use crate::state::queue::reports::Departure;
use crate::state::queue::schedules::ScheduleChange;
use crate::storage::Storage;

/// Where a record is in this node's log.
#[derive(Clone, Copy, Debug)]
pub(super) struct Address {
    pub(super) record: Lsn,
    /// The `Atomic` record that contains it.
    pub(super) atomic: Option<Lsn>,
}

impl Address {
    pub(super) const fn of(self, offset: usize) -> Lsn {
        Lsn(self.record.0.saturating_add(offset as u64))
    }

    /// The address of the record at this offset of an `Atomic` record.
    pub(super) const fn nested(self, offset: usize) -> Self {
        Self {
            record: self.of(offset),
            atomic: Some(self.record),
        }
    }

    /// Resolves a shared content, which must precede the record.
    fn shared(self, content: Lsn) -> Option<Lsn> {
        let found = if is_relative(content) {
            absolute(content, self.atomic?)
        } else {
            content
        };
        (found < self.record).then_some(found)
    }
}

pub(super) struct MessageReplay<'a> {
    pub(super) state: &'a mut State<IndexedQueue>,
    pub(super) storage: &'a mut Storage,
    pub(super) newest_time: &'a mut Millis,
    pub(super) counts: &'a mut ReplayCounts,
}

impl MessageReplay<'_> {
    pub(super) fn apply(&mut self, index: QueueIndex, change: MessageChange<'_>) -> Slot {
        self.state
            .apply(Change::Message(index, change), &mut self.storage.segments)
    }

    /// Indexes a new message and says where its content is.
    fn add(&mut self, index: QueueIndex, slot: Slot, at: Lsn) {
        let queue = self.state.queues.at_mut(index);
        queue.state.locate(slot, at, &mut self.storage.segments);
        let entry = queue.state.entries.at(slot);
        queue.by_position.insert(entry.position, slot);
        self.counts.stored += 1;
        *self.newest_time = entry.id.enqueued_at().max(*self.newest_time);
    }

    pub(super) fn stored(
        &mut self,
        at: Address,
        queue: QueueId,
        reader: &mut Reader<'_>,
    ) -> Result<(), ReplayError> {
        let index = self.state.queues.index_or_placeholder(queue);
        let head = StoredHead::decode(reader)?;
        for n in 0..head.count {
            let (message, content) = StoredMessage::decode(reader)?;
            let content = match content {
                StoredAt::Here(offset) => at.of(offset),
                StoredAt::Log(elsewhere) => at.shared(elsewhere).ok_or_else(|| {
                    reader.problem(&format!(
                        "a content at {elsewhere:?}, not before its record"
                    ))
                })?,
            };
            let id = MessageId(head.first_id.0.wrapping_add(u128::from(n)));
            let position = head.first_position.saturating_add(u64::from(n));
            let queue = self.state.queues.at(index);
            if position < queue.state.next_position() && queue.slot_at(position).is_some() {
                return Err(reader.problem(&format!("position {position} is stored twice")));
            }
            let message = &message;
            let slot = self.apply(
                index,
                MessageChange::Stored {
                    id,
                    position,
                    message,
                    is_transient: false,
                },
            );
            self.add(index, slot, content);
        }
        Ok(())
    }

    /// `change` reads what the record says about each position.
    pub(super) fn leases(
        &mut self,
        queue: QueueId,
        reader: &mut Reader<'_>,
        change: impl Fn(&mut Reader<'_>) -> Result<LeaseChange, ReplayError>,
    ) -> Result<(), ReplayError> {
        let positions = reader.positions()?;
        let Some(index) = self.state.queues.index_of(queue) else {
            return Ok(());
        };
        for position in positions {
            let change = change(reader)?;
            match self.state.queues.at(index).slot_at(position) {
                Some(slot) => _ = self.apply(index, MessageChange::Lease(slot, change)),
                None => self.count_unknown(index),
            }
        }
        Ok(())
    }

    fn count_unknown(&mut self, index: QueueIndex) {
        self.counts.unknown_positions += 1;
        self.state.queues.at_mut(index).unknown_positions += 1;
    }

    /// Returns the messages with a deduplication key if the queue has no name yet.
    pub(super) fn removed(
        &mut self,
        header: Header,
        reader: &mut Reader<'_>,
    ) -> Result<Vec<MessageId>, ReplayError> {
        let (positions, mut orphans) = (reader.positions()?, Vec::new());
        let reason = reader.has_more().then(|| ledger::decode_reason(reader));
        let reason = reason.transpose()?;
        let outcome = match reader.has_more().then(|| reader.u8()).transpose()? {
            None => None,
            Some(KEEPS_OUTCOMES) => reason,
            Some(flags) => {
                return Err(reader.problem(&format!("removal flags {flags} are unknown")));
            }
        };
        let Some(index) = self.state.queues.index_of(header.queue) else {
            return Ok(orphans);
        };
        for position in positions {
            let queue = self.state.queues.at_mut(index);
            let Some(slot) = queue.by_position.remove(&position) else {
                self.count_unknown(index);
                continue;
            };
            let entry = queue.state.entries.at(slot);
            if entry.flags.has(Flags::DEDUP) && !queue.state.is_named() {
                orphans.push(entry.id);
            }
            self.count_departure(index, slot, (header.time, reason), false);
            self.apply(index, MessageChange::Removed(slot, header.time, outcome));
        }
        Ok(orphans)
    }

    pub(super) fn moved(
        &mut self,
        header: Header,
        reader: &mut Reader<'_>,
    ) -> Result<(), ReplayError> {
        let to = QueueId(reader.u32()?);
        let byte = reader.u8()?;
        let departure = (byte & MOVE_HAS_DEPARTURE != 0).then(|| ledger::decode_reason(reader));
        let departure = departure.transpose()?;
        let reason = match byte & !MOVE_HAS_DEPARTURE {
            1 => MoveReason::DeadLetter,
            2 => MoveReason::Redrive,
            3 => MoveReason::Undelivered,
            n => return Err(reader.problem(&format!("move reason {n} is unknown"))),
        };
        let (old, new) = (reader.positions()?, reader.positions()?);
        let expires = reader
            .has_more()
            .then(|| Lifetime::decode(reader))
            .transpose()?;
        if old.len() != new.len() {
            return Err(reader.problem("a move has unequal lists of positions"));
        }
        let Some(from) = self.state.queues.index_of(header.queue) else {
            return Ok(());
        };
        for (old, position) in old.into_iter().zip(new) {
            let Some(slot) = self.state.queues.at_mut(from).by_position.remove(&old) else {
                self.count_unknown(from);
                continue;
            };
            self.count_departure(from, slot, (header.time, departure), true);
            let to = self.state.queues.index_or_placeholder(to);
            let slot = self.apply(
                from,
                MessageChange::Moved {
                    slot,
                    to,
                    position,
                    reason,
                    expires,
                },
            );
            self.state
                .queues
                .at_mut(to)
                .by_position
                .insert(position, slot);
        }
        Ok(())
    }

    /// Call while the message is in the queue.
    fn count_departure(
        &mut self,
        index: QueueIndex,
        slot: Slot,
        (time, reason): (Millis, Option<DepartureReason>),
        is_move: bool,
    ) {
        if let Some(reason) = reason {
            let departure = Departure {
                slot,
                time,
                reason,
                is_move,
            };
            self.apply(index, MessageChange::Departing(departure));
            let change = JobBatchChange::Departing(&[slot], time, reason);
            self.apply(index, MessageChange::JobBatch(change));
        }
        self.apply(
            index,
            MessageChange::Counted(LedgerChange::Departed(reason, 1)),
        );
    }

    pub(super) fn ledger(
        &mut self,
        queue: QueueId,
        reader: &mut Reader<'_>,
    ) -> Result<(), ReplayError> {
        let recorded = ledger::decode(reader)?;
        if let Some(index) = self.state.queues.index_of(queue) {
            self.apply(index, MessageChange::Ledger(&recorded));
        }
        Ok(())
    }

    pub(super) fn classified(
        &mut self,
        at: Address,
        queue: QueueId,
        reader: &mut Reader<'_>,
    ) -> Result<(), ReplayError> {
        let index = self.state.queues.index_of(queue);
        for _ in 0..reader.u32()? {
            let (position, entry) = Classified::decode(reader)?;
            let Some(index) = index else { continue };
            let Some(slot) = self.state.queues.at(index).slot_at(position) else {
                continue;
            };
            self.apply(index, MessageChange::Classified(slot, &entry));
            if let Classified::Done(ClassifiedFields {
                content: Some((offset, _)),
                ..
            })
            | Classified::Rewritten(offset, _) = entry
            {
                self.add(index, slot, at.of(offset));
            }
        }
        Ok(())
    }

    pub(super) fn images(
        &mut self,
        at: Address,
        queue: QueueId,
        reader: &mut Reader<'_>,
    ) -> Result<(), ReplayError> {
        for _ in 0..reader.u32()? {
            let image = Image::decode(reader)?;
            let content = match image.content {
                ImageContent::At { at, .. } => at,
                ImageContent::Here { offset, .. } => at.of(offset),
            };
            if !self.image(queue, &image, content) {
                let position = image.position;
                return Err(reader.problem(&format!("position {position} is stored twice")));
            }
        }
        Ok(())
    }

    /// Returns false if the position is taken.
    pub(super) fn image(&mut self, queue: QueueId, image: &Image<'_>, content: Lsn) -> bool {
        let index = self.state.queues.index_or_placeholder(queue);
        let is_free = self
            .state
            .queues
            .at(index)
            .slot_at(image.position)
            .is_none();
        if is_free {
            let slot = self.apply(index, MessageChange::Image(image));
            self.add(index, slot, content);
        }
        is_free
    }

    pub(super) fn relay(
        &mut self,
        queue: QueueId,
        reader: &mut Reader<'_>,
    ) -> Result<(), ReplayError> {
        let index = self.state.queues.index_or_placeholder(queue);
        self.apply(index, MessageChange::Relay(&RelayRecord::decode(reader)?));
        Ok(())
    }

    pub(super) fn job_batch(
        &mut self,
        queue: QueueId,
        reader: &mut Reader<'_>,
    ) -> Result<(), ReplayError> {
        let record = JobBatchRecord::decode(reader)?;
        let index = self.state.queues.index_or_placeholder(queue);
        let change = JobBatchChange::Record(&record);
        self.apply(index, MessageChange::JobBatch(change));
        Ok(())
    }

    pub(super) fn report(
        &mut self,
        at: Address,
        header: Header,
        reader: &mut Reader<'_>,
    ) -> Result<(), ReplayError> {
        let record = ReportRecord::decode(reader)?;
        if let ReportRecord::Set(images) = &record {
            let times = images.iter().map(|it| it.row.id.enqueued_at());
            *self.newest_time = times.fold(*self.newest_time, Millis::max);
        }
        let index = self.state.queues.index_or_placeholder(header.queue);
        self.apply(
            index,
            MessageChange::Report(&record, at.record, header.time),
        );
        Ok(())
    }

    pub(super) fn schedule(
        &mut self,
        queue: QueueId,
        reader: &mut Reader<'_>,
    ) -> Result<(), ReplayError> {
        let name = reader.short()?;
        let change = match schedule::decode(reader)? {
            Some((spec, progress)) => ScheduleChange::Set(spec.into(), progress),
            None => ScheduleChange::Deleted,
        };
        let index = self.state.queues.index_or_placeholder(queue);
        self.apply(index, MessageChange::Schedule(name, change));
        Ok(())
    }

    pub(super) fn schedules_fired(
        &mut self,
        queue: QueueId,
        reader: &mut Reader<'_>,
    ) -> Result<(), ReplayError> {
        for _ in 0..reader.u32()? {
            let name = reader.short()?;
            let change = ScheduleChange::Fired(schedule::decode_progress(reader)?);
            if let Some(index) = self.state.queues.index_of(queue) {
                self.apply(index, MessageChange::Schedule(name, change));
            }
        }
        Ok(())
    }

    pub(super) fn remembered(
        &mut self,
        queue: QueueId,
        reader: &mut Reader<'_>,
    ) -> Result<(), ReplayError> {
        let index = self.state.queues.index_or_placeholder(queue);
        for _ in 0..reader.u32()? {
            let image = KeyImage::decode(reader)?;
            *self.newest_time = image.id.enqueued_at().max(*self.newest_time);
            self.apply(index, MessageChange::Remembered(image));
        }
        if reader.has_more() {
            let dedup = &mut self.state.queues.at_mut(index).state.dedup;
            let before = reader.millis()?;
            if let Some(dedup) = dedup.allocated_mut() {
                dedup.expire_before(before);
            }
        }
        Ok(())
    }
}
