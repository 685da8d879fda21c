//! A publish, a settlement or a transaction, split into one sub-batch per group.
//!
//! Items that the node cannot route go to the meta group first, which replies with their queues. A
//! transaction sends its settlements only after every group has stored its publishes. If it spans
//! groups, it first checks that its leases still exist, so that a late commit publishes nothing.

use std::collections::BTreeMap;
use std::sync::Arc;

use tanda_model::{
    Event, GroupId, Millis, Outcome, PublishBatch, PublishError, PublishResult, PublishTarget,
    QueueEvent, QueueId, QueueKey, QueueRequest, Reasons, SettleBatch, SettleError, SettleResult,
    Settlement,
};

use super::item_queues::{copy_key, group_settlements, queue_name, settle_key};
use super::local_router::RoutedItems;
use super::resolver::Resolver;
use super::sub_batch::{Failure, SubBatch, SubBatches, joined};
use crate::request_kind::RequestKind;

/// The result of an item that no group has stored yet.
const NOT_STORED: PublishResult = PublishResult::Sent { receivers: 0 };

#[derive(Debug)]
pub(super) struct SplitBatch {
    kind: RequestKind,
    publish: PublishBatch,
    settle: SettleBatch,
    published: Vec<PublishResult>,
    settled: Vec<SettleResult>,
    reasons: Reasons,
    /// The unsent copies, as an item index and a target queue. `None` stands for the queue that the
    /// item itself names.
    copies: Vec<(u32, Option<QueueId>)>,
    /// The items of a transaction that the meta group must route again.
    unrouted: Vec<u32>,
    /// The indexes of the unsent settlements.
    settlements: Vec<u32>,
    /// The sub-batches in flight.
    sub_batches: SubBatches,
    /// At least one sub-batch may have taken effect.
    has_effect: bool,
    /// This is a transaction whose leases have not been checked.
    needs_check: bool,
    failure: Option<Failure>,
    /// The groups of the queues that the batch names.
    placed: BTreeMap<Arc<str>, GroupId>,
}

impl SplitBatch {
    /// Returns the batch, and its request for the meta group if it has one.
    pub(super) fn start(
        request: QueueRequest,
        routed: RoutedItems,
        resolver: &mut Resolver<'_>,
    ) -> Option<(Self, Option<QueueRequest>)> {
        let (kind, publish, settle) = match request {
            QueueRequest::Publish(it) => (RequestKind::Publish, it, SettleBatch::default()),
            QueueRequest::Settle(it) => (RequestKind::Settle, PublishBatch::default(), it),
            QueueRequest::Transaction(publish, settle) => {
                (RequestKind::Transaction, publish, settle)
            }
            QueueRequest::Get(_) => return None,
        };
        let mut batch = Self {
            kind,
            published: vec![NOT_STORED; publish.items.len()],
            settled: vec![Ok(Millis(0)); settle.items.len()],
            publish,
            settle,
            reasons: Reasons::default(),
            copies: routed.copies,
            unrouted: Vec::new(),
            settlements: Vec::new(),
            sub_batches: SubBatches::new(),
            has_effect: false,
            needs_check: kind == RequestKind::Transaction,
            failure: None,
            placed: BTreeMap::new(),
        };
        let sub_batch = batch.meta_sub_batch(&routed.items, resolver);
        let is_needed = !sub_batch.items.is_empty()
            || !sub_batch.settlements.is_empty()
            || !batch.has_unsent() && routed.items.is_empty();
        let request = is_needed.then(|| batch.send(GroupId::META, sub_batch.into(), None));
        Some((batch, request))
    }

    fn meta_sub_batch(&mut self, mut routed: &[u32], resolver: &mut Resolver<'_>) -> SubBatch {
        let (mut sub_batch, mut last) = (SubBatch::default(), None);
        for (at, item) in (0..).zip(&self.publish.items) {
            if let Some(rest) = routed.strip_prefix(&[at]) {
                routed = rest;
                continue;
            }
            let name = queue_name(&self.publish, item);
            let is_known = match last {
                Some((known, is_known)) if known == name => is_known,
                _ => {
                    name.is_some() && resolver.is_addressable(&copy_key(&self.publish, name, None))
                }
            };
            last = Some((name, is_known));
            match is_known {
                true => self.copies.push((at, None)),
                false => sub_batch.items.push(at),
            }
        }
        let mut last = None;
        for (at, item) in (0..).zip(&self.settle.items) {
            let is_known = match last {
                Some((known, is_known)) if self.settle.is_same_queue(known, item.queue) => is_known,
                _ => resolver.is_in_data_group(&settle_key(&self.settle, item.queue)),
            };
            last = Some((item.queue, is_known));
            let is_refused = matches!(item.settlement, Settlement::Refused(_));
            match !is_refused && (is_known || !self.copies.is_empty()) {
                true => self.settlements.push(at),
                false => sub_batch.settlements.push(at),
            }
        }
        sub_batch
    }

