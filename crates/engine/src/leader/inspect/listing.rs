//! Lists a virtual host's queues for the management API, in slices.

use tanda_model::ids::QueueIndex;
use tanda_model::settings::QueueType;
use tanda_model::{AdminReply, QueueInfo, QueueOrigin, VhostId};

use super::Inspector;
use crate::leader::queue::Queue;

/// Queues visited per slice; takes well under a millisecond.
const SLICE_QUEUES: QueueIndex = 1024;

/// Progress of a listing.
#[derive(Debug)]
pub(crate) struct VhostWalk {
    vhost: VhostId,
    next: QueueIndex,
    queues: Vec<QueueInfo>,
}

impl VhostWalk {
    pub(crate) const fn new(vhost: VhostId) -> Self {
        Self {
            vhost,
            next: 0,
            queues: Vec::new(),
        }
    }
}

impl Inspector<'_> {
    /// Visits one slice of queues; returns the sorted reply when done.
    pub(crate) fn list_of_slice(&self, walk: &mut VhostWalk) -> Option<AdminReply> {
        let end = self.queues.end();
        let stop = walk.next.saturating_add(SLICE_QUEUES).min(end);
        for index in walk.next..stop {
            let queue = self.queues.get(index);
            if let Some(queue) =
                queue.filter(|it| it.identity().vhost == walk.vhost && it.is_listed())
            {
                walk.queues.push(info(queue));
            }
        }
        walk.next = stop;
        if stop < end {
            return None;
        }
        let mut queues = core::mem::take(&mut walk.queues);
        queues.sort_unstable_by(|a, b| a.name.cmp(&b.name));
        Some(AdminReply::QueuesOf(Ok(queues)))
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
