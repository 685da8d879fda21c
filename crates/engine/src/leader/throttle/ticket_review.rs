//! Wakes a ticket when it fits, and ends its reservation when something else holds its job back.
//!
//! Almost any change of a queue can hold a job back, so the tickets are reviewed afterwards.

use tanda_model::Millis;

use super::wanted::cost_header;
use crate::leader::queue::Queue;
use crate::leader::queue::tenants::TenantLimits;
use crate::leader::queue::throttled::BucketRef;
use crate::leader::queue::throttled::offers::{Offers, OvertakenJob, is_unattended, pending_entry};
use crate::leader::queue::throttled::waking::{Waker, Waking};
use crate::leader::store::QueueStore;
use crate::throttle::availability::Availability;
use crate::throttle::capacity::Capacity;
use crate::throttle::entry::Scope;
use crate::throttle::registry::Throttles;
use crate::throttle::tickets::{Holder, State, Ticket, Tickets};

/// The caller follows the bucket afterwards.
pub(crate) struct TicketReview<'a> {
    store: &'a mut QueueStore,
    throttles: &'a mut Throttles,
    hold: BucketRef,
    now: Millis,
}

enum Verdict {
    /// Nothing of the queue needs the bucket.
    Remove,
    /// The ticket's job is gone or paused, but others may wait behind it.
    Release,
    /// A free worker could not take the job now.
    Stall,
    Keep,
}

impl<'a> TicketReview<'a> {
    pub(crate) fn new(
        store: &'a mut QueueStore,
        throttles: &'a mut Throttles,
        bucket: u32,
        now: Millis,
    ) -> Self {
        let throttle = throttles.buckets.at(bucket).throttle;
        Self {
            store,
            throttles,
            hold: BucketRef { throttle, bucket },
            now,
        }
    }

    pub(crate) fn review_all(&mut self) {
        for at in (0..self.tickets().len()).rev() {
            self.yield_to_owed_tenant(at);
            self.review(at);
        }
    }

    /// Wakes what waits with a ticket that fits, and at most `most` messages. Returns the steps.
    pub(crate) fn wake(&mut self, at: usize, most: u64) -> u64 {
        let Self { hold, now, .. } = *self;
        let availability = Availability::new(self.throttles, hold.bucket, now);
        let Some(ticket) = self.throttles.buckets.at(hold.bucket).tickets().get(at) else {
            return 0;
        };
        let until = availability.reserved_until(ticket.since);
        let waking = Waking {
            hold,
            room: availability.room(),
            woken_max: self.store.config().throttled_hot as usize,
            counts_cost: availability.counts_cost(),
        };
        let mut steps = 0;
        match (
            self.store.try_queue_mut(ticket.job.queue),
            &ticket.job.holder,
        ) {
            (Some(queue), None) => steps = Waker::new(queue).wake(waking, most),
            (Some(queue), Some(it)) if pending_entry(queue, it.key()).is_some() => {
                Waker::new(queue).offer(hold, it.key());
            }
            _ => {}
        }
        // The next pass goes on where the budget has ended.
        if steps < most {
            self.change(|it| it.update(at, |it| it.state = State::Woken { until }));
            self.review(at);
        }
        steps
    }

    fn review(&mut self, at: usize) {
        let Self { hold, now, .. } = *self;
        let Some(ticket) = self.tickets().get(at) else {
            return;
        };
        let index = ticket.job.queue;
        let queue = self.store.queues().get(index);
        let verdict = queue.map_or(Verdict::Remove, |it| self.judge(it, ticket));
        let has_lapsed = ticket.lapses_at().is_some_and(|at| at <= now);
        let busy = queue.filter(|_| has_lapsed && matches!(verdict, Verdict::Keep));
        let busy = busy.and_then(Offers::busy);
        if busy.is_some() {
            let most = self.store.config().throttled_hot as usize;
            let queue = self.store.queue_mut(index);
            queue.throttled.lapsed = Some(hold);
            Waker::new(queue).wake_heads(hold, most);
        }
        self.change(|tickets| match verdict {
            Verdict::Remove => tickets.remove(at),
            Verdict::Release => tickets.release(at),
            Verdict::Stall | Verdict::Keep => tickets.update(at, |it| {
                it.is_stalled = matches!(verdict, Verdict::Stall);
                if has_lapsed {
                    (it.state, it.busy) = (State::Idle, busy.or(it.busy));
                }
            }),
        });
    }

