//! Converts between updates and the log records that describe them.

use tanda_model::{Millis, QueueId, ReplayError};

use crate::record::page::encode_page_loaded;
use crate::record::reader::Reader;
use crate::record::{Kind, begin, put_positions};
use crate::state::messages::LeaseChange;
use crate::state::queue::tracker::Update;

/// One record for each run of similar updates.
pub(super) fn encode(
    queue: QueueId,
    now: Millis,
    updates: &[Update],
) -> impl Iterator<Item = Vec<u8>> {
    let runs = updates.chunk_by(|a, b| match (fields(a), fields(b)) {
        ((Kind::Leased, _, a), (Kind::Leased, _, b)) => a == b,
        ((a, ..), (b, ..)) => a == b && a != Kind::PageLoaded,
    });
    runs.filter_map(move |run| {
        let ((kind, number, _), mut record) = (fields(run.first()?), Vec::new());
        if kind == Kind::PageLoaded {
            encode_page_loaded(&mut record, queue, now, number);
            return Some(record);
        }
        let positions: Vec<_> = run.iter().map(|it| fields(it).1).collect();
        let times = run.iter().filter_map(|it| fields(it).2);
        let mut times = times.map(|it| it.0.to_be_bytes());
        begin(&mut record, kind, queue, now);
        if kind == Kind::Leased {
            record.extend(times.next()?);
            put_positions(&mut record, &positions);
        } else {
            put_positions(&mut record, &positions);
            record.extend(times.flatten());
        }
        Some(record)
    })
}

/// The kind of record, the position or page, and the time.
const fn fields(update: &Update) -> (Kind, u64, Option<Millis>) {
    match *update {
        Update::PageLoaded(id) => (Kind::PageLoaded, id, None),
        Update::Removed(at) => (Kind::Removed, at, None),
        Update::Lease(at, LeaseChange::Leased(end)) => (Kind::Leased, at, Some(end)),
        Update::Lease(at, LeaseChange::Extended(end)) => (Kind::Extended, at, Some(end)),
        Update::Lease(at, LeaseChange::Failed(due)) => (Kind::Failed, at, Some(due)),
        Update::Lease(at, LeaseChange::Postponed(due)) => (Kind::Postponed, at, Some(due)),
        Update::Lease(at, LeaseChange::ConsumerDelay(due)) => (Kind::ConsumerDelay, at, Some(due)),
        Update::Lease(at, LeaseChange::Requeued) => (Kind::Requeued, at, None),
        Update::Lease(at, LeaseChange::Returned) => (Kind::Returned, at, None),
    }
}

/// Reads a record about messages. `shift` converts its due times.
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "other records are no updates"
)]
pub(super) fn decode(
    kind: Kind,
    reader: &mut Reader<'_>,
    shift: impl Fn(Millis) -> Millis,
) -> Result<Vec<Update>, ReplayError> {
    let end = (kind == Kind::Leased)
        .then(|| reader.millis())
        .transpose()?;
    let positions = reader.positions()?;
    let update = |position| {
        let change = match kind {
            Kind::Removed => return Ok(Update::Removed(position)),
            Kind::Leased => LeaseChange::Leased(end.unwrap_or(Millis::NEVER)),
            Kind::Extended => LeaseChange::Extended(reader.millis()?),
            Kind::Failed => LeaseChange::Failed(shift(reader.millis()?)),
            Kind::Postponed => LeaseChange::Postponed(shift(reader.millis()?)),
            Kind::ConsumerDelay => LeaseChange::ConsumerDelay(shift(reader.millis()?)),
            Kind::Requeued => LeaseChange::Requeued,
            Kind::Returned => LeaseChange::Returned,
            _ => return Err(reader.problem("a record that no copy contains")),
        };
        Ok(Update::Lease(position, change))
    };
    positions.into_iter().map(update).collect()
}
