//! Members that have applied the same log index have the same replicated state, whether they got it
//! from the leader's records, from a snapshot or from their own disk.

use std::collections::BTreeMap;

use tanda_engine::ReplicaDigest;
use tanda_model::GroupId;

use crate::failure::{Check, ensure};

pub(crate) const NAME: &str = "replicas are equal at equal index";

/// The digest of the state at each sampled index, and the host that reported it first.
#[derive(Default)]
pub(crate) struct Digests(BTreeMap<u64, (ReplicaDigest, usize)>);

impl Digests {
    pub(crate) fn has(&self, index: u64) -> bool {
        self.0.contains_key(&index)
    }

    /// `dead_letters_refusals` says whether a queue may ever have had `reject-publish-dlx`.
    pub(crate) fn on_sample(
        &mut self,
        (host, group): (usize, GroupId),
        index: u64,
        mut digest: ReplicaDigest,
        dead_letters_refusals: impl Fn(&str) -> bool,
    ) -> Check {
        let (known, of) = self
            .0
            .entry(index)
            .or_insert_with(|| (digest.clone(), host));
        // The stored digest stays whole, because a change of `overflow` may still be refused.
        let mut known = known.clone();
        // A former leader can keep the departures of refused publishes that it never logged.
        for departures in [&mut known.departures, &mut digest.departures] {
            departures.retain(|(queue, ..), _| !dead_letters_refusals(queue));
        }
        ensure(known == digest, NAME, || {
            format!("at {group}:{index}, h{of} had {known:?} and h{host} has {digest:?}")
        })
    }
}
