//! Lets a worker's new subscription take over the leases of its former ones, and requeues those
//! whose deliveries it never received (docs/development/adr/0048-lease-owners.md).

use std::collections::BTreeSet;

use tanda_model::ids::QueueIndex;
use tanda_model::manage::messages::EventKind;
use tanda_model::{
    Event, Held, LeaseOwner, QueueEvent, ReceivedDelivery, Resumption, SettleItem, SettleQueue,
    Settlement, SubId, SubscribeError, SubscribeSpec, SubscriptionEnd,
};

use super::outcome::{LeaseOutcomes, SettleScratch};
use super::returns::Requeuer;
use crate::leader::context::Cx;
use crate::leader::core::LeaderCore;
use crate::leader::delivery::trim::Trimmer;
use crate::leader::queue::leases::Lease;
use crate::leader::queue::leases::retry::RetryRules;
use crate::leader::store::recorder::Recorder;
use crate::record::POSITIONS_MAX;

/// Starts the subscriptions that have a [`LeaseOwner`].
#[derive(derive_more::Constructor)]
pub(crate) struct Resumptions<'a> {
    core: &'a mut LeaderCore,
}

impl Resumptions<'_> {
    pub(crate) fn on_resume(
        &mut self,
        cx: &mut Cx<'_>,
        sub: SubId,
        spec: &SubscribeSpec,
        resumption: &Resumption,
    ) {
        let owner = resumption.owner;
        let index = self.core.store.find_in(spec.vhost, &spec.queue);
        let others = index.map_or_else(Vec::new, |it| self.consumers_of(it, owner));
        if others.iter().any(|(_, other)| !other.precedes(owner)) {
            // The request was overtaken, so the worker has left its connection.
            let failed = QueueEvent::SubscribeFailed(SubscribeError::TokenInUse);
            return cx.emit(
                sub.conn,
                self.core.catalog_lsn(),
                Event::Queue(sub.token, failed),
            );
        }
        self.core.subscriptions().on_subscribe(cx, sub, spec);
        let found = self.core.consumers.find(sub);
        let Some((consumer, it)) = found.and_then(|at| Some((at, self.core.consumers.at_mut(at)?)))
        else {
            return;
        };
        it.options.owner = Some(owner);
        let index = it.queue;
        for (former, _) in others {
            self.end_former(cx, former);
        }
        if owner.epoch > 1 {
            let unsent = self.adopt_held(index, consumer, resumption);
            self.requeue(cx, index, &unsent);
        }
    }

    /// The live consumers of the owner's worker.
    fn consumers_of(&self, index: QueueIndex, owner: LeaseOwner) -> Vec<(u32, LeaseOwner)> {
        let live = self.core.queue(index).consumers.live().iter();
        let owned = live.filter_map(|it| Some((*it, self.core.consumers.at(*it)?.options.owner?)));
        owned.filter(|(_, it)| it.worker == owner.worker).collect()
    }

    /// The broker may not have noticed yet that the worker has left this consumer's connection.
    fn end_former(&mut self, cx: &mut Cx<'_>, consumer: u32) {
        let Some(sub) = self.core.consumers.at(consumer).map(|it| it.sub) else {
            return;
        };
        let ended = QueueEvent::SubscriptionEnded(SubscriptionEnd::Interrupted);
        cx.emit(sub.conn, cx.journal.end(), Event::Queue(sub.token, ended));
        let abandoned = Requeuer::new(self.core).end_consumer(cx, consumer, Held::Requeue);
        debug_assert_eq!(abandoned, None, "the queue has the new consumer");
    }

    /// Gives `consumer` the former leases that the worker holds. Returns the settlements of the
    /// others, oldest message first.
    fn adopt_held(
        &mut self,
        index: QueueIndex,
        consumer: u32,
        resumption: &Resumption,
    ) -> Vec<SettleItem> {
        let held = BTreeSet::from_iter(&resumption.held);
        let queue = self.core.store.queue_mut(index);
        let former = queue.leases.owned_before(&queue.state, resumption.owner);
        let former = former.into_iter().filter(|(_, lease)| lease.is_timed());
        let former = former.map(|(owner, lease)| {
            let entry = queue.entries.at(lease.slot);
            let delivery = ReceivedDelivery {
                id: entry.id,
                epoch: owner.epoch,
                attempt: entry.attempt(),
            };
            (lease, held.contains(&delivery))
        });
        let mut former: Vec<_> = former.collect();
        former.sort_unstable_by_key(|(lease, _)| queue.entries.at(lease.slot).position);
        let mut unsent = Vec::new();
        for (lease, is_held) in former {
            if is_held {
                self.adopt(index, consumer, lease);
            } else {
                unsent.push(self.prepare_return(index, lease));
            }
        }
        unsent
    }

    /// Counts the delivery unless that uses up a limit, because a node may still return it, and
    /// that request must not match the next one.
    fn prepare_return(&mut self, index: QueueIndex, lease: Lease) -> SettleItem {
        let queue = self.core.store.queue(index);
        let entry = queue.entries.at(lease.slot);
        let mut item = SettleItem {
            queue: SettleQueue::Id(queue.identity().id),
            id: entry.id,
            settlement: Settlement::Release,
        };
        if !RetryRules(queue).limits_deliveries() {
            item.settlement = Settlement::Unsent {
                consumer: lease.consumer,
                deliveries: entry.deliveries,
                redrives: entry.redrives.into(),
            };
            // `Unsent` adds nothing to the job's history.
            let consumer = self.core.consumers.identify(lease.consumer);
            let kind = EventKind::Returned;
            Recorder::new(self.core, index).record_by(lease.slot, kind, consumer, &[]);
        }
        item
    }

    fn adopt(&mut self, index: QueueIndex, consumer: u32, lease: Lease) {
        self.core.consumers.on_lease_ended(lease.consumer);
        let Some((it, conn)) = self.core.consumers.with_conn(consumer) else {
            return;
        };
        it.timed += 1;
        let queue = self.core.store.queue_mut(index);
        let id = queue.entries.at(lease.slot).id;
        queue.leases.reassign(id, it.number, conn.holder);
    }

    fn requeue(&mut self, cx: &mut Cx<'_>, index: QueueIndex, unsent: &[SettleItem]) {
        let mut scratch = SettleScratch::default();
        for items in unsent.chunks(POSITIONS_MAX) {
            let mut outcomes = LeaseOutcomes::new(self.core);
            for item in items {
                let result = outcomes.settle_one(cx.now, index, (item, None), &[], &mut scratch);
                debug_assert!(result.is_ok(), "{item:?} names a lease");
            }
            outcomes.finish_settle(cx, index, &mut scratch);
        }
        if scratch.any_requeued {
            Trimmer::new(self.core).trim_after_requeue(cx, index);
        }
    }
}
