//! Pre-routes a batch to find how much of it fits a budget.
//!
//! The routes are cached for the following request, so that no message is routed twice.

use core::ops::Range;

use super::LastRoute;
use crate::api::ids::QueueIndex;
use crate::state::topology::budget::{COPY_STEPS, MESSAGE_STEPS_MAX};
use crate::state::topology::watched::WatchMatch;
use crate::{Engine, PublishBatch, PublishError, PublishItem, PublishTarget, Span, VhostId};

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
    queues: Range<usize>,
    watches: Range<usize>,
}

impl Engine {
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
        self.routes.plan.clear();
        self.routes.plan.batch = BatchId::of(batch);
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
                    Ok(_) => self.routes.plan.push(item, &last),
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
}

impl Plan {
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
        last.address = route.address;
        let queues = self.queues.get(route.queues.clone());
        last.queues.extend_from_slice(queues.unwrap_or_default());
        let watches = self.watches.get(route.watches.clone());
        last.watches.extend_from_slice(watches.unwrap_or_default());
        true
    }

    fn push(&mut self, item: &PublishItem, found: &LastRoute) {
        let (queues, watches) = (self.queues.len(), self.watches.len());
        self.queues.extend_from_slice(&found.queues);
        self.watches.extend_from_slice(&found.watches);
        self.routes.push(Route {
            content: item.content,
            extra_keys: item.extra_keys,
            address: found.address,
            queues: queues..self.queues.len(),
            watches: watches..self.watches.len(),
        });
    }
}

impl BatchId {
    fn of(batch: &PublishBatch) -> Self {
        Self {
            vhost: batch.vhost,
            data_address: batch.data.as_ptr().addr(),
        }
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
