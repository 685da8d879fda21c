//! Routes publishes on the publisher's node, so that they bypass the meta leader (ADR 19).

use std::collections::BTreeMap;

use tanda_model::cluster::local_routes::{LeaderRoutes, RoutedTraffic};
use tanda_model::ids::{ExchangeId, QueueIndex};
use tanda_model::manage::routing::RecentKey;
use tanda_model::{
    Content, ExchangeKind, GroupId, GroupRequest, Millis, PublishBatch, PublishItem, PublishTarget,
    QueueId, VhostId,
};
use tanda_routing::{Destinations, LastRoute, RouteSearch, RouteTables, SearchScratch, WatchIndex};

use super::forwarders::{Forwarders, Requester};

/// The routing steps of a request, and of each of its items. The meta leader routes the items
/// beyond this budget, because it shares its time fairly among virtual hosts.
const REQUEST_STEPS: usize = 4096;
const ITEM_STEPS: usize = 256;
/// The steps of all requests between two calls of [`LocalRouter::run`]: a few milliseconds.
const PASS_STEPS: usize = 256 << 10;
/// Counts are reported after this time, or once this many exchanges have some.
const REPORT_MS: u64 = 200;
const REPORT_EXCHANGES: usize = 256;

/// Routing state that is committed, and includes every confirmed change.
#[derive(Clone, Copy)]
pub struct CurrentRoutes<'a> {
    /// The node's copy of the meta group's state.
    pub tables: &'a dyn RouteTables,
    /// The routes that the node must leave to the meta leader.
    pub of_leader: &'a LeaderRoutes,
}

impl Destinations for CurrentRoutes<'_> {
    fn queue_by_id(&self, id: QueueId) -> Option<QueueIndex> {
        self.tables.queue_by_id(id)
    }

    /// The tables may lack a new queue, so the result is an index that no data group has.
    fn queue_by_name(&self, _: VhostId, _: &str) -> Option<QueueIndex> {
        Some(QueueIndex::MAX)
    }

    fn watches_of(&self, _: ExchangeId) -> Option<&WatchIndex> {
        None
    }
}

/// The items of a batch that the node has routed.
#[derive(Debug, Default)]
pub(super) struct RoutedItems {
    /// Their indexes, sorted. An unroutable item has no copies.
    pub(super) items: Vec<u32>,
    /// An item's index and one of its queues.
    pub(super) copies: Vec<(u32, Option<QueueId>)>,
}

#[derive(Debug, Default)]
pub(super) struct LocalRouter {
    scratch: SearchScratch,
    route: LastRoute,
    /// The IDs of the queues in `route`.
    queues: Vec<QueueId>,
    /// For each item that the last [`Self::route`] has routed, its exchange and number of queues.
    uncounted: Vec<(ExchangeId, usize)>,
    pass_steps: usize,
    unreported: BTreeMap<ExchangeId, RoutedTraffic>,
    report_at: Option<Millis>,
    /// The number of messages routed since the node started.
    pub(super) total: u64,
}

impl LocalRouter {
    /// If the result is used, pass it to [`Self::count`] before the next call.
    pub(super) fn route(&mut self, routes: CurrentRoutes<'_>, batch: &PublishBatch) -> RoutedItems {
        let (mut routed, mut exchange) = (RoutedItems::default(), None);
        let budget =
            (REQUEST_STEPS + ITEM_STEPS * batch.items.len()).min(PASS_STEPS - self.pass_steps);
        let mut steps_left = budget;
        self.scratch.end_request();
        self.route.clear();
        self.uncounted.clear();
        for (at, item) in (0..).zip(&batch.items) {
            if item.target != PublishTarget::Route || content(batch, item).exchange().is_empty() {
                continue;
            }
            if !self.route.holds_for(batch, item) {
                exchange = self.search(routes, batch, item, &mut steps_left);
            }
            let (Some(exchange), Some(less)) =
                (exchange, steps_left.checked_sub(self.queues.len()))
            else {
                continue;
            };
            steps_left = less;
            routed.items.push(at);
            routed
                .copies
                .extend(self.queues.iter().map(|id| (at, Some(*id))));
            self.uncounted.push((exchange, self.queues.len()));
        }
        self.pass_steps += budget - steps_left;
        routed
    }

    /// Fills `queues` and returns the item's exchange, unless the meta leader must route the item.
    /// The leader also reports all errors.
    fn search(
        &mut self,
        routes: CurrentRoutes<'_>,
        batch: &PublishBatch,
        item: &PublishItem,
        steps_left: &mut usize,
    ) -> Option<ExchangeId> {
        let topology = routes.tables.topology();
        let mut search = RouteSearch {
            topology,
            destinations: routes,
            scratch: &mut self.scratch,
            steps: &mut 0,
        };
        let steps_max = (*steps_left).min(REQUEST_STEPS);
        *steps_left -= search.search_route(batch, item, steps_max, &mut self.route);
        let (queues, mut passed) = (self.route.queues().ok()?, 0);
        for it in self.scratch.visited(topology) {
            passed += 1;
            let is_watched =
                it.routes_as == ExchangeKind::Topic && routes.of_leader.is_watched(it.id());
            // A second draw by the leader would favour the queues of data groups.
            if is_watched || it.routes_as == ExchangeKind::LocalRandom {
                return None;
            }
        }
        let may_need_alternate = queues.is_empty() || passed > 1;
        if may_need_alternate && routes.of_leader.has_policy_alternates(batch.vhost) {
            return None;
        }
        self.queues.clear();
        for index in queues {
            self.queues.push(routes.tables.queue_of_data_group(*index)?);
        }
        self.route.exchange
    }

    /// Adds the items to the statistics of their exchanges.
    pub(super) fn count(&mut self, now: Millis, batch: &PublishBatch, routed: &RoutedItems) {
        let items = (routed.items.iter()).filter_map(|at| batch.items.get(*at as usize));
        for (item, (exchange, queues)) in items.zip(self.uncounted.drain(..)) {
            self.total += 1;
            self.report_at
                .get_or_insert_with(|| now.after_ms(REPORT_MS));
            let traffic = self.unreported.entry(exchange).or_default();
            traffic.counts.publish_in += 1;
            traffic.counts.publish_out += queues as u64;
            if queues == 0 {
                traffic.counts.returned += u64::from(item.mandatory);
                traffic.counts.dropped += u64::from(!item.mandatory);
                traffic.confirmed_unroutable += u64::from(batch.confirm);
                let key = content(batch, item).routing_key();
                RecentKey::record(&mut traffic.unroutable_keys, key, 1, now);
            }
        }
    }

    /// Call in each pass of the node.
    pub(super) fn run(&mut self, now: Millis, forwarders: &mut Forwarders) {
        self.pass_steps = 0;
        if self.report_at.is_some_and(|at| at <= now) || self.unreported.len() >= REPORT_EXCHANGES {
            self.report(now, forwarders);
        }
    }

    /// Sends the counts to the meta leader, which keeps the statistics of all exchanges.
    pub(super) fn report(&mut self, now: Millis, forwarders: &mut Forwarders) {
        self.report_at = None;
        while !self.unreported.is_empty() {
            let some = core::iter::from_fn(|| self.unreported.pop_first()).take(REPORT_EXCHANGES);
            forwarders.ask(
                now,
                GroupId::META,
                GroupRequest::CountRouted(some.collect()),
                Requester::Report,
            );
        }
    }
}

fn content<'a>(batch: &'a PublishBatch, item: &PublishItem) -> Content<'a> {
    Content::new(item.form, item.content.of(&batch.data))
}
