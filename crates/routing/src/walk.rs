//! Follows the bindings for one message, visiting each exchange at most once.

use tanda_model::ids::{ExchangeId, QueueIndex};
use tanda_model::topology::binding::Target;
use tanda_model::{PublishError, QueueId, VhostId};

use crate::budget::{Budget, Exhausted};
use crate::exchange::{Exchange, IndexScratch, Message};
use crate::visited::Visited;
use crate::{Topology, WatchId, WatchIndex, WatchMatch};

/// Steps charged for entering an exchange.
const EXCHANGE_STEPS: usize = 4;

/// The queues and watches that routes lead to. The implementation chooses each queue's index.
pub trait Destinations {
    /// Finds the queue of a binding.
    fn queue_by_id(&self, id: QueueId) -> Option<QueueIndex>;

    /// Whether a queue waits for its deletion, so that routes ignore its bindings.
    fn is_closed(&self, _id: QueueId) -> bool {
        false
    }

    /// Finds the queue for a routing key of the default exchange.
    fn queue_by_name(&self, vhost: VhostId, name: &str) -> Option<QueueIndex>;

    /// The watches of an exchange, if it has any.
    fn watches_of(&self, exchange: ExchangeId) -> Option<&WatchIndex>;
}

/// The buffers whose contents a search replaces with its result.
#[derive(Debug)]
pub struct Matches<'a> {
    /// The distinct queues, sorted.
    pub queues: &'a mut Vec<QueueIndex>,
    /// The distinct watches.
    pub watches: &'a mut Vec<WatchMatch>,
}

/// Buffers reused across messages.
#[derive(Debug, Default)]
pub(crate) struct WalkScratch {
    pub(crate) visited: Visited,
    index: IndexScratch,
    targets: Vec<Target>,
    found: Vec<WatchId>,
}

/// The search for the queues of one message.
pub(crate) struct Walk<'a, 'm, D> {
    pub(crate) topology: &'a Topology,
    pub(crate) destinations: &'a D,
    pub(crate) vhost: VhostId,
    pub(crate) message: Message<'m>,
    pub(crate) budget: Budget,
    pub(crate) scratch: &'a mut WalkScratch,
    pub(crate) out: Matches<'a>,
}

impl<D: Destinations> Walk<'_, '_, D> {
    /// Searches from the exchange `first` on; `None` is the default exchange.
    pub(crate) fn run(&mut self, first: Option<&Exchange>) -> Result<(), PublishError> {
        self.out.queues.clear();
        self.out.watches.clear();
        let walked = match first {
            Some(first) => self.visit_all(first),
            None => self.visit_default(),
        };
        if walked.is_err() {
            // The partial results can be large, so free them.
            (*self.out.queues, *self.out.watches) = (Vec::new(), Vec::new());
            (self.scratch.targets, self.scratch.found) = (Vec::new(), Vec::new());
            return Err(PublishError::RouteTooCostly);
        }
        if self.out.queues.len() > 1 {
            self.out.queues.sort_unstable();
            self.out.queues.dedup();
        }
        Ok(())
    }

    fn visit_all(&mut self, first: &Exchange) -> Result<(), Exhausted> {
        self.scratch.visited.restart(first.declaration.id);
        self.visit(first)?;
        let mut at = 1;
        while let Some(id) = self.scratch.visited.order.get(at) {
            if let Some(exchange) = self.topology.at(*id) {
                self.visit(exchange)?;
            }
            at += 1;
        }
        Ok(())
    }

    fn visit(&mut self, exchange: &Exchange) -> Result<(), Exhausted> {
        let (scratch, budget) = (&mut *self.scratch, &mut self.budget);
        budget.spend(EXCHANGE_STEPS)?;
        scratch.targets.clear();
        let is_open =
            |it: &Target| !matches!(it, Target::Queue(id) if self.destinations.is_closed(*id));
        exchange.route(
            &self.message,
            &mut scratch.index,
            budget,
            is_open,
            &mut scratch.targets,
        )?;
        // Each target costs one lookup and its share of the sort.
        budget.spend(2 * scratch.targets.len())?;
        for target in &scratch.targets {
            match target {
                Target::Queue(id) => self.out.queues.extend(self.destinations.queue_by_id(*id)),
                Target::Exchange(id) => scratch.visited.add(*id),
            }
        }
        let watches_before = self.out.watches.len();
        if let Some(index) = self.destinations.watches_of(exchange.declaration.id) {
            let (topic, found) = (&mut scratch.index.topic, &mut scratch.found);
            index.find(self.message.keys, topic, found, budget, self.out.watches)?;
        }
        let is_unrouted =
            || !scratch.targets.iter().any(is_open) && self.out.watches.len() == watches_before;
        match exchange.alternate.as_deref().filter(|_| is_unrouted()) {
            None => {}
            Some("") => self.visit_default()?,
            Some(name) => {
                budget.spend_on(name.as_bytes())?;
                if let Some(alternate) = self.topology.find(self.vhost, name) {
                    scratch.visited.add(alternate.declaration.id);
                }
            }
        }
        Ok(())
    }

    fn visit_default(&mut self) -> Result<(), Exhausted> {
        for key in self.message.keys {
            self.budget.spend_on(key.as_bytes())?;
            self.out
                .queues
                .extend(self.destinations.queue_by_name(self.vhost, key));
        }
        Ok(())
    }
}
