//! Notifies watches, counts traffic, and diverts messages for the queues of other groups. The meta
//! group only routes such a message, and the publisher's node sends it on.

use tanda_model::cluster::group::QueuePlacement;
use tanda_model::ids::{ExchangeId, QueueIndex};
use tanda_model::{Content, Event, PublishBatch, PublishItem, QueueEvent, ReplyTo};
use tanda_routing::WatchMatch;

use super::PublishBatchItem;
use crate::leader::context::Cx;
use crate::leader::core::LeaderCore;
use crate::leader::routing::RouteScratch;
use crate::leader::watch::Watches;

/// Handles the receivers of a message other than local queues.
#[derive(derive_more::Constructor)]
pub(crate) struct RouteEffects<'a> {
    core: &'a mut LeaderCore,
    routes: &'a mut RouteScratch,
    watches: &'a mut Watches,
}

impl RouteEffects<'_> {
    /// Notes that another group must store the item at index `at`, if that group has the queue.
    pub(crate) fn divert(&mut self, batch: &PublishBatch, at: usize, index: QueueIndex) -> bool {
        let queue = self.core.queue(index);
        // After a failed move, a publish that is stored at once could overtake a diverted one.
        let has_returned = batch.as_of.is_none() && queue.placement() != QueuePlacement::default();
        // A publish to a dead-letter queue without a binding is refused here.
        let is_direct = |it: &PublishItem| {
            Content::new(it.form, it.content.of(&batch.data))
                .exchange()
                .is_empty()
        };
        let is_elsewhere = (has_returned || !queue.placement().is_here())
            && !(queue.is_dead_letter() && batch.items.get(at).is_some_and(is_direct));
        if is_elsewhere {
            let item = u32::try_from(at).unwrap_or(u32::MAX);
            self.routes.diverted.push((item, queue.identity().id));
        }
        is_elsewhere
    }

    pub(crate) fn emit_diverted(&mut self, cx: &mut Cx<'_>, to: ReplyTo) {
        if !self.routes.diverted.is_empty() {
            let routed = QueueEvent::Routed(core::mem::take(&mut self.routes.diverted));
            cx.emit(to.conn, cx.journal.end(), Event::Queue(to.token, routed));
        }
    }

    /// Counts a message that `exchange` routed to `copies` queues and watches.
    #[inline]
    pub(crate) fn count_publish(
        &mut self,
        cx: &Cx<'_>,
        PublishBatchItem { item, batch, .. }: PublishBatchItem<'_>,
        exchange: ExchangeId,
        copies: usize,
    ) {
        let traffic = &mut self.routes.traffic;
        if copies > 0 {
            return traffic.count_routed(exchange, copies, cx.now);
        }
        let (_, key) = Content::new(item.form, item.content.of(&batch.data)).address();
        traffic.count_unroutable(exchange, key, item.mandatory, cx.now);
    }

    /// Sends an accepted message to the matching watches and returns how many received it.
    pub(crate) fn notify_watches_of(
        &mut self,
        cx: &mut Cx<'_>,
        item: &PublishItem,
        batch: &PublishBatch,
        seen: &[WatchMatch],
    ) -> u32 {
        if seen.is_empty() {
            return 0;
        }
        let content = Content::new(item.form, item.content.of(&batch.data));
        let mut keys = vec![content.routing_key()];
        let extra = batch.extra_keys_of(item);
        keys.extend(extra.iter().map(|span| span.text(&batch.data)));
        self.watches
            .notify(cx, &mut self.core.consumers, content, &keys, seen)
    }
}
