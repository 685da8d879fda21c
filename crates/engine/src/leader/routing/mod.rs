//! Routes a message, visiting each exchange and selecting each queue at most once.

pub(crate) mod listing;
pub(crate) mod plan;
mod trace;
pub(crate) mod traffic;
mod visited;

use self::plan::Plan;
use self::traffic::Traffic;
use self::visited::Visited;
use super::queue::Queue;
use super::watch::Watches;
use crate::leader::watch::index::{WatchId, WatchMatch};
use crate::state::State;
use crate::state::queues::Queues;
use crate::state::topology::Topology;
use crate::state::topology::budget::{Budget, COPY_STEPS, Exhausted, MESSAGE_STEPS_MAX};
use crate::state::topology::exchange::{Exchange, IndexScratch, Message};
use crate::state::topology::headers::MessageHeaders;
use crate::{
    Content, Engine, ExchangeKind, PublishBatch, PublishError, PublishItem, PublishTarget, VhostId,
};
use tanda_model::binding::Target;
use tanda_model::ids::{ExchangeId, QueueIndex};

/// Steps charged for entering an exchange.
const EXCHANGE_STEPS: usize = 4;

/// Routing buffers reused across messages, and counters.
#[derive(Debug, Default)]
pub(crate) struct RouteScratch {
    index: IndexScratch,
    visited: Visited,
    targets: Vec<Target>,
    /// The distinct watches that the message matched.
    pub(crate) watches: Vec<WatchMatch>,
    found: Vec<WatchId>,
    plan: Plan,
    pub(crate) traffic: Traffic,
    /// The items of the present batch that other groups must store, with their queues.
    pub(crate) diverted: Vec<(u32, crate::QueueId)>,
    /// See [`Engine::routing_steps`].
    steps: u64,
    /// Counts engine steps and dead letters, for [`Message::nonce`].
    round: u64,
}

/// Caches the previous item's route, since most batches use one exchange and key.
#[derive(Debug, Default)]
pub(crate) struct LastRoute {
    /// Start and length of exchange and key in the batch's data, if they alone decide the route.
    pub(crate) address: Option<(usize, usize)>,
    error: Option<PublishError>,
    /// The exchange that the item names, unless routing failed.
    pub(crate) exchange: Option<ExchangeId>,
    pub(crate) queues: Vec<QueueIndex>,
    /// The matching watches.
    pub(crate) watches: Vec<WatchMatch>,
    /// How many routes of the [`Plan`] were used.
    pub(crate) recalled: usize,
}

/// The search for the queues of one message.
struct Walk<'a> {
    topology: &'a Topology,
    queues: &'a Queues<Queue>,
    watches: &'a Watches,
    vhost: VhostId,
    message: Message<'a>,
    budget: Budget,
    scratch: &'a mut RouteScratch,
}

/// Finds the queues and watches of messages.
pub(crate) struct Router<'a> {
    topology: &'a Topology,
    queues: &'a Queues<Queue>,
    watches: &'a Watches,
    scratch: &'a mut RouteScratch,
}

impl Engine {
    /// Total routing work since startup, in steps of about one hash lookup, covering binding
    /// searches and copies to queues and watches. Subtract two readings to measure an operation.
    #[must_use]
    pub const fn routing_steps(&self) -> u64 {
        self.routes.steps
    }

    /// How many of `items`, from the first, can be routed and copied to their queues within
    /// `steps_max` steps. Takes no more steps than that itself, so the answer can be 0.
    ///
    /// If the next call is [`Engine::handle`] with these items of `batch`, it reuses the routes.
    #[must_use]
    pub fn items_within(
        &mut self,
        batch: &PublishBatch,
        items: &[PublishItem],
        steps_max: usize,
    ) -> usize {
        self.router().items_within(batch, items, steps_max)
    }

