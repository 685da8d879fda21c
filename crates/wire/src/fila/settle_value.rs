//! A Tanda extension: the result or progress of each item of an `Ack` or `ExtendLease`. The values
//! follow the [names of the deliveries](super::resume).
//!
//! ```text
//! u8 kind | unless the kind is 0: bytes value
//! ```

use super::field::{EncodeError, Field};
use crate::cursor::{DecodeError, DecodeErrorKind, Reader};

/// The value of one item.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum SettleValue<'a> {
    /// The item has no value.
    #[default]
    None,
    /// A result or a progress.
    Json(&'a [u8]),
    /// A text that says why the job has no result.
    Missing(&'a [u8]),
}

impl<'a> Field<'a> for SettleValue<'a> {
    const SIZE_MIN: usize = 1;

    fn read(r: &mut Reader<'a>) -> Result<Self, DecodeError> {
        match r.u8()? {
            0 => Ok(Self::None),
            1 => Field::read(r).map(Self::Json),
            2 => Field::read(r).map(Self::Missing),
            tag => Err(r.error(DecodeErrorKind::UnknownTag { what: "value", tag })),
        }
    }

    fn write(&self, out: &mut Vec<u8>) -> Result<(), EncodeError> {
        let (kind, bytes) = match self {
            Self::None => (0, None),
            Self::Json(it) => (1, Some(it)),
            Self::Missing(it) => (2, Some(it)),
        };
        out.push(kind);
        bytes.map_or(Ok(()), |it| it.write(out))
    }

    fn size(&self) -> usize {
        match self {
            Self::None => 1,
            Self::Json(it) | Self::Missing(it) => 1 + it.size(),
        }
    }
}
