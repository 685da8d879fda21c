//! The `Stored` record: new messages of one queue, with consecutive positions and ids.

use tanda_model::{Form, Lsn, MessageId, Millis, QueueId, ReplayError};

use super::atomic::HEADER;
use super::classified::UnclassifiedFields;
use super::job_batch::Joining;
use super::lifetime::Lifetime;
use super::reader::{Reader, decode_form};
use super::report::Tracking;
use super::{Kind, begin, put_short};

/// Flags of a stored message that say which optional fields follow.
mod has {
    pub(super) const KEY: u8 = 1;
    pub(super) const WEIGHT: u8 = 2;
    pub(super) const DUE: u8 = 4;
    pub(super) const DEDUP: u8 = 8;
    pub(super) const GROUP: u8 = 16;
    pub(super) const PRIORITY: u8 = 32;
    /// The content is in an earlier record, whose address follows instead of the bytes.
    pub(super) const SHARED: u8 = 64;
    /// A second byte of flags follows these fields.
    pub(super) const MORE: u8 = 128;
}

/// The second byte of flags.
mod more {
    pub(super) const ATTRIBUTES: u8 = 1;
    pub(super) const UNCLASSIFIED: u8 = 2;
    pub(super) const EXPIRES: u8 = 4;
    pub(super) const FORM: u8 = 8;
    pub(super) const BODY: u8 = 16;
    pub(super) const SPILLED: u8 = 32;
    pub(super) const JOB_BATCH: u8 = 64;
    pub(super) const REPORT: u8 = 128;
}

/// The first fields of the record.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct StoredHead {
    pub(crate) first_position: u64,
    pub(crate) first_id: MessageId,
    pub(crate) count: u32,
}

impl StoredHead {
    const BYTES: usize = 28;

    /// Begins a record and leaves space for the head, which is known only at the end.
    pub(crate) fn begin(out: &mut Vec<u8>, queue: QueueId, now: Millis) {
        begin(out, Kind::Stored, queue, now);
        out.extend_from_slice(&[0; Self::BYTES]);
    }

    pub(crate) fn finish(&self, out: &mut [u8]) {
        let Some(head) = out.get_mut(HEADER..HEADER + Self::BYTES) else {
            return;
        };
        let (position, rest) = head.split_at_mut(8);
        let (id, count) = rest.split_at_mut(16);
        position.copy_from_slice(&self.first_position.to_be_bytes());
        id.copy_from_slice(&self.first_id.to_bytes());
        count.copy_from_slice(&self.count.to_be_bytes());
    }

    pub(crate) fn decode(reader: &mut Reader<'_>) -> Result<Self, ReplayError> {
        Ok(Self {
            first_position: reader.u64()?,
            first_id: MessageId(reader.u128()?),
            count: reader.u32()?,
        })
    }
}

/// A new message, without its content.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct StoredMessage<'a> {
    /// The fairness key.
    pub(crate) key: &'a str,
    pub(crate) weight: u32,
    pub(crate) due: Option<Millis>,
    /// The hash of the deduplication key.
    pub(crate) dedup: Option<u128>,
    /// The hash of the ordering key.
    pub(crate) group: Option<u128>,
    pub(crate) priority: u8,
    /// A script's attributes follow the payload in the content.
    pub(crate) attributes: bool,
    pub(crate) unclassified: Option<UnclassifiedFields<'a>>,
    /// The message's own expiry time, and the time from which the queue's TTL counts.
    pub(crate) expires: Option<Lifetime>,
    pub(crate) form: Form,
    /// The length of the body, in a queue with a limit on bytes.
    pub(crate) body_len: Option<u32>,
    /// The message is transient, and is logged only to save memory or for the counts of its job
    /// batch. The next leader removes it.
    pub(crate) is_spilled: bool,
    pub(crate) job_batch: Option<Joining<'a>>,
    pub(crate) report: Option<Tracking>,
    /// The length of the content, with attributes.
    pub(crate) len: u32,
}

/// Where the content of a stored message is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StoredAt {
    /// At this offset of the record.
    Here(usize),
    /// In an earlier record.
    Log(Lsn),
}

