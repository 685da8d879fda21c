//! Finds the queues and watches of single messages and of the items of a batch.

use tanda_model::ids::ExchangeId;
use tanda_model::{Content, PublishBatch, PublishError, PublishItem, PublishTarget, VhostId};

use crate::budget::{Budget, COPY_STEPS, MESSAGE_STEPS_MAX};
use crate::exchange::{Exchange, Message};
use crate::headers::MessageHeaders;
use crate::plan::Plan;
use crate::walk::{Walk, WalkScratch};
use crate::{Destinations, LastRoute, Matches, Topology};

/// Finds the queues and watches of messages.
#[derive(Debug)]
pub struct RouteSearch<'a, D> {
    /// The exchanges and bindings.
    pub topology: &'a Topology,
    /// The queues and watches.
    pub destinations: D,
    /// The buffers and planned routes of earlier searches.
    pub scratch: &'a mut SearchScratch,
    /// Each search adds its cost to this counter; see [`crate::budget`].
    pub steps: &'a mut u64,
}

/// The state that is kept between searches.
#[derive(Debug, Default)]
pub struct SearchScratch {
    walk: WalkScratch,
    plan: Plan,
    /// Counts requests and single messages, for [`Message::nonce`].
    round: u64,
}

impl SearchScratch {
    /// Call between requests, since each may change the topology or the set of queues.
    #[inline]
    pub fn end_request(&mut self) {
        self.plan.clear();
        self.round += 1;
    }

    /// The exchanges that the last search passed, in order. An item for the default exchange
    /// leaves those of the previous search.
    pub fn visited<'a>(&self, topology: &'a Topology) -> impl Iterator<Item = &'a Exchange> {
        self.walk
            .visited
            .order
            .iter()
            .filter_map(|id| topology.at(*id))
    }
}