    #[inline]
    pub(crate) const fn router(&mut self) -> Router<'_> {
        Router::new(&self.state, &self.watches, &mut self.routes)
    }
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
    /// exchange routes to none. The search and the copies count towards [`Engine::routing_steps`].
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
        self.scratch.visited.clear();
        let first = self.topology.find(vhost, exchange);
        if first.is_none() && !exchange.is_empty() {
            out.clear();
            self.scratch.watches.clear();
            return Ok(());
        }
        let headers = &MessageHeaders::new(content);
        self.scratch.round += 1;
        let nonce = self.scratch.round << 32;
        self.walk(
            vhost,
            Message {
                keys,
                headers,
                nonce,
            },
            MESSAGE_STEPS_MAX,
        )
        .run(first, out)?;
        self.scratch
            .charge_copies(out.len() + self.scratch.watches.len());
        Ok(())
    }

    /// Whether the last [`Self::route`] passed an `x-delayed-message` exchange.
    pub(crate) fn passed_delayed_exchange(&self) -> bool {
        let mut passed = self
            .scratch
            .visited
            .order
            .iter()
            .filter_map(|id| self.topology.at(*id));
        passed.any(|it| it.declaration.kind == ExchangeKind::Delayed)
    }

    /// Routes an item with [`crate::PublishTarget::Route`] into `last`, which must be fresh for
    /// each batch and reused within it.
    #[inline]
    pub(crate) fn find_route(
        &mut self,
        batch: &PublishBatch,
        item: &PublishItem,
        last: &mut LastRoute,
    ) {
        if !last.holds_for(batch, item) && !self.scratch.plan.recall(batch, item, last) {
            self.search_route(batch, item, MESSAGE_STEPS_MAX, last);
        }
    }

    /// Searches the bindings for an item's route, and returns the steps that this took.
    fn search_route(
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
        // A step may route an item twice, to check and to store it, and must find the same queue.
        let nonce = (self.scratch.round << 32) | u64::from(item.content.start);
        let mut walk = self.walk(
            batch.vhost,
            Message {
                keys,
                headers,
                nonce,
            },
            steps_max,
        );
        last.error = walk.run(first, &mut last.queues).err();
        last.watches.extend_from_slice(&walk.scratch.watches);
        // A request can outlive its virtual host, whose counters must stay deleted.
        let is_live = last.copies() > 0 || walk.topology.vhost_name(batch.vhost).is_some();
        let id = first.map_or_else(|| ExchangeId::default_of(batch.vhost), Exchange::id);
        last.exchange = (is_live && last.error.is_none()).then_some(id);
        if !headers.is_route_unique() && extra.is_empty() {
            // The range includes the length prefixes, so equal bytes mean an equal exchange and
            // key.
            let start = item.content.start as usize;
            last.address = Some((start, 2 + exchange.len() + key.len()));
        }
        walk.budget.spent()
    }

    fn items_within(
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

    #[inline]
    const fn walk<'w>(
        &'w mut self,
        vhost: VhostId,
        message: Message<'w>,
        steps_max: usize,
    ) -> Walk<'w> {
        Walk {
            topology: self.topology,
            queues: self.queues,
            watches: self.watches,
            vhost,
            message,
            budget: Budget::new(steps_max),
            scratch: self.scratch,
        }
    }
}

/// The exchange that a client publishes to; `None` is the default exchange.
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
fn is_routed_by_bindings(batch: &PublishBatch, item: &PublishItem) -> bool {
    // A content begins with the length of its exchange's name.
    let names_exchange = || batch.data.get(item.content.start as usize) != Some(&0);
    matches!(item.target, PublishTarget::Route | PublishTarget::Topic)
        && (item.extra_keys.len > 0 || names_exchange())
}

impl RouteScratch {
    /// Call between engine steps, since each may change the topology or the set of queues.
    #[inline]
    pub(crate) fn end_step(&mut self) {
        self.plan.clear();
        self.round += 1;
    }

    /// Counts that a message is copied to this many queues and watches.
    pub(crate) const fn charge_copies(&mut self, copies: usize) {
        self.steps += (COPY_STEPS * copies) as u64;
    }
}

impl LastRoute {
    /// The item's target queues; empty if it is unroutable.
    pub(crate) fn queues(&self) -> Result<&[QueueIndex], PublishError> {
        match self.error {
            Some(error) => Err(error),
            None => Ok(&self.queues),
        }
    }

