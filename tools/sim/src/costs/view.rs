//! What the checks of a phase read.

use tanda_model::Millis;

use super::buckets::Buckets;
use super::credit::Credit;
use super::scenario::Scenario;
use super::stream::{Bucket, Stream, StreamSpec};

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

    /// Whether another tenant waits for the bucket behind a higher priority, and so gets no job.
    pub(super) fn has_outranked_tenant(&self, bucket: Bucket, tenant: &str) -> bool {
        let waiting = || {
            self.streams
                .iter()
                .filter(|it| it.backlog().next().is_some())
        };
        waiting().map(|it| &it.spec).any(|low| {
            low.tenant != tenant
                && self.buckets.of(*low).any(|it| it == bucket)
                && waiting()
                    .any(|it| it.spec.priority > low.priority && self.are_rivals(low, &it.spec))
        })
    }

    /// Whether two streams of one queue need the same bucket or the same few workers.
    pub(super) fn are_rivals(&self, a: &StreamSpec, b: &StreamSpec) -> bool {
        a != b && a.queue == b.queue && (self.is_busy(a) || self.buckets.are_shared(*a, *b))
    }
}
