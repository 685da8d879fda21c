//! The share of a batch that goes to one group.

use std::collections::BTreeMap;

use tanda_model::{
    GroupId, Outcome, PublishBatch, PublishResult, PublishTarget, QueueId, SettleBatch,
    SettleError, SettleItem, SettleResult, Settlement, Span,
};

/// Most batches have one sub-batch, and a tree's first node has room for eleven.
pub(super) type SubBatches = BTreeMap<GroupId, Box<SubBatch>>;

/// The publishes and settlements for one group, as indexes into the whole batch.
#[derive(Debug, Default)]
pub(super) struct SubBatch {
    /// The index of each published item in the whole batch.
    pub(super) items: Vec<u32>,
    /// For each item, the range of its queues in `routes`. Empty if the meta group routes the
    /// items.
    pub(super) targets: Vec<Span>,
    pub(super) routes: Vec<QueueId>,
    pub(super) settlements: Vec<u32>,
    /// For each copy that the group routed to another group, its position in `items`. Sorted.
    pub(super) routed: Vec<u32>,
    /// The queues whose consumers the group has released while the sub-batch was in flight.
    pub(super) left: Vec<QueueId>,
    /// The sub-batch only asks whether the leases of `settlements` still exist.
    pub(super) is_check: bool,
}

/// Why a sub-batch has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Failure {
    /// A group has rolled back its share of a transaction.
    Refused,
    Unavailable(Outcome),
    Storage,
}

impl SubBatch {
    /// Creates a sub-batch that only checks leases. Requeues are omitted, since they need none.
    pub(super) fn check(mut settlements: Vec<u32>, all: &SettleBatch) -> Self {
        let item = |at: &u32| all.items.get(*at as usize);
        settlements.retain(|at| item(at).is_some_and(|it| !it.settlement.is_requeue()));
        Self {
            settlements,
            is_check: true,
            ..Self::default()
        }
    }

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

    /// Builds the publish request. `as_of` is `None` if the meta group must route the items.
    pub(super) fn publishes(&self, whole: &PublishBatch, as_of: Option<u64>) -> PublishBatch {
        let items = self
            .items
            .iter()
            .filter_map(|at| whole.items.get(*at as usize));
        let mut publish = PublishBatch {
            items: items.copied().collect(),
            routes: self.routes.clone(),
            data: whole.data.clone(),
            extra_keys: Vec::new(),
            as_of,
            ..*whole
        };
        if as_of.is_none() {
            publish.routes.clone_from(&whole.routes);
            publish.extra_keys.clone_from(&whole.extra_keys);
        } else {
            for (item, queues) in publish.items.iter_mut().zip(&self.targets) {
                item.target = PublishTarget::Queues(*queues);
                let keys = whole.extra_keys_of(item);
                item.extra_keys.start = u32::try_from(publish.extra_keys.len()).unwrap_or(u32::MAX);
                publish.extra_keys.extend_from_slice(keys);
            }
            compact(&mut publish);
        }
        publish
    }

    /// Builds the settle request.
    pub(super) fn settlements(&self, all: &SettleBatch) -> SettleBatch {
        let items = self
            .settlements
            .iter()
            .filter_map(|at| all.items.get(*at as usize));
        let mut items: Vec<_> = items.copied().collect();
        for item in items.iter_mut().filter(|_| self.is_check) {
            // Extending a connection-bound lease has no effect, but fails if the lease is gone.
            item.settlement = Settlement::Extend { by_ms: 0 };
        }
        SettleBatch {
            vhost: all.vhost,
            data: all.data.clone(),
            items,
        }
    }

    /// Returns whether the settlement must be resent to its queue's new group, and applies any
    /// restriction in `result` to `item`.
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

    /// If the group has released a consumer, a missing lease may only mean that the consumer has
    /// not been adopted again. Turns that error into one that resends the transaction.
    pub(super) fn redirect_commit(&self, results: &mut [SettleResult]) {
        for it in results {
            if *it == Err(SettleError::Superseded) && !self.left.is_empty() {
                *it = Err(SettleError::Elsewhere);
            }
        }
    }

    /// How many of an item's target queues this group serves.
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

/// Combines two groups' results for one item. For a publish to a topic, `topic` is the number of
/// receivers that `new` adds.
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

/// Drops the bytes of other groups' items, if they are most of the data.
fn compact(batch: &mut PublishBatch) {
    let own: usize = batch.items.iter().map(|it| it.content.len as usize).sum();
    if 2 * own + 4096 >= batch.data.len() {
        return;
    }
    let mut data = Vec::with_capacity(own);
    let of_items = batch.items.iter_mut().flat_map(|item| {
        let spans = [&mut item.content, &mut item.fairness_key];
        spans.into_iter().chain(&mut item.idempotency_key)
    });
    for span in of_items.chain(&mut batch.extra_keys) {
        let start = u32::try_from(data.len()).unwrap_or(u32::MAX);
        data.extend_from_slice(span.of(&batch.data));
        span.start = start;
    }
    batch.data = data.into();
}
