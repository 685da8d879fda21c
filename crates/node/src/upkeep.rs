//! Timers for the log's idle marker and for retries on a full disk. [`crate::Store`] acts on them.

use tanda_model::{Lsn, Millis};

/// A log that got no record for this long is idle and may write a marker.
const IDLE_MS: u64 = 300;

/// Interval between checks for space while the disk is full.
const ROOM_RETRY_MS: u64 = 500;

/// The node's timers for its log.
pub(crate) struct Upkeep {
    /// The end of the log at the last `note_end`, and when it last changed.
    seen_end: Lsn,
    seen_at: Millis,
    /// When the log becomes idle; `None` once that was handled.
    idle_at: Option<Millis>,
    /// When to check for space again; `None` while there is space.
    room_retry_at: Option<Millis>,
}

impl Upkeep {
    pub(crate) const fn new(now: Millis, end: Lsn) -> Self {
        Self {
            seen_end: end,
            seen_at: now,
            // Recovery may have left something to prove.
            idle_at: Some(now.after_ms(IDLE_MS)),
            room_retry_at: None,
        }
    }

    /// The log now ends at `end`.
    pub(crate) fn note_end(&mut self, now: Millis, end: Lsn) {
        if end != self.seen_end {
            self.seen_end = end;
            self.seen_at = now;
            self.idle_at = Some(now.after_ms(IDLE_MS));
        }
    }

    /// Schedules a marker in case no other batch is written soon. Repeated calls do not postpone
    /// it, because a snapshot may wait for it.
    pub(crate) fn want_marker(&mut self, now: Millis) {
        self.idle_at.get_or_insert_with(|| now.after_ms(IDLE_MS));
    }

    /// The time of the newest record.
    pub(crate) const fn last_record_at(&self) -> Millis {
        self.seen_at
    }

    /// Records whether the disk had space at the last flush.
    pub(crate) const fn note_room(&mut self, now: Millis, has_room: bool) {
        if has_room {
            self.room_retry_at = None;
        } else if self.room_retry_at.is_none() {
            self.room_retry_at = Some(now.after_ms(ROOM_RETRY_MS));
        }
    }

    /// Returns whether the idle timer or the retry timer has fired, and resets it.
    #[must_use]
    pub(crate) fn take_idle(&mut self, now: Millis) -> bool {
        let is_idle = self.idle_at.take_if(|at| *at <= now).is_some();
        let is_retry = self.room_retry_at.is_some_and(|at| at <= now);
        if is_retry {
            self.room_retry_at = Some(now.after_ms(ROOM_RETRY_MS));
        }
        is_idle || is_retry
    }

    /// The next timer deadline.
    #[must_use]
    pub(crate) fn next_deadline(&self) -> Option<Millis> {
        [self.idle_at, self.room_retry_at]
            .into_iter()
            .flatten()
            .min()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn upkeep() -> Upkeep {
        Upkeep::new(Millis(0), Lsn(100))
    }

    #[test]
    fn the_idle_timer_fires_once() {
        let mut upkeep = upkeep();
        assert!(upkeep.take_idle(Millis(IDLE_MS)));
        assert!(!upkeep.take_idle(Millis(IDLE_MS * 2)));
        assert_eq!(upkeep.next_deadline(), None);
        upkeep.note_end(Millis(1000), Lsn(200));
        assert!(!upkeep.take_idle(Millis(1000 + IDLE_MS - 1)));
        upkeep.note_end(Millis(1100), Lsn(300));
        assert_eq!(upkeep.last_record_at(), Millis(1100));
        assert!(!upkeep.take_idle(Millis(1000 + IDLE_MS)));
        assert!(upkeep.take_idle(Millis(1100 + IDLE_MS)));
        upkeep.note_end(Millis(9000), Lsn(300));
        assert_eq!(upkeep.next_deadline(), None);
    }

    #[test]
    fn only_a_record_postpones_the_idle_timer() {
        let mut upkeep = upkeep();
        upkeep.want_marker(Millis(IDLE_MS - 1));
        assert!(upkeep.take_idle(Millis(IDLE_MS)));
        upkeep.want_marker(Millis(1000));
        upkeep.want_marker(Millis(1200));
        assert_eq!(upkeep.next_deadline(), Some(Millis(1000 + IDLE_MS)));
        upkeep.note_end(Millis(1200), Lsn(200));
        assert_eq!(upkeep.next_deadline(), Some(Millis(1200 + IDLE_MS)));
    }

    #[test]
    fn a_full_disk_is_checked_periodically() {
        let mut upkeep = upkeep();
        assert!(upkeep.take_idle(Millis(IDLE_MS)));
        upkeep.note_room(Millis(1000), false);
        upkeep.note_room(Millis(1200), false);
        assert_eq!(upkeep.next_deadline(), Some(Millis(1000 + ROOM_RETRY_MS)));
        assert!(upkeep.take_idle(Millis(1000 + ROOM_RETRY_MS)));
        assert!(!upkeep.take_idle(Millis(1001 + ROOM_RETRY_MS)));
        assert!(upkeep.take_idle(Millis(1000 + 2 * ROOM_RETRY_MS)));
        upkeep.note_room(Millis(3000), true);
        assert!(!upkeep.take_idle(Millis(9000)));
    }
}
