//! Tells a search which mixed pages it need not read.

use rand_xoshiro::SplitMix64;
use rand_xoshiro::rand_core::{Rng, SeedableRng};
use tanda_model::MessageId;

use crate::storage::page_ref::PageRef;

/// These give about 6 % of false matches.
const BITS_PER_ID: usize = 6;
const PROBES: u32 = 4;
/// A page needs no filter if it holds one in this many of the messages that it spans.
const SPREAD_MAX: u64 = 128;

/// A Bloom filter of the message ids in one page. Snapshots store its bits.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct IdFilter(Box<[u8]>);

impl IdFilter {
    /// `None` if the page does not need one.
    pub(crate) fn of(page: &PageRef, ids: impl Iterator<Item = MessageId>) -> Option<Self> {
        if page.last - page.first < u64::from(page.count) * SPREAD_MAX {
            return None;
        }
        Self::new(page.count, ids)
    }

    fn new(count: u32, ids: impl Iterator<Item = MessageId>) -> Option<Self> {
        let len = (count as usize * BITS_PER_ID).div_ceil(8);
        let mut bytes = vec![0; len];
        for (at, mask) in ids.flat_map(|id| probes(id, len)) {
            *bytes.get_mut(at)? |= mask;
        }
        Some(Self(bytes.into()))
    }

    pub(crate) fn may_hold(&self, id: MessageId) -> bool {
        probes(id, self.0.len()).all(|(at, mask)| self.0.get(at).is_some_and(|it| it & mask != 0))
    }

    pub(crate) fn from_bits(bits: &[u8]) -> Option<Self> {
        (!bits.is_empty()).then(|| Self(bits.into()))
    }

    pub(crate) fn bits(&self) -> &[u8] {
        &self.0
    }
}

/// The bytes and bits of an id in a filter of `len` bytes.
#[expect(clippy::cast_possible_truncation, reason = "takes parts of a hash")]
fn probes(id: MessageId, len: usize) -> impl Iterator<Item = (usize, u8)> {
    let hash = SplitMix64::seed_from_u64(id.0 as u64).next_u64();
    (0..PROBES).map(move |n| {
        let bit = (usize::from((hash >> (16 * n)) as u16) * len * 8) >> 16;
        (bit / 8, 1 << (bit % 8))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_filter_holds_its_ids_and_few_of_their_neighbours() {
        let ids = |first| (first..).step_by(1000).take(512).map(MessageId);
        let filter = IdFilter::new(512, ids(0)).unwrap();
        assert!(ids(0).all(|it| filter.may_hold(it)));
        assert!(ids(1).filter(|it| filter.may_hold(*it)).count() < 50);
    }
}
