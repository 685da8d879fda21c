//! Lists a virtual host's queues for the management API, in slices.

use bytes::Bytes;

use super::jobs::{Job, Work};
use crate::api::ids::QueueIndex;
use crate::leader::Cx;
use crate::leader::queue::Queue;
use crate::{
    AdminReply, Engine, QueueConfig, QueueCounts, QueueDetails, QueueInfo, QueueKind, QueueOrigin,
    ReplyTo, TopologyCode, TopologyError, VhostId,
};

/// Queues visited per slice; takes well under a millisecond.
const SLICE_QUEUES: QueueIndex = 1024;

/// Progress of a listing.
#[derive(Debug)]
pub(crate) struct VhostWalk {
    vhost: VhostId,
    next: QueueIndex,
    queues: Vec<QueueInfo>,
}

impl Engine {
    pub(crate) fn list_queues_of(&mut self, cx: &mut Cx<'_>, reply: ReplyTo, vhost: VhostId) {
        if self.state.topology.vhost_name(vhost).is_none() {
            let text = "the virtual host no longer exists".to_owned();
            let error = TopologyError::new(TopologyCode::NotFound, text);
            return self.answer(cx, reply, AdminReply::QueuesOf(Err(error)));
        }
        let work = Work::ListOf(VhostWalk {
            vhost,
            next: 0,
            queues: Vec::new(),
        });
        let queue = None;
        self.start_job(cx, Job { reply, queue, work });
    }

    /// Visits one slice of queues; returns the sorted reply when done.
    pub(crate) fn list_of_slice(&self, walk: &mut VhostWalk) -> Option<AdminReply> {
        let end = self.state.queues.end();
        let stop = walk.next.saturating_add(SLICE_QUEUES).min(end);
        for index in walk.next..stop {
            let queue = self.state.queues.get(index);
            if let Some(queue) = queue.filter(|it| it.identity().vhost == walk.vhost) {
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
    let name = queue.identity().name.to_string();
    let counts = queue.counts();
    info_of((name, queue.is_dead_letter()), &queue.config(), counts)
}

impl QueueDetails {
    /// Converts to a listing entry.
    #[must_use]
    pub fn info(self) -> QueueInfo {
        let is_dead_letter = self.parent.is_some();
        info_of((self.name, is_dead_letter), &self.config, self.counts)
    }
}

fn info_of(
    (name, is_dead_letter): (String, bool),
    config: &QueueConfig,
    counts: QueueCounts,
) -> QueueInfo {
    if let Some(policy) = &config.amqp {
        return QueueInfo {
            name,
            origin: QueueOrigin::Declared,
            durable: policy.durable,
            exclusive: policy.exclusive,
            auto_delete: policy.auto_delete,
            args: policy.args.clone(),
            kind: policy.kind,
            counts,
        };
    }
    let origin = if is_dead_letter {
        QueueOrigin::DeadLetters
    } else {
        QueueOrigin::Created
    };
    QueueInfo {
        name,
        origin,
        durable: true,
        exclusive: false,
        auto_delete: false,
        args: Bytes::new(),
        kind: QueueKind::Classic,
        counts,
    }
}