    /// The number of queues and watches that get the item.
    pub(crate) const fn copies(&self) -> usize {
        self.queues.len() + self.watches.len()
    }

    /// Whether this is the item's route as well.
    #[inline]
    pub(crate) fn holds_for(&self, batch: &PublishBatch, item: &PublishItem) -> bool {
        self.address.is_some_and(|(at, len)| {
            let start = item.content.start as usize;
            let before = batch.data.get(at..at + len);
            let now = batch.data.get(start..start + len);
            item.extra_keys.len == 0 && before.is_some() && before == now
        })
    }

    pub(crate) fn clear(&mut self) {
        (self.address, self.error, self.exchange) = (None, None, None);
        self.queues.clear();
        self.watches.clear();
    }
}

impl Walk<'_> {
    /// Replaces `out` with the queues found from `first` on; `None` is the default exchange.
    fn run(
        &mut self,
        first: Option<&Exchange>,
        out: &mut Vec<QueueIndex>,
    ) -> Result<(), PublishError> {
        out.clear();
        self.scratch.watches.clear();
        let walked = match first {
            Some(first) => self.visit_all(first, out),
            None => self.visit_default(out),
        };
        self.scratch.steps += self.budget.spent() as u64;
        if walked.is_err() {
            // The partial results can be large, so free them.
            (*out, self.scratch.watches) = (Vec::new(), Vec::new());
            (self.scratch.targets, self.scratch.found) = (Vec::new(), Vec::new());
            return Err(PublishError::RouteTooCostly);
        }
        if out.len() > 1 {
            out.sort_unstable();
            out.dedup();
        }
        Ok(())
    }

    fn visit_all(&mut self, first: &Exchange, out: &mut Vec<QueueIndex>) -> Result<(), Exhausted> {
        self.scratch.visited.restart(first.declaration.id);
        self.visit(first, out)?;
        let mut at = 1;
        while let Some(id) = self.scratch.visited.order.get(at) {
            if let Some(exchange) = self.topology.at(*id) {
                self.visit(exchange, out)?;
            }
            at += 1;
        }
        Ok(())
    }

    fn visit(&mut self, exchange: &Exchange, out: &mut Vec<QueueIndex>) -> Result<(), Exhausted> {
        let (scratch, budget) = (&mut *self.scratch, &mut self.budget);
        budget.spend(EXCHANGE_STEPS)?;
        scratch.targets.clear();
        exchange.route(
            &self.message,
            &mut scratch.index,
            budget,
            &mut scratch.targets,
        )?;
        // Each target costs one lookup and its share of the sort.
        budget.spend(2 * scratch.targets.len())?;
        for target in &scratch.targets {
            match target {
                Target::Queue(id) => out.extend(self.queues.index_of(*id)),
                Target::Exchange(id) => scratch.visited.add(*id),
            }
        }
        let watches_before = scratch.watches.len();
        if let Some(index) = self.watches.of(exchange.declaration.id) {
            let (topic, found) = (&mut scratch.index.topic, &mut scratch.found);
            index.find(
                self.message.keys,
                topic,
                found,
                budget,
                &mut scratch.watches,
            )?;
        }
        let is_unrouted = scratch.targets.is_empty() && scratch.watches.len() == watches_before;
        match exchange.alternate.as_deref().filter(|_| is_unrouted) {
            None => {}
            Some("") => self.visit_default(out)?,
            Some(name) => {
                budget.spend_on(name.as_bytes())?;
                if let Some(alternate) = self.topology.find(self.vhost, name) {
                    scratch.visited.add(alternate.declaration.id);
                }
            }
        }
        Ok(())
    }

    fn visit_default(&mut self, out: &mut Vec<QueueIndex>) -> Result<(), Exhausted> {
        for key in self.message.keys {
            self.budget.spend_on(key.as_bytes())?;
            out.extend(self.queues.find_in(self.vhost, key));
        }
        Ok(())
    }
}
