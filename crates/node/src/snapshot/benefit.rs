//! Weighs an early snapshot against the disk space that it frees (ADR 38).

use tanda_model::Millis;

use super::{LOG_PER_SNAPSHOT, PublishedSnapshot};

/// Snapshots that free too little for their size are written at this average rate at most.
const SLOW_BYTES_PER_MS: u64 = 64;
/// A smaller snapshot is not replaced only because the state has shrunk.
const SHRINKING_BYTES_MIN: u64 = 64 << 10;

/// What a snapshot would gain now.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Benefit {
    /// Bytes of segments and pages that only the published snapshot needs.
    pub(crate) freed_bytes: u64,
    /// The memory of the engine or replica. A snapshot is no larger.
    pub(crate) memory_bytes: u64,
    /// See `Machine::state_bytes`.
    pub(crate) state_bytes: u64,
    /// Its value when the newest snapshot of this process began.
    pub(super) state_bytes_then: Option<u64>,
    /// The disk alarm is near.
    pub(crate) is_urgent: bool,
    /// Reclaim is moving contents or pages, so a later snapshot frees more.
    pub(crate) awaits_reclaim: bool,
}

impl Benefit {
    /// When a snapshot that also ends the replay of `log_bytes` should replace `published`.
    pub(super) fn due_at(
        &self,
        published: Option<PublishedSnapshot>,
        log_bytes: u64,
    ) -> Option<Millis> {
        let gain = self.freed_bytes.max(log_bytes);
        let Some(published) = published else {
            return (gain > 0).then_some(Millis(0));
        };
        let has_shrunk = published.bytes >= SHRINKING_BYTES_MIN
            && self.state_bytes < self.state_bytes_then.unwrap_or(published.bytes) / 3 * 2;
        if self.awaits_reclaim || gain == 0 && !has_shrunk {
            return None;
        }
        let cost = published.bytes.min(self.memory_bytes);
        let factor = if self.is_urgent { 1 } else { LOG_PER_SNAPSHOT };
        Some(if gain >= cost * factor {
            Millis(0)
        } else {
            published.taken_at.after_ms(cost / SLOW_BYTES_PER_MS)
        })
    }
}
