//! The `Relay` record: a change of what a queue remembers about letters in transit (ADR 26).

use std::sync::Arc;

use tanda_model::dead_letter::relay::LetterBatchStamp;
use tanda_model::{MessageId, Millis, QueueId, ReplayError};

use super::reader::Reader;
use super::{Kind, begin, put_positions, put_short};

const RECEIVED: u8 = 1;
const RELEASED: u8 = 2;
const FORGOTTEN: u8 = 3;
const REDRIVES_BEGUN: u8 = 4;
const REDRIVES_ENDED: u8 = 5;

/// Says that a target has stored the letter with this ID and position in its source.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Receipt {
    pub(crate) id: MessageId,
    pub(crate) position: u64,
}

#[derive(Clone, Debug)]
pub(crate) enum RelayRecord {
    /// The queue has answered a batch of `source`, and refuses earlier ones.
    Received {
        source: QueueId,
        stamp: LetterBatchStamp,
        receipts: Vec<Receipt>,
    },
    /// The source has removed these letters.
    Released {
        source: QueueId,
        ids: Vec<MessageId>,
    },
    /// The queue keeps nothing about this source.
    Forgotten { source: QueueId },
    /// These messages are being redriven to a queue of another group.
    RedrivesBegun { to: Arc<str>, positions: Vec<u64> },
    /// Their destination has stored or refused them.
    RedrivesEnded { positions: Vec<u64> },
}

impl RelayRecord {
    pub(crate) fn encode(&self, out: &mut Vec<u8>, queue: QueueId, now: Millis) {
        begin(out, Kind::Relay, queue, now);
        let mut put_source = |subtype, source: &QueueId| {
            out.push(subtype);
            out.extend(source.0.to_be_bytes());
        };
        match self {
            Self::Received {
                source,
                stamp,
                receipts,
            } => {
                put_source(RECEIVED, source);
                for number in [stamp.moved, stamp.log_index, stamp.sent_at.0] {
                    out.extend(number.to_be_bytes());
                }
                for receipt in receipts {
                    out.extend(receipt.id.to_bytes());
                    out.extend(receipt.position.to_be_bytes());
                }
            }
            Self::Released { source, ids } => {
                put_source(RELEASED, source);
                out.extend(ids.iter().flat_map(|id| id.to_bytes()));
            }
            Self::Forgotten { source } => put_source(FORGOTTEN, source),
            Self::RedrivesBegun { to, positions } => {
                out.push(REDRIVES_BEGUN);
                put_short(out, to.as_bytes());
                put_positions(out, positions);
            }
            Self::RedrivesEnded { positions } => {
                out.push(REDRIVES_ENDED);
                put_positions(out, positions);
            }
        }
    }

    pub(crate) fn decode(reader: &mut Reader<'_>) -> Result<Self, ReplayError> {
        Ok(match reader.u8()? {
            RECEIVED => Self::Received {
                source: QueueId(reader.u32()?),
                stamp: LetterBatchStamp {
                    moved: reader.u64()?,
                    log_index: reader.u64()?,
                    sent_at: reader.millis()?,
                },
                receipts: read_to_end(reader, |reader| {
                    let (id, position) = (MessageId(reader.u128()?), reader.u64()?);
                    Ok(Receipt { id, position })
                })?,
            },
            RELEASED => Self::Released {
                source: QueueId(reader.u32()?),
                ids: read_to_end(reader, |reader| reader.u128().map(MessageId))?,
            },
            FORGOTTEN => Self::Forgotten {
                source: QueueId(reader.u32()?),
            },
            REDRIVES_BEGUN => Self::RedrivesBegun {
                to: reader.short()?.into(),
                positions: reader.positions()?,
            },
            REDRIVES_ENDED => Self::RedrivesEnded {
                positions: reader.positions()?,
            },
            other => return Err(reader.problem(&format!("relay subtype {other} is unknown"))),
        })
    }
}

fn read_to_end<T>(
    reader: &mut Reader<'_>,
    read: fn(&mut Reader<'_>) -> Result<T, ReplayError>,
) -> Result<Vec<T>, ReplayError> {
    core::iter::from_fn(|| reader.has_more().then(|| read(reader))).collect()
}
