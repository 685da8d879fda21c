//! Publishes to queues of other groups. The meta group only routes such a message, and the
//! publisher's node then sends it to the groups of its queues.

use tanda_model::group::QueuePlacement;
use tanda_model::ids::QueueIndex;

use super::BatchItem;
use crate::leader::context::Cx;
use crate::leader::deferred::ReplyBuilder;
use crate::leader::engine::Engine;
use crate::{Event, PublishBatch, PublishError, PublishResult, QueueEvent, QueueId, ReplyTo};

impl Engine {
    /// Notes that another group must store the item at index `at`, if that group has the queue.
    pub(crate) fn divert(&mut self, batch: &PublishBatch, at: usize, index: QueueIndex) -> bool {
        let queue = self.state.queues.at(index);
        // After a failed move, a publish that is stored at once could overtake a diverted one.
        let has_returned = batch.as_of.is_none() && queue.placement() != QueuePlacement::default();
        // A publish to a dead-letter queue is refused here.
        let is_elsewhere =
            (has_returned || !queue.placement().is_here()) && !queue.is_dead_letter();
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

    /// A target of a batch with [`crate::PublishBatch::as_of`].
    pub(crate) fn placed(&self, id: QueueId, as_of: u64) -> Result<QueueIndex, PublishError> {
        let serves = |it: &QueueIndex| matches!(self.placement(*it), QueuePlacement::Here { since } if since <= as_of);
        let index = self.state.queues.index_of(id).filter(serves);
        let index = index.ok_or(PublishError::QueueNotFound)?;
        match self.state.queues.at(index).is_dead_letter() {
            true => Err(PublishError::ReservedQueueName),
            false => Ok(index),
        }
    }

    /// Stores a message that has been routed. The queues that are here get it even if others are
    /// not, or a later message for only one of them could overtake it.
    pub(super) fn store_placed(
        &mut self,
        cx: &mut Cx<'_>,
        (ids, as_of): (&[QueueId], u64),
        new: BatchItem<'_>,
        answer: &mut ReplyBuilder,
    ) -> Result<PublishResult, PublishError> {
        if let [id] = ids {
            let index = self.placed(*id, as_of)?;
            return self.store_routed(cx, &[index], new, answer);
        }
        let (mut queues, mut missing) = (Vec::with_capacity(ids.len()), Vec::new());
        for id in ids {
            match self.placed(*id, as_of) {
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
        self.store_routed(cx, &queues, new, answer)
    }
}