    /// Whether a sub-batch is unsent, or the meta group's pending reply may require more.
    pub(super) fn is_waiting(&self) -> bool {
        let is_routing = |it: &SubBatch| it.targets.is_empty() && !it.items.is_empty();
        let of_meta = self.sub_batches.get(&GroupId::META);
        self.has_unsent() || of_meta.is_some_and(|it| is_routing(it))
    }

    fn has_unsent(&self) -> bool {
        self.failure.is_none() && (!self.copies.is_empty() || !self.settlements.is_empty())
    }

    /// The number of unsent copies and settlements.
    pub(super) const fn unsent(&self) -> usize {
        self.copies.len() + self.settlements.len()
    }

    /// The queues of the unsent copies and settlements.
    pub(super) fn unsent_keys(&self) -> Vec<QueueKey> {
        let copies = self.copies.iter().filter_map(|(at, id)| {
            let name = queue_name(&self.publish, self.publish.items.get(*at as usize)?);
            Some(copy_key(&self.publish, name, *id))
        });
        let settlements = self.settlements.iter().filter_map(|at| {
            let item = self.settle.items.get(*at as usize)?;
            Some(settle_key(&self.settle, item.queue))
        });
        let mut keys: Vec<_> = copies.chain(settlements).collect();
        keys.sort_unstable();
        keys.dedup();
        keys
    }

    pub(super) fn is_in_flight(&self) -> bool {
        !self.sub_batches.is_empty()
    }

    /// The requests for the next groups, or the queues that must be looked up first. No sub-batch
    /// may be in flight.
    pub(super) fn next_sub_batches(
        &mut self,
        resolver: &mut Resolver<'_>,
    ) -> Result<Vec<(GroupId, QueueRequest)>, Vec<QueueKey>> {
        if !self.unrouted.is_empty() {
            let sub_batch = SubBatch {
                items: core::mem::take(&mut self.unrouted),
                ..SubBatch::default()
            };
            let request = self.send(GroupId::META, sub_batch.into(), None);
            return Ok(vec![(GroupId::META, request)]);
        }
        let (mut sub_batches, mut unknown) = (SubBatches::new(), Vec::new());
        self.add_copies(resolver, &mut sub_batches, &mut unknown);
        let settlements =
            group_settlements(&self.settle, &self.settlements, resolver, &mut unknown);
        if !unknown.is_empty() {
            return Err(unknown);
        }
        let is_one_group = sub_batches.len() == 1 && sub_batches.keys().eq(settlements.keys());
        if !is_one_group && sub_batches.len() + settlements.len() > 1 && self.needs_check {
            // A stale replica must not divide a transaction whose queues are in one group.
            resolver.confirm(self.unsent_keys())?;
            self.needs_check = false;
            let check = |(group, all)| {
                let check = SubBatch::check(all, &self.settle);
                (group, self.send(group, check.into(), Some(0)))
            };
            return Ok(settlements.into_iter().map(check).collect());
        }
        self.copies.clear();
        if sub_batches.is_empty() || is_one_group {
            self.settlements.clear();
            for (group, items) in settlements {
                sub_batches.entry(group).or_default().settlements = items;
            }
        }
        let send = |(group, it): (_, Box<SubBatch>)| {
            let as_of = resolver.as_of(group, &it.routes);
            (group, self.send(group, it, Some(as_of)))
        };
        Ok(sub_batches.into_iter().map(send).collect())
    }

    fn add_copies(
        &mut self,
        resolver: &mut Resolver<'_>,
        sub_batches: &mut SubBatches,
        unknown: &mut Vec<QueueKey>,
    ) {
        self.copies.sort_unstable();
        let mut last = None;
        for (at, id) in &self.copies {
            let item = self.publish.items.get(*at as usize);
            let name = item.and_then(|it| queue_name(&self.publish, it));
            let target = (name, *id);
            let found = match last {
                Some((known, found)) if known == target => found,
                _ => {
                    let key = copy_key(&self.publish, name, *id);
                    let found = resolver.resolve(&key);
                    if let (Some(Some((_, group))), QueueKey::Name(_, name)) = (found, &key) {
                        self.placed.insert(Arc::clone(name), group);
                    }
                    unknown.extend(found.is_none().then_some(key));
                    found.flatten()
                }
            };
            last = Some((target, found));
            if let Some((id, group)) = found {
                sub_batches.entry(group).or_default().add(*at, id);
            }
        }
    }

