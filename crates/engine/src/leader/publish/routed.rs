//! Publishes through exchanges.

use tanda_model::ids::{ExchangeId, QueueIndex};
use tanda_routing::{LastRoute, WatchMatch};

use super::BatchItem;
use crate::leader::context::Cx;
use crate::leader::deferred::{DIVERTED, ReplyBuilder, UNDECIDED};
use crate::leader::enqueue::writer::SharedBody;
use crate::leader::queue::incoming::Incoming;
use crate::{
    Content, Engine, Overflow, PublishBatch, PublishError, PublishItem, PublishResult,
    PublishTarget,
};

impl Engine {
    pub(crate) fn publish_routed(
        &mut self,
        cx: &mut Cx<'_>,
        new: BatchItem<'_>,
        route: &mut LastRoute,
        answer: &mut ReplyBuilder,
    ) -> Result<PublishResult, PublishError> {
        let BatchItem { item, batch, at } = new;
        let is_topic = item.target == PublishTarget::Topic;
        if is_topic {
            let content = Content::new(item.form, item.content.of(&batch.data));
            self.open_published_topic(cx, batch.vhost, content.exchange())?;
        }
        self.router().find_route(batch, item, route);
        self.routes.charge_copies(route.copies());
        if let Some(exchange) = route.exchange {
            self.count_publish(cx, new, exchange, route.copies());
        }
        let (mut queues, own) = (route.queues()?, &mut Vec::new());
        if self.config.has_groups {
            own.extend(
                queues
                    .iter()
                    .filter(|index| !self.divert(batch, at, **index)),
            );
            queues = own;
        }
        let stored = match self.store_routed(cx, queues, new, answer)? {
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
        let notified = self.notify_watches_of(cx, item, batch, &route.watches);
        if !is_topic {
            return Ok(watched(stored, notified));
        }
        let queues = match (queues, stored) {
            _ if item.counts_only_watches => 0,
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

    pub(super) fn store_routed(
        &mut self,
        cx: &mut Cx<'_>,
        queues: &[QueueIndex],
        new: BatchItem<'_>,
        answer: &mut ReplyBuilder,
    ) -> Result<PublishResult, PublishError> {
        let BatchItem { item, batch, .. } = new;
        for index in queues {
            let queue = self.state.queues.at(*index);
            // Deliver first, since messages that consumers can take do not count against the limit.
            if queue.overflow() == Some(Overflow::Reject)
                && queue.can_deliver()
                && queue.is_full_for(item.form, item.content.of(&batch.data), 0)
            {
                self.catch_up(cx, *index);
            }
        }
        Ok(match queues {
            [] => PublishResult::Unroutable,
            _ if self.space.is_full => return Err(PublishError::Storage),
            [index] if self.state.queues.at(*index).is_dead_letter() => {
                return Err(PublishError::ReservedQueueName);
            }
            [index] => self.take_one(cx, *index, new, answer)?,
            several => self.store_in_each(cx, several, new, answer)?,
        })
    }

    /// Counts a message that `exchange` routed to `copies` queues and watches.
    #[inline]
    pub(crate) fn count_publish(
        &mut self,
        cx: &Cx<'_>,
        BatchItem { item, batch, .. }: BatchItem<'_>,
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
            .notify(cx, &mut self.consumers, content, &keys, seen)
    }

    /// Stores a message with a shared body in every queue that accepts it, and fails if any rejects
    /// it. Queues with scripts decide later and independently, with their own copy.
    pub(super) fn store_in_each(
        &mut self,
        cx: &mut Cx<'_>,
        queues: &[QueueIndex],
        new: BatchItem<'_>,
        answer: &mut ReplyBuilder,
    ) -> Result<PublishResult, PublishError> {
        let BatchItem { item, batch, .. } = new;
        self.check_pressure(cx, batch, queues)?;
        let incoming = Incoming::new(item, &batch.data);
        let mut room = self.atomic_budget();
        room.take_message(&incoming, &self.state.queues, queues.iter().copied())?;
        // Use one record: recovery may relocate the newest records, which would break references
        // between them.
        self.atomically(cx, |engine, cx| {
            engine.store_in_several(cx, queues, new, answer)
        })
    }

    fn store_in_several(
        &mut self,
        cx: &mut Cx<'_>,
        queues: &[QueueIndex],
        new: BatchItem<'_>,
        answer: &mut ReplyBuilder,
    ) -> Result<PublishResult, PublishError> {
        let BatchItem { item, batch, .. } = new;
        let incoming = Incoming::new(item, &batch.data);
        let (mut stored, mut duplicate) = (None, None);
        let mut body = SharedBody::for_queues(queues.len());
        let (mut waits, mut refused) = (false, None);
        answer.stored_in = 0;
        for index in queues {
            let id = self.state.queues.at(*index).identity().id;
            let (index, keys) = match self.check_target(cx, id, &incoming) {
                Ok(taken) => taken,
                Err(error) => {
                    self.refuse(*index, &incoming, error);
                    refused = refused.or(Some(error));
                    continue;
                }
            };
            self.finish_store(cx);
            let Some(keys) = keys else {
                self.wait_for_script(index, new, answer);
                waits = true;
                answer.stored_in += 1;
                continue;
            };
            if let Some(id) = self.remembered(cx, index, keys.dedup) {
                duplicate = duplicate.or(Some(id));
                answer.has_duplicate = true;
                continue;
            }
            let id = self.store_shared(cx, index, &keys, &incoming, &mut body);
            stored = stored.or(Some(id));
            answer.stored_in += 1;
        }
        if let Some(error) = refused {
            return Err(error);
        }
        let stored = stored.map(PublishResult::Stored);
        let stored = stored.or_else(|| duplicate.map(PublishResult::Duplicate));
        Ok(stored
            .or_else(|| waits.then_some(UNDECIDED))
            .unwrap_or(PublishResult::Unroutable))
    }
}

/// Adjusts a result for the watches that received the message.
pub(crate) fn watched(stored: PublishResult, receivers: u32) -> PublishResult {
    match stored {
        PublishResult::Unroutable | DIVERTED => PublishResult::Sent { receivers },
        PublishResult::Stored(_)
        | PublishResult::Duplicate(_)
        | PublishResult::Sent { .. }
        | PublishResult::Refused(_) => stored,
    }
}
