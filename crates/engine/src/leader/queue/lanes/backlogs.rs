//! Finds the fairness key with the largest backlog, for `drop-largest`. Of equal backlogs, the one
//! with the oldest message counts as larger, so that no key loses every tie.
//!
//! A queue that is not full only lists the lanes that grow. The index holds upper bounds, and a
//! search corrects them until the highest is exact.

use std::collections::{BTreeMap, BTreeSet};

use tanda_base::collections::SparseVec;
use tanda_model::manage::browse::Load;

use super::Lanes;
use super::min_tree::MinTree;
use crate::state::queue::QueueState;
use crate::state::queue::entries::{Entries, Slot};
use crate::state::queue::keys::FairnessKeys;

/// Approximate memory of a grown lane.
const LANE_BYTES: usize = 16;

#[derive(Debug, Default)]
pub(crate) struct Backlogs {
    /// The inverse of each lane's bound, and its oldest position. Of a key's lanes, the one that
    /// grew last has a bound for all of them together.
    bounds: MinTree<(u64, u64)>,
    grown: BTreeSet<u32>,
    /// With a limit on bytes: each lane's waiting messages whose sizes are known. Those that are
    /// not measured yet are not among them.
    sizes: SparseVec<Load>,
    /// The bytes that one message counts as at least.
    unit: u64,
    /// The lanes from this one on preceded the index, and have no bound yet.
    unindexed: u32,
    pub(crate) scan: Scan,
    /// The searches that must continue later. A caller can thus tell a slow search from one that
    /// has found nothing.
    pub(crate) interruptions: u64,
}

/// The position of the search in the pages, which have no index by key.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Scan {
    /// The last mixed page that was loaded, and the last that may be without a match.
    pub(crate) page: u64,
    pub(crate) last_page: Option<u64>,
}

/// The result of one slice of a search.
#[derive(Debug)]
pub(crate) enum Largest {
    /// The lanes of the key.
    Key(Vec<u32>),
    Later,
    Nothing,
}

impl Backlogs {
    pub(super) fn on_growth(&mut self, lane: u32) {
        self.grown.insert(lane);
    }

    /// Forgets a lane. Its bound may have covered the other lanes of its key, so they get new ones.
    pub(super) fn on_release(&mut self, lane: u32, keys: &FairnessKeys) {
        if !keys.has_one_lane_per_key() {
            keys.visit_lanes(&keys.at(lane).name, |other, _| self.on_growth(other));
        }
        self.grown.remove(&lane);
        self.bounds.set(lane, None);
        self.sizes.remove(lane);
    }

    pub(super) fn memory_bytes(&self) -> usize {
        size_of::<Self>()
            + self.bounds.memory_bytes()
            + (self.grown.len() + self.sizes.len()) * LANE_BYTES
    }

    /// Messages of unknown size count as the lane's average.
    fn bytes_of(&self, lane: u32, pending: u32) -> u64 {
        let known = self.sizes.get(lane).copied().unwrap_or_default();
        let unknown = u64::from(pending).saturating_sub(known.messages);
        known.bytes + unknown * known.bytes.checked_div(known.messages).unwrap_or(0)
    }

    fn next_outdated(&mut self, lanes: &Lanes) -> Option<u32> {
        if lanes.lane(self.unindexed).is_none() {
            self.unindexed = u32::MAX;
            return self.grown.pop_first();
        }
        self.unindexed += 1;
        Some(self.unindexed - 1)
    }
}

impl Lanes {
    pub(crate) fn backlogs(&self) -> Option<&Backlogs> {
        self.backlogs.as_deref()
    }

    pub(crate) fn backlogs_mut(&mut self) -> Option<&mut Backlogs> {
        self.backlogs.as_deref_mut()
    }

    pub(crate) fn forget_sizes(&mut self) {
        if let Some(it) = &mut self.backlogs {
            it.sizes = SparseVec::new();
        }
    }

