//! The records of reports, and the field by which a new message gets one (ADR 53).

use std::sync::Arc;

use tanda_model::manage::reports::ValueKind;
use tanda_model::report::{Link, ReportKey};
use tanda_model::{DepartureReason, Form, Lsn, MessageId, Millis, QueueId, ReplayError};

use super::image::ImageContent;
use super::ledger::decode_reason;
use super::reader::{Reader, decode_form};
use super::{Kind, begin, put_long, put_short};

const SET: u8 = 1;
const FORGOTTEN: u8 = 2;
const RELEASED: u8 = 3;

/// The low bits of the flags are the role.
const ROLE: u8 = 7;
const IS_HELD: u8 = 8;
const IS_PINNED: u8 = 16;
const NOTIFIES: u8 = 32;
const HAS_REASON: u8 = 64;
const HAS_LINK: u8 = 128;

/// In the code of a value: its bytes follow, in place of their log position.
const IS_INLINE: u8 = 128;

/// What a report is about.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[repr(u8)]
pub(crate) enum Role {
    #[default]
    Job = 0,
    Part = 1,
    /// An untracked job that has `on_dead_letter`. The report ends with it.
    Untracked = 2,
    /// A continuation, in the queue of its parts.
    Batch = 3,
    /// The job that is to follow a dead letter.
    Notice = 4,
}

/// What the bytes of a report are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Value {
    Of(ValueKind),
    /// The content of a notice's dead letter.
    Content(Form),
}

/// A report, without its tenant and its link.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Row {
    pub(crate) key: ReportKey,
    pub(crate) id: MessageId,
    /// The start of the retention, or of the pin.
    pub(crate) since: Millis,
    pub(crate) role: Role,
    /// Why the job has left its queue.
    pub(crate) reason: Option<DepartureReason>,
    /// The job is in its queue, or in that queue's dead-letter queue.
    pub(crate) is_held: bool,
    /// Neither the retention nor a budget removes the report.
    pub(crate) is_pinned: bool,
    /// The job has `on_dead_letter`.
    pub(crate) notifies: bool,
    pub(crate) value: Option<Value>,
    pub(crate) len: u32,

    // The remaining fields differ between nodes.
    pub(crate) at: Lsn,
    /// The index of the tenant's account.
    pub(crate) account: u32,
    /// The snapshot generation in which the report was last saved or changed.
    pub(crate) is_odd: bool,
}

const _: () = assert!(size_of::<Option<Row>>() == 64);

