//! Encodes what the target lacks of one queue. Pages are read without loading them.

use tanda_model::{Millis, QueueId};

use super::chunk::{ChunkBuilder, MESSAGE_COST};
use super::updates;
use crate::leader::context::Cx;
use crate::leader::queue::Queue;
use crate::leader::store::RECORD_BYTES;
use crate::record::Kind;
use crate::record::catalog::CatalogRecord;
use crate::record::control::ControlRecord;
use crate::record::image::{Image, begin_counted, finish_counted};
use crate::record::job_batch::JobBatchRecord;
use crate::record::page::{PageWritten, encode_weights};
use crate::record::report::ReportRecord;
use crate::state::queue::entries::Slot;
use crate::state::queue::keys::PageCursor;
use crate::state::queue::mixed;
use crate::state::queue::schedules::Schedules;
use crate::state::queue::tracker::{CopyTracker, Update};
use crate::storage::Storage;
use crate::storage::fetches::Read;
use crate::storage::page::{PageKind, PagedMessage};
use crate::storage::page_ref::PageRef;

// What each item costs of a chunk's budget, besides its contents.
const KEY_COST: u64 = 128;
const UPDATE_COST: u64 = 32;
const VISIT_COST: u64 = 8;
/// The lanes, pages or keys that a walk visits between two checks of the budget.
const VISITS: u32 = 64;
/// The contents that are fetched together with a missing one.
const CONTENTS_AHEAD: usize = 512;

/// The position of the walk over what a queue had when its copy began.
#[derive(Debug, Default)]
pub(super) struct Walk {
    page: PageCursor,
    has_all_pages: bool,
    /// The page whose contents are being fetched. The walk does not wait for it a second time,
    /// because a small cache might never hold both.
    fetched_page: Option<u64>,
    /// The slots of deduplication keys, reports and messages that remain.
    reports: core::ops::Range<u32>,
    keys: core::ops::Range<usize>,
    slots: core::ops::Range<Slot>,
    /// The unsent records of receipts and redrives. They are read once the queue is frozen.
    transit: Option<Vec<Vec<u8>>>,
}

impl Walk {
    pub(super) fn new(queue: &Queue) -> Self {
        Self {
            keys: 0..queue.dedup.slots(),
            reports: 0..queue.reports.as_ref().map_or(0, |it| it.slots()),
            slots: 0..queue.entries.slots(),
            ..Self::default()
        }
    }

    fn slots_left(&self, tracker: &CopyTracker) -> impl Iterator<Item = Slot> {
        self.slots.clone().chain(tracker.new_slots.iter().copied())
    }

    fn next_slot(&self, tracker: &CopyTracker) -> Option<Slot> {
        self.slots_left(tracker).next()
    }

    /// The approximate cost of what the target lacks.
    pub(super) fn backlog(&self, queue: &Queue, tracker: &CopyTracker) -> u64 {
        let schedule_bytes =
            (queue.schedules.as_ref()).map_or(0, |it| it.memory_bytes() / it.len());
        let job_batches = queue.job_batches();
        let job_batch_bytes =
            job_batches.memory_bytes() as u64 / job_batches.counts().total().max(1);
        let report_bytes = queue.reports.as_ref().map_or(0, |it| {
            let bytes = it.accounts.ended().bytes + it.accounts.pinned().bytes;
            MESSAGE_COST + bytes / it.len().max(1) as u64
        });
        (queue.messages() - tracker.messages) * MESSAGE_COST
            + tracker.job_batches.len() as u64 * job_batch_bytes
            + (tracker.schedules.len() * schedule_bytes) as u64
            + (self.reports.len() + tracker.reports.len()) as u64 * report_bytes
            + (queue.bytes() - tracker.bytes)
            + (self.keys.len() + tracker.keys.len()) as u64 * KEY_COST
            + tracker.updates.len() as u64 * UPDATE_COST
    }
}

pub(super) struct QueueReader<'a> {
    pub(super) queue: &'a Queue,
    pub(super) tracker: &'a mut CopyTracker,
    pub(super) walk: &'a mut Walk,
    pub(super) storage: &'a mut Storage,
    pub(super) chunk: &'a mut ChunkBuilder,
}

