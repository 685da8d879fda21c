//! A queue during a move. A frozen queue has only its replicated state, as on a follower, and
//! activating it is the same step as starting it on a new leader.

use bytes::Bytes;
use tanda_model::call::{ExportCursor, MoveChunk, ReturnKind};
use tanda_model::group::QueuePlacement;
use tanda_model::ids::QueueIndex;

use crate::leader::context::Cx;
use crate::leader::engine::Engine;
use crate::leader::queue::Queue;
use crate::record::image::{Image, ImageContent, KeyImage, begin_counted, finish_counted};
use crate::record::queue::QueueRecord;
use crate::record::reader::{Header, Reader};
use crate::record::{DEAD_LETTER_MARKER_MAX, Kind, POSITIONS_MAX, begin, put_positions};
use crate::state::messages::MessageChange;
use crate::state::queue::entries::Slot;
use crate::state::queues::QueueRole;
use crate::{
    ConsumerState, Event, Lsn, Millis, Outcome, QueueEvent, QueueId, RemainingGraces, ReplayError,
};

/// The most content of a queue that moves, for each message that it may have.
const BYTES_PER_MESSAGE: u64 = 2 << 10;
/// The deduplication keys that count as one message.
const KEYS_PER_MESSAGE: u64 = 8;
const PART_BYTES: usize = 1 << 20;
const PART_KEYS: u32 = 16 << 10;

impl Engine {
    /// Reads a part of a queue. A queue that is not frozen yet gets the home `frozen`, unless it is
    /// too large.
    pub(super) fn export(
        &mut self,
        cx: &mut Cx<'_>,
        id: QueueId,
        from: ExportCursor,
        (messages_max, frozen): (u64, QueuePlacement),
    ) -> ReturnKind {
        let Some(index) = self.state.queues.index_of(id) else {
            return ReturnKind::Missing;
        };
        if self.placement(index).is_here() {
            if let Some(refusal) = self.check_freeze(index, messages_max) {
                return refusal;
            }
            self.freeze(cx, index, frozen);
        }
        let Some(part) = self.read_part(cx, index, from) else {
            return ReturnKind::Busy;
        };
        let is_due = part.next.is_none() && self.config.cluster_version >= 2;
        match is_due
            .then(|| graces(self, index, cx.now))
            .filter(|it| !it.is_empty())
        {
            Some(graces) => ReturnKind::ExportedWithGraces(part, graces),
            None => ReturnKind::Exported(part),
        }
    }

    fn with_dead_letters(&self, index: QueueIndex) -> impl Iterator<Item = QueueIndex> + use<> {
        let both = [Some(index), self.state.queues.dead_letters_of(index)];
        both.into_iter().flatten()
    }

    fn check_freeze(&self, index: QueueIndex, messages_max: u64) -> Option<ReturnKind> {
        let both = || {
            self.with_dead_letters(index)
                .map(|it| self.state.queues.at(it))
        };
        let size = |it: &Queue| it.messages() + it.dedup.len() as u64 / KEYS_PER_MESSAGE;
        if both().map(size).sum::<u64>() > messages_max
            || both().map(|it| it.bytes()).sum::<u64>() > messages_max * BYTES_PER_MESSAGE
        {
            return Some(ReturnKind::TooLarge);
        }
        let is_busy = |queue: &Queue| {
            let id = Some(queue.identity().id);
            // Only a data group can send the messages that wait for a script to the next group.
            let holds = queue.hooks.as_ref().is_some_and(|it| it.held.messages > 0);
            holds && !self.is_data_group()
                || !queue.deciding.is_empty()
                || queue.returning > 0
                || queue.held_for_redrive > 0
                || queue.pending_dead_letters.relayed > 0
                || self.dead_lettering.has_refused(queue.identity().id)
                || self
                    .agenda
                    .jobs
                    .iter()
                    .chain(self.groups.suspended_jobs())
                    .any(|job| job.queue == id)
        };
        both().any(is_busy).then_some(ReturnKind::Busy)
    }

    fn freeze(&mut self, cx: &mut Cx<'_>, index: QueueIndex, home: QueuePlacement) {
        let graces = graces(self, index, cx.now);
        self.write_clients(cx);
        self.set_home(cx, index, home);
        for index in self.with_dead_letters(index) {
            self.release_consumers(cx, index);
            self.withdraw_policy_throttles(cx.now, index);
            self.abandon_scripts(cx, index);
            self.drop_schedule(cx.now, index);
        }
        self.resume_graces(graces, cx.now);
    }

