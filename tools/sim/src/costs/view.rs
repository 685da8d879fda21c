//! What the checks of a phase read.

use tanda_model::Millis;

use super::buckets::Buckets;
use super::credit::Credit;
use super::scenario::Scenario;
use super::stream::{Costs, Stream, StreamSpec};

#[derive(Clone, Copy)]
pub(super) struct View<'a> {
    pub(super) now: Millis,
    pub(super) scenario: &'a Scenario,
    pub(super) streams: &'a [Stream],
    pub(super) buckets: &'a Buckets,
    pub(super) credit: &'a Credit,
}

impl View<'_> {
    pub(super) fn is_busy(&self, stream: &StreamSpec) -> bool {
        self.scenario.pool(stream.queue).is_some()
    }

    /// Whether no limit keeps most of a stream's jobs from their buckets.
    pub(super) fn fits(&self, stream: &StreamSpec) -> bool {
        stream.costs != Costs::Costly
            || self.scenario.scale.max_deliveries <= self.buckets.cost_max(*stream)
    }

    /// Whether two streams of one queue need the same bucket or the same few workers.
    pub(super) fn are_rivals(&self, a: &StreamSpec, b: &StreamSpec) -> bool {
        a != b && a.queue == b.queue && (self.is_busy(a) || self.buckets.are_shared(*a, *b))
    }
}
