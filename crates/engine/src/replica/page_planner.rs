//! Adds `PageWritten` records to a backup's records, so that their replay writes pages (ADR 12).
//!
//! A backup lists the messages of one page after another. Cutting that sequence into pages again
//! therefore keeps the sorted runs of the original broker.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use tanda_model::{EngineConfig, Lsn, Millis, Ordering, QueueId, ReplayError};

use crate::page_bytes;
use crate::record::image::{Image, ImageContent};
use crate::record::page::{PageWritten, encode_page_loaded};
use crate::record::queue::QueueRecord;
use crate::record::reader::{Header, Reader};
use crate::record::relay::RelayRecord;
use crate::record::{DEAD_LETTER_MARKER_MAX, Kind};
use crate::storage::page::{HEAD, PageKind};

/// Chooses the pages of a restored log.
#[derive(Debug)]
pub struct PagePlanner {
    config: EngineConfig,
    queues: BTreeMap<QueueId, PlannedQueue>,
    /// The queue of the last record, and its incomplete page of each kind.
    current: QueueId,
    open: Vec<OpenPage>,
    messages: u64,
    last_page_id: u64,
    newest_time: Millis,
    records: Vec<Vec<u8>>,
}

#[derive(Debug, Default)]
struct PlannedQueue {
    /// False for an automatic dead-letter queue, which its source's record describes.
    has_own_record: bool,
    is_ordered: bool,
    /// The first unclassified message of an ordered queue, which stops all later ones.
    stopped_from: Option<u64>,
    redriven: BTreeSet<u64>,
    /// The ID and the positions of each page.
    pages: Vec<(u64, RangeInclusive<u64>)>,
}

#[derive(Debug)]
struct OpenPage {
    kind: PageKind,
    positions: Vec<u64>,
    bytes: usize,
    /// Hashes of the lanes or ordering groups, each of which costs a bookmark.
    lists: BTreeSet<u64>,
}

impl PagePlanner {
    /// Plans pages for a replica with this configuration.
    #[must_use]
    pub const fn new(config: EngineConfig) -> Self {
        Self {
            config,
            queues: BTreeMap::new(),
            current: QueueId(0),
            open: Vec::new(),
            messages: 0,
            last_page_id: 0,
            newest_time: Millis(0),
            records: Vec::new(),
        }
    }

    /// Returns the records that must follow `record` in the log. An invalid record is reported
    /// later, when the log is opened.
    #[must_use]
    pub fn push(&mut self, record: &[u8]) -> Vec<Vec<u8>> {
        drop(self.read(&mut Reader::new(record)));
        core::mem::take(&mut self.records)
    }

    fn read(&mut self, reader: &mut Reader<'_>) -> Result<(), ReplayError> {
        let header = Header::decode(reader)?;
        self.newest_time = self.newest_time.max(header.time);
        if header.queue != self.current {
            for page in core::mem::take(&mut self.open) {
                if page.positions.len() >= self.config.page_messages_min() as usize {
                    self.write(page);
                }
            }
            self.current = header.queue;
        }
        if header.kind == Kind::Image {
            for _ in 0..reader.u32()? {
                self.on_message(&Image::decode(reader)?);
            }
        } else if header.kind == Kind::Queue {
            let definition = QueueRecord::decode(header.queue, reader)?.definition;
            self.load_pages(|_| true);
            self.queue().has_own_record = true;
            self.queue().is_ordered = definition.ordering != Ordering::None;
        } else if header.kind == Kind::Relay
            && let RelayRecord::RedrivesBegun { positions, .. } = RelayRecord::decode(reader)?
        {
            self.load_pages(|page| positions.iter().any(|it| page.contains(it)));
            self.queue().redriven.extend(positions);
        }
        Ok(())
    }

