//! One queue at one time, and its compact encoding.

use serde::{Deserialize, Serialize};
use tanda_model::{
    Millis, NodeId,
    manage::{
        monitor::{Counter, QueueSample},
        outcomes::Outcomes,
    },
};

use super::{jobs::JobTotals, outcomes::OutcomeTotals};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Point {
    pub(crate) at_ms: u64,
    /// All messages, and the ready, unacknowledged, delayed, throttled, behind and parked ones.
    pub(crate) lengths: [u64; 7],
    /// Indexed by [`Counter`].
    pub(crate) counters: [u64; Counter::COUNT],
    /// 1 if `retrying`, `outcomes` and `jobs` are known. The encoding takes only numbers.
    pub(super) has_outcomes: u64,
    pub(super) retrying: u64,
    pub(super) outcomes: OutcomeTotals,
    /// Always 0. A node of release 0.1.6 ignores `jobs` without it.
    lacks_jobs: u64,
    pub(super) jobs: JobTotals,
    /// The number of gaps so far. The time between two points is known if they agree on it, so
    /// dropping points never hides a gap.
    pub(super) gaps: u64,
    pub(super) group: u64,
    pub(super) leader: u64,
}

impl Point {
    pub(crate) fn of(sample: &QueueSample, leader: Option<NodeId>, at: Millis) -> Self {
        let depths = &sample.depths;
        Self {
            at_ms: at.0,
            lengths: [
                depths.messages,
                depths.ready,
                depths.unacked,
                depths.delayed,
                depths.throttled,
                depths.behind,
                depths.parked,
            ],
            counters: sample.readings().counters.map(|it| it.total),
            group: sample.group.0.into(),
            leader: leader.unwrap_or_default().0,
            ..Self::default()
        }
    }

    pub(crate) fn with_outcomes(self, outcomes: &Outcomes) -> Self {
        let [_, _, _, delayed, ..] = self.lengths;
        Self {
            has_outcomes: 1,
            // The two counts can come from separate requests.
            retrying: outcomes.retrying.min(delayed),
            outcomes: OutcomeTotals::of(&outcomes.ledger),
            jobs: JobTotals::of(&outcomes.jobs),
            ..self
        }
    }

    /// The same queue and leader before anything has happened.
    pub(super) fn zero_at(&self, at: Millis) -> Self {
        Self {
            at_ms: at.0,
            has_outcomes: 1,
            group: self.group,
            leader: self.leader,
            ..Self::default()
        }
    }

    /// The delayed messages that wait for a retry.
    pub(crate) fn retrying(&self) -> Option<u64> {
        (self.has_outcomes == 1).then_some(self.retrying)
    }

    pub(crate) fn outcomes(&self) -> Option<OutcomeTotals> {
        (self.has_outcomes == 1).then_some(self.outcomes)
    }

    pub(crate) fn jobs(&self) -> Option<JobTotals> {
        (self.has_outcomes == 1).then_some(self.jobs)
    }

    /// Makes this the point after `last`. A restart of the counters is a gap too, because the last
    /// events before it are unknown.
    pub(super) fn follow(&mut self, last: &Self, is_continuous: bool) {
        let is_gap = !is_continuous || self.has_restarted_since(last);
        self.gaps = last.gaps.wrapping_add(is_gap.into());
    }

    pub(super) fn has_restarted_since(&self, last: &Self) -> bool {
        (self.group, self.leader) != (last.group, last.leader)
            || self
                .counters
                .iter()
                .zip(&last.counters)
                .any(|(new, old)| new < old)
    }

    /// The same values at another time.
    pub(super) const fn at(&self, at_ms: u64) -> Self {
        Self { at_ms, ..*self }
    }

    /// Appends a mask of the fields that differ from `base`, and their differences, as varints.
    pub(super) fn encode(mut self, mut base: Self, out: &mut Vec<u8>) {
        let mut mask = 0_u64;
        for (bit, (field, base)) in self.fields().zip(base.fields()).enumerate() {
            *field = field.wrapping_sub(*base);
            mask |= u64::from(*field != 0) << bit;
        }
        // Writing an integer to a vector cannot fail.
        drop(postcard::to_extend(&mask, &mut *out));
        for field in self.fields().filter(|it| **it != 0) {
            drop(postcard::to_extend(&field.cast_signed(), &mut *out));
        }
    }

    /// Takes one point from the start of `bytes`; `None` at their end.
    pub(super) fn decode(mut base: Self, bytes: &mut &[u8]) -> Option<Self> {
        let mask: u64;
        (mask, *bytes) = postcard::take_from_bytes(bytes).ok()?;
        for (_, field) in base
            .fields()
            .enumerate()
            .filter(|(bit, _)| mask >> bit & 1 == 1)
        {
            let difference;
            (difference, *bytes) = postcard::take_from_bytes(bytes).ok()?;
            *field = field.wrapping_add_signed(difference);
        }
        Some(base)
    }

    fn fields(&mut self) -> impl Iterator<Item = &mut u64> {
        std::iter::once(&mut self.at_ms)
            .chain(&mut self.lengths)
            .chain(&mut self.counters)
            .chain([&mut self.retrying])
            .chain(self.outcomes.fields())
            .chain([&mut self.gaps, &mut self.group, &mut self.leader])
            .chain([&mut self.has_outcomes])
            .chain(self.jobs.fields())
    }
}
