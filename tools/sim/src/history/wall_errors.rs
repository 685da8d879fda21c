//! How far the wall clocks that the engines read have been ahead of the run's time.

use core::ops::RangeInclusive;

use tanda_model::Millis;

/// An engine keeps its offset while measurements differ by less than this.
const TOLERANCE_MS: u64 = 1_000;

#[derive(Debug, Default)]
pub(crate) struct WallErrors {
    /// Each time at which all clocks were set, with their new error.
    pub(crate) changes: Vec<(Millis, u64)>,
    /// From the first change on, the clocks of some members are this much further ahead.
    pub(crate) skew_ms: u64,
}

impl WallErrors {
    /// The error of the clocks without a skew.
    pub(crate) fn current_ms(&self) -> u64 {
        self.changes.last().map_or(0, |it| it.1)
    }

    /// The errors that any engine may have had within the span.
    pub(crate) fn within(&self, span: RangeInclusive<Millis>) -> RangeInclusive<u64> {
        let before = self.changes.iter().rfind(|it| it.0 < *span.start());
        let first_ms = before.map_or(0, |it| it.1);
        let later = self.changes.iter().filter(|it| span.contains(&it.0));
        let (low, high) = later.fold((first_ms, first_ms), |(low, high), it| {
            (it.1.min(low), it.1.max(high))
        });
        // In a cluster, a new leader measures its offset before the run has followed its clock.
        let slack_ms = TOLERANCE_MS * u64::from(self.skew_ms > 0);
        low.saturating_sub(slack_ms)..=high + self.skew_ms + slack_ms
    }
}