/// A report with its complete replicated state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ReportImage<'a> {
    pub(crate) row: Row,
    pub(crate) tenant: &'a str,
    pub(crate) link: Option<Arc<Link>>,
    /// The value, unless `row` has its log position.
    pub(crate) inline: Option<(usize, &'a [u8])>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ReportRecord<'a> {
    Set(Vec<ReportImage<'a>>),
    Forgotten(Vec<ReportKey>),
    /// These reports are no longer pinned.
    Released(Vec<ReportKey>),
}

/// The report with which a new message starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Tracking {
    pub(crate) key: ReportKey,
    pub(crate) role: Role,
    pub(crate) notifies: bool,
}

impl Tracking {
    pub(super) fn encode(self, out: &mut Vec<u8>) {
        out.extend(self.key.0.to_be_bytes());
        out.push(self.role as u8 | (u8::from(self.notifies) * NOTIFIES));
    }

    pub(super) fn decode(reader: &mut Reader<'_>) -> Result<Self, ReplayError> {
        let key = ReportKey(reader.u128()?);
        let flags = reader.u8()?;
        Ok(Self {
            key,
            role: Role::decode(reader, flags & !NOTIFIES)?,
            notifies: flags & NOTIFIES != 0,
        })
    }
}

impl Role {
    /// Whether a client can read the report's result and error.
    pub(crate) const fn is_tracked(self) -> bool {
        matches!(self, Self::Job | Self::Part)
    }

    fn decode(reader: &Reader<'_>, code: u8) -> Result<Self, ReplayError> {
        [
            Self::Job,
            Self::Part,
            Self::Untracked,
            Self::Batch,
            Self::Notice,
        ]
        .into_iter()
        .find(|it| *it as u8 == code)
        .ok_or_else(|| reader.problem(&format!("report role {code} is unknown")))
    }
}

impl Row {
    /// Whether the retention and the budgets apply.
    pub(crate) const fn has_ended(&self) -> bool {
        !self.is_held && !self.is_pinned
    }

    pub(crate) const fn drop_value(&mut self) {
        (self.value, self.at, self.len) = (None, Lsn::ZERO, 0);
    }
}

impl<'a> ReportRecord<'a> {
    /// Begins a record to which [`ReportImage::encode`] appends.
    pub(crate) fn begin_set(out: &mut Vec<u8>, queue: QueueId, now: Millis) {
        begin(out, Kind::Report, queue, now);
        out.push(SET);
    }

    /// For a group whose clock is ahead.
    pub(crate) fn shift_times(&mut self, ahead_ms: u64) {
        if let Self::Set(images) = self {
            (images.iter_mut()).for_each(|it| it.row.since = it.row.since.after_ms(ahead_ms));
        }
    }

    pub(crate) fn to_bytes(&self, queue: QueueId, now: Millis) -> Vec<u8> {
        let mut out = Vec::new();
        begin(&mut out, Kind::Report, queue, now);
        let (subtype, images, keys) = match self {
            Self::Set(images) => (SET, images.as_slice(), &[][..]),
            Self::Forgotten(keys) => (FORGOTTEN, &[][..], keys.as_slice()),
            Self::Released(keys) => (RELEASED, &[][..], keys.as_slice()),
        };
        out.push(subtype);
        images.iter().for_each(|it| it.encode(&mut out));
        out.extend(keys.iter().flat_map(|it| it.0.to_be_bytes()));
        out
    }

    pub(crate) fn decode(reader: &mut Reader<'a>) -> Result<Self, ReplayError> {
        let keys = |reader: &mut Reader<'_>| {
            core::iter::from_fn(|| reader.has_more().then(|| reader.u128().map(ReportKey)))
                .collect::<Result<_, _>>()
        };
        match reader.u8()? {
            SET => core::iter::from_fn(|| reader.has_more().then(|| ReportImage::decode(reader)))
                .collect::<Result<_, _>>()
                .map(Self::Set),
            FORGOTTEN => keys(reader).map(Self::Forgotten),
            RELEASED => keys(reader).map(Self::Released),
            other => Err(reader.problem(&format!("report subtype {other} is unknown"))),
        }
    }

    /// The images of a record from a snapshot.
    pub(crate) fn images(reader: &mut Reader<'a>) -> Result<Vec<ReportImage<'a>>, ReplayError> {
        match Self::decode(reader)? {
            Self::Set(images) => Ok(images),
            Self::Forgotten(_) | Self::Released(_) => Err(reader.problem("expected reports")),
        }
    }
}

impl<'a> ReportImage<'a> {
    /// The same report with this value.
    pub(crate) fn with_value(mut self, value: Value, bytes: &'a [u8]) -> Self {
        self.row.value = Some(value);
        self.row.len = ImageContent::Here { offset: 0, bytes }.len();
        self.inline = Some((0, bytes));
        self
    }

    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        let row = &self.row;
        out.extend(row.key.0.to_be_bytes());
        out.extend(row.id.to_bytes());
        out.extend(row.since.0.to_be_bytes());
        out.push(
            row.role as u8
                | (u8::from(row.is_held) * IS_HELD)
                | (u8::from(row.is_pinned) * IS_PINNED)
                | (u8::from(row.notifies) * NOTIFIES)
                | (u8::from(row.reason.is_some()) * HAS_REASON)
                | (u8::from(self.link.is_some()) * HAS_LINK),
        );
        out.extend(row.reason.map(|it| it as u8));
        put_short(out, self.tenant.as_bytes());
        if let Some(link) = &self.link {
            out.extend(link.parent_key.0.to_be_bytes());
            for queue in [&link.parent_queue, &link.parts_queue, &link.final_queue] {
                put_short(out, queue.as_bytes());
            }
            out.extend(link.parts.to_be_bytes());
            out.extend(link.depth.to_be_bytes());
        }
        self.encode_value(out);
    }

    fn encode_value(&self, out: &mut Vec<u8>) {
        let (code, form) = match self.row.value {
            None => return out.push(0),
            Some(Value::Of(ValueKind::Result)) => (1, None),
            Some(Value::Of(ValueKind::NoResult)) => (2, None),
            Some(Value::Of(ValueKind::Error)) => (3, None),
            Some(Value::Content(form)) => (4, Some(form.byte())),
        };
        out.push(code | (u8::from(self.inline.is_some()) * IS_INLINE));
        out.extend(form);
        if let Some((_, bytes)) = self.inline {
            return put_long(out, bytes);
        }
        out.extend(self.row.len.to_be_bytes());
        out.extend(self.row.at.0.to_be_bytes());
    }

    fn decode(reader: &mut Reader<'a>) -> Result<Self, ReplayError> {
        let key = ReportKey(reader.u128()?);
        let id = MessageId(reader.u128()?);
        let since = reader.millis()?;
        let flags = reader.u8()?;
        let has = |flag: u8| flags & flag != 0;
        let row = Row {
            key,
            id,
            since,
            role: Role::decode(reader, flags & ROLE)?,
            reason: has(HAS_REASON).then(|| decode_reason(reader)).transpose()?,
            is_held: has(IS_HELD),
            is_pinned: has(IS_PINNED),
            notifies: has(NOTIFIES),
            ..Row::default()
        };
        let tenant = reader.short()?;
        let link = has(HAS_LINK).then(|| decode_link(reader, id, tenant));
        let mut image = Self {
            row,
            tenant,
            link: link.transpose()?,
            inline: None,
        };
        image.decode_value(reader)?;
        Ok(image)
    }

    fn decode_value(&mut self, reader: &mut Reader<'a>) -> Result<(), ReplayError> {
        let code = reader.u8()?;
        self.row.value = Some(match code & !IS_INLINE {
            0 => return Ok(()),
            1 => Value::Of(ValueKind::Result),
            2 => Value::Of(ValueKind::NoResult),
            3 => Value::Of(ValueKind::Error),
            4 => Value::Content(decode_form(reader)?),
            other => return Err(reader.problem(&format!("report value {other} is unknown"))),
        });
        self.row.len = reader.u32()?;
        match code & IS_INLINE {
            0 => self.row.at = Lsn(reader.u64()?),
            _ => self.inline = Some((reader.offset(), reader.bytes(self.row.len)?)),
        }
        Ok(())
    }
}

