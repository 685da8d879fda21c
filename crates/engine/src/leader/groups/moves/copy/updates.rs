//! Converts between updates and the log records that describe them.

use tanda_model::{Millis, QueueId, ReplayError};

use crate::record::lease::LoggedLease;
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
    let runs = updates.chunk_by(|a, b| {
        let kind = fields(a).0;
        kind == fields(b).0 && kind != Kind::PageLoaded && lease_of(a) == lease_of(b)
    });
    runs.filter_map(move |run| {
        let ((kind, number, _), mut record) = (fields(run.first()?), Vec::new());
        if kind == Kind::PageLoaded {
            encode_page_loaded(&mut record, queue, now, number);
            return Some(record);
        }
        let positions: Vec<_> = run.iter().map(|it| fields(it).1).collect();
        let times = run.iter().filter_map(|it| fields(it).2);
        let times = times.map(|it| it.0.to_be_bytes());
        begin(&mut record, kind, queue, now);
        if let Some(lease) = lease_of(run.first()?) {
            lease.encode(&mut record);
        }
        put_positions(&mut record, &positions);
        record.extend(times.flatten());
        Some(record)
    })
}

const fn lease_of(update: &Update) -> Option<LoggedLease> {
    let Update::Lease(_, LeaseChange::Leased(lease)) = *update else {
        return None;
    };
    Some(lease)
}

/// The kind of record, the position or page, and the time.
const fn fields(update: &Update) -> (Kind, u64, Option<Millis>) {
    match *update {
        Update::PageLoaded(id) => (Kind::PageLoaded, id, None),
        Update::Removed(at) => (Kind::Removed, at, None),
        Update::Lease(at, LeaseChange::Leased(_)) => (Kind::Leased, at, None),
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
    let lease = match kind {
        Kind::Leased => LoggedLease::decode(reader)?,
        _ => LoggedLease::until(Millis::NEVER),
    };
    let positions = reader.positions()?;
    let update = |position| {
        let change = match kind {
            Kind::Removed => return Ok(Update::Removed(position)),
            Kind::Leased => LeaseChange::Leased(lease),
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
