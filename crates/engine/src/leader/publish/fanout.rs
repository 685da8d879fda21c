//! Puts one published message into one queue or several.

use tanda_model::content::bcc;
use tanda_model::ids::QueueIndex;
use tanda_model::{Overflow, PublishError, PublishItem, PublishResult, QueueId, Span};

use super::PublishBatchItem;
use crate::leader::context::Cx;
use crate::leader::core::LeaderCore;
use crate::leader::deferred::{DIVERTED, DeferredReplies, ReplyBuilder, UNDECIDED};
use crate::leader::delivery::Scheduler;
use crate::leader::enqueue::Inbound;
use crate::leader::enqueue::admission::Admitter;
use crate::leader::enqueue::open_record::SharedBody;
use crate::leader::enqueue::writer::Writer;
use crate::leader::queue::incoming::Incoming;
use crate::leader::queue::scripts::hooks::UnscriptedPublish;
use crate::leader::store::ledgers::Ledgers;

/// Stores a message in the queues that were found for it, or passes it to their scripts.
#[derive(derive_more::Constructor)]
pub(crate) struct Fanout<'a> {
    core: &'a mut LeaderCore,
    inbound: &'a mut Inbound,
    replies: &'a mut DeferredReplies,
}

impl Fanout<'_> {
    pub(super) fn store_routed(
        &mut self,
        cx: &mut Cx<'_>,
        queues: &[QueueIndex],
        new: PublishBatchItem<'_>,
        answer: &mut ReplyBuilder,
    ) -> Result<PublishResult, PublishError> {
        let PublishBatchItem { item, batch, .. } = new;
        for index in queues {
            let queue = self.core.queue(*index);
            // Deliver first, since messages that consumers can take do not count against the limit.
            if queue.settings().overflow() == Some(Overflow::Reject)
                && queue.can_deliver()
                && queue
                    .limits()
                    .is_full_for(item.form, item.content.of(&batch.data))
            {
                Writer::new(self.core, self.inbound).finish_store(cx);
                Scheduler::new(self.core).catch_up(cx, *index);
            }
        }
        Ok(match queues {
            [] => PublishResult::Unroutable,
            _ if self.core.space().is_full => {
                Ledgers::new(self.core).on_refused(queues, 1, PublishError::Storage);
                return Err(PublishError::Storage);
            }

            [index] => self.take_one(cx, *index, new, answer)?,
            several => self.store_in_each(cx, several, new, answer)?,
        })
    }

    pub(super) fn take_one(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        new: PublishBatchItem<'_>,
        answer: &mut ReplyBuilder,
    ) -> Result<PublishResult, PublishError> {
        let result = self.offer(cx, index, new, answer);
        Ledgers::new(self.core).on_publish(index, &result);
        result
    }

    #[inline]
    fn offer(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        new: PublishBatchItem<'_>,
        answer: &mut ReplyBuilder,
    ) -> Result<PublishResult, PublishError> {
        let PublishBatchItem { item, batch, .. } = new;
        Admitter::new(self.core, self.inbound).check_pressure(cx, batch, &[index])?;
        let bcc = bcc::attributes_of(batch, item);
        let incoming = Incoming::sent(item, batch, &bcc);
        if !self.core.queue(index).holds_publishes() {
            return Writer::new(self.core, self.inbound).store_one(cx, index, &incoming);
        }
        self.core.intake(index).check_message(&incoming)?;
        if let Some(id) =
            Admitter::new(self.core, self.inbound).early_duplicate(cx, index, &incoming)
        {
            return Ok(PublishResult::Duplicate(id));
        }
        self.wait_for_script(index, new, answer);
        Ok(UNDECIDED)
    }

    /// Stores a message with a shared body in all queues or none. Queues with scripts decide later
    /// and independently, with their own copy.
    pub(super) fn store_in_all(
        &mut self,
        cx: &mut Cx<'_>,
        ids: &[QueueId],
        new: PublishBatchItem<'_>,
        answer: &mut ReplyBuilder,
    ) -> Result<PublishResult, PublishError> {
        let PublishBatchItem { item, batch, .. } = new;
        let bcc = bcc::attributes_of(batch, item);
        let incoming = Incoming::sent(item, batch, &bcc);
        let mut targets = Vec::with_capacity(ids.len());
        for id in ids {
            let checked = Admitter::new(self.core, self.inbound).check_target(cx, *id, &incoming);
            if let Err(error) = checked
                && let Some(index) = self.core.index_of(*id)
            {
                Ledgers::new(self.core).on_refused(&[index], 1, error);
            }
            targets.push(checked?.0);
        }
        if targets.is_empty() {
            return Err(PublishError::QueueNotFound);
        }
        targets.sort_unstable();
        targets.dedup();
        self.store_in_each(cx, &targets, new, answer)
    }

    /// Stores a message with a shared body in every queue that accepts it, and fails if any rejects
    /// it. Queues with scripts decide later and independently, with their own copy.
    fn store_in_each(
        &mut self,
        cx: &mut Cx<'_>,
        queues: &[QueueIndex],
        new: PublishBatchItem<'_>,
        answer: &mut ReplyBuilder,
    ) -> Result<PublishResult, PublishError> {
        let PublishBatchItem { item, batch, .. } = new;
        Admitter::new(self.core, self.inbound)
            .check_pressure(cx, batch, queues)
            .inspect_err(|it| Ledgers::new(self.core).on_refused(queues, 1, *it))?;
        let bcc = bcc::attributes_of(batch, item);
        let incoming = Incoming::sent(item, batch, &bcc);
        let mut room = self.core.atomic_budget();
        room.take_message(&incoming, self.core.queues(), queues.iter().copied())
            .inspect_err(|it| Ledgers::new(self.core).on_refused(queues, 1, *it))?;
        // Use one record: recovery may relocate the newest records, which would break references
        // between them.
        let mut step = Writer::new(self.core, self.inbound).begin_atomic(cx);
        let result = self.store_in_several(&mut step.cx(), queues, new, answer);
        Writer::new(self.core, self.inbound).commit_atomic(step);
        result
    }

    fn store_in_several(
        &mut self,
        cx: &mut Cx<'_>,
        queues: &[QueueIndex],
        new: PublishBatchItem<'_>,
        answer: &mut ReplyBuilder,
    ) -> Result<PublishResult, PublishError> {
        let PublishBatchItem { item, batch, .. } = new;
        let bcc = bcc::attributes_of(batch, item);
        let incoming = Incoming::sent(item, batch, &bcc);
        let (mut stored, mut duplicate) = (None, None);
        let mut body = SharedBody::for_queues(queues.len());
        let (mut waits, mut refused) = (false, None);
        answer.stored_in = 0;
        for index in queues {
            let id = self.core.queue(*index).identity().id;
            let (index, keys) =
                match Admitter::new(self.core, self.inbound).check_target(cx, id, &incoming) {
                    Ok(taken) => taken,
                    Err(error) => {
                        Admitter::new(self.core, self.inbound).refuse(*index, &incoming, error);
                        Ledgers::new(self.core).on_refused(&[*index], 1, error);
                        refused = refused.or(Some(error));
                        continue;
                    }
                };
            Writer::new(self.core, self.inbound).finish_store(cx);
            let Some(keys) = keys else {
                self.wait_for_script(index, new, answer);
                waits = true;
                answer.stored_in += 1;
                continue;
            };
            if let Some(id) = self.core.remembered(cx, index, keys.dedup) {
                Ledgers::new(self.core).on_duplicate(index);
                duplicate = duplicate.or(Some(id));
                answer.has_duplicate = true;
                continue;
            }
            let id = Writer::new(self.core, self.inbound)
                .store_shared(cx, index, &keys, &incoming, &mut body);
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

    /// Queues a message for the script, or behind others waiting for it.
    fn wait_for_script(
        &mut self,
        index: QueueIndex,
        PublishBatchItem { item, batch, at }: PublishBatchItem<'_>,
        answer: &mut ReplyBuilder,
    ) {
        let pending_item = self.replies.defer(answer, at);
        let core = &mut *self.core.changing(index);
        let Some(hooks) = &mut core.queue_mut(index).hooks else {
            return;
        };
        let attributes = bcc::attributes_of(batch, item);
        let bytes = item.content.len as usize + attributes.len() + WAITING_BYTES;
        let (item, data) = if bytes.saturating_mul(batch.items.len()) < batch.data.len() / 2 {
            // Copy, so that the message does not pin a frame that mostly holds other data.
            own(item, &batch.data)
        } else {
            (*item, batch.data.clone())
        };
        hooks.push_publish(UnscriptedPublish {
            pending_item,
            item,
            data,
            attributes,
            bytes,
        });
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

/// Memory overhead per waiting message.
pub(super) const WAITING_BYTES: usize = 256;

/// Copies an item into its own buffer.
fn own(item: &PublishItem, data: &[u8]) -> (PublishItem, bytes::Bytes) {
    let mut own = Vec::new();
    let mut keep = |span: Span| {
        let start = u32::try_from(own.len()).unwrap_or(u32::MAX);
        own.extend_from_slice(span.of(data));
        Span {
            start,
            len: span.len,
        }
    };
    let item = PublishItem {
        extra_keys: Span::default(),
        content: keep(item.content),
        fairness_key: keep(item.fairness_key),
        idempotency_key: item.idempotency_key.map(&mut keep),
        ..*item
    };
    (item, own.into())
}