fn decode_link(
    reader: &mut Reader<'_>,
    parent: MessageId,
    tenant: &str,
) -> Result<Arc<Link>, ReplayError> {
    Ok(Arc::new(Link {
        parent,
        parent_key: ReportKey(reader.u128()?),
        tenant: tenant.to_owned(),
        parent_queue: reader.short()?.to_owned(),
        parts_queue: reader.short()?.to_owned(),
        final_queue: reader.short()?.to_owned(),
        parts: reader.u32()?,
        depth: reader.u32()?,
    }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::reader::Header;

    fn read(bytes: &[u8]) -> Result<ReportRecord<'_>, ReplayError> {
        let reader = &mut Reader::new(bytes);
        assert_eq!(Header::decode(reader)?.kind, Kind::Report);
        ReportRecord::decode(reader)
    }

    #[test]
    fn records_round_trip_and_truncated_items_are_errors() {
        let link = Link {
            parent: MessageId(2),
            parent_key: ReportKey(3),
            tenant: "acme".to_owned(),
            parent_queue: "a".to_owned(),
            parts_queue: "b".to_owned(),
            final_queue: "c".to_owned(),
            parts: 4,
            depth: 5,
        };
        let row = Row {
            key: ReportKey(1),
            id: link.parent,
            since: Millis(6),
            role: Role::Notice,
            reason: Some(DepartureReason::Cancelled),
            is_pinned: true,
            notifies: true,
            value: Some(Value::Content(Form::Fire)),
            len: 7,
            at: Lsn(8),
            ..Row::default()
        };
        let image = ReportImage {
            row,
            tenant: "acme",
            link: Some(link.into()),
            inline: None,
        };
        for record in [
            ReportRecord::Set(vec![image]),
            ReportRecord::Forgotten(vec![ReportKey(9)]),
            ReportRecord::Released(vec![ReportKey(9)]),
        ] {
            let bytes = record.to_bytes(QueueId(3), Millis(9));
            assert_eq!(read(&bytes), Ok(record));
            for cut in 28..bytes.len() {
                assert!(read(&bytes[..cut]).is_err(), "cut at {cut}");
            }
        }
    }
}
