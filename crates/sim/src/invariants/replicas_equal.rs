//! Members that have applied the same log index have the same replicated state, whether they got it
//! from the leader's records, from a snapshot or from their own disk.

use std::collections::BTreeMap;

use crate::failure::{Check, ensure};
use tanda_model::GroupId;

pub(crate) const NAME: &str = "replicas are equal at equal index";

/// The digest of the state at each sampled index, and the host that reported it first.
#[derive(Default)]
pub(crate) struct Digests(BTreeMap<u64, (u64, usize)>);

impl Digests {
    pub(crate) fn has(&self, index: u64) -> bool {
        self.0.contains_key(&index)
    }

    pub(crate) fn on_sample(
        &mut self,
        (host, group): (usize, GroupId),
        index: u64,
        digest: u64,
    ) -> Check {
        let (known, of) = *self.0.entry(index).or_insert((digest, host));
        ensure(known == digest, NAME, || {
            format!("at {group}:{index}, h{of} had {known:016x} and h{host} has {digest:016x}")
        })
    }
}
