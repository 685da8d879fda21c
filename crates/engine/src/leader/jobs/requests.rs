//! Requests that inspect queues and throttles. Most start a job, which runs in slices.

use super::find::Search;
use super::{Job, Work};
use crate::leader::context::Cx;
use crate::leader::inspect::details::cause_in_memory;
use crate::leader::inspect::listing::VhostWalk;
use crate::leader::inspect::stats::{FairnessKeyWalk, QueueWalk};
use crate::leader::inspect::throttles::BucketWalk;
use crate::leader::throttle::namespace;
use crate::{
    AdminReply, Engine, MessageId, QueueNotFound, ReplyTo, TopologyCode, TopologyError, VhostId,
};

impl Engine {
    pub(crate) fn explain(
        &mut self,
        cx: &mut Cx<'_>,
        reply: ReplyTo,
        (vhost, name): (VhostId, &str),
        message: Option<MessageId>,
    ) {
        let Some(index) = self.state.queues.find_in(vhost, name) else {
            return self.answer(cx, reply, AdminReply::Explained(Err(QueueNotFound)));
        };
        let queue = self.state.queues.at(index);
        let leased = message.and_then(|id| queue.leases.find(id));
        if let (Some(id), None) = (message, leased) {
            // Only leased messages are indexed by id; others need a scan.
            let work = Work::Find(Search::new(id));
            self.agenda.jobs.push_back(Job {
                reply,
                queue: Some(queue.identity().id),
                work,
            });
            return;
        }
        let location = leased.map(|lease| self.inspector().status_of(cx, index, lease.slot));
        let mut explanation = self.inspector().explanation(cx, index, location);
        if let Some(lease) = leased {
            explanation.details.dead_letter = message.zip(cause_in_memory(cx, queue, lease.slot));
        }
        self.answer(cx, reply, AdminReply::Explained(Ok(explanation)));
    }

    pub(crate) fn stats(&mut self, cx: &mut Cx<'_>, to: ReplyTo, (vhost, name): (VhostId, &str)) {
        let Some(index) = self.state.queues.find_in(vhost, name) else {
            return self.answer(cx, to, AdminReply::Stats(Err(QueueNotFound)));
        };
        let queue = Some(self.state.queues.at(index).identity().id);
        let work = Work::Stats(FairnessKeyWalk::default());
        self.start_job(
            cx,
            Job {
                reply: to,
                queue,
                work,
            },
        );
    }

    pub(crate) fn list(&mut self, cx: &mut Cx<'_>, to: ReplyTo, vhost: VhostId) {
        let job = Job {
            reply: to,
            queue: None,
            work: Work::List(QueueWalk::new(vhost)),
        };
        self.start_job(cx, job);
    }

    pub(crate) fn list_queues_of(&mut self, cx: &mut Cx<'_>, reply: ReplyTo, vhost: VhostId) {
        if self.state.topology.vhost_name(vhost).is_none() {
            let text = "the virtual host no longer exists".to_owned();
            let error = TopologyError::new(TopologyCode::NotFound, text);
            return self.answer(cx, reply, AdminReply::QueuesOf(Err(error)));
        }
        let work = Work::ListOf(VhostWalk::new(vhost));
        let queue = None;
        self.start_job(cx, Job { reply, queue, work });
    }

    pub(crate) fn throttle_stats(
        &mut self,
        cx: &mut Cx<'_>,
        to: ReplyTo,
        (name, top): (String, u32),
    ) {
        let walk = BucketWalk::new(namespace::resolve(self, &name), top);
        let job = Job {
            reply: to,
            queue: None,
            work: Work::Buckets(Box::new(walk)),
        };
        self.start_job(cx, job);
    }
}
