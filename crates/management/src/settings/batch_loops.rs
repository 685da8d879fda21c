//! Finds the queues with batches whose dead letters can return to them. A job in such a loop counts
//! as failed, so its batch can finish before the job returns.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
};

use tanda_model::{
    VhostId,
    manage::settings::{SettingsReport, ShowSettings},
    settings::{DeadLetterTarget, Setting},
};
use tanda_runtime::client::ClientError;

use super::{dead_letter_target, effective_value};
use crate::{admin::Admin, dead_letter_route::RouteFinder};

/// Follows the name of the queue.
pub(crate) const PROBLEM: &str = "can finish a batch early, because its dead letters can return to \
                                  it, and count as failed meanwhile; retry with max-attempts \
                                  instead";

/// The most queues that one search visits.
const QUEUES_MAX: usize = 64;

/// Remembers what it has read of one virtual host, because many queues can share a target.
pub(crate) struct BatchLoops {
    vhost: VhostId,
    /// `None` if the queue does not exist.
    queues: BTreeMap<String, Option<Stop>>,
    routes: BTreeMap<Address, Arc<BTreeSet<String>>>,
}

/// An exchange and a routing key.
type Address = (Arc<str>, Option<Arc<str>>);

/// A queue on the way of dead letters.
#[derive(Clone)]
struct Stop {
    has_batches: bool,
    target: DeadLetterTarget,
}

impl BatchLoops {
    pub(crate) const fn new(vhost: VhostId) -> Self {
        Self {
            vhost,
            queues: BTreeMap::new(),
            routes: BTreeMap::new(),
        }
    }

    /// The queues with batches in the loops that pass this queue.
    pub(crate) async fn through(
        &mut self,
        client: &mut impl Admin,
        name: &str,
        report: &SettingsReport,
    ) -> Result<Vec<String>, ClientError> {
        let stop = Stop::of(report);
        let has_exchange = matches!(stop.target, DeadLetterTarget::Exchange { .. });
        let mut found = Vec::new();
        if !(stop.has_batches || has_exchange) {
            return Ok(found);
        }
        self.queues.insert(name.to_owned(), Some(stop));
        let reached = self.reached_from(client, name).await?;
        if !reached.contains(name) {
            return Ok(found);
        }
        for queue in reached {
            let stop = self.stop(client, &queue).await?;
            if stop.is_some_and(|it| it.has_batches)
                && (queue == name || self.reached_from(client, &queue).await?.contains(name))
            {
                found.push(queue);
            }
        }
        Ok(found)
    }

    /// The queues that the dead letters of `first` can reach, also through other queues.
    async fn reached_from(
        &mut self,
        client: &mut impl Admin,
        first: &str,
    ) -> Result<BTreeSet<String>, ClientError> {
        let mut reached = BTreeSet::new();
        // A dead letter keeps its routing key unless a queue replaces it.
        let mut open = VecDeque::from([(first.to_owned(), Arc::<str>::from(first))]);
        while let Some((queue, key)) = open.pop_front() {
            let Some(Stop { target, .. }) = self.stop(client, &queue).await? else {
                continue;
            };
            let (next, key) = match &target {
                DeadLetterTarget::None => continue,
                DeadLetterTarget::Paired => (Arc::new([format!("{queue}.dlq")].into()), key),
                DeadLetterTarget::Exchange { name, routing_key } => {
                    let given = routing_key.clone();
                    let key = given.clone().unwrap_or(key);
                    let address = if name.is_empty() {
                        Some(Arc::clone(&key))
                    } else {
                        given
                    };
                    (self.route(client, name, address).await?, key)
                }
            };
            reached.extend(next.get(first).cloned());
            for it in next.iter().take(QUEUES_MAX) {
                if reached.len() < QUEUES_MAX && reached.insert(it.clone()) {
                    open.push_back((it.clone(), Arc::clone(&key)));
                }
            }
        }
        Ok(reached)
    }

    async fn stop(
        &mut self,
        client: &mut impl Admin,
        name: &str,
    ) -> Result<Option<Stop>, ClientError> {
        if let Some(known) = self.queues.get(name) {
            return Ok(known.clone());
        }
        let request = ShowSettings {
            vhost: self.vhost,
            name: name.to_owned(),
        };
        let stop = client.ask(request).await?.ok().map(|it| Stop::of(&it));
        self.queues.insert(name.to_owned(), stop.clone());
        Ok(stop)
    }

    async fn route(
        &mut self,
        client: &mut impl Admin,
        exchange: &Arc<str>,
        routing_key: Option<Arc<str>>,
    ) -> Result<Arc<BTreeSet<String>>, ClientError> {
        let address = (Arc::clone(exchange), routing_key.clone());
        if let Some(known) = self.routes.get(&address) {
            return Ok(Arc::clone(known));
        }
        let name = Arc::clone(exchange);
        let target = DeadLetterTarget::Exchange { name, routing_key };
        let vhost = self.vhost;
        let queues = Arc::new(
            RouteFinder { client, vhost }
                .find("", &target)
                .await?
                .queues,
        );
        self.routes.insert(address, Arc::clone(&queues));
        Ok(queues)
    }
}

impl Stop {
    fn of(report: &SettingsReport) -> Self {
        Self {
            has_batches: effective_value(report, Setting::BatchHeader).is_some(),
            target: dead_letter_target(report),
        }
    }
}
