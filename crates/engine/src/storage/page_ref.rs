//! In-memory descriptors of pages.

use super::page::{PageHead, PagedMessage, read_page};
use super::segments::SegmentRefs;
use crate::{PageSlot, QueueId, SegmentUse};

/// A page's location and summary.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PageRef {
    /// Never reused.
    pub(crate) id: u64,
    pub(crate) slot: PageSlot,
    pub(crate) count: u32,
    /// Positions of the first and last message.
    pub(crate) first: u64,
    pub(crate) last: u64,
    /// Total content bytes.
    pub(crate) bytes: u64,
    /// Usage of each log segment, in order of first reference.
    pub(crate) segments: Box<[(u64, SegmentUse)]>,
    /// The snapshot generation in which the page was last saved or written.
    pub(crate) is_odd: bool,
}

impl PageRef {
    /// Describes a page of `messages`; `None` if they are empty or their positions do not increase.
    pub(crate) fn of(messages: &[PagedMessage], id: u64, log: &SegmentRefs) -> Option<Self> {
        let (first, last) = (messages.first()?.position, messages.last()?.position);
        let mut segments: Vec<(u64, SegmentUse)> = Vec::new();
        let (mut bytes, mut before) = (0, None);
        for message in messages {
            if before.is_some_and(|before| before >= message.position) {
                return None;
            }
            before = Some(message.position);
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
            id,
            slot: PageSlot(0),
            count: u32::try_from(messages.len()).ok()?,
            first,
            last,
            bytes,
            segments: segments.into(),
            is_odd: false,
        })
    }

    pub(crate) const fn memory_bytes(&self) -> usize {
        size_of::<Self>() + self.segments.len() * size_of::<(u64, SegmentUse)>()
    }

    /// The header that the page must have in `queue`.
    pub(crate) const fn head(&self, queue: QueueId) -> PageHead {
        PageHead {
            id: self.id,
            queue,
            count: self.count,
        }
    }

    /// The messages in `bytes`; `None` if the bytes are not this page.
    pub(crate) fn decode(
        &self,
        queue: QueueId,
        bytes: &[u8],
        log: &SegmentRefs,
    ) -> Option<Vec<PagedMessage>> {
        let messages: Vec<_> = read_page(bytes, self.head(queue))?.collect();
        let found = Self {
            slot: self.slot,
            is_odd: self.is_odd,
            ..Self::of(&messages, self.id, log)?
        };
        (found == *self).then_some(messages)
    }
}