    /// Tells the connections that their consumers must follow the queue.
    fn release_consumers(&mut self, cx: &mut Cx<'_>, index: QueueIndex) {
        for it in self.remove_consumers(cx.now, index) {
            let (token, outcome) = (it.sub.token, Outcome::Elsewhere);
            let event = match it.options.once {
                Some(_) if it.state == ConsumerState::Live => Event::Unavailable { token, outcome },
                Some(_) | None => Event::Queue(token, QueueEvent::Left(it.number)),
            };
            cx.emit(it.sub.conn, cx.journal.end(), event);
        }
    }

    /// Replaces the leader's view of a queue by an empty one.
    fn drop_schedule(&mut self, now: Millis, index: QueueIndex) {
        let queue = self.state.queues.at_mut(index);
        let mut buckets = Vec::new();
        while !queue.throttled.forget_some(usize::MAX, &mut buckets) {}
        self.throttles.forget_waiters(now, index, &buckets);
        if let Some(armed) = queue.armed {
            self.agenda.timers.remove(&(armed, index));
        }
        self.agenda.runnable.retain(|other| *other != index);
        self.agenda.paging.forget(queue.pageable_counted, index);
        self.consumers.budgets.leases.forget(queue);
        self.key_limits.on_queue_deleted(queue.identity().id);
        self.state.queues.replace(index, |old| {
            let counted = (old.memory_counted, old.is_counted_occupied, old.charge);
            let mut bare = Queue::new(old.state, &self.config);
            (bare.memory_counted, bare.is_counted_occupied, bare.charge) = counted;
            bare
        });
        self.touch(index);
    }

    /// `None` if a page or a content is unreadable.
    fn read_part(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        from: ExportCursor,
    ) -> Option<MoveChunk> {
        let mut part = MoveChunk {
            queue: self.state.queues.at(index).identity().id,
            records: Vec::new(),
            read_at: cx.now,
            next: Some(from),
        };
        if from == ExportCursor::default() {
            for index in self.with_dead_letters(index) {
                self.pager().load_all(cx, index)?;
                self.touch(index);
            }
            let mut record = Vec::new();
            self.state.queues.record(index).encode(&mut record, cx.now);
            part.records.push(record.into());
        }
        while let Some(at) = part.next.filter(|_| part.bytes() < PART_BYTES) {
            let queues = &self.state.queues;
            let (record, slot) = match (at.section, queues.dead_letters_of(index)) {
                (0, _) => images(cx, queues.at(index), at.slot)?,
                (1, Some(dead_letters)) => images(cx, queues.at(dead_letters), at.slot)?,
                (1, None) => (None, None),
                _ => keys(queues.at(index), at.slot),
            };
            part.records.extend(record.map(Bytes::from));
            let section = at.section + u8::from(slot.is_none());
            let slot = slot.unwrap_or(0);
            part.next = (section <= 2).then_some(ExportCursor { section, slot });
        }
        Some(part)
    }

    pub(super) fn import(&mut self, cx: &mut Cx<'_>, part: &MoveChunk) -> ReturnKind {
        if self.space.is_full || !cx.journal.has_room_for(part.bytes()) {
            return ReturnKind::Busy;
        }
        // A clock that is ahead of the source's must not shorten a delay or a window.
        let ahead_ms = part.read_at.until(cx.now);
        let mut records = part.records.iter();
        match records.try_for_each(|it| self.import_record(cx, it, ahead_ms)) {
            Ok(()) => ReturnKind::Done,
            Err(_) => ReturnKind::Busy,
        }
    }

    fn import_record(
        &mut self,
        cx: &mut Cx<'_>,
        record: &[u8],
        ahead_ms: u64,
    ) -> Result<(), ReplayError> {
        let reader = &mut Reader::new(record);
        let header = Header::decode(reader)?;
        if header.kind == Kind::Queue {
            let record = QueueRecord::decode(header.queue, reader)?;
            let added = self.add_queue(cx, record, QueuePlacement::Frozen);
            return added
                .map(drop)
                .ok_or_else(|| reader.problem("no virtual host"));
        }
        let index = self.state.queues.index_of(header.queue);
        let index = index.filter(|it| self.placement(*it) == QueuePlacement::Frozen);
        let index = index.ok_or_else(|| reader.problem("the queue is not frozen"))?;
        let (count, mut own) = (reader.u32()?, Vec::new());
        begin_counted(&mut own, header.kind, header.queue, cx.now);
        finish_counted(&mut own, count);
        if header.kind == Kind::Remembered {
            let keys = (0..count).map(|_| KeyImage::decode(reader));
            for mut key in keys.collect::<Result<Vec<_>, _>>()? {
                key.left = key.left.map(|at| at.after_ms(ahead_ms));
                key.encode(&mut own);
                self.apply(index, MessageChange::Remembered(key));
            }
            cx.journal.append(&own);
        } else {
            let images = (0..count).map(|_| Image::decode(reader));
            let mut images = images.collect::<Result<Vec<_>, _>>()?;
            let dues = images.iter_mut().filter_map(|it| it.due.as_mut());
            for due in dues.filter(|it| **it > DEAD_LETTER_MARKER_MAX) {
                *due = due.after_ms(ahead_ms);
            }
            self.store_images(cx, index, &images, own);
        }
        self.touch(index);
        Ok(())
    }

