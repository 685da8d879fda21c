//! The messages of one queue in a backup, and the batches in which they return to a broker
//! (docs/development/formats/record-stream.md).

use std::ops::Range;

use tanda_model::content::claims::FAILED_IN;
use tanda_model::{Content, MessageId, QueueId, ReplayError, VhostId, WallOffset};
use tanda_routing::TopologyRecord;

use super::Kind;
use super::catalog::CatalogRecord;
use super::dedup_key::KeyImage;
use super::image::{Image, ImageContent};
use super::reader::{Header, Reader};

/// Finds a queue's ID in the records of a backup.
#[derive(Debug)]
pub struct QueueFinder<'a> {
    vhost_name: &'a str,
    name: &'a str,
    vhost: Option<VhostId>,
}

/// A queue in a backup.
#[derive(Clone, Copy, Debug)]
pub struct SavedQueue {
    id: QueueId,
    /// The source of a dead-letter queue holds the deduplication keys of both.
    dedup_owner: QueueId,
}

/// What a record holds of a [`SavedQueue`].
#[derive(Debug)]
pub enum SavedItem<'a> {
    /// A message.
    Message {
        /// Its position in the queue.
        position: u64,
        /// Its fairness key.
        key: &'a str,
        /// Its image in the record.
        image: Range<usize>,
    },
    /// The deduplication key of a queued message.
    DedupKey(MessageId, u128),
}

/// The data of a [`tanda_model::manage::import::RestoreMessages`] request.
#[derive(Debug)]
pub struct SavedMessageBatch(Vec<u8>);

/// A message of a [`SavedMessageBatch`].
pub(crate) struct SavedMessage<'a> {
    pub(crate) image: Image<'a>,
    /// With its attributes.
    pub(crate) content: &'a [u8],
    pub(crate) dedup: Option<u128>,
    /// The offset of the clock that the image's times refer to.
    pub(crate) clock: WallOffset,
}

impl<'a> QueueFinder<'a> {
    /// Looks for the queue `name` in a virtual host.
    #[must_use]
    pub fn new(vhost_name: &'a str, name: &'a str) -> Self {
        Self {
            vhost_name,
            name,
            // The default virtual host has no record.
            vhost: (vhost_name == "/").then_some(VhostId::DEFAULT),
        }
    }

    /// Returns the queue if this record describes it.
    ///
    /// # Errors
    /// The record is invalid.
    pub fn push(&mut self, record: &[u8]) -> Result<Option<SavedQueue>, ReplayError> {
        let reader = &mut Reader::new(record);
        let header = Header::decode(reader)?;
        if !matches!(header.kind, Kind::Queue | Kind::Vhost) {
            return Ok(None);
        }
        let record = CatalogRecord::decode(header, reader)?;
        if let CatalogRecord::Topology(TopologyRecord::VhostCreated(id, name)) = &record
            && **name == *self.vhost_name
        {
            self.vhost = Some(*id);
        }
        let CatalogRecord::Queue(queue) = record else {
            return Ok(None);
        };
        let mut both = [queue.identity()].into_iter().chain(queue.partner());
        let found = both.find(|it| Some(it.vhost) == self.vhost && *it.name == *self.name);
        Ok(found.map(|it| SavedQueue {
            id: it.id,
            dedup_owner: queue.id,
        }))
    }
}

impl SavedQueue {
    /// The messages and deduplication keys that a record has for this queue.
    ///
    /// # Errors
    /// The record is invalid.
    pub fn items(self, record: &[u8]) -> Result<Vec<SavedItem<'_>>, ReplayError> {
        let reader = &mut Reader::new(record);
        let header = Header::decode(reader)?;
        let mut items = Vec::new();
        if header.kind == Kind::Image && header.queue == self.id {
            for _ in 0..reader.u32()? {
                let start = reader.offset();
                let image = Image::decode(reader)?;
                items.push(SavedItem::Message {
                    position: image.position,
                    key: image.key,
                    image: start..reader.offset(),
                });
            }
        } else if header.kind == Kind::Remembered && header.queue == self.dedup_owner {
            for _ in 0..reader.u32()? {
                let KeyImage { key, id, left, .. } = KeyImage::decode(reader)?;
                items.extend(left.is_none().then_some(SavedItem::DedupKey(id, key)));
            }
        }
        Ok(items)
    }
}

