//! Storage state: which log segments and pages hold this node's messages.
//!
//! None of it is replicated. Each node derives its own addresses as it appends or replays records.

pub(crate) mod fetches;
pub(crate) mod id_filter;
pub(crate) mod journal;
pub(crate) mod page;
pub(crate) mod page_ref;
pub(crate) mod segments;
pub(crate) mod summary;

use tanda_model::{EngineConfig, QueueId};

use self::fetches::Fetches;
use self::page::PagedMessage;
use self::page_ref::PageRef;
use self::segments::SegmentRefs;
use crate::Journal;

/// The storage state of one engine.
#[derive(Debug)]
pub(crate) struct Storage {
    pub(crate) segments: SegmentRefs,
    /// The id of the newest page.
    pub(crate) last_page_id: u64,
    pub(crate) page_errors: PageErrors,
    pub(crate) fetches: Fetches,
    /// The lane page being read.
    buffer: Vec<u8>,
}

/// Counts of failed page reads.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PageErrors {
    /// Reads that failed.
    pub unreadable: u64,
    /// Reads that returned a corrupt or wrong page.
    pub wrong: u64,
}

impl Storage {
    pub(crate) fn new(config: &EngineConfig) -> Self {
        Self {
            segments: SegmentRefs::new(config.segment_shift),
            last_page_id: 0,
            page_errors: PageErrors::default(),
            fetches: Fetches::default(),
            buffer: Vec::new(),
        }
    }

    /// The messages of a lane page; `None` if it is unreadable, damaged or not the page described.
    pub(crate) fn read_page(
        &mut self,
        journal: &mut dyn Journal,
        queue: QueueId,
        page: &PageRef,
    ) -> Option<Vec<PagedMessage>> {
        if !journal.read_page(page.slot, &mut self.buffer) {
            self.page_errors.unreadable += 1;
            return None;
        }
        let messages = page.decode(queue, &self.buffer, &self.segments);
        self.page_errors.wrong += u64::from(messages.is_none());
        messages
    }
}
