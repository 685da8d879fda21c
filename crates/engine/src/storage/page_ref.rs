//! In-memory descriptors of pages.

use std::sync::Arc;

use tanda_model::{MessageId, Millis, PageSlot, QueueId};

use super::page::{PageHead, PageKind, PagedMessage, begin_page, page_bytes, put_paged, read_page};
use super::segments::SegmentRefs;
use super::summary::Summary;
use crate::SegmentUse;

/// A page's location and totals.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PageRef {
    pub(crate) kind: PageKind,
    /// Never reused.
    pub(crate) id: u64,
    pub(crate) slot: PageSlot,
    pub(crate) count: u32,
    /// The lowest and highest position.
    pub(crate) first: u64,
    pub(crate) last: u64,
    /// Includes the times in all message ids.
    pub(crate) id_times: (Millis, Millis),
    /// Total content bytes.
    pub(crate) bytes: u64,
    /// Usage of each log segment, in order of first reference.
    pub(crate) segments: Box<[(u64, SegmentUse)]>,
    /// Of a mixed page. Replay adds it to a page from a snapshot that lacks it.
    pub(crate) summary: Option<Arc<Summary>>,
    /// The snapshot generation in which the page was last saved or written.
    pub(crate) is_odd: bool,
}

/// Finds a mixed page by its `id`, and any other by its `lane` and `first` position.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PageKey {
    pub(crate) lane: u32,
    pub(crate) id: u64,
    pub(crate) first: u64,
}

impl PageRef {
    pub(crate) const fn key(&self, lane: u32) -> PageKey {
        let (id, first) = (self.id, self.first);
        PageKey { lane, id, first }
    }

    /// The `id_times` of a page from a snapshot that does not have them.
    pub(crate) const ANY_TIME: (Millis, Millis) = (Millis(0), Millis::NEVER);

    /// Describes a page of `messages`; `None` if they are empty, or if those of a lane page are
    /// not in position order.
    pub(crate) fn of(
        kind: PageKind,
        messages: &[PagedMessage],
        id: u64,
        log: &SegmentRefs,
    ) -> Option<Self> {
        if kind == PageKind::Lane && !messages.is_sorted_by(|a, b| a.position < b.position) {
            return None;
        }
        let positions = messages.iter().map(|it| it.position);
        let (first, last) = (positions.clone().min()?, positions.max()?);
        let mut segments: Vec<(u64, SegmentUse)> = Vec::new();
        let mut bytes = 0;
        let mut id_times = (Millis::NEVER, Millis(0));
        for message in messages {
            let at = message.id.enqueued_at();
            id_times = (id_times.0.min(at), id_times.1.max(at));
            bytes += u64::from(message.len);
            let segment = log.segment_of(message.at);
            let known = segments.iter_mut().rev().find(|it| it.0 == segment);
            let needed = match known {
                Some((_, needed)) => needed,
                None => &mut segments.push_mut((segment, SegmentUse::default())).1,
            };
            needed.messages += 1;
            needed.bytes += u64::from(message.len);
        }
        Some(Self {
            kind,
            id,
            slot: PageSlot(0),
            count: u32::try_from(messages.len()).ok()?,
            first,
            last,
            bytes,
            id_times,
            segments: segments.into(),
            summary: None,
            is_odd: false,
        })
    }

    pub(crate) fn may_hold(&self, id: MessageId) -> bool {
        let filter = self.summary.as_ref().and_then(|it| it.ids.as_ref());
        (self.id_times.0..=self.id_times.1).contains(&id.enqueued_at())
            && filter.is_none_or(|it| it.may_hold(id))
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        self.summary.as_deref().map_or(0, Summary::memory_bytes)
            + size_of::<Self>()
            + self.segments.len() * size_of::<(u64, SegmentUse)>()
    }

    /// The header that the page must have in `queue`.
    pub(crate) const fn head(&self, queue: QueueId) -> PageHead {
        PageHead {
            kind: self.kind,
            id: self.id,
            queue,
            count: self.count,
        }
    }

    /// The messages of a lane page; `None` if `bytes` are not this page.
    pub(crate) fn decode(
        &self,
        queue: QueueId,
        bytes: &[u8],
        log: &SegmentRefs,
    ) -> Option<Vec<PagedMessage>> {
        let messages: Vec<_> = read_page(bytes, self.head(queue))?.collect();
        self.describes(&messages, log).then_some(messages)
    }

    /// Whether these are the messages of the page.
    pub(crate) fn describes(&self, messages: &[PagedMessage], log: &SegmentRefs) -> bool {
        Self::of(self.kind, messages, self.id, log).is_some_and(|found| {
            let (slot, is_odd) = (self.slot, self.is_odd);
            *self
                == Self {
                    id_times: self.id_times,
                    summary: self.summary.clone(),
                    slot,
                    is_odd,
                    ..found
                }
        })
    }
}

/// A page that has been encoded but not yet written.
#[derive(Debug)]
pub(crate) struct NewPage {
    pub(crate) page: PageRef,
    pub(crate) bytes: Vec<u8>,
}

impl NewPage {
    /// Encodes lane page `id`.
    pub(crate) fn of_lane(
        queue: QueueId,
        id: u64,
        messages: &[PagedMessage],
        log: &SegmentRefs,
    ) -> Option<Self> {
        let page = PageRef::of(PageKind::Lane, messages, id, log)?;
        let mut bytes = Vec::with_capacity(page_bytes(page.count));
        begin_page(&mut bytes, page.head(queue));
        for message in messages {
            put_paged(&mut bytes, message);
        }
        Some(Self { page, bytes })
    }

    /// `None` if `write` cannot store the page.
    pub(crate) fn write(self, write: impl FnOnce(&[u8]) -> Option<PageSlot>) -> Option<PageRef> {
        let slot = write(&self.bytes)?;
        Some(PageRef { slot, ..self.page })
    }
}
