//! Handles publish requests.

pub(crate) mod effects;
pub(crate) mod fanout;
pub(crate) mod last_target;

use std::collections::BTreeMap;

use tanda_model::ids::QueueIndex;
use tanda_model::{
    Content, Event, Lsn, PublishBatch, PublishError, PublishItem, PublishResult, PublishTarget,
    QueueEvent, QueueId, ReplyTo, Span,
};
use tanda_routing::LastRoute;

use self::effects::RouteEffects;
use self::fanout::{Fanout, WAITING_BYTES, watched};
use self::last_target::LastTarget;
use crate::leader::catalog::Catalog;
use crate::leader::context::Cx;
use crate::leader::core::LeaderCore;
use crate::leader::deferred::{DIVERTED, DeferredReplies, ReplyBuilder, UNDECIDED};
use crate::leader::enqueue::Inbound;
use crate::leader::enqueue::admission::Admitter;
use crate::leader::enqueue::writer::Writer;
use crate::leader::policy::Policies;
use crate::leader::routing::{RouteScratch, Router};
use crate::leader::store::ledgers::Ledgers;
use crate::leader::watch::Watches;

/// Finds the queues of each message in a batch, and replies with the results.
#[derive(derive_more::Constructor)]
pub(crate) struct Publisher<'a> {
    core: &'a mut LeaderCore,
    inbound: &'a mut Inbound,
    routes: &'a mut RouteScratch,
    watches: &'a mut Watches,
    policies: &'a mut Policies,
    replies: &'a mut DeferredReplies,
}

