//! Lists a virtual host's queues, in slices.

use tanda_model::ids::QueueIndex;
use tanda_model::settings::QueueType;
use tanda_model::{AdminReply, QueueInfo, QueueOrigin, QueueSummary, VhostId};

use super::Inspector;
use crate::leader::queue::Queue;
use crate::state::queues::Queues;

/// Queues visited per slice; takes well under a millisecond.
const SLICE_QUEUES: QueueIndex = 1024;

/// Progress of a listing.
#[derive(Debug)]
pub(crate) struct QueueWalk<T> {
    vhost: VhostId,
    next: QueueIndex,
    queues: Vec<T>,
}

impl<T> QueueWalk<T> {
    pub(crate) const fn new(vhost: VhostId) -> Self {
        Self {
            vhost,
            next: 0,
            queues: Vec::new(),
        }
    }

    /// Describes the queues of one slice. Returns true after the last.
    fn advance(&mut self, all: &Queues<Queue>, describe: impl Fn(&Queue) -> T) -> bool {
        let stop = self.next.saturating_add(SLICE_QUEUES).min(all.end());
        let found = (self.next..stop).filter_map(|index| all.get(index));
        let own = found.filter(|it| it.identity().vhost == self.vhost && it.is_listed());
        self.queues.extend(own.map(describe));
        self.next = stop;
        stop == all.end()
    }
}

impl Inspector<'_> {
    /// Visits one slice of queues, and sorts only that; returns the reply when done.
    pub(crate) fn list_slice(&self, walk: &mut QueueWalk<QueueSummary>) -> Option<AdminReply> {
        if walk.next == 0 {
            walk.queues.reserve(self.queues.len());
        }
        let known = walk.queues.len();
        let is_done = walk.advance(self.queues, |queue| QueueSummary {
            group: self.config.group,
            name: queue.identity().name.to_string(),
            counts: queue.counts(),
        });
        if let Some(found) = walk.queues.get_mut(known..) {
            found.sort_by(|a, b| a.name.cmp(&b.name));
        }
        is_done.then(|| AdminReply::Queues(core::mem::take(&mut walk.queues)))
    }

    /// Visits one slice of queues for the management API; returns the sorted reply when done.
    pub(crate) fn list_of_slice(&self, walk: &mut QueueWalk<QueueInfo>) -> Option<AdminReply> {
        walk.advance(self.queues, info).then(|| {
            walk.queues.sort_unstable_by(|a, b| a.name.cmp(&b.name));
            AdminReply::QueuesOf(Ok(core::mem::take(&mut walk.queues)))
        })
    }
}

fn info(queue: &Queue) -> QueueInfo {
    let own = queue.definition();
    QueueInfo {
        name: queue.identity().name.to_string(),
        origin: match own.queue_type {
            _ if queue.is_dead_letter() => QueueOrigin::DeadLetters,
            QueueType::Fila => QueueOrigin::Created,
            QueueType::Classic | QueueType::Quorum => QueueOrigin::Declared,
        },
        durable: own.durable,
        exclusive: own.exclusive,
        auto_delete: own.auto_delete,
        args: own.args.clone(),
        kind: own.queue_type.kind(),
        counts: queue.counts(),
    }
}
