//! The queues that need pages written or loaded.

use std::collections::{BTreeSet, VecDeque};

use tanda_model::EngineConfig;
use tanda_model::ids::QueueIndex;

use super::reads::ReadWait;
use crate::leader::queue::Queue;
use crate::leader::queue::pages::residency::Residency;

#[derive(Debug, Default)]
pub(crate) struct PagingAgenda {
    /// Queues with a lane that is long enough for a page.
    pub(super) long_lanes: Vec<QueueIndex>,
    /// Queues with an ordering group whose next message is in a page.
    pub(super) to_load: VecDeque<QueueIndex>,
    /// Queues by their messages that may move to mixed pages, in units of the smallest page.
    by_size: BTreeSet<(u32, QueueIndex)>,
    /// Those of them that exceed their own allowance.
    over: BTreeSet<(u32, QueueIndex)>,
    total: u64,
    /// The total from which the largest queue writes mixed pages.
    total_max: u64,
    unit: u64,
    /// The engine's count of stored messages at the last step.
    stored: u64,
}

impl PagingAgenda {
    pub(crate) fn new(config: &EngineConfig) -> Self {
        let unit = config.page_messages_min().into();
        Self {
            total_max: config.pageable_hot / unit,
            unit,
            ..Self::default()
        }
    }

    /// Call after a queue has changed.
    #[inline]
    pub(crate) fn note(
        &mut self,
        index: QueueIndex,
        queue: &mut Queue,
        config: &EngineConfig,
        wait: ReadWait,
    ) {
        if queue.lanes.has_full() && !queue.fills_pages {
            queue.fills_pages = true;
            self.long_lanes.push(index);
        }
        if queue.groups.wants_page() && !queue.awaits_page && wait == ReadWait::None {
            queue.awaits_page = true;
            self.to_load.push_back(index);
        }
        let size = match (Residency { queue, config }).counted() {
            0 => 0,
            messages => u32::try_from(messages / self.unit).unwrap_or(u32::MAX),
        };
        if size != queue.pageable_counted {
            self.forget(core::mem::replace(&mut queue.pageable_counted, size), index);
            if size > 0 {
                self.by_size.insert((size, index));
                self.total += u64::from(size);
                if (Residency { queue, config }).is_over() {
                    self.over.insert((size, index));
                }
            }
        }
    }

    /// The further pages that a step may write for the messages that it stored, so that paging
    /// keeps up with a wide fanout.
    #[inline]
    pub(crate) fn take_earned(&mut self, stored: u64) -> u32 {
        let added = stored - core::mem::replace(&mut self.stored, stored);
        if !self.must_write() {
            return 0;
        }
        u32::try_from(added / self.unit).unwrap_or(u32::MAX)
    }

    /// Stops counting a queue that cannot write a mixed page, until its size changes.
    pub(crate) fn forget(&mut self, size: u32, index: QueueIndex) {
        if self.by_size.remove(&(size, index)) {
            self.total -= u64::from(size);
            self.over.remove(&(size, index));
        }
    }

    /// The size and index of the queue that must write a mixed page.
    pub(super) fn largest_if_over(&self) -> Option<(u32, QueueIndex)> {
        let largest = self.by_size.last().filter(|_| self.total > self.total_max);
        self.over.last().or(largest).copied()
    }

    fn must_write(&self) -> bool {
        self.total > self.total_max || !self.over.is_empty()
    }

    pub(crate) fn has_work(&self) -> bool {
        !self.long_lanes.is_empty() || !self.to_load.is_empty() || self.must_write()
    }
}