    /// Call when the size of a pending message becomes known, in a queue with a limit on bytes.
    pub(crate) fn add_pending_bytes(&mut self, lane: u32, bytes: u64) {
        let pending = self.lane(lane).map_or(0, |it| u64::from(it.pending));
        let Some(it) = &mut self.backlogs else { return };
        let known = it.sizes.get_or_insert_with(lane, Load::default);
        // The size of a message that has left may already stand for this one.
        if known.messages < pending {
            known.messages += 1;
            known.bytes += bytes;
            it.on_growth(lane);
        }
    }

    /// Call after [`Self::remove_pending`]. The messages of unknown size are the oldest.
    pub(crate) fn remove_pending_bytes(&mut self, lane: u32, bytes: u64) {
        let pending = u64::from(self.at(lane).pending);
        let known = (self.backlogs.as_mut()).and_then(|it| it.sizes.get_mut(lane));
        if let Some(known) = known.filter(|it| it.messages > pending) {
            known.messages = pending;
            known.bytes = known.bytes.saturating_sub(bytes) * u64::from(pending > 0);
        }
    }

    /// Examines at most `budget` lanes. `taken` has the messages of each lane that this step has
    /// taken, and not yet removed. A backlog's size is its bytes, or `unit` for each message.
    pub(crate) fn find_largest(
        &mut self,
        state: &QueueState,
        (taken, unit): (&BTreeMap<u32, Load>, Option<u64>),
        budget: usize,
    ) -> Largest {
        let Some(mut it) = self.backlogs.take() else {
            return Largest::Nothing;
        };
        if it.unit != unit.unwrap_or(0) {
            (it.unit, it.unindexed) = (unit.unwrap_or(0), 0);
        }
        if unit.is_none() {
            it.sizes = SparseVec::new();
        }
        let (keys, mut result) = (&state.keys, Largest::Later);
        for _ in 0..budget {
            let outdated = it.next_outdated(self).map(|lane| (None, lane));
            let highest = || it.bounds.min().map(|(bound, lane)| (Some(bound), lane));
            let Some((bound, lane)) = outdated.or_else(highest) else {
                result = Largest::Nothing;
                break;
            };
            let mut lanes = Vec::new();
            if let Some(key) = keys.get(lane).filter(|key| key.held > 0) {
                keys.visit_lanes(&key.name, |lane, _| lanes.push(lane));
            }
            let (mut messages, mut bytes) = (0, 0);
            for lane in &lanes {
                let pending = self.lane(*lane).map_or(0, |it| it.pending);
                let taken = taken.get(lane).copied().unwrap_or_default();
                let left = u64::from(pending) - taken.messages;
                messages += left;
                bytes += it.bytes_of(*lane, pending).saturating_sub(taken.bytes) * left.min(1);
            }
            let backlog = bytes.max(messages.saturating_mul(it.unit.max(1)));
            let rank = (!backlog, self.oldest_position(&state.entries, &lanes));
            if bound == Some(rank) {
                result = Largest::Key(lanes);
                break;
            }
            it.bounds.set(lane, (backlog > 0).then_some(rank));
        }
        self.backlogs = Some(it);
        result
    }

    fn oldest_position(&self, entries: &Entries, lanes: &[u32]) -> u64 {
        let oldest = [
            self.oldest_of(entries, lanes),
            oldest_unready(entries, lanes),
        ];
        oldest
            .into_iter()
            .flatten()
            .min()
            .map_or(u64::MAX, |it| it.0)
    }

    /// The position and the lane of the oldest ready message in `lanes`.
    pub(crate) fn oldest_of(&self, entries: &Entries, lanes: &[u32]) -> Option<(u64, u32)> {
        let is_readable =
            |lane: &&u32| (self.lane(**lane)).is_some_and(|it| it.has_first() && !it.is_stalled());
        let firsts = lanes.iter().filter(is_readable);
        let firsts = firsts.filter_map(|lane| Some((self.first(entries, *lane)?.position, *lane)));
        firsts.min()
    }
}

/// The position and the slot of the oldest message of `lanes` that is in memory and not ready.
pub(crate) fn oldest_unready(entries: &Entries, lanes: &[u32]) -> Option<(u64, Slot)> {
    let unready = entries.unready.as_ref()?;
    lanes.iter().filter_map(|lane| unready.oldest(*lane)).min()
}
