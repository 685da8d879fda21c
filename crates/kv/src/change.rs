//! Logged changes to the key-value store. Each change identifies its key by a unique id and states
//! the resulting value, so replaying it twice, or onto a newer snapshot, converges to the same
//! state.

use tanda_base::encode::{put_short, put_varint};
use tanda_base::{Reader, ReplayError};

use crate::body::NEVER;
use crate::datum::{Datum, DatumForm, KeyType};
use crate::member::{self, Member};
use crate::typed::{DataType, Declaration};

/// Added to the ID of a JSON payload's type, in place of its form.
const TAGGED: u8 = 128;

/// A change to one key.
#[derive(Clone, Debug, PartialEq)]
#[expect(
    missing_docs,
    reason = "docs/development/formats/records.md describes each change"
)]
pub enum Change {
    /// The key was created, empty.
    Created {
        key_type: KeyType,
        expires_at: u64,
        name: Box<str>,
    },
    /// The key was deleted.
    Deleted,
    Renamed {
        name: Box<str>,
    },
    Expires {
        expires_at: u64,
    },
    Value {
        version: u64,
        datum: Datum,
    },
    Counter {
        value: i64,
    },
    Field {
        field: Box<str>,
        datum: Datum,
    },
    FieldRemoved {
        field: Box<str>,
    },
    /// Items at consecutive positions.
    Items {
        first: i64,
        items: Vec<Datum>,
    },
    ItemRemoved {
        position: i64,
    },
    /// The list was trimmed to these positions.
    Trimmed {
        low: i64,
        high: i64,
    },
    /// The range of positions that the list has used.
    Bounds {
        low: i64,
        high: i64,
    },
    Members {
        members: Vec<Member>,
    },
    MembersRemoved {
        members: Vec<Member>,
    },
    Score {
        member: Member,
        score: f64,
    },
    ScoreRemoved {
        member: Member,
    },
    Lock {
        token: u64,
    },
    /// Not tied to a key.
    Counters(Counters),
    /// The key's version. With id 0, the highest version of any deleted key that was no value.
    Version {
        version: u64,
    },
    Declared(Box<Declaration>),
    /// The value consists of the chunks in another key.
    Blob {
        chunks_id: u64,
        size: u64,
    },
}

/// Monotonic counters of a keyspace.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counters {
    /// The highest key id.
    pub id: u64,
    /// The highest lock token.
    pub token: u64,
    /// The highest version of any deleted or renamed value.
    pub version: u64,
}

impl Counters {
    pub(crate) fn raise(&mut self, to: Self) {
        self.id = self.id.max(to.id);
        self.token = self.token.max(to.token);
        self.version = self.version.max(to.version);
    }
}

const fn zigzag(value: i64) -> u64 {
    ((value << 1) ^ (value >> 63)).cast_unsigned()
}

const fn unzigzag(value: u64) -> i64 {
    (value >> 1).cast_signed() ^ -((value & 1).cast_signed())
}

pub(crate) fn put_datum(out: &mut Vec<u8>, datum: &Datum) {
    out.push(datum.tag.map_or(datum.form as u8, |it| TAGGED + it.id()));
    put_varint(out, datum.bytes.len() as u64);
    out.extend_from_slice(&datum.bytes);
}

fn put_members(out: &mut Vec<u8>, members: &[Member]) {
    put_varint(out, members.len() as u64);
    for member in members {
        put_short(out, member);
    }
}

impl Change {
    const fn tag(&self) -> u8 {
        match self {
            Self::Created { .. } => 1,
            Self::Deleted => 2,
            Self::Renamed { .. } => 3,
            Self::Expires { .. } => 4,
            Self::Value { .. } => 5,
            Self::Counter { .. } => 6,
            Self::Field { .. } => 7,
            Self::FieldRemoved { .. } => 8,
            Self::Items { .. } => 9,
            Self::ItemRemoved { .. } => 10,
            Self::Trimmed { .. } => 11,
            Self::Bounds { .. } => 12,
            Self::Members { .. } => 13,
            Self::MembersRemoved { .. } => 14,
            Self::Score { .. } => 15,
            Self::ScoreRemoved { .. } => 16,
            Self::Lock { .. } => 17,
            Self::Counters(_) => 18,
            Self::Version { .. } => 19,
            Self::Declared(_) => 20,
            Self::Blob { .. } => 21,
        }
    }

