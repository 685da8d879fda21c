//! Snapshot records: messages as of one log position.

use tanda_model::{Form, Lsn, MessageId, Millis, QueueId, ReplayError};

use super::classified::UnclassifiedFields;
use super::job_batch::JobBatchNumber;
use super::lease::LoggedLease;
use super::lifetime::Lifetime;
use super::page::PagedLane;
use super::reader::{Reader, decode_narrow, form_of};
use super::{Kind, begin, put_len, put_short, put_varint};

/// Flags for the optional fields of a message image.
mod has {
    pub(super) const KEY: u16 = 1;
    pub(super) const WEIGHTS: u16 = 2;
    pub(super) const DUE: u16 = 4;
    pub(super) const LEASE: u16 = 8;
    pub(super) const GROUP: u16 = 16;
    pub(super) const PRIORITY: u16 = 32;
    pub(super) const COUNTS: u16 = 64;
    /// The message has a deduplication key; no field follows.
    pub(super) const DEDUP: u16 = 128;
    /// The content follows instead of its position in the log.
    pub(super) const CONTENT: u16 = 256;
    /// Attributes follow the payload in the content; no field follows.
    pub(super) const ATTRIBUTES: u16 = 512;
    pub(super) const UNCLASSIFIED: u16 = 1024;
    pub(super) const EXPIRES: u16 = 2048;
    /// A content form byte follows; absent for Fila outside a job batch.
    pub(super) const FORM: u16 = 4096;
    /// The body length follows.
    pub(super) const BODY: u16 = 8192;
    /// No field follows.
    pub(super) const SPILLED: u16 = 16384;
    /// Only with `DUE`; no field follows.
    pub(super) const CONSUMER_DELAY: u16 = 32768;
}

/// Set in the form byte if the number of a job batch follows it. The flags have no free bit.
const FORM_HAS_JOB_BATCH: u8 = 0x80;

/// Where an image's content is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ImageContent<'a> {
    /// In the log or a cold segment.
    At { at: Lsn, len: u32 },
    /// In this record, from `offset` on.
    Here { offset: usize, bytes: &'a [u8] },
}

/// A message with its complete replicated state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Image<'a> {
    pub(crate) position: u64,
    pub(crate) id: MessageId,
    pub(crate) content: ImageContent<'a>,
    pub(crate) key: &'a str,
    pub(crate) priority: u8,
    pub(crate) weight: u32,
    /// The current weight of the message's fairness key.
    pub(crate) key_weight: u32,
    pub(crate) deliveries: u32,
    pub(crate) failures: u32,
    pub(crate) redrives: u16,
    pub(crate) due: Option<Millis>,
    /// `due` comes from a [`Kind::ConsumerDelay`].
    pub(crate) has_consumer_delay: bool,
    pub(crate) lease: Option<LoggedLease>,
    pub(crate) group: Option<u128>,
    pub(crate) dedup: bool,
    /// Attributes follow the payload in the content.
    pub(crate) attributes: bool,
    pub(crate) unclassified: Option<UnclassifiedFields<'a>>,
    /// The message's own expiry time, and the time from which the queue's TTL counts.
    pub(crate) expires: Option<Lifetime>,
    pub(crate) form: Form,
    /// Only in queues with a byte limit.
    pub(crate) body_len: Option<u32>,
    /// See [`super::stored::StoredMessage::is_spilled`].
    pub(crate) is_spilled: bool,
    pub(crate) job_batch: Option<JobBatchNumber>,
}

/// Offset of the entry count.
const COUNT: usize = 26;

/// Starts a record with an entry count, set by [`finish_counted`].
pub(crate) fn begin_counted(out: &mut Vec<u8>, kind: Kind, queue: QueueId, now: Millis) {
    begin(out, kind, queue, now);
    put_len(out, 0);
}

/// Sets the count of a record that [`begin_counted`] started.
pub(crate) fn finish_counted(out: &mut [u8], count: u32) {
    if let Some(place) = out.get_mut(COUNT..COUNT + 4) {
        place.copy_from_slice(&count.to_be_bytes());
    }
}

