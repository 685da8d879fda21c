//! The queues of a virtual host as they would be after a change.

use std::{collections::BTreeMap, sync::Arc};

use tanda_engine::PolicyPreview;
use tanda_model::{
    QueueCounts, VhostInfo,
    admin::admin_call,
    settings::{DeadLetterTarget, QueueDefinition, QueueSettings},
};
use tanda_runtime::client::{ClientError, LocalClient};

use super::cost_limits::OverrideChange;
use crate::{
    dead_letter_route::{Route, RouteFinder},
    settings,
};

/// Whether the client may know of a queue.
pub(crate) type Visibility<'a> = &'a (dyn Fn(&str) -> bool + Sync);

/// A queue with its present messages and its new settings.
pub(super) struct PlannedQueue {
    pub(super) name: String,
    pub(super) counts: QueueCounts,
    pub(super) settings: QueueSettings,
}

/// An upper bound on some messages.
#[derive(Clone, Copy, Default)]
pub(super) struct Amount {
    pub(super) messages: u64,
    pub(super) bytes: u64,
}

/// The dead letters that one queue would receive.
#[derive(Default)]
struct Arrivals {
    /// By the queues that they have passed.
    by_path: BTreeMap<Vec<String>, Amount>,
    total: Amount,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Address {
    exchange: Arc<str>,
    routing_key: Option<Arc<str>>,
}

/// Reads a target or a route once, when a dead letter first reaches it.
pub(super) struct Forecast<'a> {
    pub(super) client: &'a LocalClient,
    pub(super) vhost: &'a VhostInfo,
    pub(super) is_visible: Visibility<'a>,
    pub(super) policies: PolicyPreview,
    pub(super) overrides: Vec<OverrideChange>,
    queues: BTreeMap<String, Option<Arc<PlannedQueue>>>,
    routes: BTreeMap<Address, Arc<Route>>,
    arrivals: BTreeMap<String, Arrivals>,
}

impl PlannedQueue {
    /// Unacknowledged messages count, because they can be requeued.
    pub(super) const fn held(&self) -> u64 {
        self.counts.depth + self.counts.in_flight
    }
}

impl<'a> Forecast<'a> {
    pub(super) fn new(
        client: &'a LocalClient,
        vhost: &'a VhostInfo,
        is_visible: Visibility<'a>,
        policies: PolicyPreview,
    ) -> Self {
        Self {
            client,
            vhost,
            is_visible,
            policies,
            overrides: Vec::new(),
            queues: BTreeMap::new(),
            routes: BTreeMap::new(),
            arrivals: BTreeMap::new(),
        }
    }

    /// Sets the own settings that a queue would have.
    pub(super) fn plan(
        &mut self,
        name: &str,
        own: &QueueDefinition,
        counts: QueueCounts,
    ) -> Arc<PlannedQueue> {
        let queue = Arc::new(PlannedQueue {
            name: name.to_owned(),
            counts,
            settings: self.policies.settings(name, own),
        });
        self.queues
            .insert(name.to_owned(), Some(Arc::clone(&queue)));
        queue
    }

    /// `None` if the queue would not exist.
    pub(super) async fn queue(
        &mut self,
        name: &str,
    ) -> Result<Option<Arc<PlannedQueue>>, ClientError> {
        if let Some(known) = self.queues.get(name) {
            return Ok(known.clone());
        }
        self.queues.insert(name.to_owned(), None);
        let vhost = self.vhost.id;
        let own = settings::definition(&mut self.client.clone(), vhost, name).await?;
        let request = admin_call::InspectQueue {
            vhost,
            name: name.to_owned(),
        };
        let found = own.zip(self.client.ask(request).await?.ok());
        Ok(found.map(|(own, details)| self.plan(name, &own, details.counts)))
    }

    pub(super) async fn route(&mut self, queue: &PlannedQueue) -> Result<Arc<Route>, ClientError> {
        let target = &queue.settings.dead_letter_target;
        let address = match target {
            DeadLetterTarget::Exchange { name, routing_key } if !name.is_empty() => Some(Address {
                exchange: Arc::clone(name),
                routing_key: routing_key.clone(),
            }),
            DeadLetterTarget::Exchange { .. }
            | DeadLetterTarget::None
            | DeadLetterTarget::Paired => None,
        };
        if let Some(known) = address.as_ref().and_then(|it| self.routes.get(it)) {
            return Ok(Arc::clone(known));
        }
        let mut finder = RouteFinder {
            client: &mut self.client.clone(),
            vhost: self.vhost.id,
        };
        let route = Arc::new(finder.find(&queue.name, target).await?);
        self.routes
            .extend(address.map(|it| (it, Arc::clone(&route))));
        Ok(route)
    }

    /// Adds dead letters to a queue, and returns all that it would then hold. Several losses of one
    /// queue concern the same messages, so only the largest amount on a path counts.
    pub(super) fn receive(
        &mut self,
        queue: &PlannedQueue,
        path: &[String],
        amount: Amount,
    ) -> Amount {
        let Arrivals { by_path, total } = self.arrivals.entry(queue.name.clone()).or_default();
        let known = by_path.entry(path.to_vec()).or_default();
        let add = |total: &mut u64, known: &mut u64, amount: u64| {
            let others = *total - *known;
            *known = amount.max(*known);
            *total = others + *known;
            others + amount
        };
        Amount {
            messages: queue.held() + add(&mut total.messages, &mut known.messages, amount.messages),
            bytes: queue.counts.bytes + add(&mut total.bytes, &mut known.bytes, amount.bytes),
        }
    }
}