impl QueueReader<'_> {
    pub(super) fn read_updates(&mut self, now: Millis, page_messages: u32) {
        let mut taken = Vec::new();
        while self.chunk.has_room()
            && let Some(update) = self.tracker.updates.pop_front()
        {
            self.chunk.charge(match update {
                Update::PageLoaded(_) => UPDATE_COST * u64::from(page_messages),
                Update::Lease(..) | Update::Removed(_) => UPDATE_COST,
            });
            taken.push(update);
        }
        updates::encode(self.id(), now, &taken).for_each(|it| self.chunk.push(it));
    }

    /// Messages in memory go last, since they are the most likely to change. `None` if a page or a
    /// content is unreadable.
    pub(super) fn read_state(&mut self, cx: &mut Cx<'_>) -> Option<()> {
        self.read_controls(cx.now);
        self.read_schedules();
        self.read_keys(cx.now);
        self.read_reports(cx)?;
        self.read_pages(cx)?;
        self.read_slots(cx)?;
        self.read_job_batches(cx.now);
        self.read_transit();
        self.chunk.close_images();
        Some(())
    }

    fn id(&self) -> QueueId {
        self.queue.identity().id
    }

    fn read_controls(&mut self, now: Millis) {
        let queue = self.id();
        while self.chunk.has_room()
            && let Some(key) = self.tracker.controls.pop_first()
        {
            let control = self.queue.control(key.as_deref());
            let record = ControlRecord {
                queue,
                key,
                control,
            };
            self.chunk
                .push(CatalogRecord::Control(record).to_bytes(now));
            self.chunk.charge(MESSAGE_COST);
        }
        while self.chunk.has_room()
            && let Some(lane) = self.tracker.weights.pop_first()
        {
            if let Some(key) = self.queue.keys.get(lane).filter(|it| it.held > 0) {
                self.chunk
                    .push(encode_weights(queue, [key.describe()].into_iter()));
                self.chunk.charge(KEY_COST + key.name.len() as u64);
            }
        }
    }

    fn read_schedules(&mut self) {
        while self.chunk.has_room()
            && let Some(name) = self.tracker.schedules.pop_first()
        {
            let record = Schedules::record(self.queue.schedules.as_deref(), self.id(), &name);
            self.chunk.charge(MESSAGE_COST + record.len() as u64);
            self.chunk.push(record);
        }
    }

    fn read_job_batches(&mut self, now: Millis) {
        while self.chunk.has_room()
            && let Some(number) = self.tracker.job_batches.pop_first()
        {
            let record = match self.queue.job_batches().get(number) {
                Some(job_batch) => JobBatchRecord::Set(number, job_batch.clone()),
                None => JobBatchRecord::Forgotten(vec![number]),
            };
            let record = record.to_bytes(self.id(), now);
            self.chunk.charge(MESSAGE_COST + record.len() as u64);
            self.chunk.push(record);
        }
    }

    fn read_transit(&mut self) {
        let (queue, id) = (self.queue, self.id());
        if !queue.placement().is_frozen() {
            return;
        }
        let records = self
            .walk
            .transit
            .get_or_insert_with(|| queue.transit.records(id));
        while self.chunk.has_room()
            && let Some(record) = records.pop()
        {
            self.chunk.charge(record.len() as u64);
            self.chunk.push(record);
        }
    }

    fn read_keys(&mut self, now: Millis) {
        let (mut record, mut count) = (Vec::new(), 0);
        begin_counted(&mut record, Kind::Remembered, self.id(), now);
        while self.chunk.has_room() {
            let key = if let Some((_, key)) = self.tracker.keys.pop_first() {
                Some(key)
            } else if let Some(slot) = self.walk.keys.next() {
                self.queue.dedup.image(slot)
            } else {
                break;
            };
            self.chunk.charge(KEY_COST);
            if let Some(key) = key {
                key.encode(&mut record);
                count += 1;
            }
        }
        if count > 0 {
            finish_counted(&mut record, count);
            self.chunk.push(record);
        }
    }

    fn read_reports(&mut self, cx: &mut Cx<'_>) -> Option<()> {
        let (table, mut forgotten) = (self.queue.reports.as_deref(), Vec::new());
        let (mut record, mut bytes) = (Vec::new(), Vec::new());
        while self.chunk.has_room() && record.len() < RECORD_BYTES {
            let changed = self.tracker.reports.first().copied();
            let row = match changed {
                Some(key) => self.queue.report(key),
                None if self.walk.reports.is_empty() => break,
                None => table.and_then(|it| it.at(self.walk.reports.start)),
            };
            if let Some((table, row)) = table.zip(row) {
                let mut image = table.image(row);
                if let Some(value) = row.value {
                    let later = self.walk.reports.clone().take(CONTENTS_AHEAD);
                    let later = later.filter_map(|it| table.at(it).filter(|it| it.len > 0));
                    let later = later.map(|it| Read::Content(it.at, it.len));
                    if !self.chunk.fetch(cx, Read::Content(row.at, row.len), later) {
                        break;
                    }
                    bytes.clear();
                    let read = cx.journal.read_content(row.at, row.len, &mut bytes);
                    image = read.is_read().then(|| image.with_value(value, &bytes))?;
                }
                if record.is_empty() {
                    ReportRecord::begin_set(&mut record, self.id(), cx.now);
                }
                image.encode(&mut record);
                self.chunk.charge(MESSAGE_COST + u64::from(row.len));
            } else {
                forgotten.extend(changed);
                self.chunk
                    .charge(changed.map_or(VISIT_COST, |_| UPDATE_COST));
            }
            if self.tracker.reports.pop_first().is_none() {
                self.walk.reports.next();
            }
        }
        if !forgotten.is_empty() {
            let record = ReportRecord::Forgotten(forgotten).to_bytes(self.id(), cx.now);
            self.chunk.push(record);
        }
        match record.len() {
            0 => {}
            1..RECORD_BYTES => self.chunk.push(record),
            _ => {
                self.chunk.push(record);
                self.read_reports(cx)?;
            }
        }
        Some(())
    }

    /// New pages go first, because the target may hold their messages in memory.
    fn read_pages(&mut self, cx: &mut Cx<'_>) -> Option<()> {
        let queue = self.queue;
        while self.chunk.has_room() {
            if let Some((&id, &(lane, first))) = self.tracker.new_pages.first_key_value() {
                let page = queue.mixed.get(id);
                let page = page.or_else(|| queue.keys.page_of(lane, id, first))?;
                self.read_page(cx, lane, page)?;
                continue;
            }
            if self.walk.has_all_pages {
                break;
            }
            let (cursor, mut visits) = (&mut self.walk.page, VISITS);
            match queue.next_page(cursor, &mut visits, |it| !self.tracker.has_page(it.id)) {
                Some(it) => {
                    _ = self
                        .tracker
                        .new_pages
                        .insert(it.id, (cursor.lane, it.first))
                }
                None => self.walk.has_all_pages = visits > 0,
            }
            self.chunk.charge(VISIT_COST * u64::from(VISITS - visits));
        }
        Some(())
    }

    /// A page of large messages takes several chunks.
    fn read_page(&mut self, cx: &mut Cx<'_>, lane: u32, page: &PageRef) -> Option<()> {
        if self.walk.fetched_page != Some(page.id)
            && !self
                .chunk
                .fetch(cx, Read::Page(page.slot), core::iter::empty())
        {
            return Some(());
        }
        self.walk.fetched_page = Some(page.id);
        let (id, keys) = (self.id(), &self.queue.keys);
        let (mut bytes, mut content) = (Vec::new(), Vec::new());
        let images = if page.kind == PageKind::Lane {
            let messages = self.storage.read_page(cx.journal, id, page)?;
            let lane = keys.at(lane).describe();
            messages
                .iter()
                .map(|it| Image::of_paged(lane, it))
                .collect()
        } else {
            let mut images = mixed::read(self.storage, cx.journal, id, page, &mut bytes)?;
            for image in &mut images {
                // The lane's weight is newer than the page.
                image.key_weight = keys.at(keys.find(image.key, image.priority)?).weight;
            }
            images
        };
        for (number, image) in images.iter().enumerate() {
            if self.tracker.has_message(image.position) {
                continue;
            }
            let PagedMessage { at, len, .. } = image.into();
            let later = images.iter().skip(number + 1).map(PagedMessage::from);
            let later = later.map(|it| Read::Content(it.at, it.len));
            if !self.chunk.has_room() || !self.chunk.fetch(cx, Read::Content(at, len), later) {
                return Some(());
            }
            content.clear();
            let read = cx.journal.read_content(at, len, &mut content);
            read.is_read().then(|| self.send(image, &content))?;
        }
        let written = PageWritten {
            id: page.id,
            kind: page.kind,
            positions: images.iter().map(|it| it.position).collect(),
        };
        self.tracker.on_page_sent(page.id, &written.positions);
        let mut record = Vec::new();
        written.encode(&mut record, id, cx.now);
        self.chunk.push(record);
        self.chunk.charge(UPDATE_COST * u64::from(page.count));
        Some(())
    }

    fn read_slots(&mut self, cx: &mut Cx<'_>) -> Option<()> {
        let (queue, mut content) = (self.queue, Vec::new());
        while self.chunk.has_room()
            && let Some(slot) = self.walk.next_slot(self.tracker)
        {
            let entry = queue.entries.live(slot);
            if entry.is_some_and(|it| !self.tracker.has_message(it.position)) {
                let later = self
                    .walk
                    .slots_left(self.tracker)
                    .skip(1)
                    .take(CONTENTS_AHEAD);
                let later = later.filter_map(|it| queue.content_read(it));
                if queue
                    .content_read(slot)
                    .is_some_and(|it| !self.chunk.fetch(cx, it, later))
                {
                    break;
                }
                content.clear();
                let read = queue.read_whole(cx, slot, &mut content);
                read.is_read()
                    .then(|| self.send(&queue.image(slot), &content))?;
            }
            self.chunk.charge(VISIT_COST);
            if self.walk.slots.next().is_none() {
                self.tracker.new_slots.pop_first();
            }
        }
        Some(())
    }

    fn send(&mut self, image: &Image<'_>, content: &[u8]) {
        self.tracker
            .on_message_sent(image.position, image.content.len());
        self.chunk.push_image(self.id(), image, content);
    }
}
