//! Checks the next job of a queue against its buckets, and lets it wait for one that refuses it.

use std::cmp::Reverse;

use tanda_model::ids::QueueIndex;
use tanda_model::{FrameLimit, MessageId, Millis};

use super::above_limit::AboveLimit;
use super::admit::{Admission, ThrottleGate};
use super::job_costs;
use super::job_tickets::{JobTickets, Refusal};
use super::ticket_review::TicketReview;
use super::wait_list::WaitListEntry;
use super::wanted::{Scratch, Subject, Wanted, cost_header};
use crate::leader::context::Cx;
use crate::leader::queue::lanes::picks::Taken;
use crate::leader::queue::tenants::trial::Trial;
use crate::leader::queue::throttled::BucketRef;
use crate::leader::queue::throttled::list_turns::ListTurn;
use crate::leader::queue::throttled::offers::{Offers, pending_entry};
use crate::leader::queue::throttled::waking::Waker;
use crate::state::queue::entries::{Location, Slot};
use crate::storage::fetches::Waiter;
use crate::throttle::availability::Availability;
use crate::throttle::capacity::Capacity;
use crate::throttle::entry::Scope;
use crate::throttle::history::NextAvailable;
use crate::throttle::tickets::{Holder, Job};

/// A wait list that a delivery has woken may suspend this many others.
const NEXT_WAKE_STEPS: u64 = 16;

#[derive(derive_more::Constructor)]
pub(crate) struct JobGate<'a> {
    gate: ThrottleGate<'a>,
    index: QueueIndex,
    now: Millis,
}

