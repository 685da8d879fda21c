//! The running snapshot and move of a queue.

use std::sync::Arc;

use super::QueueState;
use super::snapshot::Images;
use super::tracker::CopyTracker;
use crate::state::lazy::{Lazy, part};

part!(Copies);

/// What the running copies of a queue need. They share one allocation, since most queues have none.
#[derive(Debug, Default)]
pub(crate) struct Copies {
    /// For a snapshot.
    pub(super) images: Images,
    /// For a move.
    pub(crate) tracker: Option<Box<CopyTracker>>,
}

impl Lazy<Copies> {
    #[inline]
    pub(in crate::state) fn tracker_mut(&mut self) -> Option<&mut CopyTracker> {
        self.allocated_mut()?.tracker.as_deref_mut()
    }
}

impl Copies {
    /// Begins a move, of which the target has nothing yet.
    pub(crate) fn start_tracking(queue: &mut QueueState, changes_max: usize) {
        let mut tracker = CopyTracker::new(changes_max);
        tracker.controls = queue.control_records().map(|it| it.key).collect();
        let schedules = queue.schedules.iter().flat_map(|it| it.after(None));
        tracker.schedules = schedules.map(|(name, _)| Arc::clone(name)).collect();
        tracker.job_batches = queue
            .job_batches()
            .from(0)
            .map(|(number, _)| number)
            .collect();
        queue.copies.tracker = Some(Box::new(tracker));
    }

    pub(super) fn tracker_bytes(&self) -> usize {
        self.tracker.as_deref().map_or(0, CopyTracker::memory_bytes)
    }

    pub(super) fn is_unused(&self) -> bool {
        self.images.is_empty() && self.tracker.is_none()
    }
}
