//! Mixed pages: waiting messages of any lanes of a queue, each with its complete state
//! (docs/development/formats/pages.md).

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Unbounded};

use tanda_model::{Lsn, QueueId};

use super::entries::Flags;
use crate::Journal;
use crate::record::image::{Image, ImageContent};
use crate::record::reader::Reader;
use crate::record::summary::{list_parts, summarize};
use crate::storage::Storage;
use crate::storage::page::{PageHead, PageKind, PagedMessage, begin_page, page_body};
use crate::storage::page_ref::{NewPage, PageRef};
use crate::storage::segments::SegmentRefs;

/// The mixed pages of one queue. Their messages stay counted in their lanes.
#[derive(Debug, Default)]
pub(crate) struct MixedPages {
    by_id: BTreeMap<u64, PageRef>,
    messages: u64,
    memory_bytes: usize,
    /// The queue has had a mixed page since it was last empty.
    was_used: bool,
    /// Since then, a snapshot has added a page without reading its messages.
    pub(super) is_from_snapshot: bool,
}

impl MixedPages {
    pub(crate) const fn messages(&self) -> u64 {
        self.messages
    }

    pub(crate) fn get(&self, id: u64) -> Option<&PageRef> {
        self.by_id.get(&id)
    }

    /// The pages with an id above `id`, in the order in which they were written.
    pub(crate) fn after(&self, id: u64) -> impl Iterator<Item = &PageRef> {
        let pages = self.by_id.range((Excluded(id), Unbounded));
        pages.map(|(_, page)| page)
    }

    /// The pages with an id below `id`, newest first.
    pub(crate) fn before(&self, id: u64) -> impl Iterator<Item = &PageRef> {
        self.by_id.range(..id).rev().map(|(_, page)| page)
    }

    pub(super) const fn was_used(&self) -> bool {
        self.was_used
    }

    /// Returns the page that had the same id.
    pub(super) fn insert(&mut self, page: PageRef) -> Option<PageRef> {
        let old = self.remove(page.id);
        self.messages += u64::from(page.count);
        self.memory_bytes += tree_bytes(&page);
        self.was_used = true;
        self.by_id.insert(page.id, page);
        old
    }

    pub(super) fn remove(&mut self, id: u64) -> Option<PageRef> {
        let page = self.by_id.remove(&id)?;
        self.messages -= u64::from(page.count);
        self.memory_bytes -= tree_bytes(&page);
        Some(page)
    }

    /// Visits at most `most` pages after the id `cursor`, marks them as part of the snapshot, and
    /// returns copies of those that were not; `None` after the last page.
    pub(super) fn mark(
        &mut self,
        cursor: &mut u64,
        is_odd: bool,
        most: usize,
    ) -> Option<Vec<PageRef>> {
        let (before, mut marked) = (*cursor, Vec::new());
        for (id, page) in self
            .by_id
            .range_mut((Excluded(before), Unbounded))
            .take(most)
        {
            *cursor = *id;
            if core::mem::replace(&mut page.is_odd, is_odd) != is_odd {
                marked.push(page.clone());
            }
        }
        (*cursor != before).then_some(marked)
    }

    pub(super) const fn memory_bytes(&self) -> usize {
        self.memory_bytes
    }
}

/// Ids only grow, which leaves the nodes of the tree half full.
fn tree_bytes(page: &PageRef) -> usize {
    page.memory_bytes() + size_of::<PageRef>() + 2 * size_of::<u64>()
}

/// Encodes the mixed page that `head` describes, with as many of `images` as fit in `bytes_max`.
pub(crate) fn encode<'a>(
    head: PageHead,
    images: impl Iterator<Item = Image<'a>>,
    bytes_max: usize,
    log: &SegmentRefs,
) -> Option<NewPage> {
    let (mut bytes, mut taken) = (Vec::new(), Vec::with_capacity(images.size_hint().0));
    begin_page(&mut bytes, head);
    for image in images {
        let len = bytes.len();
        image.encode(&mut bytes);
        if bytes.len() > bytes_max {
            bytes.truncate(len);
            break;
        }
        taken.push(image);
    }
    let messages: Vec<_> = taken.iter().map(PagedMessage::from).collect();
    let mut page = PageRef::of(head.kind, &messages, head.id, log)?;
    page.summary = Some(summarize(&page, &taken).into());
    let mut counted = Vec::new();
    begin_page(&mut counted, page.head(head.queue));
    bytes.get_mut(..counted.len())?.copy_from_slice(&counted);
    Some(NewPage { page, bytes })
}

/// The messages in `bytes`; `None` if the bytes are not a page with the header of `page`.
pub(crate) fn decode<'a>(
    queue: QueueId,
    page: &PageRef,
    bytes: &'a [u8],
) -> Option<Vec<Image<'a>>> {
    let reader = &mut Reader::new(page_body(bytes, page.head(queue))?);
    let is_valid = |image: &Image<'_>| {
        let fits_kind = match page.kind {
            PageKind::Lane => false,
            PageKind::Ready => true,
            PageKind::Delayed => image.due.is_some(),
            PageKind::Behind => image.group.is_some(),
        };
        fits_kind && matches!(image.content, ImageContent::At { .. })
    };
    let images = (0..page.count).map(|_| Image::decode(reader).ok().filter(is_valid));
    images.collect()
}

/// Like [`decode`], and also compares the messages with what `page` says of them.
pub(crate) fn decode_checked<'a>(
    queue: QueueId,
    page: &PageRef,
    bytes: &'a [u8],
    log: &SegmentRefs,
) -> Option<Vec<Image<'a>>> {
    let images = decode(queue, page, bytes)?;
    let messages: Vec<_> = images.iter().map(PagedMessage::from).collect();
    let summary = page.summary.as_deref();
    let has_lists = summary.is_none_or(|it| it.lists == list_parts(page.kind, &images));
    (has_lists && page.describes(&messages, log)).then_some(images)
}

/// Reads a mixed page into `bytes` and returns its messages. A failure is counted in `storage`.
pub(crate) fn read<'a>(
    storage: &mut Storage,
    journal: &mut dyn Journal,
    queue: QueueId,
    page: &PageRef,
    bytes: &'a mut Vec<u8>,
) -> Option<Vec<Image<'a>>> {
    if !journal.read_page(page.slot, bytes) {
        storage.page_errors.unreadable += 1;
        return None;
    }
    let images = decode_checked(queue, page, bytes, &storage.segments);
    storage.page_errors.wrong += u64::from(images.is_none());
    images
}

impl From<&Image<'_>> for PagedMessage {
    fn from(image: &Image<'_>) -> Self {
        let flags = Flags::of(&[
            (image.dedup, Flags::DEDUP),
            (image.attributes, Flags::ATTRIBUTES),
            (image.unclassified.is_some(), Flags::UNCLASSIFIED),
            (image.expires.is_some(), Flags::EXPIRES),
            (true, Flags::of_form(image.form)),
        ]);
        Self {
            position: image.position,
            id: image.id,
            at: match image.content {
                ImageContent::At { at, .. } => at,
                ImageContent::Here { .. } => Lsn::ZERO,
            },
            len: image.content.len(),
            weight: image.weight,
            deliveries: image.deliveries,
            failures: image.failures,
            redrives: image.redrives,
            flags: flags.bits(),
        }
    }
}
