//! Passes one slice of a round's requests to the node.

use std::time::{Duration, Instant};

use tanda_engine::{ConnId, ConnRequest, Millis, PublishBatch, PublishItem, Request};
use tanda_node::Node;
use tanda_wal::Disk;

use super::{deferred::Handler, outboxes::Outboxes};

/// Time limit of a slice, for small requests that cause a lot of work.
const SLICE_TIME: Duration = Duration::from_millis(5);

pub(super) struct Dispatch<'a, D: Disk> {
    pub(super) node: &'a mut Node<D>,
    pub(super) outboxes: &'a mut Outboxes,
    pub(super) now: Millis,
    pub(super) began: Instant,
}

impl<D: Disk> Handler for Dispatch<'_, D> {
    fn items_within(&mut self, batch: &PublishBatch, items: &[PublishItem], steps: usize) -> usize {
        self.node.items_within(batch, items, steps)
    }

    fn routing_steps(&self) -> u64 {
        self.node.routing_steps()
    }

    fn handle(&mut self, request: Request) {
        let gone = request
            .conn()
            .filter(|_| matches!(request, Request::Conn(_, ConnRequest::Disconnect)));
        self.node.handle(self.now, request);
        if let Some(conn) = gone {
            for request in self.outboxes.close(conn) {
                self.node.handle(self.now, request);
            }
        }
    }

    fn is_blocked(&self, conn: ConnId) -> bool {
        self.node.is_blocked(conn)
    }

    fn is_late(&self) -> bool {
        self.began.elapsed() >= SLICE_TIME
    }
}
