//! A hash of a replica's state, to compare replicas in tests.

use std::collections::BTreeMap;

use ahash::RandomState;
use tanda_model::DepartureReason::{DeadLetterDropped, DeadLetteredOverflow};
use tanda_model::{DepartureReason, Lsn, QueueId, ReplayError};

use super::{ReadPage, Replica};
use crate::expand_state;
use crate::record::atomic::HEADER;
use crate::record::dedup_key::KeyImage;
use crate::record::image::Image;
use crate::record::reader::{Header, Reader};
use crate::record::{Kind, ledger};

/// Reads the content at an address.
type ReadContent<'a> = dyn FnMut(Lsn, u32) -> Option<Vec<u8>> + 'a;

/// The state of a replica, for comparison with another one at the same log index.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct ReplicaDigest {
    /// The hash of everything but `departures`.
    pub hash: u64,
    /// The counts that a refused publish can raise, by queue name, ID and reason. They may differ
    /// if the queue has ever had `reject-publish-dlx`, because a former leader can keep counts that
    /// it never logged. Only the caller knows a queue's earlier settings.
    pub departures: BTreeMap<(String, QueueId, DepartureReason), u64>,
}

impl Replica {
    /// Hashes the state that all replicas share at one log index. That excludes addresses, paging,
    /// throttle histories, and what a leader changes without a record, such as expired
    /// deduplication keys. `None` during a snapshot, or if a page or content is unreadable.
    pub fn digest(
        &mut self,
        pages: &mut ReadPage<'_>,
        read: &mut ReadContent<'_>,
    ) -> Option<ReplicaDigest> {
        if self.is_taking_snapshot() {
            return None;
        }
        let mut records = Vec::new();
        for record in self.snapshot(self.order.unwrap_or(Lsn::ZERO)) {
            expand_state(&record, pages, &mut records).ok()?;
        }
        let mut digest = ReplicaDigest::default();
        let mut departures = Vec::new();
        for record in &records {
            let hash = hash_record(record, read, &mut departures).ok()?;
            digest.hash = digest.hash.wrapping_add(hash);
        }
        let queues = &self.state.queues;
        for (id, reason, count) in departures {
            let queue = queues.index_of(id).map(|index| &queues.at(index).state);
            let name = queue.map_or_else(String::new, |it| it.identity().name.to_string());
            digest.departures.insert((name, id, reason), count);
        }
        Some(digest)
    }
}

/// The sum of the hashes of a record's items, so that their order and grouping do not matter.
/// The counts of [`ReplicaDigest::departures`] go to `departures` instead.
fn hash_record(
    record: &[u8],
    read: &mut ReadContent<'_>,
    departures: &mut Vec<(QueueId, DepartureReason, u64)>,
) -> Result<u64, ReplayError> {
    let hasher = RandomState::with_seeds(1, 2, 3, 4);
    let reader = &mut Reader::new(record);
    let Header { kind, queue, .. } = Header::decode(reader)?;
    let mut sum = 0_u64;
    if kind == Kind::Image {
        for _ in 0..reader.u32()? {
            let it = Image::decode(reader)?;
            let place = crate::storage::page::PagedMessage::from(&it);
            let content = read(place.at, place.len).ok_or_else(|| reader.problem("unreadable"))?;
            let lane = (it.key, it.priority, it.weight, it.group, it.job_batch);
            let end = it.lease.map(|it| it.end);
            let attempts = (it.deliveries, it.failures, it.redrives, end);
            let message = (queue, it.position, it.id, lane, attempts, content);
            sum = sum.wrapping_add(hasher.hash_one(message));
            // Without an owner, the hash is that of earlier releases.
            let owner = it.lease.and_then(|it| it.owner);
            sum = sum.wrapping_add(owner.map_or(0, |owner| hasher.hash_one((it.id, owner))));
        }
    } else if kind == Kind::Remembered {
        for _ in 0..reader.u32()? {
            let it = KeyImage::decode(reader)?;
            let hash = it
                .left
                .is_none()
                .then(|| hasher.hash_one((queue, it.key, it.id)));
            sum = sum.wrapping_add(hash.unwrap_or(0));
        }
    } else if kind == Kind::Report {
        for (text, place) in super::reports::describe(reader)? {
            let value = place.map(|(at, len)| read(at, len));
            sum = sum.wrapping_add(hasher.hash_one((queue, text, value)));
        }
    } else if kind == Kind::Ledger {
        // The snapshot of a former leader may have refusals that it never logged.
        let ledger = ledger::decode(reader)?;
        for (reason, count) in ledger.departures() {
            if matches!(reason, DeadLetterDropped | DeadLetteredOverflow) {
                departures.push((queue, reason, count));
            } else {
                sum = sum.wrapping_add(hasher.hash_one((queue, reason as u8, count)));
            }
        }
    } else if !matches!(kind, Kind::Throttle | Kind::Weights) {
        sum = hasher.hash_one((kind as u8, queue, record.get(HEADER..)));
    }
    Ok(sum)
}
