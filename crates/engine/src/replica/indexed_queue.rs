//! Finds the messages and pages of a replica's queue.

use std::collections::BTreeMap;

use tanda_base::collections::{BATCH_RESERVE, IncrementalMap};
use tanda_model::EngineConfig;

use super::pages::PageOrigin;
use crate::state::queue::QueueState;
use crate::state::queue::entries::Slot;
use crate::state::queues::QueueRole;

/// A queue of a replica.
#[derive(Debug)]
pub(crate) struct IndexedQueue {
    pub(crate) state: QueueState,
    pub(super) by_position: IncrementalMap<u64, Slot, BATCH_RESERVE>,
    /// The pages that the log has not loaded, by id.
    pub(super) pages: BTreeMap<u64, PageOrigin>,
    /// The queue's share of [`super::ReplayCounts::unknown_positions`].
    pub(super) unknown_positions: u64,
}

impl IndexedQueue {
    pub(super) fn slot_at(&self, position: u64) -> Option<Slot> {
        self.by_position.get(&position).copied()
    }
}

impl QueueRole for IndexedQueue {
    fn new(state: QueueState, config: &EngineConfig) -> Self {
        Self {
            state,
            by_position: IncrementalMap::new(config.hasher()),
            pages: BTreeMap::new(),
            unknown_positions: 0,
        }
    }

    fn state(&self) -> &QueueState {
        &self.state
    }

    fn state_mut(&mut self) -> &mut QueueState {
        &mut self.state
    }

    fn into_state(self) -> QueueState {
        self.state
    }
}
