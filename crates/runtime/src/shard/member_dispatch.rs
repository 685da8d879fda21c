//! Passes requests from a group's thread to its member.

use std::time::Instant;

use tanda_cluster::Member;
use tanda_model::{ConnId, Millis, PublishBatch, PublishItem, QueueRequest, Request, VhostId};
use tanda_node::Node;

use super::{deferred::Handler, dispatch::SLICE_TIME};
use crate::storage::disk::RealDisk;

/// Passes one slice of requests to a member that leads.
pub(super) struct MemberDispatch<'a> {
    pub(super) member: &'a mut Member<RealDisk>,
    pub(super) now: Millis,
    pub(super) began: Instant,
}

impl MemberDispatch<'_> {
    /// Other nodes' inboxes do not count what is deferred here, so the leader refuses the excess.
    pub(super) fn next_request(&mut self, overloaded: &[VhostId]) -> Option<Request> {
        loop {
            let request = self.member.next_request()?;
            let Request::Queue(reply, QueueRequest::Publish(batch)) = &request else {
                return Some(request);
            };
            if !overloaded.contains(&batch.vhost) {
                return Some(request);
            }
            self.member.refuse_publish(*reply, batch.items.len());
        }
    }
}

impl Handler for MemberDispatch<'_> {
    fn items_within(&mut self, batch: &PublishBatch, items: &[PublishItem], steps: usize) -> usize {
        let node = self.member.node_mut();
        node.map_or(items.len(), |node| node.items_within(batch, items, steps))
    }

    fn routing_steps(&self) -> u64 {
        self.member.node().map_or(0, Node::routing_steps)
    }

    fn handle(&mut self, request: Request) {
        self.member.handle(self.now, request);
    }

    fn is_blocked(&self, conn: ConnId) -> bool {
        self.member.node().is_some_and(|node| node.is_blocked(conn))
    }

    fn restart_clock(&mut self) {
        self.began = Instant::now();
    }

    fn is_late(&self) -> bool {
        self.began.elapsed() >= SLICE_TIME
    }
}