impl<D: Destinations> RouteSearch<'_, D> {
    /// Routes a single message. A missing exchange routes it nowhere.
    ///
    /// # Errors
    /// `RouteTooCostly` if the search exceeds the per-message limit.
    pub fn route(
        &mut self,
        vhost: VhostId,
        exchange: &str,
        keys: &[&str],
        content: Content<'_>,
        out: Matches<'_>,
    ) -> Result<(), PublishError> {
        self.scratch.walk.visited.clear();
        let first = self.topology.find(vhost, exchange);
        if first.is_none() && !exchange.is_empty() {
            out.queues.clear();
            out.watches.clear();
            return Ok(());
        }
        let headers = &MessageHeaders::new(content);
        self.scratch.round += 1;
        let nonce = self.scratch.round << 32;
        let message = Message {
            keys,
            headers,
            nonce,
        };
        self.walk(vhost, first, message, MESSAGE_STEPS_MAX, out).0
    }

    /// Routes an item with [`PublishTarget::Route`] into `last`, which must be fresh for
    /// each batch and reused within it.
    #[inline]
    pub fn find_route(&mut self, batch: &PublishBatch, item: &PublishItem, last: &mut LastRoute) {
        if !last.holds_for(batch, item) && !self.scratch.plan.recall(batch, item, last) {
            self.search_route(batch, item, MESSAGE_STEPS_MAX, last);
        }
    }

    /// Routes an item without using or changing the planned routes.
    pub fn trace(&mut self, batch: &PublishBatch, item: &PublishItem) -> LastRoute {
        let mut route = LastRoute::default();
        self.search_route(batch, item, MESSAGE_STEPS_MAX, &mut route);
        route
    }

    /// Searches the bindings for an item's route within `steps_max` steps, and returns the steps
    /// that this took.
    pub fn search_route(
        &mut self,
        batch: &PublishBatch,
        item: &PublishItem,
        steps_max: usize,
        last: &mut LastRoute,
    ) -> usize {
        last.clear();
        let content = Content::new(item.form, item.content.of(&batch.data));
        let (exchange, key) = content.address();
        let first = match publishable(self.topology, batch.vhost, exchange) {
            Ok(first) => first,
            Err(error) => {
                last.error = Some(error);
                return 0;
            }
        };
        let extra = batch.extra_keys_of(item);
        let one = [key];
        let mut all = Vec::new();
        let keys = if extra.is_empty() {
            one.as_slice()
        } else {
            all.push(key);
            all.extend(extra.iter().map(|span| span.text(&batch.data)));
            all.as_slice()
        };
        let headers = &MessageHeaders::new(content);
        // An item may be routed twice, to check and to store it, and must reach the same queue.
        let nonce = (self.scratch.round << 32) | u64::from(item.content.start);
        let message = Message {
            keys,
            headers,
            nonce,
        };
        let out = Matches {
            queues: &mut last.queues,
            watches: &mut last.watches,
        };
        let (result, steps) = self.walk(batch.vhost, first, message, steps_max, out);
        last.error = result.err();
        // A request can outlive its virtual host, whose counters must stay deleted.
        let is_live = last.copies() > 0 || self.topology.vhost_name(batch.vhost).is_some();
        let id = first.map_or_else(|| ExchangeId::default_of(batch.vhost), Exchange::id);
        last.exchange = (is_live && last.error.is_none()).then_some(id);
        if !headers.is_route_unique() && extra.is_empty() {
            // The range includes the length prefixes, so equal bytes mean an equal exchange and
            // key.
            let start = item.content.start as usize;
            last.address = Some((start, 2 + exchange.len() + key.len()));
        }
        steps
    }

    /// How many of `items`, from the first, can be routed and copied within `steps_max` steps.
    /// [`Self::find_route`] reuses their routes until [`SearchScratch::end_request`].
    pub fn items_within(
        &mut self,
        batch: &PublishBatch,
        items: &[PublishItem],
        steps_max: usize,
    ) -> usize {
        self.scratch.plan.restart(batch);
        let (mut last, mut left) = (LastRoute::default(), steps_max);
        for (done, item) in items.iter().enumerate() {
            if !is_routed_by_bindings(batch, item) {
                last.address = None;
                continue;
            }
            let mut steps = 0;
            if !last.holds_for(batch, item) {
                steps = self.search_route(batch, item, left.min(MESSAGE_STEPS_MAX), &mut last);
                match last.queues() {
                    Ok(_) => self.scratch.plan.push(item, &last),
                    Err(PublishError::RouteTooCostly) => return done,
                    // Publishing to a topic creates its exchange, so this is not final.
                    Err(_) => {}
                }
            }
            match left.checked_sub(steps + COPY_STEPS * last.copies()) {
                Some(less) => left = less,
                None => return done,
            }
        }
        items.len()
    }

    /// Returns the result and the steps that the search took.
    #[inline]
    fn walk(
        &mut self,
        vhost: VhostId,
        first: Option<&Exchange>,
        message: Message<'_>,
        steps_max: usize,
        out: Matches<'_>,
    ) -> (Result<(), PublishError>, usize) {
        let mut walk = Walk {
            topology: self.topology,
            destinations: &self.destinations,
            vhost,
            message,
            budget: Budget::new(steps_max),
            scratch: &mut self.scratch.walk,
            out,
        };
        let result = walk.run(first);
        *self.steps += walk.budget.spent() as u64;
        (result, walk.budget.spent())
    }
}

/// The exchange that a client publishes to; `None` is the default exchange.
#[inline]
fn publishable<'a>(
    topology: &'a Topology,
    vhost: VhostId,
    exchange: &str,
) -> Result<Option<&'a Exchange>, PublishError> {
    if exchange.is_empty() {
        return Ok(None);
    }
    match topology.find(vhost, exchange) {
        None => Err(PublishError::ExchangeNotFound),
        Some(it) if it.declaration.internal => Err(PublishError::ExchangeInternal),
        found => Ok(found),
    }
}

/// False for an item that names its queue, or has one key for the default exchange: its cost is
/// constant.
#[inline]
fn is_routed_by_bindings(batch: &PublishBatch, item: &PublishItem) -> bool {
    // A content begins with the length of its exchange's name.
    let names_exchange = || batch.data.get(item.content.start as usize) != Some(&0);
    matches!(item.target, PublishTarget::Route | PublishTarget::Topic)
        && (item.extra_keys.len > 0 || names_exchange())
}
