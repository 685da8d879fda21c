//! Lists that span virtual hosts, one bounded slice per request.

use std::sync::Arc;

use tanda_model::manage::catalog::{NamedQueue, Reply, Request};
use tanda_model::manage::monitor::Slice;
use tanda_model::manage::policy::PolicyEntry;
use tanda_model::settings::QueueDefinition;
use tanda_model::{GroupId, QueueCounts, VhostId};

use crate::leader::queue::Queue;
use crate::leader::store::QueueStore;

/// A slice ends once it has about this size.
const SLICE_BYTES: usize = 512 << 10;
/// What each visited queue or virtual host adds to that size, so that the work is bounded too.
const VISIT_BYTES: usize = 128;

pub(crate) struct CatalogQueries<'a>(pub(crate) &'a QueueStore);

impl CatalogQueries<'_> {
    pub(crate) fn on_request(&self, request: &Request) -> Reply {
        match request {
            Request::SlicePolicies(it) => Reply::SlicePolicies(self.policies(it.from)),
            Request::SliceHomes(it) => Reply::SliceHomes(self.queues(it.from, |queue| {
                Some((queue.placement().group(GroupId::META), 0))
            })),
            Request::SliceDefinitions(it) => {
                Reply::SliceDefinitions(self.queues(it.from, |queue| {
                    let own = queue.definition();
                    is_served(queue, it.vhost).then(|| (own.clone(), encoded_bytes(own)))
                }))
            }
            Request::SliceCounts(it) => Reply::SliceCounts(self.queues(it.from, |queue| {
                is_served(queue, it.vhost).then(|| (queue.counts(), size_of::<QueueCounts>()))
            })),
        }
    }

    fn policies(&self, from: u32) -> Slice<Vec<(VhostId, PolicyEntry)>> {
        let (mut part, mut bytes) = (Vec::new(), 0);
        let mut vhosts = self.0.topology().vhosts().range(VhostId(from)..);
        while bytes < SLICE_BYTES
            && let Some((&vhost, _)) = vhosts.next()
        {
            bytes += VISIT_BYTES;
            for entry in self.0.state().parameters.policies_of(vhost) {
                bytes += entry.weight_bytes();
                part.push((vhost, entry));
            }
        }
        let next = vhosts.next().map(|(vhost, _)| vhost.0);
        Slice { part, next }
    }

    /// `describe` returns a queue's item and its size, or `None` to omit the queue.
    fn queues<T>(
        &self,
        from: u32,
        describe: impl Fn(&Queue) -> Option<(T, usize)>,
    ) -> Slice<Vec<(VhostId, NamedQueue<T>)>> {
        let (queues, mut part, mut bytes) = (self.0.queues(), Vec::new(), 0);
        let mut indexes = from..queues.end();
        while bytes < SLICE_BYTES
            && let Some(index) = indexes.next()
        {
            bytes += VISIT_BYTES;
            if let Some(queue) = queues.get(index)
                && let Some((item, item_bytes)) = describe(queue)
            {
                let identity = queue.identity();
                bytes += item_bytes;
                part.push((identity.vhost, (Arc::clone(&identity.name), item)));
            }
        }
        let next = indexes.next();
        Slice { part, next }
    }
}

/// A reply to another node has a copy of each script, which `memory_bytes` does not count.
fn encoded_bytes(definition: &QueueDefinition) -> usize {
    postcard::serialized_size(definition).unwrap_or(SLICE_BYTES)
}

/// A frozen queue is left out, because the target of its move may already have changed it.
fn is_served(queue: &Queue, vhost: Option<VhostId>) -> bool {
    queue.placement().is_here() && vhost.is_none_or(|it| it == queue.identity().vhost)
}