impl Image<'_> {
    /// Appends one message to an `Image` record.
    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.flags().to_be_bytes());
        out.extend_from_slice(&self.position.to_be_bytes());
        out.extend_from_slice(&self.id.to_bytes());
        if !self.key.is_empty() {
            put_short(out, self.key.as_bytes());
        }
        if self.has_weights() {
            out.extend_from_slice(&self.weight.to_be_bytes());
            out.extend_from_slice(&self.key_weight.to_be_bytes());
        }
        if let Some(time) = self.due {
            out.extend_from_slice(&time.0.to_be_bytes());
        }
        if let Some(lease) = self.lease {
            lease.encode(out);
        }
        if let Some(hash) = self.group {
            out.extend_from_slice(&hash.to_be_bytes());
        }
        if self.priority != 0 {
            out.push(self.priority);
        }
        if self.has_counts() {
            put_varint(out, u64::from(self.deliveries));
            put_varint(out, u64::from(self.failures));
            put_varint(out, u64::from(self.redrives));
        }
        if let Some(fields) = &self.unclassified {
            fields.encode(out);
        }
        if let Some(lifetime) = self.expires {
            lifetime.encode(out);
        }
        if let Some(number) = self.job_batch {
            out.push(self.form.byte() | FORM_HAS_JOB_BATCH);
            put_varint(out, number);
        } else if self.form != Form::Fila {
            out.push(self.form.byte());
        }
        if let Some(len) = self.body_len {
            out.extend_from_slice(&len.to_be_bytes());
        }
        match self.content {
            ImageContent::At { at, len } => {
                out.extend_from_slice(&len.to_be_bytes());
                out.extend_from_slice(&at.0.to_be_bytes());
            }
            ImageContent::Here { offset: _, bytes } => {
                put_len(out, bytes.len());
                out.extend_from_slice(bytes);
            }
        }
    }

    fn flags(&self) -> u16 {
        let here = matches!(self.content, ImageContent::Here { .. });
        let fields = [
            (!self.key.is_empty(), has::KEY),
            (self.has_weights(), has::WEIGHTS),
            (self.due.is_some(), has::DUE),
            (
                self.due.is_some() && self.has_consumer_delay,
                has::CONSUMER_DELAY,
            ),
            (self.lease.is_some(), has::LEASE),
            (self.group.is_some(), has::GROUP),
            (self.priority != 0, has::PRIORITY),
            (self.has_counts(), has::COUNTS),
            (self.dedup, has::DEDUP),
            (here, has::CONTENT),
            (self.attributes, has::ATTRIBUTES),
            (self.unclassified.is_some(), has::UNCLASSIFIED),
            (self.expires.is_some(), has::EXPIRES),
            (
                self.form != Form::Fila || self.job_batch.is_some(),
                has::FORM,
            ),
            (self.body_len.is_some(), has::BODY),
            (self.is_spilled, has::SPILLED),
        ];
        let there = fields.into_iter().filter(|(is_there, _)| *is_there);
        there.fold(0, |flags, (_, bit)| flags | bit)
    }

    const fn has_weights(&self) -> bool {
        self.weight != 1 || self.key_weight != 1
    }

    const fn has_counts(&self) -> bool {
        self.deliveries != 0 || self.failures != 0 || self.redrives != 0
    }
}

impl<'a> Image<'a> {
    pub(crate) const fn lane(&self) -> PagedLane<'a> {
        PagedLane {
            key: self.key,
            priority: self.priority,
            weight: self.key_weight,
        }
    }

    /// One message of an `Image` record.
    pub(crate) fn decode(reader: &mut Reader<'a>) -> Result<Self, ReplayError> {
        let flags = decode_flags(reader)?;
        let has = |flag: u16| flags & flag != 0;
        let mut image = Self {
            position: reader.u64()?,
            id: MessageId(reader.u128()?),
            content: ImageContent::At {
                at: Lsn::ZERO,
                len: 0,
            },
            key: if has(has::KEY) { reader.short()? } else { "" },
            priority: 0,
            weight: 1,
            key_weight: 1,
            deliveries: 0,
            failures: 0,
            redrives: 0,
            due: None,
            has_consumer_delay: has(has::CONSUMER_DELAY),
            lease: None,
            group: None,
            dedup: has(has::DEDUP),
            attributes: has(has::ATTRIBUTES),
            unclassified: None,
            expires: None,
            form: Form::Fila,
            body_len: None,
            is_spilled: has(has::SPILLED),
            job_batch: None,
        };
        if has(has::WEIGHTS) {
            (image.weight, image.key_weight) = (reader.u32()?, reader.u32()?);
        }
        if has(has::DUE) {
            image.due = Some(reader.millis()?);
        }
        if has(has::LEASE) {
            image.lease = Some(LoggedLease::decode(reader)?);
        }
        if has(has::GROUP) {
            image.group = Some(reader.u128()?);
        }
        if has(has::PRIORITY) {
            image.priority = reader.u8()?;
        }
        if has(has::COUNTS) {
            image.deliveries = decode_narrow(reader, "deliveries")?;
            image.failures = decode_narrow(reader, "failures")?;
            image.redrives = decode_narrow(reader, "redrives")?;
        }
        if has(has::UNCLASSIFIED) {
            image.unclassified = Some(UnclassifiedFields::decode(reader)?);
        }
        if has(has::EXPIRES) {
            image.expires = Some(Lifetime::decode(reader)?);
        }
        if has(has::FORM) {
            (image.form, image.job_batch) = decode_form_and_job_batch(reader)?;
        }
        image.body_len = has(has::BODY).then(|| reader.u32()).transpose()?;
        let len = reader.u32()?;
        image.content = if has(has::CONTENT) {
            let offset = reader.offset();
            let bytes = reader.bytes(len)?;
            ImageContent::Here { offset, bytes }
        } else {
            let at = Lsn(reader.u64()?);
            ImageContent::At { at, len }
        };
        Ok(image)
    }
}

fn decode_form_and_job_batch(
    reader: &mut Reader<'_>,
) -> Result<(Form, Option<JobBatchNumber>), ReplayError> {
    let byte = reader.u8()?;
    let form = form_of(reader, byte & !FORM_HAS_JOB_BATCH)?;
    let job_batch = (byte & FORM_HAS_JOB_BATCH != 0).then(|| reader.varint());
    Ok((form, job_batch.transpose()?))
}

fn decode_flags(reader: &mut Reader<'_>) -> Result<u16, ReplayError> {
    let flags = reader.u16()?;
    if flags & (has::CONSUMER_DELAY | has::DUE) == has::CONSUMER_DELAY {
        return Err(reader.problem(&format!("an image with unknown fields {flags:#x}")));
    }
    Ok(flags)
}

impl ImageContent<'_> {
    pub(crate) fn len(&self) -> u32 {
        match self {
            Self::At { len, .. } => *len,
            Self::Here { bytes, .. } => u32::try_from(bytes.len()).unwrap_or(u32::MAX),
        }
    }
}
