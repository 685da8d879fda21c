//! The memory of queues by virtual host, kept current so that no check visits every queue.

use std::collections::{BTreeMap, BTreeSet};

use tanda_model::VhostId;
use tanda_model::ids::QueueIndex;
use tanda_model::manage::job_batches::JobBatchCounts;

use crate::leader::queue::Queue;
use crate::leader::queue::scripts::hooks::Hooks;
use crate::state::queues::Queues;

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Usage {
    /// Has no entry for a virtual host without queues.
    pub(super) vhosts: BTreeMap<VhostId, VhostUsage>,
    /// The queues of at least `large_bytes`.
    pub(super) large: BTreeSet<QueueIndex>,
    large_bytes: usize,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct VhostUsage {
    /// Queues that hold nothing. Only their deletion frees this memory.
    pub(super) empty_bytes: usize,
    /// Queues that hold messages, deduplication keys, reports, open batches or waiting final jobs.
    pub(super) occupied_bytes: usize,
}

impl Usage {
    pub(super) const fn new(large_bytes: usize) -> Self {
        Self {
            vhosts: BTreeMap::new(),
            large: BTreeSet::new(),
            large_bytes,
        }
    }

    /// Call after [`Queue::memory_counted`] has changed from `before`.
    #[inline]
    pub(crate) fn recount(&mut self, index: QueueIndex, queue: &mut Queue, before: usize) {
        let (after, is_occupied) = (queue.memory_counted, is_occupied(queue));
        let was_occupied = core::mem::replace(&mut queue.is_counted_occupied, is_occupied);
        if (before, was_occupied) == (after, is_occupied) {
            return;
        }
        let vhost = self.vhosts.entry(queue.identity().vhost).or_default();
        *vhost.part(was_occupied) -= before;
        *vhost.part(is_occupied) += after;
        match (before >= self.large_bytes, after >= self.large_bytes) {
            (false, true) => _ = self.large.insert(index),
            (true, false) => _ = self.large.remove(&index),
            (true, true) | (false, false) => {}
        }
    }

    pub(crate) fn on_deleted(&mut self, index: QueueIndex, queue: &Queue) {
        self.large.remove(&index);
        let id = queue.identity().vhost;
        let vhost = self.vhosts.entry(id).or_default();
        *vhost.part(queue.is_counted_occupied) -= queue.memory_counted;
        if *vhost == VhostUsage::default() {
            self.vhosts.remove(&id);
        }
    }

    pub(super) fn of(&self, vhost: VhostId) -> VhostUsage {
        self.vhosts.get(&vhost).copied().unwrap_or_default()
    }

    pub(crate) fn assert_invariants(&self, queues: &Queues<Queue>) {
        let mut expected = Self::new(self.large_bytes);
        for (index, queue) in queues.iter() {
            let name = &queue.identity().name;
            assert!(queue.memory_counted > 0, "{name} is not counted");
            let vhost = expected.vhosts.entry(queue.identity().vhost).or_default();
            *vhost.part(queue.is_counted_occupied) += queue.memory_counted;
            if queue.memory_counted >= self.large_bytes {
                expected.large.insert(index);
            }
        }
        assert_eq!(*self, expected, "memory of virtual hosts");
    }
}

impl VhostUsage {
    const fn part(&mut self, is_occupied: bool) -> &mut usize {
        if is_occupied {
            &mut self.occupied_bytes
        } else {
            &mut self.empty_bytes
        }
    }
}

#[inline]
fn is_occupied(queue: &Queue) -> bool {
    let has_batches = |it: JobBatchCounts| it.open + it.waiting_final_jobs > 0;
    queue.messages() > 0
        || queue.dedup.len() > 0
        || queue.reports.is_some()
        || Hooks::backlog(queue) > 0
        || queue.job_batches.is_some() && has_batches(queue.job_batches().counts())
}
