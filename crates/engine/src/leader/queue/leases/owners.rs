//! Finds the leases of one worker, so that its new subscription does not visit all others.

use std::collections::BTreeSet;

use tanda_model::{LeaseOwner, MessageId};

use super::{Lease, Leases};
use crate::state::queue::QueueState;

/// Approximate memory of an entry.
const ENTRY_BYTES: usize = 48;

/// Every lease that has an owner, and some that have ended.
///
/// Workers rarely subscribe again, so the first one builds the index. [`Leases::sweep`] drops it
/// once most of its leases have ended, and those have paid for building the next.
#[derive(Debug)]
pub(super) struct OwnerIndex(BTreeSet<(LeaseOwner, MessageId)>);

impl OwnerIndex {
    pub(super) fn of(leases: &Leases, state: &QueueState) -> Self {
        let owned = |(id, lease): (&MessageId, &Lease)| Some((state.lease_owner(lease.slot)?, *id));
        Self(leases.iter().filter_map(owned).collect())
    }

    pub(super) fn add(&mut self, owner: LeaseOwner, id: MessageId) {
        self.0.insert((owner, id));
    }

    /// The leases of the worker's subscriptions before `later`. Forgets those that have ended.
    pub(super) fn before(
        &mut self,
        later: LeaseOwner,
        leases: &Leases,
        state: &QueueState,
    ) -> Vec<(LeaseOwner, Lease)> {
        let first = LeaseOwner { epoch: 0, ..later };
        let range = (first, MessageId::default())..(later, MessageId::default());
        let mut found = Vec::new();
        let has_ended = |&(owner, id): &(LeaseOwner, MessageId)| {
            let is_same = |it: &Lease| state.lease_owner(it.slot) == Some(owner);
            let lease = leases.find(id).filter(is_same);
            found.extend(lease.map(|it| (owner, it)));
            lease.is_none()
        };
        self.0.extract_if(range, has_ended).for_each(drop);
        found
    }

    pub(super) fn is_mostly_stale(&self, leases: usize) -> bool {
        self.0.len() > 2 * leases + 64
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.0.len() * ENTRY_BYTES
    }

    pub(super) fn assert_invariants(&self, leases: &Leases, state: &QueueState) {
        for (id, lease) in leases.iter() {
            let is_listed = |owner| self.0.contains(&(owner, *id));
            let owner = state.lease_owner(lease.slot);
            assert!(
                owner.is_none_or(is_listed),
                "the owner of {id} is not listed"
            );
        }
    }
}