    fn send(&mut self, group: GroupId, part: Box<SubBatch>, as_of: Option<u64>) -> QueueRequest {
        let publish = part.publishes(&self.publish, as_of);
        let settle = part.settlements(&self.settle);
        self.sub_batches.insert(group, part);
        if self.kind == RequestKind::Transaction {
            QueueRequest::Transaction(publish, settle)
        } else if self.kind == RequestKind::Settle {
            QueueRequest::Settle(settle)
        } else {
            QueueRequest::Publish(publish)
        }
    }

    /// Handles a `Routed` or `Reasons` event, which precedes the reply to a sub-batch.
    pub(super) fn on_preamble(&mut self, group: GroupId, event: QueueEvent) {
        let Some(sub_batch) = self.sub_batches.get_mut(&group) else {
            return;
        };
        if let QueueEvent::Routed(routed) = event {
            sub_batch.routed.extend(routed.iter().map(|it| it.0));
            let copy =
                |(at, id): (u32, QueueId)| Some((*sub_batch.items.get(at as usize)?, Some(id)));
            self.copies.extend(routed.into_iter().filter_map(copy));
        } else if let QueueEvent::Reasons(reasons) = event {
            self.reasons.add_part(reasons, &sub_batch.items);
        }
    }

    /// Records that `group` has released a consumer because `queue` moved away. If the queue moves
    /// back, the group rejects the consumer's settlements until it has adopted the consumer again,
    /// so those must be retried.
    pub(super) fn on_left(&mut self, group: GroupId, queue: QueueId) {
        let sub_batch = self.sub_batches.get_mut(&group);
        if let Some(sub_batch) = sub_batch.filter(|it| !it.left.contains(&queue)) {
            sub_batch.left.push(queue);
        }
    }

    /// Handles the reply to a sub-batch. Returns true if the group did not serve one of its queues.
    pub(super) fn on_reply(&mut self, group: GroupId, mut event: Event) -> bool {
        let Some(sub_batch) = self.sub_batches.remove(&group) else {
            return false;
        };
        if let Event::Queue(_, QueueEvent::Committed(_, settled)) = &mut event {
            sub_batch.redirect_commit(settled);
        }
        if sub_batch.is_check {
            return self.on_checked(&sub_batch, event);
        }
        let unsent = self.unsent();
        let is_routed = !sub_batch.routed.is_empty();
        match event {
            Event::Queue(_, QueueEvent::Published(results)) => {
                self.add_published(&sub_batch, results)
            }
            Event::Queue(_, QueueEvent::Settled(results)) => self.add_settled(&sub_batch, results),
            Event::Queue(_, QueueEvent::Committed(published, settled)) => {
                self.add_committed(&sub_batch, published, settled, is_routed);
            }
            Event::Unavailable { outcome, .. } => self.fail(Failure::Unavailable(outcome)),
            Event::Queue(..)
            | Event::Kv { .. }
            | Event::Watch(..)
            | Event::Admin { .. }
            | Event::Blocked(_)
            | Event::StorageFailed { .. } => {
                self.fail(Failure::Storage);
            }
        }
        self.unsent() > unsent || is_routed && !sub_batch.targets.is_empty()
    }

    fn on_checked(&mut self, sub_batch: &SubBatch, event: Event) -> bool {
        let Event::Queue(_, QueueEvent::Committed(published, settled)) = event else {
            self.abandon();
            return false;
        };
        let is_elsewhere = settled.contains(&Err(SettleError::Elsewhere));
        self.needs_check |= is_elsewhere;
        // A check has no messages, so a result for one means that it has too many settlements.
        if !published.is_empty() || settled.contains(&Err(SettleError::Superseded)) {
            self.add_committed(sub_batch, published, settled, false);
        }
        is_elsewhere
    }

    fn add_published(&mut self, sub_batch: &SubBatch, results: Vec<PublishResult>) {
        for (number, (at, result)) in sub_batch.items.iter().zip(results).enumerate() {
            let queues = sub_batch.queues_of(number);
            if !queues.is_empty() && result == PublishResult::Refused(PublishError::QueueNotFound) {
                self.copies.extend(queues.iter().map(|id| (*at, Some(*id))));
                continue;
            }
            self.has_effect |= !matches!(
                result,
                PublishResult::Refused(_) | PublishResult::Unroutable | NOT_STORED
            );
            let item = self.publish.items.get(*at as usize);
            let topic = item.filter(|it| it.target == PublishTarget::Topic);
            let counted =
                topic.map(|it| usize::from(!it.ignores_queues) * sub_batch.served(number));
            if let Some(known) = self.published.get_mut(*at as usize) {
                *known = match queues.len() {
                    0 => result,
                    _ => joined(*known, result, counted),
                };
            }
        }
    }

