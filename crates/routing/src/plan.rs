//! The routes that [`crate::RouteSearch::items_within`] found for a batch.
//!
//! The routes are cached for the following request, so that no message is routed twice.

use core::ops::Range;

use tanda_model::ids::{ExchangeId, QueueIndex};
use tanda_model::{PublishBatch, PublishItem, Span, VhostId};

use crate::LastRoute;
use crate::WatchMatch;

/// A plan keeps buffers of up to this many entries for the next one.
const KEPT_MAX: usize = 1 << 14;

/// The routes of one batch, in item order. An item with the same route as its predecessor has no
/// entry.
#[derive(Debug, Default)]
pub(crate) struct Plan {
    batch: BatchId,
    routes: Vec<Route>,
    queues: Vec<QueueIndex>,
    watches: Vec<WatchMatch>,
}

/// Distinguishes concurrent batches; pieces of one batch share it.
#[derive(Debug, Default, PartialEq, Eq)]
struct BatchId {
    vhost: VhostId,
    data_address: usize,
}

#[derive(Debug)]
struct Route {
    content: Span,
    extra_keys: Span,
    address: Option<(usize, usize)>,
    exchange: Option<ExchangeId>,
    queues: Range<usize>,
    watches: Range<usize>,
}

impl Plan {
    /// Starts the plan of a batch.
    pub(crate) fn restart(&mut self, batch: &PublishBatch) {
        self.clear();
        self.batch = BatchId::of(batch);
    }

    /// Clears the routes. Call whenever the topology or the set of queues may have changed.
    #[inline]
    pub(crate) fn clear(&mut self) {
        if self.routes.is_empty() {
            return;
        }
        if self.routes.len() + self.queues.len() + self.watches.len() > KEPT_MAX {
            *self = Self::default();
        }
        self.routes.clear();
        self.queues.clear();
        self.watches.clear();
    }

    /// Puts the next planned route into `last`, if it is this item's.
    #[inline]
    pub(crate) fn recall(
        &self,
        batch: &PublishBatch,
        item: &PublishItem,
        last: &mut LastRoute,
    ) -> bool {
        let next = self.routes.get(last.recalled).filter(|route| {
            (route.content, route.extra_keys) == (item.content, item.extra_keys)
                && self.batch == BatchId::of(batch)
        });
        let Some(route) = next else {
            return false;
        };
        last.clear();
        last.recalled += 1;
        (last.address, last.exchange) = (route.address, route.exchange);
        let queues = self.queues.get(route.queues.clone());
        last.queues.extend_from_slice(queues.unwrap_or_default());
        let watches = self.watches.get(route.watches.clone());
        last.watches.extend_from_slice(watches.unwrap_or_default());
        true
    }

    pub(crate) fn push(&mut self, item: &PublishItem, found: &LastRoute) {
        let (queues, watches) = (self.queues.len(), self.watches.len());
        self.queues.extend_from_slice(&found.queues);
        self.watches.extend_from_slice(&found.watches);
        self.routes.push(Route {
            content: item.content,
            extra_keys: item.extra_keys,
            address: found.address,
            exchange: found.exchange,
            queues: queues..self.queues.len(),
            watches: watches..self.watches.len(),
        });
    }
}

impl BatchId {
    #[inline]
    fn of(batch: &PublishBatch) -> Self {
        Self {
            vhost: batch.vhost,
            data_address: batch.data.as_ptr().addr(),
        }
    }
}