impl<'a> StoredMessage<'a> {
    /// Appends the message to a record. `content` is left out if the log has it at `shared`.
    pub(crate) fn encode(
        &self,
        out: &mut Vec<u8>,
        content: [&[u8]; 2],
        shared: Option<Lsn>,
    ) -> StoredAt {
        let flags_at = out.len();
        out.push(0);
        let mut flags = 0;
        if !self.key.is_empty() {
            flags |= has::KEY;
            put_short(out, self.key.as_bytes());
        }
        if self.weight > 1 {
            flags |= has::WEIGHT;
            out.extend_from_slice(&self.weight.to_be_bytes());
        }
        if let Some(due) = self.due {
            flags |= has::DUE;
            out.extend_from_slice(&due.0.to_be_bytes());
        }
        if let Some(hash) = self.dedup {
            flags |= has::DEDUP;
            out.extend_from_slice(&hash.to_be_bytes());
        }
        if let Some(hash) = self.group {
            flags |= has::GROUP;
            out.extend_from_slice(&hash.to_be_bytes());
        }
        if self.priority != 0 {
            flags |= has::PRIORITY;
            out.push(self.priority);
        }
        flags |= self.encode_more(out) | shared.map_or(0, |_| has::SHARED);
        if let Some(byte) = out.get_mut(flags_at) {
            *byte = flags;
        }
        out.extend_from_slice(&self.len.to_be_bytes());
        if let Some(at) = shared {
            out.extend_from_slice(&at.0.to_be_bytes());
            return StoredAt::Log(at);
        }
        let offset = out.len();
        for part in content {
            out.extend_from_slice(part);
        }
        StoredAt::Here(offset)
    }

    /// Appends the second byte of flags and its fields, if there are any.
    fn encode_more(&self, out: &mut Vec<u8>) -> u8 {
        let flags = [
            (self.attributes, more::ATTRIBUTES),
            (self.unclassified.is_some(), more::UNCLASSIFIED),
            (self.expires.is_some(), more::EXPIRES),
            (self.form != Form::Fila, more::FORM),
            (self.body_len.is_some(), more::BODY),
            (self.is_spilled, more::SPILLED),
            (self.job_batch.is_some(), more::JOB_BATCH),
            (self.report.is_some(), more::REPORT),
        ];
        let set = flags.into_iter().filter(|(is_set, _)| *is_set);
        let more = set.fold(0, |all, (_, flag)| all | flag);
        if more == 0 {
            return 0;
        }
        out.push(more);
        if let Some(fields) = &self.unclassified {
            fields.encode(out);
        }
        if let Some(lifetime) = self.expires {
            lifetime.encode(out);
        }
        if self.form != Form::Fila {
            out.push(self.form.byte());
        }
        if let Some(len) = self.body_len {
            out.extend_from_slice(&len.to_be_bytes());
        }
        if let Some(joining) = self.job_batch {
            joining.encode(out);
        }
        if let Some(tracking) = self.report {
            tracking.encode(out);
        }
        has::MORE
    }

    pub(crate) fn decode(reader: &mut Reader<'a>) -> Result<(Self, StoredAt), ReplayError> {
        let flags = reader.u8()?;
        let has = |flag: u8| flags & flag != 0;
        let mut message = Self {
            key: if has(has::KEY) { reader.short()? } else { "" },
            weight: if has(has::WEIGHT) { reader.u32()? } else { 1 },
            due: has(has::DUE).then(|| reader.millis()).transpose()?,
            dedup: has(has::DEDUP).then(|| reader.u128()).transpose()?,
            group: has(has::GROUP).then(|| reader.u128()).transpose()?,
            priority: if has(has::PRIORITY) { reader.u8()? } else { 0 },
            ..Self::default()
        };
        if has(has::MORE) {
            message.decode_more(reader)?;
        }
        message.len = reader.u32()?;
        if has(has::SHARED) {
            return Ok((message, StoredAt::Log(Lsn(reader.u64()?))));
        }
        let offset = reader.offset();
        reader.bytes(message.len)?;
        Ok((message, StoredAt::Here(offset)))
    }

    fn decode_more(&mut self, reader: &mut Reader<'a>) -> Result<(), ReplayError> {
        let flags = reader.u8()?;
        let has = |flag: u8| flags & flag != 0;
        self.attributes = has(more::ATTRIBUTES);
        self.is_spilled = has(more::SPILLED);
        self.unclassified = has(more::UNCLASSIFIED)
            .then(|| UnclassifiedFields::decode(reader))
            .transpose()?;
        self.expires = has(more::EXPIRES)
            .then(|| Lifetime::decode(reader))
            .transpose()?;
        self.form = if has(more::FORM) {
            decode_form(reader)?
        } else {
            Form::Fila
        };
        self.body_len = has(more::BODY).then(|| reader.u32()).transpose()?;
        self.job_batch = has(more::JOB_BATCH)
            .then(|| Joining::decode(reader))
            .transpose()?;
        self.report = has(more::REPORT)
            .then(|| Tracking::decode(reader))
            .transpose()?;
        Ok(())
    }
}
