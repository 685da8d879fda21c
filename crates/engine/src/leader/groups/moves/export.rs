//! Encodes a frozen queue in chunks, for a move in cluster version 1.

use bytes::Bytes;
use tanda_model::Feature;
use tanda_model::cluster::call::{ExportCursor, MoveChunk, ReturnKind};
use tanda_model::ids::QueueIndex;

use super::frozen::graces;
use crate::leader::context::Cx;
use crate::leader::queue::Queue;
use crate::leader::store::QueueStore;
use crate::record::Kind;
use crate::record::image::{Image, ImageContent, begin_counted, finish_counted};

const CHUNK_KEYS: u32 = 16 << 10;

const CHUNK_BYTES: usize = 1 << 20;

/// The next messages or deduplication keys of a moving queue.
#[derive(Default)]
struct EncodedChunk {
    record: Option<Vec<u8>>,
    next_slot: Option<u32>,
}

/// Reads a frozen queue.
#[derive(derive_more::Constructor)]
pub(crate) struct Exporter<'a> {
    store: &'a mut QueueStore,
}

impl Exporter<'_> {
    /// Reads the next chunk. The last one carries the graces.
    pub(crate) fn export_chunk(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        from: ExportCursor,
    ) -> ReturnKind {
        let Some(chunk) = self.read_chunk(cx, index, from) else {
            return ReturnKind::Busy;
        };
        let is_due = chunk.next.is_none() && self.store.config().supports(Feature::GraceHandover);
        match is_due
            .then(|| graces(self.store, index, cx.now))
            .filter(|it| !it.is_empty())
        {
            Some(graces) => ReturnKind::ExportedWithGraces(chunk, graces),
            None => ReturnKind::Exported(chunk),
        }
    }

    /// `None` if a page or a content is unreadable.
    fn read_chunk(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        from: ExportCursor,
    ) -> Option<MoveChunk> {
        let mut chunk = MoveChunk {
            queue: self.store.queue(index).identity().id,
            records: Vec::new(),
            read_at: cx.now,
            next: Some(from),
        };
        if from == ExportCursor::default() {
            for index in self.store.lookup().with_dead_letters(index) {
                self.store.changing(index).pager(index).load_all(cx)?;
            }
            let records = self.store.queues().records(index);
            chunk
                .records
                .extend(records.map(|it| Bytes::from(it.to_bytes(cx.now))));
        }
        while let Some(at) = chunk.next.filter(|_| chunk.bytes() < CHUNK_BYTES) {
            let queues = self.store.queues();
            let EncodedChunk { record, next_slot } =
                match (at.section, queues.dead_letters_of(index)) {
                    (0, _) => images(cx, queues.at(index), at.slot)?,
                    (1, Some(dead_letters)) => images(cx, queues.at(dead_letters), at.slot)?,
                    (1, None) => EncodedChunk::default(),
                    _ => keys(queues.at(index), at.slot),
                };
            chunk.records.extend(record.map(Bytes::from));
            let section = at.section + u8::from(next_slot.is_none());
            let slot = next_slot.unwrap_or(0);
            chunk.next = (section <= 2).then_some(ExportCursor { section, slot });
        }
        Some(chunk)
    }
}

/// The messages from a slot on, with their contents; `None` if one is unreadable.
fn images(cx: &mut Cx<'_>, queue: &Queue, from: u32) -> Option<EncodedChunk> {
    let (mut record, mut content, mut count) = (Vec::new(), Vec::new(), 0);
    begin_counted(&mut record, Kind::Image, queue.identity().id, cx.now);
    let mut slots = queue.entries.live_slots(from, queue.entries.slots());
    while record.len() < CHUNK_BYTES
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
    Some(EncodedChunk {
        record: (count > 0).then_some(record),
        next_slot: slots.next(),
    })
}

fn keys(queue: &Queue, from: u32) -> EncodedChunk {
    let record = queue.dedup_record(from as usize, CHUNK_KEYS as usize);
    let next = from.saturating_add(CHUNK_KEYS);
    let next_slot = ((next as usize) < queue.dedup.slots()).then_some(next);
    EncodedChunk { record, next_slot }
}
