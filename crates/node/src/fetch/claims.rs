//! The fetched contents of deliveries and script jobs. They are never evicted: the engine's
//! outbound budgets and the size of a script job bound them.

use std::collections::BTreeMap;

use tanda_model::{ConnId, DeliveryBatch, DeliveryItem, Lsn, QueueId};

use super::job::Fetched;

/// A delivery or a script job that needs contents.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Claimant {
    pub(crate) queue: QueueId,
    /// `None` for a script job.
    pub(crate) conn: Option<ConnId>,
    /// A script job's ticket, or the position of a delivery's first content. If two deliveries
    /// have the same, the first takes the claim and the second reads again.
    pub(crate) number: u64,
}

/// Identifies a claim. It is never reused, since a read may outlast its claim.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ClaimId(u64);

#[derive(Default)]
pub(super) struct Claims {
    ids: BTreeMap<Claimant, ClaimId>,
    claims: BTreeMap<ClaimId, (Claimant, Claim)>,
    created: u64,
    bytes: usize,
}

/// The contents that were read for one claimant.
#[derive(Default)]
pub(crate) struct Claim {
    /// Sorted by position once none is missing.
    results: Vec<(Lsn, Fetched)>,
    missing: usize,
    bytes: usize,
}

impl Claimant {
    pub(crate) fn of_delivery(conn: ConnId, batch: &DeliveryBatch) -> Self {
        let first = crate::delivery::logged_contents(batch).next();
        Self {
            queue: batch.queue_id,
            conn: Some(conn),
            number: first.map_or(0, |(at, _)| at.0),
        }
    }
}

impl Claims {
    pub(super) const fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn is_empty(&self) -> bool {
        self.ids.is_empty()
    }

    pub(super) fn contains(&self, id: ClaimId) -> bool {
        self.claims.contains_key(&id)
    }

    pub(super) fn find(&self, claimant: Claimant) -> Option<&Claim> {
        Some(&self.claims.get(self.ids.get(&claimant)?)?.1)
    }

    /// Makes the claimant wait for `count` more results.
    pub(super) fn wait_for(&mut self, claimant: Claimant, count: usize) -> ClaimId {
        self.created += 1;
        let id = *self.ids.entry(claimant).or_insert(ClaimId(self.created));
        let new = || (claimant, Claim::default());
        let (_, claim) = self.claims.entry(id).or_insert_with(new);
        claim.missing += count;
        claim.results.reserve(count);
        id
    }

    /// Adds a result. Returns the claimant if that was its last.
    pub(super) fn add(
        &mut self,
        id: ClaimId,
        at: Lsn,
        len: u32,
        result: Fetched,
    ) -> Option<Claimant> {
        let (claimant, claim) = self.claims.get_mut(&id)?;
        // The engine counts large contents itself.
        if len < DeliveryItem::SHARED_BYTES_MIN {
            claim.bytes += len as usize;
            self.bytes += len as usize;
        }
        claim.results.push((at, result));
        claim.missing -= 1;
        claim.is_complete().then(|| {
            claim.results.sort_by_key(|(at, _)| *at);
            *claimant
        })
    }

    pub(super) fn take(&mut self, claimant: Claimant) -> Option<Claim> {
        let (_, claim) = self.claims.remove(&self.ids.remove(&claimant)?)?;
        self.bytes -= claim.bytes;
        Some(claim)
    }
}

impl Claim {
    pub(super) const fn is_complete(&self) -> bool {
        self.missing == 0
    }

    #[inline]
    pub(super) fn find(&self, at: Lsn) -> Option<&Fetched> {
        let index = self.results.binary_search_by_key(&at, |(at, _)| *at).ok()?;
        Some(&self.results.get(index)?.1)
    }
}
