//! Decodes the fields that several kinds of record share.

pub(crate) use tanda_base::Reader;

use tanda_model::{Form, Millis, QueueId, ReplayError};

use super::{Kind, VERSION};

/// The header common to all records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Header {
    pub(crate) kind: Kind,
    pub(crate) queue: QueueId,
    pub(crate) time: Millis,
}

impl Header {
    pub(crate) fn decode(reader: &mut Reader<'_>) -> Result<Self, ReplayError> {
        let kind = reader.u8()?;
        let version = reader.u8()?;
        if version != VERSION {
            let description =
                format!("record version {version}, this build reads version {VERSION}");
            return Err(reader.problem(&description));
        }
        let kind = Kind::from_byte(kind)
            .ok_or_else(|| reader.problem(&format!("record kind {kind} is unknown")))?;
        let queue = QueueId(reader.u32()?);
        let (_term, _index) = (reader.u32()?, reader.u64()?);
        Ok(Self {
            kind,
            queue,
            time: reader.millis()?,
        })
    }
}

pub(crate) fn decode_form(reader: &mut Reader<'_>) -> Result<Form, ReplayError> {
    let byte = reader.u8()?;
    form_of(reader, byte)
}

pub(super) fn form_of(reader: &Reader<'_>, byte: u8) -> Result<Form, ReplayError> {
    Form::from_byte(byte).ok_or_else(|| reader.problem(&format!("content form {byte} is unknown")))
}

/// Decodes a varint that must fit in `T`.
pub(super) fn decode_narrow<T: TryFrom<u64>>(
    reader: &mut Reader<'_>,
    description: &str,
) -> Result<T, ReplayError> {
    let number = reader.varint()?;
    T::try_from(number).map_err(|_large| reader.problem(&format!("{number} {description}")))
}
