//! Splits snapshot records into small message records for a backup or another replica.
//!
//! Pages that the snapshot references are read and split too, so that [`crate::inline_contents`]
//! can add contents one record at a time with little memory.

use tanda_model::ReplayError;

use crate::ReadPage;
use crate::record::Kind;
use crate::record::classified::UnclassifiedFields;
use crate::record::image::{Image, ImageContent, begin_counted, finish_counted};
use crate::record::page::{PageWritten, PagedLane, decode_pages};
use crate::record::reader::{Header, Reader};
use crate::state::queue::entries::Flags;
use crate::state::queue::mixed;
use crate::storage::page::{PagedMessage, read_page};
use crate::storage::page_ref::PageRef;
use crate::throttle::log::detach_state;

/// Maximum content bytes per record, unless it holds a single message.
const CONTENT_BYTES: usize = 1 << 20;
/// Approximate record bytes per message, excluding content.
const MESSAGE_BYTES: usize = 96;

/// Appends to `out` records with about 1 MiB of contents each, covering the messages in `record` or
/// in the pages it references. Other records pass through unchanged.
///
/// # Errors
/// `ReplayError` if the record is malformed, or a page is unreadable or not the expected one.
pub fn expand_state(
    record: &[u8],
    read: &mut ReadPage<'_>,
    out: &mut Vec<Vec<u8>>,
) -> Result<(), ReplayError> {
    expand(record, Purpose::Backup, read, out)
}

/// Like [`expand_state`], for a replica that continues with the log after the snapshot. The
/// replica writes the same pages again, because later records name them.
///
/// # Errors
/// See [`expand_state`].
pub fn expand_for_replica(
    record: &[u8],
    read: &mut ReadPage<'_>,
    out: &mut Vec<Vec<u8>>,
) -> Result<(), ReplayError> {
    expand(record, Purpose::Replica, read, out)
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Purpose {
    Backup,
    Replica,
}

fn expand(
    record: &[u8],
    purpose: Purpose,
    read: &mut ReadPage<'_>,
    out: &mut Vec<Vec<u8>>,
) -> Result<(), ReplayError> {
    let mut reader = Reader::new(record);
    let header = Header::decode(&mut reader)?;
    let mut splitter = Splitter {
        header,
        record: Vec::new(),
        count: 0,
        bytes: 0,
        out,
    };
    if header.kind == Kind::Image {
        for _ in 0..reader.u32()? {
            splitter.push(&Image::decode(&mut reader)?);
        }
    } else if header.kind == Kind::Report {
        super::reports::split(header, &mut reader, CONTENT_BYTES, splitter.out)?;
    } else if matches!(header.kind, Kind::Pages | Kind::MixedPages) {
        read_pages(header, &mut reader, read, |page, images| {
            let (id, slot) = (page.id, page.slot.0);
            let problem = format!("page {id} in slot {slot} cannot be read");
            let images = images.ok_or(ReplayError { problem })?;
            images.iter().for_each(|image| splitter.push(image));
            if purpose == Purpose::Replica {
                splitter.push_page(page, &images);
            }
            Ok(())
        })?;
    } else if header.kind != Kind::PageWritten || purpose == Purpose::Replica {
        let mut record = record.to_vec();
        if header.kind == Kind::Throttle && purpose == Purpose::Backup {
            detach_state(&mut record);
        }
        splitter.out.push(record);
    }
    splitter.end();
    Ok(())
}

/// Passes each page of a `Pages` or `MixedPages` record to `visit`, with its messages if the page
/// is readable.
pub(super) fn read_pages(
    header: Header,
    reader: &mut Reader<'_>,
    read: &mut ReadPage<'_>,
    mut visit: impl FnMut(&PageRef, Option<Vec<Image<'_>>>) -> Result<(), ReplayError>,
) -> Result<(), ReplayError> {
    let lane = (header.kind == Kind::Pages).then(|| PagedLane::decode(reader));
    let (lane, mut bytes) = (lane.transpose()?, Vec::new());
    for page in decode_pages(header.kind, reader)? {
        let images = match lane {
            _ if !read(page.slot, &mut bytes) => None,
            Some(lane) => read_page(&bytes, page.head(header.queue))
                .map(|messages| messages.map(|it| Image::of_paged(lane, &it)).collect()),
            None => mixed::decode(header.queue, &page, &bytes),
        };
        visit(&page, images)?;
    }
    Ok(())
}

/// The record under construction.
struct Splitter<'a> {
    header: Header,
    record: Vec<u8>,
    count: u32,
    bytes: usize,
    out: &'a mut Vec<Vec<u8>>,
}

impl Splitter<'_> {
    fn push(&mut self, image: &Image<'_>) {
        let len = image.content.len() as usize;
        let bytes = MESSAGE_BYTES + image.key.len() + len;
        if self.bytes + bytes > CONTENT_BYTES {
            self.end();
        }
        if self.count == 0 {
            let (queue, time) = (self.header.queue, self.header.time);
            begin_counted(&mut self.record, Kind::Image, queue, time);
        }
        image.encode(&mut self.record);
        self.count += 1;
        self.bytes += bytes;
    }

    fn push_page(&mut self, page: &PageRef, images: &[Image<'_>]) {
        self.end();
        let written = PageWritten {
            id: page.id,
            kind: page.kind,
            positions: images.iter().map(|image| image.position).collect(),
        };
        let record = self.out.push_mut(Vec::new());
        written.encode(record, self.header.queue, self.header.time);
    }

    fn end(&mut self) {
        if self.count > 0 {
            finish_counted(&mut self.record, self.count);
            self.out.push(core::mem::take(&mut self.record));
        }
        (self.count, self.bytes) = (0, 0);
    }
}

impl<'a> Image<'a> {
    /// Builds the image of a message in a lane page, which holds only plain messages.
    pub(crate) const fn of_paged(lane: PagedLane<'a>, message: &PagedMessage) -> Self {
        Self {
            position: message.position,
            id: message.id,
            content: ImageContent::At {
                at: message.at,
                len: message.len,
            },
            key: lane.key,
            priority: lane.priority,
            weight: message.weight,
            key_weight: lane.weight,
            deliveries: message.deliveries,
            failures: message.failures,
            redrives: message.redrives,
            due: None,
            has_consumer_delay: false,
            lease: None,
            group: None,
            dedup: Flags::from_bits(message.flags).has(Flags::DEDUP),
            attributes: Flags::from_bits(message.flags).has(Flags::ATTRIBUTES),
            unclassified: if Flags::from_bits(message.flags).has(Flags::UNCLASSIFIED) {
                Some(UnclassifiedFields::NEW)
            } else {
                None
            },
            expires: None,
            form: Flags::from_bits(message.flags).form(),
            body_len: None,
            is_spilled: false,
            job_batch: None,
        }
    }
}
