//! What a job's cost means for the buckets that count it, and for their other tenants.

use tanda_model::Millis;
use tanda_model::cost::FAIRNESS_COST_MAX;
use tanda_model::ids::QueueIndex;

use super::above_limit::AboveLimit;
use super::admit::ThrottleGate;
use super::wanted::{Scratch, Wanted};
use crate::leader::queue::activity::costs::{CostWatch, DeliveredCost};
use crate::leader::queue::throttled::BucketRef;
use crate::leader::queue::throttled::list_turns::ListTurn;
use crate::state::queue::entries::Slot;
use crate::throttle::availability::Availability;
use crate::throttle::capacity::Capacity;
use crate::throttle::entry::{Scope, Throttle};
use crate::throttle::recent_tenants::{RecentTenants, Source, Use, tenant_hash};

#[derive(derive_more::Constructor)]
pub(super) struct JobCosts<'a> {
    gate: ThrottleGate<'a>,
    scratch: &'a Scratch,
    index: QueueIndex,
    now: Millis,
}

impl JobCosts<'_> {
    /// A job that costs more than a limit must not take a window from other tenants. Returns
    /// whether this is one; any other job ends the tickets of those.
    pub(super) fn sets_aside(&mut self, slot: Slot) -> bool {
        for wanted in &self.scratch.wanted {
            if let Some((above, hold)) = self.above_limit(slot, wanted).zip(wanted.hold()) {
                let bucket = hold.bucket;
                self.renew_waits(hold);
                let tenant = self.tenant(slot);
                let queue = self.gate.store.queue_mut(self.index);
                let lane = queue.entries.at(slot).lane;
                let is_refused = ListTurn::new(queue, hold, lane).is_refused() == Some(&mut true);
                let recent = &mut self.gate.throttles.recent_tenants;
                recent.on_above_limit(bucket, tenant, self.index, self.now);
                let until = recent.busy_until(bucket, tenant, above.limit, self.now);
                let has_other = is_refused
                    || Availability::new(self.gate.throttles, bucket, self.now)
                        .has_other_tenant(self.index, tenant);
                if let Some(until) = until.or_else(|| has_other.then_some(Millis::NEVER)) {
                    above.set_aside(&mut self.gate, self.now, until);
                    return true;
                }
            } else if self.has_ticket_above_limit(wanted) {
                self.note_use(slot, wanted, true);
            }
        }
        false
    }

    /// Returns whether a job above the bucket's limit has a ticket.
    pub(super) fn on_refused(&mut self, slot: Slot, wanted: &Wanted) -> bool {
        self.note_use(slot, wanted, true);
        if let Some(hold) = wanted.hold() {
            self.renew_waits(hold);
        }
        let above = self.above_limit(slot, wanted);
        above.inspect(|it| it.report(&mut self.gate, self.now));
        above.is_some() || self.has_ticket_above_limit(wanted)
    }

    pub(super) fn on_delivery(&mut self, slot: Slot) {
        let Self { scratch, index, .. } = *self;
        let lane = self.gate.store.queue(index).entries.at(slot).lane;
        let mut delivered = DeliveredCost {
            header: scratch.header_cost,
            charged: scratch.fairness_cost(),
            exceeded: None,
        };
        for wanted in scratch.wanted.iter().filter(|it| it.counts_cost) {
            let Some(hold) = wanted.hold() else { continue };
            let throttled = &self.gate.store.queue(index).throttled;
            self.note_use(slot, wanted, throttled.has_earlier(hold, lane, u64::MAX));
            let Some(it) = Capacity::of_bucket(self.gate.throttles, hold.bucket) else {
                continue;
            };
            let tokens = (self.gate.throttles.tokens.as_ref()).filter(|_| wanted.amount > 0);
            if u64::from(scratch.cost()) > it.limits().lowest()
                || tokens.is_some_and(|it| it.is_above_limit(hold.bucket))
            {
                delivered.exceeded = Some(it.throttle.declared_name().to_owned());
            }
            if wanted.scope == Scope::Message {
                ListTurn::new(self.gate.store.queue_mut(index), hold, lane)
                    .charge(delivered.charged, it.amount_of(FAIRNESS_COST_MAX));
            }
        }
        let queue = self.gate.store.queue_mut(index);
        // Such jobs block their lanes, which restarts the turn. It must end for the others to go.
        let is_on_ring = queue.lanes.has_ready_in(lane) && !queue.lanes.at(lane).is_blocked();
        if delivered.exceeded.is_some() && is_on_ring {
            queue.lanes.block(lane);
            queue.lanes.unblock(lane);
        }
        let id = queue.entries.at(slot).id;
        if (queue.throttled.above_limit.as_ref()).is_some_and(|it| it.job.message == id) {
            queue.throttled.above_limit = None;
        }
        CostWatch::on_delivery(queue, self.now, slot, delivered);
    }

    fn above_limit(&self, slot: Slot, wanted: &Wanted) -> Option<AboveLimit> {
        let capacity = Capacity::of_missing(self.gate.throttles, wanted.key(&self.scratch.bytes))?;
        Some(AboveLimit {
            index: self.index,
            slot,
            cost: self.scratch.cost(),
            throttle: wanted.throttle,
            limit: capacity.exceeded_by(self.scratch.cost())?,
        })
    }

    fn has_ticket_above_limit(&self, wanted: &Wanted) -> bool {
        let availability = |it| Availability::new(self.gate.throttles, it, self.now);
        (wanted.bucket).is_some_and(|it| availability(it).above_limit().next().is_some())
    }

    fn note_use(&mut self, slot: Slot, wanted: &Wanted, is_waiting: bool) {
        let throttle = self.gate.throttles.at(wanted.throttle);
        if let Some(bucket) = wanted.bucket
            && throttle.is_some_and(Throttle::has_tenants_with_costs)
            && wanted.amount > 0
            && !self.scratch.is_above_limit(self.gate.throttles)
        {
            let lane = self.gate.store.queue(self.index).entries.at(slot).lane;
            let new = Use {
                tenant: self.tenant(slot),
                source: Source::Queue(self.index, lane),
                at: self.now,
                is_waiting,
            };
            RecentTenants::on_use(self.gate.throttles, bucket, new);
        }
    }

    fn renew_waits(&mut self, hold: BucketRef) {
        let ThrottleGate { store, throttles } = self.gate.reborrow();
        let tickets = throttles.buckets.at(hold.bucket).tickets();
        let waits = |tenant, index, lane| {
            store.queues().get(index).is_some_and(|queue| {
                ListTurn::is_coming(queue, hold, lane)
                    && tenant_hash(&queue.keys.at(lane).name) == tenant
            })
        };
        (throttles.recent_tenants).renew_waits(hold.bucket, self.now, tickets, waits);
    }

    fn tenant(&self, slot: Slot) -> u32 {
        tenant_hash(self.gate.store.queue(self.index).key_of(slot))
    }
}
