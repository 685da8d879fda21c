//! A connection's consumers, with their credit and the messages that they hold.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, VecDeque};

use tanda_model::{
    AttachedConsumer, ConsumerState, DeliveryBatch, Held, HeldLease, LeaseMode, MessageId, Millis,
    PoolChange, QueueId, SettleItem, SettleQueue, Settlement, SubRequest, SubscribeSpec, Take,
    holder_of,
};

/// How many removed consumers keep their pool, for deliveries that are still in flight.
const REMOVED_MAX: usize = 64;

#[derive(Debug, Default)]
pub(super) struct Consumers {
    /// The live subscriptions, and the other consumers that still hold a message, by
    /// [`DeliveryBatch::holder`].
    by_holder: BTreeMap<u32, Consumer>,
    /// The holder of each subscription, by token.
    subscriptions: BTreeMap<u32, u32>,
    /// The holder and the pool of consumers that were removed, oldest first.
    removed: VecDeque<(u32, u32)>,
    /// The limit and the remaining credit of each limited pool.
    pools: BTreeMap<u32, (u32, i64)>,
}

#[derive(Debug)]
struct Consumer {
    number: u64,
    token: u32,
    state: ConsumerState,
    queue: Option<QueueId>,
    spec: SubscribeSpec,
    credit: Option<u32>,
    held: BTreeMap<MessageId, Hold>,
    /// The engine has released the consumer, and the multiplexer has yet to take it.
    has_left: bool,
    /// The client subscribes again after a session, to say which deliveries it has received.
    is_resumed: bool,
}

#[derive(Clone, Copy, Debug)]
struct Hold {
    deliveries: u32,
    redrives: u32,
    /// A settlement is in flight. The lease stays in attachments until the reply, so that the
    /// settlement can be resent.
    is_settling: bool,
    /// The previous delivery count, if the message was redelivered while its settlement was in
    /// flight.
    superseded: Option<u32>,
}

impl Consumers {
    pub(super) fn attached(&self) -> Vec<AttachedConsumer> {
        let mut all: Vec<_> = self.by_holder.values().map(Consumer::attached).collect();
        all.sort_unstable_by_key(|it| it.number);
        all
    }

    pub(super) fn pools(&self) -> Vec<(u32, PoolChange)> {
        let all = self.pools.iter();
        all.map(|(&pool, &(limit, left))| (pool, PoolChange::Set { limit, left }))
            .collect()
    }

    pub(super) fn on_pool(&mut self, pool: u32, change: PoolChange) {
        match change {
            PoolChange::Unlimited => _ = self.pools.remove(&pool),
            PoolChange::Set { limit, left } => _ = self.pools.insert(pool, (limit, left)),
            PoolChange::Add(more) => {
                if let Some((_, left)) = self.pools.get_mut(&pool) {
                    *left = left.saturating_add(more);
                }
            }
        }
    }

    pub(super) fn on_subscribed(
        &mut self,
        token: u32,
        number: u64,
        queue: QueueId,
        request: SubRequest,
    ) {
        let is_resumed = matches!(request, SubRequest::Resume(..));
        let (SubRequest::Subscribe(spec) | SubRequest::Resume(spec, _)) = request else {
            return;
        };
        let mut consumer = Consumer::new(number, token, ConsumerState::Live, spec);
        consumer.is_resumed = is_resumed;
        consumer.queue = Some(queue);
        self.by_holder.insert(holder_of(number), consumer);
        self.subscriptions.insert(token, holder_of(number));
    }

    pub(super) fn adopt(&mut self, it: &AttachedConsumer) {
        let mut consumer = Consumer::new(it.number, it.token, it.state, it.spec.clone());
        let hold = |it: &HeldLease| Hold {
            deliveries: it.deliveries,
            redrives: it.redrives,
            is_settling: false,
            superseded: None,
        };
        consumer.held = it
            .held
            .iter()
            .map(|lease| (lease.id, hold(lease)))
            .collect();
        (consumer.queue, consumer.credit) = (it.queue, it.credit);
        self.by_holder.insert(holder_of(it.number), consumer);
        if it.state == ConsumerState::Live {
            self.subscriptions.insert(it.token, holder_of(it.number));
        }
    }

    pub(super) fn on_left(&mut self, number: u64) {
        if let Some(it) = self.by_holder.get_mut(&holder_of(number)) {
            it.has_left = true;
        }
    }

