//! Decides whether a series of failures or losses is still going on.

use tanda_model::manage::failures::STREAK_MIN;
use tanda_model::manage::outcomes::{Expectations, Streak};

/// A loss stays listed for this many thresholds, so that a periodic check sees a burst.
pub(crate) const RECENT_THRESHOLDS: u64 = 3;
/// The same for a queue with so little traffic that its losses are far apart.
pub(crate) const RARE_THRESHOLDS: u64 = 60;
/// A consumer that fails this often in a row is broken, even if it rejects some jobs on purpose.
const EXPECTED_FAILURES_IN_ROW: u64 = 100;

/// Whether a series of events may still be going on, if its events were `gap_ms` apart.
pub(crate) fn is_recent(ago_ms: u64, gap_ms: u64, threshold_ms: u64) -> bool {
    let (min_ms, max_ms) = (
        RECENT_THRESHOLDS * threshold_ms,
        RARE_THRESHOLDS * threshold_ms,
    );
    ago_ms <= gap_ms.saturating_mul(2).clamp(min_ms, max_ms)
}

/// Whether `expect-drops` covers this series of failures.
pub(crate) const fn expects_failures(expectations: Expectations, in_row: u64) -> bool {
    expectations.expects_drops && in_row < EXPECTED_FAILURES_IN_ROW
}

/// The time from the first failure to the last.
pub(crate) const fn span_ms(streak: Streak) -> u64 {
    streak.first_ago_ms.saturating_sub(streak.last_ago_ms)
}

/// Whether failures have spanned the threshold, and the next one is not overdue.
pub(crate) fn continues(streak: Streak, threshold_ms: u64) -> bool {
    let gap_ms = span_ms(streak) / streak.failures.saturating_sub(1).max(1);
    span_ms(streak) >= threshold_ms && is_recent(streak.last_ago_ms, gap_ms, threshold_ms)
}

/// Whether failures have lasted for the threshold, and continue or wait for a retry.
pub(super) fn lasts(streak: Streak, may_retry: bool, threshold_ms: u64) -> bool {
    let is_in_backoff = may_retry
        && streak.first_ago_ms >= threshold_ms
        && streak.last_ago_ms <= RARE_THRESHOLDS * threshold_ms;
    streak.failures >= STREAK_MIN && (continues(streak, threshold_ms) || is_in_backoff)
}
