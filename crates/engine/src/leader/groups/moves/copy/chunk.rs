//! Collects the records that the source of a move sends together.

use bytes::Bytes;
use tanda_model::{Millis, QueueId};

use crate::leader::context::Cx;
use crate::leader::store::RECORD_BYTES;
use crate::record::Kind;
use crate::record::image::{Image, ImageContent, begin_counted, finish_counted};
use crate::storage::fetches::Read;

/// What a message costs of a chunk's budget, besides its content.
pub(super) const MESSAGE_COST: u64 = 256;

/// The records of a chunk. If it still has room after a step, that step has sent everything.
#[derive(Debug, Default)]
pub(super) struct ChunkBuilder {
    records: Vec<Bytes>,
    budget: u64,
    /// The background read without which the chunk takes no more records.
    pub(super) awaited: Option<Read>,
    /// The open `Image` record, and its number of messages.
    images: Vec<u8>,
    count: u32,
}

impl ChunkBuilder {
    pub(super) fn new(budget: u64) -> Self {
        Self {
            budget,
            ..Self::default()
        }
    }

    pub(super) const fn has_room(&self) -> bool {
        self.budget > 0 && self.awaited.is_none()
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.records.is_empty() && self.count == 0
    }

    pub(super) fn push(&mut self, record: Vec<u8>) {
        self.close_images();
        self.records.push(record.into());
    }

    /// Returns the records, after the queue's own.
    pub(super) fn finish(mut self, queue_record: Vec<u8>) -> Vec<Bytes> {
        self.close_images();
        self.records.insert(0, queue_record.into());
        self.records
    }

    /// Whether `read` would not block. Otherwise the chunk waits, and `later` are fetched too.
    pub(super) fn fetch(
        &mut self,
        cx: &mut Cx<'_>,
        read: Read,
        later: impl Iterator<Item = Read>,
    ) -> bool {
        if read.fetch(cx.journal) {
            return true;
        }
        self.awaited = Some(read);
        let mut budget = self.budget;
        for read in later {
            let Read::Content(_, len) = read else { break };
            let Some(rest) = budget.checked_sub(len.into()) else {
                break;
            };
            budget = rest;
            read.prefetch(cx.journal);
        }
        false
    }

    pub(super) const fn charge(&mut self, cost: u64) {
        self.budget = self.budget.saturating_sub(cost);
    }

    pub(super) fn push_image(&mut self, queue: QueueId, image: &Image<'_>, bytes: &[u8]) {
        if self.count == 0 {
            begin_counted(&mut self.images, Kind::Image, queue, Millis(0));
        }
        let content = ImageContent::Here { offset: 0, bytes };
        Image { content, ..*image }.encode(&mut self.images);
        self.count += 1;
        self.charge(MESSAGE_COST + (image.key.len() + bytes.len()) as u64);
        if self.images.len() >= RECORD_BYTES {
            self.close_images();
        }
    }

    pub(super) fn close_images(&mut self) {
        if self.count > 0 {
            finish_counted(&mut self.images, core::mem::take(&mut self.count));
            self.records.push(core::mem::take(&mut self.images).into());
        }
    }
}
