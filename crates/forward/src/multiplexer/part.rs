//! The part of a batch that one group gets.

use tanda_engine::{
    Outcome, PublishBatch, PublishResult, QueueId, SettleError, SettleItem, SettleResult, Span,
};

/// What one group gets.
#[derive(Debug, Default)]
pub(super) struct Part {
    /// The batch's index of each item.
    pub(super) items: Vec<u32>,
    /// The queues of each item; empty if the meta group is to route the items.
    pub(super) targets: Vec<Span>,
    pub(super) routes: Vec<QueueId>,
    pub(super) settlements: Vec<u32>,
    /// For each copy that the group has left to another, the part's index of its item. Sorted.
    pub(super) routed: Vec<u32>,
    /// The queues whose consumers the group has released while the part was in flight.
    pub(super) left: Vec<QueueId>,
}

/// Why a part has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Failure {
    /// A group has rolled its part of a transaction back.
    Refused,
    Unavailable(Outcome),
    Storage,
}

impl Part {
    pub(super) fn add(&mut self, at: u32, id: QueueId) {
        let end = u32::try_from(self.routes.len()).unwrap_or(u32::MAX);
        match self.targets.last_mut() {
            Some(last) if self.items.last() == Some(&at) => last.len += 1,
            _ => {
                self.items.push(at);
                self.targets.push(Span { start: end, len: 1 });
            }
        }
        self.routes.push(id);
    }

    /// Prepares a settlement for the next group of its queue. Returns false if its result is final.
    pub(super) fn redirect(&self, item: &mut SettleItem, result: SettleResult) -> bool {
        let has_left = item.queue.id().is_some_and(|it| self.left.contains(&it));
        match result {
            Ok(_) | Err(SettleError::Forbidden | SettleError::Superseded) => false,
            Err(SettleError::Elsewhere) => true,
            Err(SettleError::MessageNotFound) => has_left,
            Err(SettleError::Restricted {
                deliveries,
                is_elsewhere,
            }) => {
                item.queue.restrict(deliveries);
                is_elsewhere || has_left
            }
        }
    }

    /// The number of an item's queues that the group has.
    pub(super) fn served(&self, number: usize) -> usize {
        let before = |end: usize| self.routed.partition_point(|it| (*it as usize) < end);
        let routed = before(number + 1) - before(number);
        self.queues_of(number).len().saturating_sub(routed)
    }

    pub(super) fn queues_of(&self, number: usize) -> &[QueueId] {
        let span = self.targets.get(number).copied().unwrap_or_default();
        let range = span.start as usize..(span.start + span.len) as usize;
        self.routes.get(range).unwrap_or_default()
    }
}

/// The result of an item that several groups store. `topic` is the number of queues in the last.
pub(super) fn joined(
    known: PublishResult,
    new: PublishResult,
    topic: Option<usize>,
) -> PublishResult {
    use PublishResult::{Duplicate, Refused, Sent, Stored};
    match (known, new, topic.and_then(|it| u32::try_from(it).ok())) {
        (Refused(_), ..) => known,
        (_, Refused(_), _) => new,
        (Sent { receivers }, Stored(_), Some(queues)) => Sent {
            receivers: receivers + queues,
        },
        (_, _, Some(_)) | (Stored(_), ..) | (Duplicate(_), Duplicate(_), _) => known,
        _ => new,
    }
}

/// Leaves out the bytes of other groups' items, if they are most of the data.
pub(super) fn compact(batch: &mut PublishBatch) {
    let own: usize = batch.items.iter().map(|it| it.content.len as usize).sum();
    if 2 * own + 4096 >= batch.data.len() {
        return;
    }
    let mut data = Vec::with_capacity(own);
    for item in &mut batch.items {
        let spans = [
            Some(&mut item.content),
            Some(&mut item.fairness_key),
            item.idempotency_key.as_mut(),
        ];
        for span in spans.into_iter().flatten() {
            let start = u32::try_from(data.len()).unwrap_or(u32::MAX);
            data.extend_from_slice(span.of(&batch.data));
            span.start = start;
        }
    }
    batch.data = data.into();
}