    fn judge(&self, queue: &Queue, ticket: &Ticket) -> Verdict {
        let (hold, job, lanes) = (self.hold, &ticket.job, &queue.lanes);
        let throttle = queue.throttled.applying().find(|it| it.0 == hold.throttle);
        let may_start = || TenantLimits(queue).free_slots_of(&queue.keys.at(job.lane).name) > 0;
        let lane = (lanes.lane(job.lane)).filter(|it| it.pending() > 0 && may_start());
        // A limit may have been lowered, or the meta group may have named another group's.
        let capacity = Capacity::of_bucket(self.throttles, hold.bucket);
        let is_excluded = capacity.is_some_and(|it| it.excluded_by(job.cost).is_some());
        let is_gone = |it: &Holder| {
            cost_header(queue) != it.header.as_ref() || pending_entry(queue, it.key()).is_none()
        };
        let (has_job, is_ready) = match (throttle.map(|it| it.1), &job.holder) {
            (None, _) => (false, false),
            _ if is_excluded => return Verdict::Release,
            (_, Some(it)) if is_gone(it) => return Verdict::Release,
            (_, Some(_)) => (true, true),
            _ if ticket.state == State::Waiting && lane.is_none() && job.cost > 1 => {
                return Verdict::Release;
            }
            _ if ticket.state == State::Waiting => (true, true),
            // The job behind which the queue or the lane waits may need this bucket.
            (Some(scope), None) => {
                let has_job = match scope {
                    Scope::Queue => lanes.ready() > 0,
                    Scope::Lane => lane.is_some_and(|it| it.ready() > 0),
                    Scope::Message => false,
                };
                let is_ready = match scope {
                    Scope::Queue => lanes.on_rings().next().is_some(),
                    Scope::Lane => lane.is_some_and(|it| !it.is_blocked()),
                    Scope::Message => queue.throttled.has_reserved(hold),
                };
                (has_job, is_ready && !queue.throttled.is_closed())
            }
        };
        match has_job || queue.throttled.waits_for(hold) {
            true if is_ready && !is_unattended(queue) => Verdict::Keep,
            true => Verdict::Stall,
            false => Verdict::Remove,
        }
    }

    /// Otherwise a tenant that is often at its limit would wait for each costly job of the others.
    fn yield_to_owed_tenant(&mut self, at: usize) -> Option<()> {
        let ticket = self.tickets().get(at)?;
        let ticket = Some(ticket).filter(|it| it.may_yield && it.state == State::Waiting)?;
        let index = ticket.job.queue;
        let queue = self.store.queues().get(index)?;
        let availability = Availability::new(self.throttles, self.hold.bucket, self.now);
        let earlier = queue.throttled.offers.overtaken;
        let overtaken = match earlier.filter(|it| pending_entry(queue, it.job).is_some()) {
            Some(earlier) => earlier,
            None => OvertakenJob {
                job: ticket.job.holder.as_ref()?.key(),
                until: availability.reserved_until(ticket.since),
            },
        };
        let is_owed = queue.tenants.as_ref()?.owes_turn_before(ticket.job.lane);
        (is_owed && self.now < overtaken.until).then(|| {
            self.store.queue_mut(index).throttled.offers.overtaken = Some(overtaken);
            self.change(|it| it.release(at));
        })
    }

    fn tickets(&self) -> &[Ticket] {
        self.throttles.buckets.at(self.hold.bucket).tickets()
    }

    fn change(&mut self, change: impl FnOnce(&mut Tickets)) {
        (self.throttles.buckets).change_tickets(self.hold.bucket, change);
    }
}
