//! What a job's cost means for the buckets that count it, and for their other tenants.

use tanda_model::cost::FAIRNESS_COST_MAX;
use tanda_model::ids::QueueIndex;
use tanda_model::{Millis, ThrottleLimit};

use super::above_limit::{AboveLimit, SetAside};
use super::admit::ThrottleGate;
use super::bucket_users::BucketUsers;
use super::wanted::{Scratch, Wanted};
use crate::leader::inspect::activity::costs::{CostWatch, DeliveredCost};
use crate::leader::queue::throttled::list_turns::ListTurn;
use crate::state::queue::entries::Slot;
use crate::throttle::availability::Availability;
use crate::throttle::capacity::Capacity;
use crate::throttle::entry::Scope;
use crate::throttle::recent_tenants::{Backlog, RecentTenants, Source, tenant_hash};

#[derive(derive_more::Constructor)]
pub(super) struct JobCosts<'a> {
    gate: ThrottleGate<'a>,
    scratch: &'a Scratch,
    index: QueueIndex,
    now: Millis,
}

impl JobCosts<'_> {
    /// A job that costs more than a limit must not take a window from other tenants. `None`
    /// for any other job, which ends the tickets of those.
    pub(super) fn set_aside(&mut self, slot: Slot) -> Option<SetAside> {
        let Self { scratch, now, .. } = *self;
        let is_above_limit = scratch.is_above_limit(self.gate.throttles);
        let backlog = self.backlog(slot);
        let shared = || scratch.wanted.iter().filter(|it| it.is_shared_by_cost());
        for bucket in shared().filter_map(|it| it.bucket) {
            if let Some(it) = self.gate.throttles.recent_tenants.find(bucket, backlog) {
                it.fits &= !is_above_limit;
            }
        }
        for (wanted, bucket) in shared().filter_map(|it| Some((it, it.bucket?))) {
            if let Some((limit, until)) = self.busy_until(backlog, bucket) {
                let above = self.above_limit(slot, wanted, limit);
                let aside = above.set_aside(&mut self.gate, now, until);
                if aside.woken_by.is_none() && !self.users(bucket).has_next_job(backlog) {
                    self.end_refusal(backlog, bucket);
                }
                return Some(aside);
            }
            if self.has_ticket_above_limit(wanted) {
                self.note_use(slot, wanted);
            }
        }
        None
    }

    /// Returns whether a job above the bucket's limit has a ticket.
    pub(super) fn on_refused(&mut self, slot: Slot, wanted: &Wanted) -> bool {
        self.note_use(slot, wanted);
        let exceeded = wanted.bucket.and_then(|it| self.exceeded(it));
        if let Some(limit) = exceeded {
            self.above_limit(slot, wanted, limit)
                .report(&mut self.gate, self.now);
        }
        exceeded.is_some() || self.has_ticket_above_limit(wanted)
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
            self.note_use(slot, wanted);
            self.end_refusal(self.backlog(slot), hold.bucket);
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

    /// If the job must wait aside, the limit that it exceeds and the earliest end of its wait.
    fn busy_until(&mut self, backlog: Backlog, bucket: u32) -> Option<(ThrottleLimit, Millis)> {
        let exceeded = self.exceeded(bucket);
        let own = self.gate.throttles.recent_tenants.find(bucket, backlog);
        let Some(limit) = exceeded else {
            // Only another group declares the limit, or it has been raised since.
            let cost = u64::from(self.scratch.cost());
            let limit = own?.refused.take_if(|it| it.max_deliveries < cost)?;
            return Some((limit, Millis::NEVER));
        };
        let until = match own.and_then(|it| it.refused) {
            Some(_) => Millis::NEVER,
            None => self
                .users(bucket)
                .busy_until(backlog.tenant, limit.window_ms)?,
        };
        Some((limit, until))
    }

    fn end_refusal(&mut self, backlog: Backlog, bucket: u32) {
        if let Some(it) = self.gate.throttles.recent_tenants.find(bucket, backlog) {
            it.refused = None;
        }
    }

    fn exceeded(&self, bucket: u32) -> Option<ThrottleLimit> {
        Capacity::of_bucket(self.gate.throttles, bucket)?.exceeded_by(self.scratch.cost())
    }

    fn above_limit(&self, slot: Slot, wanted: &Wanted, limit: ThrottleLimit) -> AboveLimit {
        AboveLimit {
            index: self.index,
            slot,
            cost: self.scratch.cost(),
            throttle: wanted.throttle,
            limit,
        }
    }

    fn has_ticket_above_limit(&self, wanted: &Wanted) -> bool {
        let availability = |it| Availability::new(self.gate.throttles, it, self.now);
        (wanted.bucket).is_some_and(|it| availability(it).has_ticket_above_limit())
    }

    fn note_use(&mut self, slot: Slot, wanted: &Wanted) {
        if let Some(bucket) = wanted.bucket
            && wanted.is_shared_by_cost()
            && wanted.amount > 0
            && !self.scratch.is_above_limit(self.gate.throttles)
        {
            let backlog = self.backlog(slot);
            RecentTenants::on_use(self.gate.throttles, bucket, backlog, self.now);
        }
    }

    fn users(&self, bucket: u32) -> BucketUsers<'_> {
        BucketUsers::new(
            self.gate.store.queues(),
            self.gate.throttles,
            bucket,
            self.now,
        )
    }

    fn backlog(&self, slot: Slot) -> Backlog {
        let queue = self.gate.store.queue(self.index);
        Backlog {
            tenant: tenant_hash(queue.key_of(slot)),
            source: Source::Queue(self.index, queue.entries.at(slot).lane),
        }
    }
}
