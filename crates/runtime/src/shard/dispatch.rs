//! Passes one slice of a round's requests to the node.

use std::time::{Duration, Instant};

use tanda_model::{ConnId, ConnRequest, Millis, PublishBatch, PublishItem, Request};
use tanda_node::Node;
use tanda_wal::Disk;

use super::{
    deferred::{Deferred, Handler},
    flush_delay::FlushDelay,
    outboxes::Outboxes,
};

/// Time limit of a slice, for small requests that cause a lot of work.
pub(super) const SLICE_TIME: Duration = Duration::from_millis(5);
/// Maximum requests per slice: about a millisecond of small ones.
const SLICE_REQUESTS: usize = 1024;
/// A slice ends once it has handled this many bytes of requests.
const SLICE_BYTES: usize = 4 << 20;
/// The clock is read once per this many requests.
const CLOCK_EVERY: usize = 8;

/// Handles a slice of the requests from `next`, and one turn of deferred ones. Returns how many it
/// took.
pub(super) fn handle_slice<H: Handler>(
    node: &mut H,
    deferred: &mut Deferred,
    mut next: impl FnMut(&mut H) -> Option<Request>,
) -> usize {
    let (mut handled, mut bytes) = (0, 0);
    while let Some(request) = next(node) {
        handled += 1;
        bytes += request.weight_bytes();
        deferred.handle_or_defer(request, node);
        let is_late = handled % CLOCK_EVERY == 0 && node.is_late();
        if handled == SLICE_REQUESTS || bytes >= SLICE_BYTES || is_late {
            break;
        }
    }
    if !deferred.is_empty() {
        node.restart_clock();
        deferred.run_turn(node);
    }
    handled
}

pub(super) struct Dispatch<'a, D: Disk> {
    pub(super) node: &'a mut Node<D>,
    pub(super) outboxes: &'a mut Outboxes,
    pub(super) flush_delay: &'a mut FlushDelay,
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
        self.flush_delay.on_request(&request);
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

    fn restart_clock(&mut self) {
        self.began = Instant::now();
    }

    fn is_late(&self) -> bool {
        self.began.elapsed() >= SLICE_TIME
    }
}
