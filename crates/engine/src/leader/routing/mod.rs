//! Routes messages to this engine's queues and watches.

mod trace;
pub(crate) mod traffic;

use tanda_model::ids::{ExchangeId, QueueIndex};
use tanda_model::{
    Content, ExchangeKind, PublishBatch, PublishError, PublishItem, QueueId, VhostId,
};
use tanda_routing::budget::COPY_STEPS;
use tanda_routing::{
    Destinations, LastRoute, Matches, RouteSearch, SearchScratch, Topology, WatchIndex, WatchMatch,
};

use self::traffic::Traffic;
use crate::leader::queue::Queue;
use crate::leader::watch::Watches;
use crate::state::State;
use crate::state::queues::Queues;

/// Routing buffers reused across messages, and counters.
#[derive(Debug, Default)]
pub(crate) struct RouteScratch {
    search: SearchScratch,
    /// The distinct watches that the last [`Router::route`] found.
    pub(crate) watches: Vec<WatchMatch>,
    pub(crate) traffic: Traffic,
    /// The items of the present batch that other groups must store, with their queues.
    pub(crate) diverted: Vec<(u32, QueueId)>,
    /// See `Status::routing_steps`.
    pub(crate) steps: u64,
}

/// Finds the queues and watches of messages.
pub(crate) struct Router<'a> {
    topology: &'a Topology,
    queues: &'a Queues<Queue>,
    watches: &'a Watches,
    scratch: &'a mut RouteScratch,
}

impl<'a> Router<'a> {
    pub(crate) const fn new(
        state: &'a State<Queue>,
        watches: &'a Watches,
        scratch: &'a mut RouteScratch,
    ) -> Self {
        Self {
            topology: &state.topology,
            queues: &state.queues,
            watches,
            scratch,
        }
    }

    /// Replaces `out` with the distinct queues that an exchange routes a message to; a missing
    /// exchange routes to none. The search and the copies count as routing steps.
    ///
    /// # Errors
    /// `RouteTooCostly` if the search exceeds the per-message limit.
    pub(crate) fn route(
        &mut self,
        vhost: VhostId,
        exchange: &str,
        keys: &[&str],
        content: Content<'_>,
        out: &mut Vec<QueueIndex>,
    ) -> Result<(), PublishError> {
        let mut watches = core::mem::take(&mut self.scratch.watches);
        let matches = Matches {
            queues: out,
            watches: &mut watches,
        };
        let result = self.search().route(vhost, exchange, keys, content, matches);
        self.scratch.charge_copies(out.len() + watches.len());
        self.scratch.watches = watches;
        result
    }

    /// Whether the last [`Self::route`] passed an `x-delayed-message` exchange.
    pub(crate) fn passed_delayed_exchange(&self) -> bool {
        let mut passed = self.scratch.search.visited(self.topology);
        passed.any(|it| it.declaration.kind == ExchangeKind::Delayed)
    }

    /// See [`RouteSearch::find_route`].
    #[inline]
    pub(crate) fn find_route(
        &mut self,
        batch: &PublishBatch,
        item: &PublishItem,
        last: &mut LastRoute,
    ) {
        self.search().find_route(batch, item, last);
    }

    pub(crate) fn items_within(
        &mut self,
        batch: &PublishBatch,
        items: &[PublishItem],
        steps_max: usize,
    ) -> usize {
        self.search().items_within(batch, items, steps_max)
    }

    #[inline]
    const fn search(&mut self) -> RouteSearch<'_, LocalDestinations<'a>> {
        RouteSearch {
            topology: self.topology,
            destinations: LocalDestinations(self.queues, self.watches),
            scratch: &mut self.scratch.search,
            steps: &mut self.scratch.steps,
        }
    }
}

impl RouteScratch {
    /// Call between engine steps, since each may change the topology or the set of queues.
    #[inline]
    pub(crate) fn end_step(&mut self) {
        self.search.end_request();
    }

    /// Counts that a message is copied to this many queues and watches.
    pub(crate) const fn charge_copies(&mut self, copies: usize) {
        self.steps += (COPY_STEPS * copies) as u64;
    }
}

struct LocalDestinations<'a>(&'a Queues<Queue>, &'a Watches);

impl Destinations for LocalDestinations<'_> {
    fn queue_by_id(&self, id: QueueId) -> Option<QueueIndex> {
        self.0
            .index_of(id)
            .filter(|it| !self.0.at(*it).consumers.is_closed())
    }

    fn is_closed(&self, id: QueueId) -> bool {
        self.queue_by_id(id).is_none()
    }

    fn queue_by_name(&self, vhost: VhostId, name: &str) -> Option<QueueIndex> {
        self.0
            .find_in(vhost, name)
            .filter(|it| !self.0.at(*it).consumers.is_closed())
    }

    fn watches_of(&self, exchange: ExchangeId) -> Option<&WatchIndex> {
        self.1.of(exchange)
    }
}