    fn on_message(&mut self, image: &Image<'_>) {
        let now = self.newest_time;
        let queue = self.queue();
        let kind = queue.page_kind(image, now);
        if image.unclassified.is_some() && queue.is_ordered && !queue.is_stopped(image) {
            queue.stopped_from = Some(image.position);
            self.load_pages(|page| *page.end() > image.position);
        }
        self.messages += 1;
        // A small broker needs no pages.
        if let Some(kind) = kind.filter(|_| self.messages > self.config.queue_hot) {
            self.add(kind, image);
        }
    }

    fn add(&mut self, kind: PageKind, image: &Image<'_>) {
        let bytes = paged_bytes_max(image);
        let found = self.open.extract_if(.., |it| it.kind == kind).next();
        let mut page = found.unwrap_or_else(|| OpenPage::new(kind));
        if page.positions.len() >= self.config.page_messages as usize
            || page.bytes + bytes > page_bytes(self.config.page_messages)
        {
            self.write(core::mem::replace(&mut page, OpenPage::new(kind)));
        }
        page.positions.push(image.position);
        page.bytes += bytes;
        let hasher = self.config.hasher();
        page.lists.insert(match kind {
            PageKind::Lane | PageKind::Ready => hasher.hash_one((image.key, image.priority)),
            PageKind::Behind => hasher.hash_one(image.group),
            PageKind::Delayed => 0,
        });
        self.open.push(page);
    }

    fn write(&mut self, page: OpenPage) {
        let Some((first, last)) = (page.positions.iter().min()).zip(page.positions.iter().max())
        else {
            return;
        };
        // A bookmark needs about as much memory as a message.
        if page.positions.len() < 2 * page.lists.len() {
            return;
        }
        self.last_page_id += 1;
        let id = self.last_page_id;
        self.queue().pages.push((id, *first..=*last));
        let written = PageWritten {
            id,
            kind: page.kind,
            positions: page.positions,
        };
        let record = self.records.push_mut(Vec::new());
        written.encode(record, self.current, self.newest_time);
    }

    /// Takes back the incomplete pages, and those with a message that may have to be in memory.
    fn load_pages(&mut self, is_affected: impl Fn(&RangeInclusive<u64>) -> bool) {
        self.open.clear();
        let pages = &mut self.queues.entry(self.current).or_default().pages;
        for (id, _) in pages.extract_if(.., |(_, positions)| is_affected(positions)) {
            let record = self.records.push_mut(Vec::new());
            encode_page_loaded(record, self.current, self.newest_time, id);
        }
    }

    fn queue(&mut self) -> &mut PlannedQueue {
        self.queues.entry(self.current).or_default()
    }
}

impl PlannedQueue {
    /// `None` if the leader needs the message in memory.
    fn page_kind(&self, image: &Image<'_>, now: Millis) -> Option<PageKind> {
        let is_letter = image.due.is_some_and(|due| due <= DEAD_LETTER_MARKER_MAX)
            || self.redriven.contains(&image.position);
        if is_letter || image.lease.is_some() || self.is_stopped(image) {
            return None;
        }
        let is_delayed = image.due.is_some_and(|due| due > now);
        if !self.has_own_record {
            return (!is_delayed).then_some(PageKind::Ready);
        }
        image.unclassified.is_none().then_some(match image.group {
            Some(_) => PageKind::Behind,
            None if is_delayed => PageKind::Delayed,
            None => PageKind::Ready,
        })
    }

    fn is_stopped(&self, image: &Image<'_>) -> bool {
        self.stopped_from.is_some_and(|it| it < image.position)
    }
}

impl OpenPage {
    const fn new(kind: PageKind) -> Self {
        Self {
            kind,
            positions: Vec::new(),
            bytes: HEAD,
            lists: BTreeSet::new(),
        }
    }
}

/// Includes the weights, because a later message can give the key one.
fn paged_bytes_max(image: &Image<'_>) -> usize {
    let mut bytes = Vec::with_capacity(128);
    let paged = Image {
        content: ImageContent::At {
            at: Lsn::ZERO,
            len: 0,
        },
        key_weight: u32::MAX,
        ..*image
    };
    paged.encode(&mut bytes);
    bytes.len()
}
