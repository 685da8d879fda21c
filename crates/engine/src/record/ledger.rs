//! The `Ledger` record, which replaces all counts of a queue.

use tanda_model::{DepartureReason, Ledger, Millis, QueueId, ReplayError};

use super::reader::Reader;
use super::{Kind, begin, put_varint};

/// No real count is larger, and the sum of all counts cannot overflow.
const COUNT_MAX: u64 = 1 << 55;

pub(crate) fn encode(ledger: &Ledger, queue: QueueId, now: Millis) -> Vec<u8> {
    let mut record = Vec::new();
    begin(&mut record, Kind::Ledger, queue, now);
    for count in [ledger.arrived, ledger.refused, ledger.duplicates] {
        put_varint(&mut record, count);
    }
    record.push(u8::try_from(ledger.departures().len()).unwrap_or(u8::MAX));
    for (reason, count) in ledger.departures() {
        record.push(reason as u8);
        put_varint(&mut record, count);
    }
    record
}

/// The record for a snapshot or a move; `None` if the queue's messages imply all counts.
pub(crate) fn encode_if_needed(ledger: &Ledger, queue: QueueId, now: Millis) -> Option<Vec<u8>> {
    let is_needed = ledger.departed_total() > 0 || ledger.refused > 0 || ledger.duplicates > 0;
    is_needed.then(|| encode(ledger, queue, now))
}

pub(crate) fn decode(reader: &mut Reader<'_>) -> Result<Ledger, ReplayError> {
    let mut ledger = Ledger::default();
    ledger.arrived = decode_count(reader)?;
    ledger.refused = decode_count(reader)?;
    ledger.duplicates = decode_count(reader)?;
    for _ in 0..reader.u8()? {
        ledger.add_departures(decode_reason(reader)?, decode_count(reader)?);
    }
    Ok(ledger)
}

pub(crate) fn decode_reason(reader: &mut Reader<'_>) -> Result<DepartureReason, ReplayError> {
    reader.u8().map(DepartureReason::from_code)
}

pub(super) fn decode_count(reader: &mut Reader<'_>) -> Result<u64, ReplayError> {
    Ok(reader.varint()?.min(COUNT_MAX))
}