    fn add_settled(&mut self, sub_batch: &SubBatch, results: Vec<SettleResult>) {
        for (at, result) in sub_batch.settlements.iter().zip(results) {
            self.has_effect |= result.is_ok();
            let item = self.settle.items.get_mut(*at as usize);
            let is_misdirected = item.is_some_and(|it| sub_batch.redirect(it, result));
            match self.settled.get_mut(*at as usize) {
                Some(_) if is_misdirected => self.settlements.push(*at),
                Some(known) => *known = result,
                None => {}
            }
        }
        self.settlements.sort_unstable();
    }

    /// `is_routed` means that the meta group has routed the publishes to other groups, and has
    /// therefore not applied the settlements.
    fn add_committed(
        &mut self,
        sub_batch: &SubBatch,
        published: Vec<PublishResult>,
        settled: Vec<SettleResult>,
        is_routed: bool,
    ) {
        let is_placed = !sub_batch.targets.is_empty();
        let lacks_queue = |it: &PublishResult| {
            is_placed && *it == PublishResult::Refused(PublishError::QueueNotFound)
        };
        let is_refused = published
            .iter()
            .any(|it| matches!(it, PublishResult::Refused(_)) && !lacks_queue(it))
            || settled.contains(&Err(SettleError::Forbidden))
            || settled.contains(&Err(SettleError::Superseded));
        let is_misdirected = published.iter().any(lacks_queue)
            || settled.contains(&Err(SettleError::Elsewhere)) && !is_routed;
        if is_misdirected && !is_refused {
            if !is_placed {
                // Nothing was routed, so the meta group must get these items again.
                self.unrouted.clone_from(&sub_batch.items);
            }
            for (number, at) in sub_batch.items.iter().enumerate() {
                let queues = sub_batch.queues_of(number).iter();
                self.copies.extend(queues.map(|id| (*at, Some(*id))));
            }
            self.settlements.extend(&sub_batch.settlements);
            return self.settlements.sort_unstable();
        }
        let had_effect = self.has_effect;
        // A group refuses too many settlements with a result that belongs to no message.
        (self.published).extend(published.get(sub_batch.items.len()));
        self.add_published(sub_batch, published);
        self.add_settled(sub_batch, settled);
        if is_refused {
            self.has_effect = had_effect;
            self.fail(Failure::Refused);
        }
    }

    fn fail(&mut self, failure: Failure) {
        // A sub-batch with an unknown outcome may have had an effect.
        self.has_effect |= failure == Failure::Unavailable(Outcome::Unknown);
        self.failure = self.failure.or(Some(failure));
    }

    /// Gives up on the sub-batches that have not been sent.
    pub(super) fn abandon(&mut self) {
        self.fail(Failure::Unavailable(Outcome::NotExecuted));
    }

    /// The events for the client, ending with the combined reply.
    pub(super) fn finish(mut self, token: u32) -> impl Iterator<Item = Event> {
        for (result, item) in self.published.iter_mut().zip(&self.publish.items) {
            *result = match (*result, item.target) {
                (NOT_STORED, PublishTarget::Name(_)) => {
                    PublishResult::Refused(PublishError::QueueNotFound)
                }
                (NOT_STORED, PublishTarget::Route) => PublishResult::Unroutable,
                (result, _) => result,
            };
        }
        let reply = match (self.failure, self.kind) {
            (Some(Failure::Storage), _) => Event::StorageFailed { token },
            (Some(failure), _) if self.has_effect => Event::Unavailable {
                token,
                outcome: match failure == Failure::Refused {
                    true => Outcome::Partial,
                    false => Outcome::Unknown,
                },
            },
            (Some(Failure::Unavailable(outcome)), _) => Event::Unavailable { token, outcome },
            (_, RequestKind::Transaction) => {
                Event::Queue(token, QueueEvent::Committed(self.published, self.settled))
            }
            (_, RequestKind::Settle) => Event::Queue(token, QueueEvent::Settled(self.settled)),
            _ => Event::Queue(token, QueueEvent::Published(self.published)),
        };
        let first = self.publish.items.first();
        let is_named = first.is_some_and(|it| matches!(it.target, PublishTarget::Name(_)));
        let placed = (is_named && !self.placed.is_empty())
            .then(|| QueueEvent::Placed(self.placed.into_iter().collect()));
        let reasons = (!self.reasons.is_empty()).then_some(QueueEvent::Reasons(self.reasons));
        let is_answered = matches!(reply, Event::Queue(..));
        let preamble = placed
            .into_iter()
            .chain(reasons)
            .filter(move |_| is_answered);
        preamble
            .map(move |it| Event::Queue(token, it))
            .chain([reply])
    }
}
