//! Salvage: replays a log with gaps, skipping invalid records and creating queues for orphaned
//! messages.
//!
//! The effect of a lost record depends on its kind. `Stored`: its messages are lost. `Removed`,
//! `Moved`, `Leased`: the change is undone, so acknowledged messages reappear. `Queue`: its
//! messages appear in a queue named `lost-<id>` with default policies, or under its older policies.
//! `QueueDeleted`: the queue reappears, unless its name was reused.

use std::collections::BTreeMap;

use tanda_model::{Lsn, QueueId, QueueSpec, ReplayError, VhostId};

use super::expand::read_pages;
use crate::record::Kind;
use crate::record::catalog::CatalogRecord;
use crate::record::image::{Image, ImageContent, begin_counted, finish_counted};
use crate::record::queue::QueueRecord;
use crate::record::reader::{Header, Reader};
use crate::storage::page::PagedMessage;
use crate::{ReadPage, Replica};

/// Target size of an `Image` record.
const RECORD_BYTES: usize = 1 << 20;

/// Counts from [`inline_contents`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Inlined {
    /// Messages whose contents were inlined.
    pub messages: u64,
    /// Bytes of those contents.
    pub bytes: u64,
    /// Messages and reports whose contents cannot be read.
    pub lost: u64,
}

impl Replica {
    /// Like [`Self::replay`], for a log with missing parts. Pages are loaded at once with `read`.
    /// Returns the number of messages lost in unreadable pages.
    ///
    /// # Errors
    /// The record was skipped, wholly or in part. Continue with the next one.
    pub fn replay_lenient(
        &mut self,
        at: Lsn,
        record: &[u8],
        read: &mut ReadPage<'_>,
    ) -> Result<u64, ReplayError> {
        let mut reader = Reader::new(record);
        let header = Header::decode(&mut reader)?;
        if matches!(header.kind, Kind::Pages | Kind::MixedPages) {
            return self.load_pages(header, &mut reader, read);
        }
        if header.kind == Kind::Queue {
            self.drop_namesake(&QueueRecord::decode(header.queue, &mut reader)?);
        }
        if !matches!(header.kind, Kind::PageLoaded | Kind::PageWritten) {
            self.replay(at, record)?;
        }
        Ok(0)
    }

    /// Names are unique, so an older queue of this name was deleted by a lost record.
    fn drop_namesake(&mut self, queue: &QueueRecord) {
        for identity in [Some(queue.identity()), queue.partner()]
            .into_iter()
            .flatten()
        {
            let Some(index) = self.state.queues.find_in(identity.vhost, &identity.name) else {
                continue;
            };
            let found = self.state.queues.at(index).state.identity().id;
            if found != queue.id && found != queue.dead_letters {
                self.drop_queue(found);
            }
        }
    }

    fn drop_queue(&mut self, id: QueueId) {
        self.apply_catalog(CatalogRecord::QueueDeleted {
            id,
            dead_letters: QueueId(0),
            exchanges: Vec::new(),
        });
    }

    fn load_pages(
        &mut self,
        header: Header,
        reader: &mut Reader<'_>,
        read: &mut ReadPage<'_>,
    ) -> Result<u64, ReplayError> {
        let mut lost = 0;
        read_pages(header, reader, read, |page, images| {
            if images.is_none() {
                lost += u64::from(page.count);
            }
            for image in images.iter().flatten() {
                self.messages()
                    .image(header.queue, image, PagedMessage::from(image).at);
            }
            Ok(())
        })?;
        Ok(lost)
    }

    /// Gives each queue whose own record is lost a name and default policies, and returns the
    /// names. Call it after the last record.
    pub fn name_lost_queues(&mut self) -> Vec<String> {
        self.state
            .keyspaces
            .repair(self.newest_time, &mut Vec::new());
        let queues = self.state.queues.iter().map(|(_, queue)| &queue.state);
        let unnamed = queues.filter(|queue| !queue.is_named());
        let unnamed: BTreeMap<_, _> = unnamed
            .map(|it| (it.identity().id, it.entries.len()))
            .collect();
        let mut names = Vec::new();
        for (id, messages) in unnamed {
            if messages == 0 {
                self.drop_queue(id);
                continue;
            }
            let mut name = format!("lost-{id}");
            while self.state.queues.find_in(VhostId::DEFAULT, &name).is_some() {
                name.push('x');
            }
            self.apply_catalog(CatalogRecord::Queue(Box::new(QueueRecord {
                id,
                dead_letters: self.state.queues.next_id(),
                vhost: VhostId::DEFAULT,
                name: name.clone(),
                next_position: 1,
                dead_letters_next_position: 1,
                definition: tanda_model::settings::QueueDefinition::of_fila(
                    &QueueSpec::default().resolve(&self.config.defaults),
                ),
                creator: None,
                clients: None,
            })));
            names.push(name);
        }
        names
    }
}

/// Makes a record self-contained by inlining its messages' contents from `read`, omitting messages
/// that are transient or whose contents are unreadable. Other records pass through unchanged.
///
/// # Errors
/// `ReplayError` if the record is malformed.
pub fn inline_contents(
    record: &[u8],
    read: &mut dyn FnMut(Lsn, u32, &mut Vec<u8>) -> bool,
    out: &mut Vec<Vec<u8>>,
) -> Result<Inlined, ReplayError> {
    let mut reader = Reader::new(record);
    let header = Header::decode(&mut reader)?;
    let mut inlined = Inlined::default();
    if header.kind == Kind::Report {
        let (record, lost) = super::reports::inline(header, &mut reader, read)?;
        out.push(record);
        return Ok(Inlined { lost, ..inlined });
    }
    if header.kind != Kind::Image {
        out.push(record.to_vec());
        return Ok(inlined);
    }
    let mut next = Vec::new();
    let mut count = 0;
    let mut content = Vec::new();
    for _ in 0..reader.u32()? {
        let image = Image::decode(&mut reader)?;
        let bytes = match image.content {
            _ if image.is_spilled => continue,
            ImageContent::Here { bytes, .. } => bytes,
            ImageContent::At { at, len } => {
                if !read(at, len, &mut content) {
                    inlined.lost += 1;
                    continue;
                }
                content.as_slice()
            }
        };
        inlined.messages += 1;
        inlined.bytes += bytes.len() as u64;
        if count > 0 && next.len() + bytes.len() > RECORD_BYTES {
            finish_counted(&mut next, count);
            out.push(core::mem::take(&mut next));
            count = 0;
        }
        if count == 0 {
            begin_counted(&mut next, Kind::Image, header.queue, header.time);
        }
        let content = ImageContent::Here { offset: 0, bytes };
        Image { content, ..image }.encode(&mut next);
        count += 1;
    }
    if count > 0 {
        finish_counted(&mut next, count);
        out.push(next);
    }
    Ok(inlined)
}

/// The name of a record's kind (docs/development/formats/records.md); for reports.
#[must_use]
pub fn record_kind(record: &[u8]) -> String {
    match record.first() {
        None => "empty".to_owned(),
        Some(byte) => match Kind::from_byte(*byte) {
            Some(kind) => format!("{kind:?}"),
            None => format!("kind {byte}"),
        },
    }
}