    /// Appends the change to a record.
    pub fn encode(&self, id: u64, out: &mut Vec<u8>) {
        out.push(self.tag());
        put_varint(out, id);
        match self {
            Self::Created {
                key_type,
                expires_at,
                name,
            } => {
                out.push(key_type.to_byte());
                put_varint(out, expires_at.wrapping_add(1));
                put_short(out, name.as_bytes());
            }
            Self::Deleted => {}
            Self::Renamed { name: text } | Self::FieldRemoved { field: text } => {
                put_short(out, text.as_bytes())
            }
            Self::ScoreRemoved { member } => put_short(out, member),
            Self::Declared(declaration) => declaration.encode(out),
            Self::Expires { expires_at } => put_varint(out, expires_at.wrapping_add(1)),
            Self::Value { version, datum } => {
                put_varint(out, *version);
                put_datum(out, datum);
            }
            Self::Counter { value } => put_varint(out, zigzag(*value)),
            Self::Field { field, datum } => {
                put_short(out, field.as_bytes());
                put_datum(out, datum);
            }
            Self::Items { first, items } => {
                put_varint(out, zigzag(*first));
                put_varint(out, items.len() as u64);
                for item in items {
                    put_datum(out, item);
                }
            }
            Self::ItemRemoved { position } => put_varint(out, zigzag(*position)),
            Self::Trimmed { low, high } | Self::Bounds { low, high } => {
                put_varint(out, zigzag(*low));
                put_varint(out, zigzag(*high));
            }
            Self::Members { members } | Self::MembersRemoved { members } => {
                put_members(out, members)
            }
            Self::Score { member, score } => {
                put_short(out, member);
                out.extend_from_slice(&score.to_bits().to_be_bytes());
            }
            Self::Lock { token: number } | Self::Version { version: number } => {
                put_varint(out, *number);
            }
            Self::Blob { chunks_id, size } => {
                put_varint(out, *chunks_id);
                put_varint(out, *size);
            }
            Self::Counters(counters) => {
                put_varint(out, counters.id);
                put_varint(out, counters.token);
                put_varint(out, counters.version);
            }
        }
    }

    /// Reads the next change and its key id.
    ///
    /// # Errors
    /// The change is truncated or malformed.
    pub fn decode(reader: &mut Reader<'_>) -> Result<(u64, Self), ReplayError> {
        let tag = reader.u8()?;
        let id = reader.varint()?;
        Ok((id, Self::decode_body(tag, reader)?))
    }

    fn decode_body(tag: u8, reader: &mut Reader<'_>) -> Result<Self, ReplayError> {
        if tag >= 9 {
            return Self::decode_part(tag, reader);
        }
        Ok(match tag {
            1 => {
                let key_type = reader.u8()?;
                let Some(key_type) = KeyType::from_byte(key_type) else {
                    return Err(reader.problem(&format!("a key of kind {key_type}")));
                };
                Self::Created {
                    key_type,
                    expires_at: expiry(reader)?,
                    name: reader.short()?.into(),
                }
            }
            2 => Self::Deleted,
            3 => Self::Renamed {
                name: reader.short()?.into(),
            },
            4 => Self::Expires {
                expires_at: expiry(reader)?,
            },
            5 => Self::Value {
                version: reader.varint()?,
                datum: datum(reader)?,
            },
            6 => Self::Counter {
                value: unzigzag(reader.varint()?),
            },
            7 => Self::Field {
                field: reader.short()?.into(),
                datum: datum(reader)?,
            },
            8 => Self::FieldRemoved {
                field: reader.short()?.into(),
            },
            tag => return Err(reader.problem(&format!("change {tag} of a key is unknown"))),
        })
    }