    /// Whether a settlement names a consumer that the engine has released.
    pub(super) fn has_left(&self, item: &SettleItem) -> bool {
        let consumer = ending_hold(item).and_then(|(holder, _)| self.by_holder.get(&holder));
        consumer.is_some_and(|it| it.has_left)
    }

    /// The token of a live subscription.
    pub(super) fn token_of(&self, number: u64) -> Option<u32> {
        let it = self.by_holder.get(&holder_of(number))?;
        (it.state == ConsumerState::Live).then_some(it.token)
    }

    pub(super) fn take(&mut self, number: u64) -> Option<AttachedConsumer> {
        let it = self.by_holder.remove(&holder_of(number))?;
        if it.state == ConsumerState::Live {
            self.subscriptions.remove(&it.token);
        }
        Some(it.attached())
    }

    /// Applies a credit grant or a cancellation. Returns false if the token has no subscription.
    pub(super) fn on_change(&mut self, token: u32, change: &SubRequest) -> bool {
        let holder = self.subscriptions.get(&token).copied();
        let Some((holder, it)) = holder.and_then(|it| Some((it, self.by_holder.get_mut(&it)?)))
        else {
            return false;
        };
        match change {
            SubRequest::Grant(more) => it.credit = it.credit.map(|left| left.saturating_add(*more)),
            SubRequest::Unsubscribe(held) => {
                it.state = ConsumerState::Kept;
                it.held
                    .retain(|_, hold| *held == Held::Keep || hold.is_settling);
                self.subscriptions.remove(&token);
                self.remove_if_unused(holder);
            }
            SubRequest::Subscribe(_) | SubRequest::Resume(..) => {}
        }
        true
    }

    pub(super) fn on_ended(&mut self, token: u32) {
        if let Some(holder) = self.subscriptions.remove(&token) {
            self.by_holder.remove(&holder);
        }
    }

    /// Removes the subscriptions that their clients resume, and returns their tokens.
    pub(super) fn interrupt(&mut self) -> Vec<u32> {
        let resumed = self.by_holder.values().filter(|it| it.is_resumed);
        let tokens: Vec<_> = resumed.map(|it| it.token).collect();
        tokens.iter().for_each(|it| self.on_ended(*it));
        tokens
    }

    pub(super) fn on_delivery(&mut self, token: u32, batch: &DeliveryBatch) {
        let holder = batch.holder();
        let it = self.by_holder.entry(holder).or_insert_with(|| {
            let spec = SubscribeSpec {
                pool: self.removed.iter().find(|it| it.0 == holder).map(|it| it.1),
                lease: LeaseMode::Connection,
                ..SubscribeSpec::default()
            };
            Consumer::new(batch.consumer, token, ConsumerState::Kept, spec)
        });
        let count = u32::try_from(batch.items.len()).unwrap_or(u32::MAX);
        it.credit = it.credit.map(|left| left.saturating_sub(count));
        it.hold(batch);
        if let Some(pool) = it.spec.pool {
            self.on_pool(pool, PoolChange::Add(-i64::from(count)));
        }
        self.remove_if_unused(holder);
    }

    pub(super) fn on_got(&mut self, token: u32, take: Take, batch: &DeliveryBatch) {
        let ack_timeout_ms = match take {
            Take::Held { ack_timeout_ms } => ack_timeout_ms,
            Take::NoAck => None,
            Take::Leased { .. } | Take::PeekNext { .. } | Take::Oldest => return,
        };
        let it = self.by_holder.entry(batch.holder()).or_insert_with(|| {
            let spec = SubscribeSpec {
                lease: LeaseMode::Connection,
                ack_timeout_ms,
                ..SubscribeSpec::default()
            };
            Consumer::new(batch.consumer, token, ConsumerState::Getter, spec)
        });
        it.hold(batch);
        self.remove_if_unused(batch.holder());
    }

    /// Marks the leases of settlements that are being sent.
    pub(super) fn on_settling(&mut self, items: &[SettleItem]) {
        for (holder, item) in items.iter().filter_map(ending_hold) {
            let Some(it) = self.by_holder.get_mut(&holder) else {
                continue;
            };
            if let Settlement::Release | Settlement::Oversized { .. } = item.settlement {
                // The next delivery will have the same count. Forget the lease now, or an
                // attachment could claim it from the next consumer.
                it.held.remove(&item.id);
                self.remove_if_unused(holder);
            } else if let Some(hold) = it.held.get_mut(&item.id)
                && item.queue.matches_lease(it.number, || hold.deliveries)
            {
                hold.is_settling = true;
            }
        }
    }

