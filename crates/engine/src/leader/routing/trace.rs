//! Reports where a message would go, without storing or counting it.

use std::sync::Arc;

use tanda_model::ids::ExchangeId;
use tanda_model::manage::routing::RouteTrace;
use tanda_model::{PublishBatch, PublishError};

use super::Router;

impl Router<'_> {
    /// Routes the first message of `batch`.
    pub(crate) fn trace(&mut self, batch: &PublishBatch) -> Result<RouteTrace, PublishError> {
        let route = batch.items.first().map(|it| self.search().trace(batch, it));
        let route = route.unwrap_or_default();
        let queues = route.queues()?.iter().map(|it| self.queues.at(*it));
        // The default exchange leaves the previous message's exchanges in `visited`.
        let default = ExchangeId::default_of(batch.vhost);
        let is_named = route.exchange.is_some_and(|it| it != default);
        if !is_named && queues.clone().any(|it| it.is_dead_letter()) {
            return Err(PublishError::ReservedQueueName);
        }
        let visited = self.scratch.search.visited(self.topology);
        let exchanges = visited.filter(|_| is_named);
        Ok(RouteTrace {
            queues: queues.map(|it| Arc::clone(&it.identity().name)).collect(),
            exchanges: exchanges
                .map(|it| Arc::clone(&it.declaration.name))
                .collect(),
            watches: route.watches.len(),
        })
    }
}