impl Publisher<'_> {
    pub(crate) fn on_publish(&mut self, cx: &mut Cx<'_>, reply: ReplyTo, batch: &PublishBatch) {
        let begin = cx.journal.end();
        let before = (self.core.stored(), self.inbound.open.spilled);
        let mut results = Vec::with_capacity(batch.items.len());
        let mut answer = ReplyBuilder::new(reply);
        let mut after = Lsn::ZERO;
        let (mut target, mut route) = (LastTarget::default(), LastRoute::default());
        for (at, item) in batch.items.iter().enumerate() {
            let new = PublishBatchItem { item, batch, at };
            let result = match item.target {
                PublishTarget::Refused(error) => PublishResult::Refused(error),
                PublishTarget::Route | PublishTarget::Topic => {
                    let stored = self.publish_routed(cx, new, &mut route, &mut answer);
                    for index in route.queues().unwrap_or_default() {
                        after = after.max(self.core.queue(*index).last_lsn);
                    }
                    if item.target == PublishTarget::Topic {
                        // The exchange may have just been created.
                        after = after.max(self.core.catalog_lsn());
                    }
                    stored.unwrap_or_else(PublishResult::Refused)
                }
                PublishTarget::Name(name) => {
                    let index = target.admit(self.core, name, batch);
                    if index.is_ok_and(|it| self.route_effects().divert(batch, at, it)) {
                        results.push(DIVERTED);
                        continue;
                    }
                    if let Ok(index) = index {
                        after = after.max(self.core.queue(index).last_lsn);
                    }
                    let stored =
                        index.and_then(|index| self.fanout().take_one(cx, index, new, &mut answer));
                    stored.unwrap_or_else(PublishResult::Refused)
                }
                PublishTarget::Queues(routes) => {
                    let ids = routes_of(batch, routes);
                    for index in ids.iter().filter_map(|id| self.core.index_of(*id)) {
                        after = after.max(self.core.queue(index).last_lsn);
                    }
                    let stored = match batch.as_of {
                        Some(as_of) => self.store_placed(cx, (ids, as_of), new, &mut answer),
                        None => self.fanout().store_in_all(cx, ids, new, &mut answer),
                    };
                    stored.unwrap_or_else(PublishResult::Refused)
                }
            };
            if matches!(result, PublishResult::Refused(_)) {
                after = after.max(self.core.catalog_lsn());
                Admitter::new(self.core, self.inbound).add_reason(&mut answer.reasons, result);
            }
            results.push(result);
        }
        Writer::new(self.core, self.inbound).finish_store(cx);
        self.core.metrics_mut().on_publish(batch, &results);
        self.route_effects().emit_diverted(cx, reply);
        if results.iter().any(is_taken) {
            // Transient messages write no record.
            let end = cx.journal.end();
            after = if end == begin { after } else { end };
        }
        let stored = self.core.stored() - before.0;
        let spilled = self.inbound.open.spilled - before.1;
        let is_stored = |result: &PublishResult| matches!(result, PublishResult::Stored(_));
        let is_all_spilled = spilled > 0 && spilled == stored && !answer.has_duplicate;
        if is_all_spilled && results.iter().all(is_stored) {
            // A restart removes spilled messages, so their confirms need no sync.
            after = self.core.catalog_lsn();
        }
        let after = if batch.confirm { after } else { Lsn::ZERO };
        self.replies.reply_to_publish(cx, answer, results, after);
    }

    fn publish_routed(
        &mut self,
        cx: &mut Cx<'_>,
        new: PublishBatchItem<'_>,
        route: &mut LastRoute,
        answer: &mut ReplyBuilder,
    ) -> Result<PublishResult, PublishError> {
        let PublishBatchItem { item, batch, at } = new;
        let is_topic = item.target == PublishTarget::Topic;
        if is_topic {
            let content = Content::new(item.form, item.content.of(&batch.data));
            Catalog::new(self.core, self.routes, self.watches, self.policies)
                .open_published_topic(cx, batch.vhost, content.exchange())?;
        }
        Router::new(self.core.state(), self.watches, self.routes).find_route(batch, item, route);
        self.routes.charge_copies(route.copies());
        if let Some(exchange) = route.exchange {
            self.route_effects()
                .count_publish(cx, new, exchange, route.copies());
        }
        let (mut queues, own) = (route.queues()?, &mut Vec::new());
        if self.core.config().has_groups {
            own.extend(
                queues
                    .iter()
                    .filter(|index| !self.route_effects().divert(batch, at, **index)),
            );
            queues = own;
        }
        let stored = match self.fanout().store_routed(cx, queues, new, answer)? {
            PublishResult::Unroutable if !route.queues()?.is_empty() && queues.is_empty() => {
                DIVERTED
            }
            stored @ (PublishResult::Unroutable
            | PublishResult::Stored(_)
            | PublishResult::Duplicate(_)
            | PublishResult::Sent { .. }
            | PublishResult::Refused(_)) => stored,
        };
        if route.watches.is_empty() && !is_topic {
            return Ok(stored);
        }
        let notified = self
            .route_effects()
            .notify_watches_of(cx, item, batch, &route.watches);
        if !is_topic {
            return Ok(watched(stored, notified));
        }
        let queues = match (queues, stored) {
            _ if item.ignores_queues => 0,
            (_, PublishResult::Unroutable | PublishResult::Duplicate(_) | DIVERTED) => 0,
            ([_], _) => 1,
            _ => answer.stored_in,
        };
        let receivers = notified + queues;
        if stored == UNDECIDED {
            answer.note_sent(at, receivers);
            return Ok(stored);
        }
        Ok(PublishResult::Sent { receivers })
    }

    /// Stores a message that has been routed. The queues that are here get it even if others are
    /// not, or a later message for only one of them could overtake it.
    fn store_placed(
        &mut self,
        cx: &mut Cx<'_>,
        (ids, as_of): (&[QueueId], u64),
        new: PublishBatchItem<'_>,
        answer: &mut ReplyBuilder,
    ) -> Result<PublishResult, PublishError> {
        if let [id] = ids {
            let index = self.core.lookup().placed(*id, as_of)?;
            return self.fanout().store_routed(cx, &[index], new, answer);
        }
        let (mut queues, mut missing) = (Vec::with_capacity(ids.len()), Vec::new());
        for id in ids {
            match self.core.lookup().placed(*id, as_of) {
                Err(PublishError::QueueNotFound) => missing.push(*id),
                found => queues.push(found?),
            }
        }
        if queues.is_empty() {
            return Err(PublishError::QueueNotFound);
        }
        let item = u32::try_from(new.at).unwrap_or(u32::MAX);
        (self.routes.diverted).extend(missing.into_iter().map(|id| (item, id)));
        self.routes.charge_copies(queues.len());
        self.fanout().store_routed(cx, &queues, new, answer)
    }

    /// Whether the script backlogs have capacity for the batch. Counts the messages of a batch that
    /// does not fit as refused.
    pub(crate) fn has_script_capacity(&mut self, batch: &PublishBatch) -> bool {
        let (mut target, mut route) = (LastTarget::default(), LastRoute::default());
        let mut more = BTreeMap::<QueueIndex, (usize, usize)>::new();
        let mut count = |index: QueueIndex, bytes: usize| {
            let (messages, sum) = more.entry(index).or_default();
            *messages += 1;
            *sum += bytes;
        };
        for item in &batch.items {
            let bytes = item.content.len as usize + WAITING_BYTES;
            match item.target {
                PublishTarget::Refused(_) => {}
                PublishTarget::Route | PublishTarget::Topic => {
                    Router::new(self.core.state(), self.watches, self.routes)
                        .find_route(batch, item, &mut route);
                    for index in route.queues().unwrap_or_default() {
                        count(*index, bytes);
                    }
                }
                PublishTarget::Name(name) => {
                    if let Ok(index) = target.find(self.core, name, batch) {
                        count(index, bytes);
                    }
                }
                PublishTarget::Queues(routes) => {
                    let ids = routes_of(batch, routes).iter();
                    for index in ids.filter_map(|id| self.core.index_of(*id)) {
                        count(index, bytes);
                    }
                }
            }
        }
        let limits = &self.core.config().limits;
        let has_capacity = more.iter().all(|(&index, &(messages, bytes))| {
            let hooks = self.core.queue(index).hooks.as_ref();
            hooks.is_none_or(|it| it.has_room_for(messages, bytes, limits))
        });
        for (index, (messages, _)) in more.into_iter().filter(|_| !has_capacity) {
            Ledgers::new(self.core).on_refused(&[index], messages, PublishError::Overloaded);
        }
        has_capacity
    }

    fn fanout(&mut self) -> Fanout<'_> {
        Fanout::new(self.core, self.inbound, self.replies)
    }

    fn route_effects(&mut self) -> RouteEffects<'_> {
        RouteEffects::new(self.core, self.routes, self.watches)
    }
}

pub(crate) fn routes_of(batch: &PublishBatch, routes: Span) -> &[QueueId] {
    let start = routes.start as usize;
    batch
        .routes
        .get(start..start + routes.len as usize)
        .unwrap_or_default()
}

/// Whether a queue or a watch got the message.
const fn is_taken(result: &PublishResult) -> bool {
    matches!(
        result,
        PublishResult::Stored(_) | PublishResult::Sent { .. }
    )
}

/// One message of a publish request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PublishBatchItem<'a> {
    pub(crate) item: &'a PublishItem,
    pub(crate) batch: &'a PublishBatch,
    /// Its index in the batch.
    pub(crate) at: usize,
}

pub(crate) fn refuse_overloaded(cx: &mut Cx<'_>, reply: ReplyTo, items: usize) {
    let results = vec![PublishResult::Refused(PublishError::Overloaded); items];
    let event = Event::Queue(reply.token, QueueEvent::Published(results));
    cx.emit(reply.conn, Lsn::ZERO, event);
}