impl JobGate<'_> {
    /// Checks the next message for a consumer with this frame limit. Sets `trial` if a job with a
    /// ticket goes before the choice of the lanes.
    pub(crate) fn admit(
        &mut self,
        cx: &mut Cx<'_>,
        limit: FrameLimit,
        trial: &mut Option<Trial>,
        scratch: &mut Scratch,
    ) -> Admission {
        let Self { index, now, .. } = *self;
        let offered = self.next_offered(limit);
        let queue = self.gate.store.queue(index);
        let turn = queue.lanes.turn_lane(queue, limit);
        let Some(mut lane) =
            turn.filter(|_| !queue.throttled.is_closed() && !Offers::keeps_worker(queue))
        else {
            return Admission::Nothing;
        };
        let head = || queue.lanes.head_of(&queue.entries, lane);
        let next = trial.map_or_else(head, |it| Taken::Message(it.slot));
        let slot = match (offered, next) {
            (Some(slot), _) if next != Taken::Message(slot) => {
                lane = queue.entries.at(slot).lane;
                *trial = Some(Trial::of_ticket(slot, lane));
                Some(slot)
            }
            (_, Taken::Message(slot)) => Some(slot),
            (_, Taken::InPage(lane)) if queue.throttles_each_message() => {
                return Admission::InPage(lane);
            }
            // The page stays on disk while the lane is blocked.
            (_, Taken::InPage(_)) => None,
            (_, Taken::Nothing) => return Admission::Nothing,
        };
        if offered.is_none() && self.gate.yield_to_wait_list(now, index, lane, *trial) {
            return Admission::Again;
        }
        scratch.clear();
        let finder = self.gate.finder(index);
        finder.want_queue(scratch);
        finder.want_lane(lane, scratch);
        let admission = self.check(cx, slot, lane, Waiter::Queue(index), scratch);
        if !self.gate.store.queue(index).throttled.is_any() {
            return admission.unwrap_or(Admission::Again);
        }
        let admission = self.gate.count_admission(now, index, lane, admission);
        if admission == Admission::Again {
            Waker::new(self.gate.store.queue_mut(index)).open_for_offer();
        }
        admission
    }

    /// Checks the buckets in `scratch`, and those of the message. `None` if `lane`, which has the
    /// turn, or the whole queue is now blocked.
    pub(super) fn check(
        &mut self,
        cx: &mut Cx<'_>,
        slot: Option<Slot>,
        lane: u32,
        waiter: Waiter,
        scratch: &mut Scratch,
    ) -> Option<Admission> {
        let Self { index, now, .. } = *self;
        if let Some(slot) = slot.filter(|_| self.gate.store.queue(index).throttles_each_message()) {
            let read = self.gate.read_headers(cx, index, slot, waiter, scratch);
            let finder = self.gate.finder(index);
            let message = Subject::in_memory(finder.queue, slot);
            match read {
                Ok(()) => {
                    finder.want_message(message, scratch);
                    finder.read_cost(message, scratch);
                }
                // The message is damaged, and costs 1 until the node has withheld it.
                Err(Admission::Go) => finder.set_amounts(scratch),
                Err(admission) => return Some(admission),
            }
        }
        if let Some(job) = slot.and_then(|it| AboveLimit::find(&self.gate, index, it, scratch)) {
            if let Some(hold) = job.take(&mut self.gate, now, index, scratch) {
                self.wake_next(hold);
            }
            return Some(Admission::Again);
        }
        if self.gate.lacks_memory(now, scratch) {
            self.drop_offer(slot);
            self.gate.hold_lane(now, index, lane);
            return None;
        }
        if let Some(tokens) = &mut self.gate.throttles.tokens {
            tokens.delays.on_buckets_needed(scratch.wanted.len());
        }
        match scratch
            .wanted
            .iter()
            .any(|it| self.refusal(slot, it, scratch).is_some())
        {
            true => self.wait(slot, lane, scratch),
            false => Some(Admission::Go),
        }
    }

    /// Call after the admitted message has been charged. Ends the tickets that it has used.
    pub(crate) fn on_delivery(&mut self, slot: Slot, scratch: &Scratch) {
        let Self { index, now, .. } = *self;
        self.drop_offer(Some(slot));
        let id = self.id(Some(slot));
        if self.gate.store.queue(index).settings().costs.is_some() {
            let queue = self.gate.store.queue_mut(index);
            job_costs::on_delivery(queue, self.gate.throttles, now, slot, scratch);
        }
        for wanted in &scratch.wanted {
            let Some(hold) = wanted.hold() else { continue };
            let throttles = &mut *self.gate.throttles;
            let tickets = throttles.buckets.at(hold.bucket).tickets.as_deref();
            if let Some(used) = tickets.and_then(|it| it.usable(index, id)) {
                let queue = self.gate.store.queue_mut(index);
                let waits = queue.throttled.waits_for(hold);
                let lane = queue.entries.at(slot).lane;
                if waits && let Some(since) = ListTurn::new(queue, hold, lane).since() {
                    *since = Some(now);
                }
                throttles.buckets.change_tickets(hold.bucket, |it| {
                    it.remove(used);
                    waits.then(|| it.enqueue(now, index).map(drop))
                });
                self.wake_next(hold);
            }
            // The queue's counts then show its jobs as throttled, also while no worker is free.
            let throttled = &self.gate.store.queue(index).throttled;
            if wanted.scope == Scope::Queue
                && !wanted.counts_cost
                && throttled.offers.jobs.is_empty()
                && !Availability::new(self.gate.throttles, hold.bucket, now).fits(1)
            {
                self.gate.store.queue_mut(index).throttled.close(hold);
                self.gate.wake_again(now, index, hold);
            }
        }
        Waker::new(self.gate.store.queue_mut(index)).open_for_offer();
    }

    /// The first offered job that a consumer with this limit can take. The lanes find the others.
    fn next_offered(&mut self, limit: FrameLimit) -> Option<Slot> {
        while let queue = self.gate.store.queue(self.index)
            && let Some(&job @ (slot, _)) = queue.throttled.offers.jobs.front()
        {
            let is_ready = pending_entry(queue, job).is_some_and(|it| {
                // A key that needs a trial chooses its message itself.
                let tenants = queue.tenants.as_ref();
                it.location == Location::Ready
                    && queue.lanes.can_take(&queue.entries, slot)
                    && queue.lanes.fits_any(it.lane, &[limit])
                    && !tenants.is_some_and(|it| it.cooldowns.needs_trial(queue.key_of(slot)))
            });
            if is_ready {
                return Some(slot);
            }
            let queue = self.gate.store.queue_mut(self.index);
            queue.throttled.offers.jobs.pop_front();
            Waker::new(queue).open_for_offer();
        }
        None
    }

    fn drop_offer(&mut self, slot: Option<Slot>) {
        let queue = self.gate.store.queue_mut(self.index);
        if (queue.throttled.offers.jobs.front()).is_some_and(|it| Some(it.0) == slot) {
            queue.throttled.offers.jobs.pop_front();
        }
    }

    fn refusal(&self, slot: Option<Slot>, wanted: &Wanted, scratch: &Scratch) -> Option<Refusal> {
        let throttles = &*self.gate.throttles;
        let Some(hold) = wanted.hold() else {
            // Another group may have the history, or an overlapping throttle may have used it up.
            let key = wanted.key(&scratch.bytes);
            let it = Capacity::of_missing(throttles, key).filter(|_| wanted.amount > 0)?;
            let is_full = it.next_available(wanted.amount.into(), self.now) != NextAvailable::Now;
            return (is_full || throttles.lacks_history(it.throttle)).then_some(Refusal::Full);
        };
        let availability = Availability::new(throttles, hold.bucket, self.now);
        let id = self.id(slot);
        if let Some(slot) = slot.filter(|_| wanted.scope == Scope::Message)
            && let Some(tickets) = &throttles.buckets.at(hold.bucket).tickets
            && tickets.find(self.index, id).is_none()
            && (self.entry(slot)).would_overtake(self.gate.store, hold, availability)
        {
            return Some(Refusal::OutOfTurn);
        }
        (wanted.amount > 0 && !availability.admits(self.index, id, wanted.amount))
            .then_some(Refusal::Full)
    }

    /// Gives the job a ticket, and lets it, its lane or its queue wait.
    fn wait(&mut self, slot: Option<Slot>, lane: u32, scratch: &Scratch) -> Option<Admission> {
        let Self { index, now, .. } = *self;
        self.drop_offer(slot);
        let job = self.job(slot, lane, scratch);
        let throttled = &self.gate.store.queue(index).throttled;
        let list = slot.and_then(|it| throttled.woken_from(job.lane, it));
        let woken_by = list.and_then(|it| throttled.bucket_of_list(it));
        let has_turn = self.tickets(&job, woken_by).has_any_turn(scratch);
        let refusals = scratch.wanted.iter();
        let refusals = refusals.filter_map(|it| Some((it, self.refusal(slot, it, scratch)?)));
        // At first, a job at its tenant's own limit must not reserve a bucket that tenants share.
        let (wanted, refusal) = refusals.min_by_key(|(it, _)| {
            let capacity = Capacity::of_missing(self.gate.throttles, it.key(&scratch.bytes));
            let narrowest = (!has_turn).then_some((Reverse(it.scope), it.counts_cost));
            (narrowest, capacity.map(Capacity::order))
        })?;
        let mut wanted = wanted.clone();
        wanted.bucket = Some(self.gate.throttles.bucket(wanted.key(&scratch.bytes)));
        let hold = wanted.hold()?;
        self.tickets(&job, woken_by)
            .on_refused(&wanted, refusal, scratch);
        let admission = match (wanted.scope, slot) {
            (Scope::Message, Some(slot)) => {
                self.entry(slot)
                    .insert(&mut self.gate, hold, refusal, scratch)
            }
            (Scope::Queue, _) => {
                self.gate.store.queue_mut(index).throttled.close(hold);
                None
            }
            (Scope::Lane | Scope::Message, _) => {
                self.gate.block(now, index, lane, hold);
                None
            }
        };
        match refusal == Refusal::OutOfTurn && woken_by == Some(hold.bucket) {
            true => self.wake_next(hold),
            false => self.gate.throttles.follow(hold.bucket, now),
        }
        admission
    }

    /// Replaces the bucket's last woken message. By the next pass, the jobs of other tenants would
    /// have taken the free workers.
    fn wake_next(&mut self, hold: BucketRef) {
        let Self { index, now, .. } = *self;
        let ThrottleGate { store, throttles } = self.gate.reborrow();
        if !store.queue(index).throttled.has_reserved(hold)
            && let Some(at) = Availability::new(throttles, hold.bucket, now).next_of_queue(index)
        {
            TicketReview::new(store, throttles, hold.bucket, now).wake(at, NEXT_WAKE_STEPS);
        }
        throttles.follow(hold.bucket, now);
    }

    fn tickets<'s>(&'s mut self, job: &'s Job, woken_by: Option<u32>) -> JobTickets<'s> {
        JobTickets {
            throttles: self.gate.throttles,
            queue: self.gate.store.queue_mut(self.index),
            job,
            woken_by,
            now: self.now,
        }
    }

    fn job(&self, slot: Option<Slot>, lane: u32, scratch: &Scratch) -> Job {
        let finder = self.gate.finder(self.index);
        let entry = slot.map(|it| finder.queue.entries.at(it));
        Job {
            queue: self.index,
            lane: entry.map_or(lane, |it| it.lane),
            cost: scratch.cost(),
            holder: slot.zip(entry).map(|(slot, it)| Holder {
                slot,
                id: it.id,
                position: it.position,
                header: cost_header(finder.queue).cloned(),
            }),
        }
    }

    fn id(&self, slot: Option<Slot>) -> Option<MessageId> {
        Some(self.gate.store.queue(self.index).entries.live(slot?)?.id)
    }

    const fn entry(&self, slot: Slot) -> WaitListEntry {
        WaitListEntry {
            index: self.index,
            slot,
            now: self.now,
        }
    }
}