    /// Logs messages and adds them to a queue, without scheduling them. `record` has only its
    /// header.
    pub(super) fn store_images(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        images: &[Image<'_>],
        mut record: Vec<u8>,
    ) -> Vec<Slot> {
        let mut offsets = Vec::with_capacity(images.len());
        for image in images {
            image.encode(&mut record);
            offsets.push(record.len() as u64 - u64::from(image.content.len()));
        }
        let at = cx.journal.append(&record);
        self.store.stored += images.len() as u64;
        let add = |(image, offset)| {
            let slot = self.apply(index, MessageChange::Image(image));
            let queue = &mut self.state.queues.at_mut(index).state;
            queue.locate(slot, Lsn(at.0 + offset), &mut self.storage.segments);
            slot
        };
        images.iter().zip(offsets).map(add).collect()
    }

    /// Serves a frozen queue.
    pub(super) fn activate(&mut self, cx: &mut Cx<'_>, index: QueueIndex, since: u64) {
        let graces = graces(self, index, cx.now);
        self.set_home(cx, index, QueuePlacement::Here { since });
        for index in self.with_dead_letters(index) {
            self.state.queues.at_mut(index).awaited = None;
            self.state.queues.at_mut(index).state.reset_for_schedule();
            // Should a mixed page be unreadable, the engine has noted the damage, and the next
            // leader serves its messages.
            drop(self.schedule_queue(cx, index, 0));
        }
        self.resume_graces(graces, cx.now);
    }

    /// Removes the messages of a queue that has left the meta group.
    pub(crate) fn discard_messages(&mut self, cx: &mut Cx<'_>, index: QueueIndex) {
        for index in self.with_dead_letters(index) {
            let queue = self.state.queues.at(index);
            let id = queue.identity().id;
            for slots in queue.slots_in_order().chunks(POSITIONS_MAX) {
                let entries = &self.state.queues.at(index).entries;
                let positions: Vec<_> = slots.iter().map(|it| entries.at(*it).position).collect();
                begin(&mut self.record, Kind::Removed, id, cx.now);
                put_positions(&mut self.record, &positions);
                self.append(cx);
                for slot in slots {
                    self.apply(index, MessageChange::Removed(*slot, cx.now));
                }
            }
            self.state.queues.at_mut(index).awaited = None;
            // The deduplication keys have left with the messages.
            self.state
                .queues
                .at_mut(index)
                .expire_dedup_keys(Millis::NEVER, usize::MAX);
            self.touch(index);
        }
    }
}

fn graces(engine: &Engine, index: QueueIndex, now: Millis) -> RemainingGraces {
    let both = engine.with_dead_letters(index);
    Engine::of_queues(both.map(|it| engine.state.queues.at(it)), now)
}

/// A record of a part, if there is anything to put in one, and the slot at which more follow.
type Read = (Option<Vec<u8>>, Option<u32>);

/// The messages from a slot on, with their contents; `None` if one is unreadable.
fn images(cx: &mut Cx<'_>, queue: &Queue, from: u32) -> Option<Read> {
    let (mut record, mut content, mut count) = (Vec::new(), Vec::new(), 0);
    begin_counted(&mut record, Kind::Image, queue.identity().id, cx.now);
    let mut slots = queue.entries.live_slots(from, queue.entries.slots());
    while record.len() < PART_BYTES
        && let Some(slot) = slots.next()
    {
        content.clear();
        queue
            .read_whole(cx, slot, &mut content)
            .is_read()
            .then_some(())?;
        let content = ImageContent::Here {
            offset: 0,
            bytes: &content,
        };
        let image = Image {
            content,
            ..queue.image(slot)
        };
        image.encode(&mut record);
        count += 1;
    }
    finish_counted(&mut record, count);
    Some(((count > 0).then_some(record), slots.next()))
}

fn keys(queue: &Queue, from: u32) -> Read {
    let record = queue.dedup_record(from as usize, PART_KEYS as usize);
    let next = from.saturating_add(PART_KEYS);
    (
        record,
        ((next as usize) < queue.dedup.slots()).then_some(next),
    )
}