    /// The delivery count that an unanswered settlement refers to, if it is known.
    pub(super) fn settling_delivery(&self, item: &SettleItem) -> Option<u32> {
        let hold = self
            .by_holder
            .get(&ending_hold(item)?.0)?
            .held
            .get(&item.id)?;
        hold.is_settling
            .then_some(hold.deliveries)
            .or(hold.superseded)
    }

    /// Forgets the leases of answered settlements.
    pub(super) fn on_settled(&mut self, items: &[SettleItem]) {
        for (holder, item) in items.iter().filter_map(ending_hold) {
            if let Some(it) = self.by_holder.get_mut(&holder)
                && let Entry::Occupied(hold) = it.held.entry(item.id)
                && hold.get().is_settling
                && item
                    .queue
                    .matches_lease(it.number, || hold.get().deliveries)
            {
                hold.remove();
                if it.held.is_empty() {
                    self.remove_if_unused(holder);
                }
            }
        }
    }

    /// Keeps the leases of settlements that had no effect.
    pub(super) fn on_rolled_back(&mut self, items: &[SettleItem]) {
        for (holder, item) in items.iter().filter_map(ending_hold) {
            if let Some(it) = self.by_holder.get_mut(&holder)
                && let Some(hold) = it.held.get_mut(&item.id)
                && item.queue.matches_lease(it.number, || hold.deliveries)
            {
                hold.is_settling = false;
            }
        }
    }

    fn remove_if_unused(&mut self, holder: u32) {
        let is_unused = |it: &Consumer| it.state != ConsumerState::Live && it.held.is_empty();
        if self.by_holder.get(&holder).is_some_and(is_unused)
            && let Some(pool) = self.by_holder.remove(&holder).and_then(|it| it.spec.pool)
        {
            if self.removed.len() == REMOVED_MAX {
                self.removed.pop_front();
            }
            self.removed.push_back((holder, pool));
        }
    }
}

/// The holder that a settlement names, unless the settlement leaves the lease in place.
fn ending_hold(item: &SettleItem) -> Option<(u32, &SettleItem)> {
    let holder = match (item.settlement.without_value(), item.queue) {
        (Settlement::Extend { .. } | Settlement::Refused(_), _) => return None,
        (Settlement::Unsent { consumer, .. } | Settlement::Oversized { consumer, .. }, _) => {
            holder_of(consumer)
        }
        (_, SettleQueue::Held { holder, .. } | SettleQueue::Delivered { holder, .. }) => holder,
        (
            _,
            SettleQueue::Name(_)
            | SettleQueue::Received { .. }
            | SettleQueue::Owned { .. }
            | SettleQueue::Id(_),
        ) => {
            return None;
        }
    };
    Some((holder, item))
}

impl Consumer {
    const fn new(number: u64, token: u32, state: ConsumerState, spec: SubscribeSpec) -> Self {
        Self {
            number,
            token,
            state,
            queue: None,
            credit: spec.credit,
            spec,
            held: BTreeMap::new(),
            has_left: false,
            is_resumed: false,
        }
    }

    /// Remembers the connection-bound leases of a delivery. Timed leases survive a leader change
    /// without being claimed.
    fn hold(&mut self, batch: &DeliveryBatch) {
        self.queue = Some(batch.queue_id);
        if batch.lease_expires_at != Millis::NEVER {
            return;
        }
        for item in batch.items.iter().filter(|it| it.is_leased) {
            let previous = self.held.get(&item.id).filter(|it| it.is_settling);
            let hold = Hold {
                deliveries: item.deliveries,
                redrives: item.redrives,
                is_settling: false,
                superseded: previous.map(|it| it.deliveries),
            };
            self.held.insert(item.id, hold);
        }
    }

    fn attached(&self) -> AttachedConsumer {
        let held = self.held.iter().map(|(id, hold)| HeldLease {
            id: *id,
            deliveries: hold.deliveries,
            redrives: hold.redrives,
        });
        AttachedConsumer {
            number: self.number,
            token: self.token,
            state: self.state,
            queue: self.queue,
            spec: self.spec.clone(),
            credit: self.credit,
            held: held.collect(),
        }
    }
}