impl SavedMessageBatch {
    /// The leader stores a batch in one step.
    pub const MESSAGES_MAX: usize = 8192;
    /// A batch ends with the message that reaches this size.
    pub const FULL_BYTES: usize = 4 << 20;

    /// An empty batch, for a backup whose clock had this offset.
    #[must_use]
    pub fn new(clock: WallOffset) -> Self {
        Self(clock.0.to_be_bytes().to_vec())
    }

    /// Adds the image of a [`SavedItem::Message`].
    ///
    /// # Errors
    /// The image is invalid.
    pub fn push(
        &mut self,
        image: &[u8],
        dedup_key_of: impl FnOnce(MessageId) -> Option<u128>,
    ) -> Result<(), ReplayError> {
        let dedup = dedup_key_of(Image::decode(&mut Reader::new(image))?.id);
        self.0.extend_from_slice(image);
        self.0.push(dedup.is_some().into());
        self.0.extend(dedup.into_iter().flat_map(u128::to_be_bytes));
        Ok(())
    }

    /// Whether the batch has reached [`Self::FULL_BYTES`].
    #[must_use]
    pub const fn is_full(&self) -> bool {
        self.0.len() >= Self::FULL_BYTES
    }

    /// The encoded batch.
    #[must_use]
    pub fn into_bytes(self) -> Vec<u8> {
        self.0
    }

    /// The IDs of the messages in an encoded batch.
    ///
    /// # Errors
    /// The batch is invalid.
    pub fn ids(data: &[u8]) -> Result<Vec<MessageId>, ReplayError> {
        Ok(Self::decode(data)?.iter().map(|it| it.image.id).collect())
    }

    /// The IDs of the messages that were jobs or dead letters of a job batch.
    ///
    /// # Errors
    /// The batch is invalid.
    pub fn ids_in_job_batches(data: &[u8]) -> Result<Vec<MessageId>, ReplayError> {
        let members = Self::decode(data)?.into_iter().filter(|it| {
            let failed_in = Content::new(it.image.form, it.content).attribute(FAILED_IN);
            it.image.job_batch.is_some() || failed_in.is_some()
        });
        Ok(members.map(|it| it.image.id).collect())
    }

    /// No bytes count as an empty batch.
    pub(crate) fn decode(data: &[u8]) -> Result<Vec<SavedMessage<'_>>, ReplayError> {
        let reader = &mut Reader::new(data);
        let mut messages = Vec::new();
        if data.is_empty() {
            return Ok(messages);
        }
        let clock = WallOffset(reader.u64()?.cast_signed());
        while reader.has_more() {
            if messages.len() == Self::MESSAGES_MAX {
                return Err(reader.problem(&format!("over {} messages", Self::MESSAGES_MAX)));
            }
            if reader.offset() >= Self::FULL_BYTES {
                let limit = Self::FULL_BYTES;
                return Err(reader.problem(&format!("a message begins after {limit} bytes")));
            }
            let image = Image::decode(reader)?;
            let ImageContent::Here { bytes: content, .. } = image.content else {
                return Err(reader.problem("a message lacks its content"));
            };
            if Content::new(image.form, content).payload().is_err() {
                return Err(reader.problem("the content of a message is truncated"));
            }
            messages.push(SavedMessage {
                image,
                content,
                dedup: (reader.u8()? != 0).then(|| reader.u128()).transpose()?,
                clock,
            });
        }
        Ok(messages)
    }
}
