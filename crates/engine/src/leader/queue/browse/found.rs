//! A view of a message that does not depend on where it is stored, for scans of a queue.

use tanda_model::Millis;

use crate::leader::context::Cx;
use crate::leader::queue::Queue;
use crate::record::image::Image;
use crate::record::job_batch::JobBatchNumber;
use crate::state::queue::entries::{Location, Slot};
use crate::state::queue::{QueueState, mixed};
use crate::storage::Storage;
use crate::storage::fetches::Read;
use crate::storage::page::{PageKind, PagedMessage};
use crate::storage::page_ref::PageRef;
use crate::{ContentRead, Journal};

/// A message in memory or in a page.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Found {
    pub(crate) message: PagedMessage,
    pub(crate) lane: u32,
    /// `None` while the message is in a page.
    pub(crate) slot: Option<Slot>,
    /// The id of the mixed page that holds the message.
    pub(crate) mixed_page: Option<u64>,
    pub(crate) location: Location,
    pub(crate) due: Option<Millis>,
    /// The message's own expiry time.
    pub(crate) expires: Option<Millis>,
    /// The hash of the ordering key.
    pub(crate) group: Option<u128>,
    /// The body length that was stored with the message.
    pub(crate) body_len: Option<u32>,
    pub(crate) is_transient: bool,
    pub(crate) job_batch: Option<JobBatchNumber>,
}

impl Found {
    pub(crate) const fn in_lane_page(lane: u32, message: PagedMessage) -> Self {
        Self {
            message,
            lane,
            slot: None,
            mixed_page: None,
            location: Location::Ready,
            due: None,
            expires: None,
            group: None,
            body_len: None,
            is_transient: false,
            job_batch: None,
        }
    }

    pub(crate) fn in_mixed_page(page: &PageRef, lane: u32, image: &Image<'_>) -> Self {
        Self {
            mixed_page: Some(page.id),
            location: location_in(page),
            due: image.due,
            expires: image.expires.and_then(|it| it.end(None)),
            group: image.group,
            body_len: image.body_len,
            is_transient: image.is_spilled,
            job_batch: image.job_batch,
            ..Self::in_lane_page(lane, image.into())
        }
    }

    /// Like `location`, but tells the pages of wait lists from other pages of ready messages.
    pub(crate) fn location_in(&self, queue: &Queue) -> Location {
        match self.mixed_page {
            Some(page) if queue.throttled.lists.has_page(page) => Location::Throttled,
            Some(_) | None => self.location,
        }
    }

    /// Appends the content, with its attributes, to `into`.
    pub(crate) fn read(&self, cx: &mut Cx<'_>, queue: &Queue, into: &mut Vec<u8>) -> ContentRead {
        match self.slot {
            Some(slot) => queue.read_whole(cx, slot, into),
            None => cx
                .journal
                .read_content(self.message.at, self.message.len, into),
        }
    }

    /// What [`Self::read`] needs from the log.
    pub(crate) fn content_read(&self, queue: &Queue) -> Option<Read> {
        match self.slot {
            Some(slot) => queue.content_read(slot),
            None => Some(Read::Content(self.message.at, self.message.len)),
        }
    }

    /// The page of a message that is not in memory.
    pub(crate) fn page<'a>(&self, queue: &'a Queue) -> Option<&'a PageRef> {
        let pages = queue.keys.at(self.lane).pages();
        match self.mixed_page {
            Some(id) => queue.mixed.get(id),
            None => pages.get(pages.partition_point(|it| it.last < self.message.position)),
        }
    }

    pub(crate) fn in_memory(queue: &QueueState, slot: Slot) -> Self {
        let entry = queue.entries.at(slot);
        Self {
            slot: Some(slot),
            location: entry.location,
            due: queue.due(slot),
            expires: queue.own_expiry(slot).and_then(|it| it.end(None)),
            group: queue.group(slot),
            body_len: queue.body_len(slot),
            is_transient: queue.is_transient_message(slot),
            job_batch: queue.job_batch_of(slot),
            ..Self::in_lane_page(entry.lane, entry.into())
        }
    }
}

/// The location of the messages in a page.
pub(crate) const fn location_in(page: &PageRef) -> Location {
    match page.kind {
        PageKind::Lane | PageKind::Ready => Location::Ready,
        PageKind::Delayed => Location::Delayed,
        PageKind::Behind => Location::Behind,
    }
}

/// Reads pages without loading them, which would write a record.
pub(crate) struct PageReader<'a> {
    pub(crate) storage: &'a mut Storage,
    pub(crate) journal: &'a mut dyn Journal,
}

impl PageReader<'_> {
    /// The messages of a page of `lane`, or of a mixed page; `None` if the page is unreadable.
    pub(crate) fn read(
        &mut self,
        queue: &QueueState,
        lane: u32,
        page: &PageRef,
    ) -> Option<Vec<Found>> {
        let id = queue.identity().id;
        if page.kind == PageKind::Lane {
            let messages = self.storage.read_page(self.journal, id, page)?.into_iter();
            return Some(messages.map(|it| Found::in_lane_page(lane, it)).collect());
        }
        let mut bytes = Vec::new();
        let images = mixed::read(self.storage, self.journal, id, page, &mut bytes)?;
        let found = images.iter().map(|image| {
            let lane = queue.keys.find(image.key, image.priority)?;
            Some(Found::in_mixed_page(page, lane, image))
        });
        found.collect()
    }
}
