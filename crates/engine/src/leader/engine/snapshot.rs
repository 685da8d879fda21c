//! Snapshots, and the log segments that the engine still needs.

use crate::state::snapshot::SnapshotProgress;
use crate::{Engine, Journal, Lsn, Millis, SegmentUse};

impl Engine {
    /// The segments referenced by queued messages, in order, with their usage.
    pub fn segments(&self) -> impl Iterator<Item = (u64, SegmentUse)> {
        self.storage.segments.iter()
    }

    /// The usage of one segment; zero if it is unknown.
    #[must_use]
    pub fn segment_use(&self, segment: u64) -> SegmentUse {
        self.storage.segments.needed_of(segment)
    }

    /// Appends to `out` the segments that have become unreferenced, each once. Check
    /// [`Engine::segment_use`] before freeing one later, since the newest may be referenced again.
    pub fn take_unreferenced(&mut self, out: &mut Vec<u64>) {
        self.storage.segments.take_unreferenced(out);
    }

    /// Begins a snapshot of the state at the end of the journal, and returns that position.
    /// Call [`Self::snapshot_slice`] until the snapshot is complete.
    ///
    /// # Panics
    /// If a snapshot is in progress.
    pub fn begin_snapshot(&mut self, now: Millis, journal: &dyn Journal) -> Lsn {
        assert!(self.snapshot.is_none(), "one snapshot at a time");
        let now = now.max(self.ids.newest());
        self.snapshot = Some(SnapshotProgress::begin(&self.state, now, journal.order()));
        journal.end()
    }

    /// Appends the records of about `budget` more messages to `out`. True when no snapshot is in
    /// progress any more.
    ///
    /// Replaying all its records, and then the log from its position, gives the current state.
    pub fn snapshot_slice(&mut self, budget: usize, out: &mut Vec<Vec<u8>>) -> bool {
        let snapshot = self.snapshot.take();
        self.snapshot =
            snapshot.and_then(|it| it.advance(&mut self.state, &self.throttles, budget, out));
        self.snapshot.is_none()
    }
}
