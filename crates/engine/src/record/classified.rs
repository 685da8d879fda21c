//! The `Classified` record: classifications and failed attempts of stored messages.

use tanda_model::ReplayError;

use super::reader::{Reader, decode_narrow};
use super::{put_len, put_short, put_varint};

/// Flags of a `Classified` entry.
mod bit {
    /// A failed attempt rather than a classification.
    pub(super) const FAILED: u8 = 1;
    /// The attempt timed out.
    pub(super) const TIMED_OUT: u8 = 2;
    pub(super) const KEY: u8 = 4;
    pub(super) const WEIGHT: u8 = 8;
    pub(super) const GROUP: u8 = 16;
    pub(super) const DEDUP: u8 = 32;
    /// Attributes follow the payload in the message's content.
    pub(super) const ATTRIBUTES: u8 = 64;
    /// A replacement content follows.
    pub(super) const CONTENT: u8 = 128;
    /// A combination that no script result has: only the content is replaced.
    pub(super) const REWRITTEN: u8 = FAILED | CONTENT;
}

/// The extra recorded state of an unclassified message.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct UnclassifiedFields<'a> {
    /// Failed attempts.
    pub(crate) tries: u32,
    /// How many of the most recent attempts timed out.
    pub(crate) timeouts: u32,
    /// The script version that failed last.
    pub(crate) version: u64,
    /// The provisional deduplication key hash, from the producer's values.
    pub(crate) dedup: Option<u128>,
    /// The producer's idempotency key, if the deduplication key needs it later.
    pub(crate) idempotency_key: &'a [u8],
}

impl UnclassifiedFields<'_> {
    /// The state before any attempt.
    pub(crate) const NEW: Self = Self {
        tries: 0,
        timeouts: 0,
        version: 0,
        dedup: None,
        idempotency_key: &[],
    };

    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        put_varint(out, u64::from(self.tries));
        put_varint(out, u64::from(self.timeouts));
        out.extend_from_slice(&self.version.to_be_bytes());
        out.push(u8::from(self.dedup.is_some()));
        if let Some(hash) = self.dedup {
            out.extend_from_slice(&hash.to_be_bytes());
        }
        put_short(out, self.idempotency_key);
    }
}

/// One entry of a `Classified` record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Classified<'a> {
    /// The script failed, so the message stays unclassified.
    Failed(FailedTry),
    /// The message is classified.
    Done(ClassifiedFields<'a>),
    /// The content has new attributes: its offset in the record, and its bytes.
    Rewritten(usize, &'a [u8]),
}

/// A failed classification attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct FailedTry {
    /// The script version.
    pub(crate) version: u64,
    pub(crate) timed_out: bool,
}

/// A classification.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ClassifiedFields<'a> {
    /// Empty = the unkeyed group.
    pub(crate) key: &'a str,
    /// At least 1.
    pub(crate) weight: u32,
    pub(crate) group: Option<u128>,
    pub(crate) dedup: Option<u128>,
    /// Attributes follow the payload in the content.
    pub(crate) attributes: bool,
    /// The new content and its offset in the record.
    pub(crate) content: Option<(usize, &'a [u8])>,
}

/// Appends an entry to a `Classified` record and returns the offset of its content, if any. The
/// offset in `entry` is ignored.
pub(crate) fn add_classified(
    out: &mut Vec<u8>,
    position: u64,
    entry: &Classified<'_>,
) -> Option<usize> {
    let flags_at = out.len();
    out.push(0);
    out.extend_from_slice(&position.to_be_bytes());
    let mut offset = None;
    let flags = match entry {
        Classified::Failed(failed) => {
            out.extend_from_slice(&failed.version.to_be_bytes());
            bit::FAILED | if failed.timed_out { bit::TIMED_OUT } else { 0 }
        }
        Classified::Done(done) => {
            let (flags, at) = done.encode(out);
            offset = at;
            flags
        }
        Classified::Rewritten(_, content) => {
            put_len(out, content.len());
            offset = Some(out.len());
            out.extend_from_slice(content);
            bit::REWRITTEN
        }
    };
    if let Some(byte) = out.get_mut(flags_at) {
        *byte = flags;
    }
    offset
}

impl ClassifiedFields<'_> {
    fn encode(&self, out: &mut Vec<u8>) -> (u8, Option<usize>) {
        let mut flags = 0;
        if !self.key.is_empty() {
            flags |= bit::KEY;
            put_short(out, self.key.as_bytes());
        }
        if self.weight > 1 {
            flags |= bit::WEIGHT;
            out.extend_from_slice(&self.weight.to_be_bytes());
        }
        for (hash, bit) in [(self.group, bit::GROUP), (self.dedup, bit::DEDUP)] {
            if let Some(hash) = hash {
                flags |= bit;
                out.extend_from_slice(&hash.to_be_bytes());
            }
        }
        if self.attributes {
            flags |= bit::ATTRIBUTES;
        }
        let mut offset = None;
        if let Some((_, bytes)) = self.content {
            flags |= bit::CONTENT;
            put_len(out, bytes.len());
            offset = Some(out.len());
            out.extend_from_slice(bytes);
        }
        (flags, offset)
    }
}

impl<'a> UnclassifiedFields<'a> {
    pub(super) fn decode(reader: &mut Reader<'a>) -> Result<Self, ReplayError> {
        Ok(Self {
            tries: decode_narrow(reader, "tries")?,
            timeouts: decode_narrow(reader, "timeouts")?,
            version: reader.u64()?,
            dedup: match reader.u8()? {
                0 => None,
                1 => Some(reader.u128()?),
                n => return Err(reader.problem(&format!("presence byte {n}"))),
            },
            idempotency_key: {
                let len = reader.u16()?;
                reader.bytes(u32::from(len))?
            },
        })
    }
}

impl<'a> Classified<'a> {
    /// One entry of a `Classified` record, with its position.
    pub(crate) fn decode(reader: &mut Reader<'a>) -> Result<(u64, Self), ReplayError> {
        let flags = reader.u8()?;
        let has = |bit: u8| flags & bit != 0;
        let position = reader.u64()?;
        if flags == bit::REWRITTEN {
            let len = reader.u32()?;
            let offset = reader.offset();
            return Ok((position, Self::Rewritten(offset, reader.bytes(len)?)));
        }
        if has(bit::FAILED) {
            let failed = FailedTry {
                version: reader.u64()?,
                timed_out: has(bit::TIMED_OUT),
            };
            return Ok((position, Self::Failed(failed)));
        }
        let mut done = ClassifiedFields {
            key: if has(bit::KEY) { reader.short()? } else { "" },
            weight: if has(bit::WEIGHT) { reader.u32()? } else { 1 },
            attributes: has(bit::ATTRIBUTES),
            ..ClassifiedFields::default()
        };
        if has(bit::GROUP) {
            done.group = Some(reader.u128()?);
        }
        if has(bit::DEDUP) {
            done.dedup = Some(reader.u128()?);
        }
        if has(bit::CONTENT) {
            let len = reader.u32()?;
            let offset = reader.offset();
            done.content = Some((offset, reader.bytes(len)?));
        }
        Ok((position, Self::Done(done)))
    }
}