    /// Decodes tags from 9 on: collection elements, locks and counters.
    fn decode_part(tag: u8, reader: &mut Reader<'_>) -> Result<Self, ReplayError> {
        Ok(match tag {
            9 => items(reader)?,
            10 => Self::ItemRemoved {
                position: unzigzag(reader.varint()?),
            },
            11 | 12 => {
                let (low, high) = (unzigzag(reader.varint()?), unzigzag(reader.varint()?));
                if tag == 11 {
                    Self::Trimmed { low, high }
                } else {
                    Self::Bounds { low, high }
                }
            }
            13 => Self::Members {
                members: members(reader)?,
            },
            14 => Self::MembersRemoved {
                members: members(reader)?,
            },
            15 => {
                let member = member(reader)?;
                let score = f64::from_bits(reader.u64()?);
                if !score.is_finite() {
                    return Err(reader.problem(&format!("a score of {score}")));
                }
                Self::Score { member, score }
            }
            16 => Self::ScoreRemoved {
                member: member(reader)?,
            },
            17 => Self::Lock {
                token: reader.varint()?,
            },
            18 => Self::Counters(Counters {
                id: reader.varint()?,
                token: reader.varint()?,
                version: reader.varint()?,
            }),
            19 => Self::Version {
                version: reader.varint()?,
            },
            20 => Self::Declared(Box::new(Declaration::decode(reader)?)),
            21 => Self::Blob {
                chunks_id: reader.varint()?,
                size: reader.varint()?,
            },
            tag => return Err(reader.problem(&format!("change {tag} of a key is unknown"))),
        })
    }
}

/// Keeps positions far from integer overflow.
const POSITION_MAX: u64 = 1 << 62;

/// Encoded as the time plus one; 0 = never.
fn expiry(reader: &mut Reader<'_>) -> Result<u64, ReplayError> {
    Ok(reader.varint()?.checked_sub(1).unwrap_or(NEVER))
}

pub(crate) fn datum(reader: &mut Reader<'_>) -> Result<Datum, ReplayError> {
    let form = reader.u8()?;
    let data_type = match DatumForm::from_byte(form) {
        Some(DatumForm::Json) => Some(DataType::Json),
        Some(DatumForm::Text) => Some(DataType::Utf8String),
        Some(DatumForm::Bytes) => Some(DataType::BinaryString),
        None => form.checked_sub(TAGGED).and_then(DataType::from_id),
    };
    let Some(data_type) = data_type.filter(|it| it.is_value()) else {
        return Err(reader.problem(&format!("a payload of form {form}")));
    };
    let len = reader.varint()?;
    let Ok(len) = u32::try_from(len) else {
        return Err(reader.problem(&format!("a payload of {len} bytes")));
    };
    Ok(Datum::typed(data_type, reader.bytes(len)?))
}

/// Does not preallocate, because the count is untrusted.
fn items(reader: &mut Reader<'_>) -> Result<Change, ReplayError> {
    let first = unzigzag(reader.varint()?);
    let count = reader.varint()?;
    let is_near = |position: i64| position.unsigned_abs() <= POSITION_MAX;
    let end = i64::try_from(count).ok();
    let end = end.and_then(|count| first.checked_add(count));
    if !end.is_some_and(|end| is_near(first) && is_near(end)) {
        return Err(reader.problem(&format!("{count} items from position {first}")));
    }
    let mut items = Vec::new();
    for _ in 0..count {
        items.push(datum(reader)?);
    }
    Ok(Change::Items { first, items })
}

fn member(reader: &mut Reader<'_>) -> Result<Member, ReplayError> {
    let len = reader.u16()?;
    let bytes = reader.bytes(len.into())?;
    let member = member::is_valid(bytes).then(|| bytes.into());
    member.ok_or_else(|| reader.problem("a member that is neither text nor a typed value"))
}

fn members(reader: &mut Reader<'_>) -> Result<Vec<Member>, ReplayError> {
    let mut members = Vec::new();
    for _ in 0..reader.varint()? {
        members.push(member(reader)?);
    }
    Ok(members)
}
