//! Admits the next message of a queue that counts costs or has several throttles.
//!
//! What a job must claim depends on its cost and keys, so this gate reads the message before it
//! checks any bucket. It checks the narrowest keys first: a job that its tenant's own limit holds
//! back must not claim a bucket that all tenants share.

use std::cmp::Reverse;

use tanda_model::cost::FAIRNESS_COST_MAX;
use tanda_model::ids::QueueIndex;
use tanda_model::{FrameLimit, Millis};

use super::admit::{Admission, ThrottleGate};
use super::claim_review::{ClaimReview, pending_entry};
use super::job_claims::JobClaims;
use super::oversized::Oversized;
use super::wait_list::WaitListEntry;
use super::wanted::{Scratch, Subject, Wanted};
use crate::leader::context::Cx;
use crate::leader::queue::activity::costs::{CostWatch, DeliveredCost};
use crate::leader::queue::lanes::picks::Taken;
use crate::leader::queue::tenants::trial::Trial;
use crate::leader::queue::throttled::BucketRef;
use crate::leader::queue::throttled::list_turns::ListTurn;
use crate::state::queue::entries::{Location, Slot};
use crate::storage::fetches::Waiter;
use crate::throttle::availability::Availability;
use crate::throttle::capacity::Capacity;
use crate::throttle::claims::{ClaimState, Claimant};
use crate::throttle::entry::{Scope, Throttle};
use crate::throttle::history::NextAvailable;
use crate::throttle::recent_tenants::{RecentTenants, Source, Use, tenant_hash};

#[derive(derive_more::Constructor)]
pub(crate) struct ClaimGate<'a> {
    gate: ThrottleGate<'a>,
    index: QueueIndex,
    now: Millis,
}

/// Why a job must wait for a bucket.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Refusal {
    /// Messages in the bucket's wait lists go first.
    OutOfTurn,
    Full,
}

impl ClaimGate<'_> {
    /// Like [`ThrottleGate::admit`]. Sets `trial` if a claimant goes before the scheduler's choice.
    pub(crate) fn admit(
        &mut self,
        cx: &mut Cx<'_>,
        limit: FrameLimit,
        trial: &mut Option<Trial>,
        scratch: &mut Scratch,
    ) -> Admission {
        let Self { index, now, .. } = *self;
        let queue = self.gate.store.queue(index);
        let Some(mut lane) = queue.lanes.turn_lane(queue, limit) else {
            return Admission::Nothing;
        };
        if self
            .gate
            .yield_to_wait_list(now, index, lane, *trial, scratch)
        {
            return Admission::Again;
        }
        self.want_shared(lane, scratch);
        let queue = self.gate.store.queue(index);
        let head = || queue.lanes.head_of(&queue.entries, lane);
        let mut slot = match trial.map_or_else(head, |it| Taken::Message(it.slot)) {
            Taken::Message(slot) => slot,
            Taken::InPage(lane) => return Admission::InPage(lane),
            Taken::Nothing => return Admission::Nothing,
        };
        let claimant = scratch
            .wanted
            .iter()
            .find_map(|it| self.ready_claimant(it.bucket?, limit));
        if let Some(claimant) = claimant.filter(|it| *it != slot) {
            slot = claimant;
            lane = queue.entries.at(slot).lane;
            *trial = Some(Trial::of_claimant(slot, lane));
            self.want_shared(lane, scratch);
        }
        let admission = self.check(cx, slot, lane, Waiter::Queue(index), scratch);
        if !self.gate.store.queue(index).throttled.is_any() {
            return admission.unwrap_or(Admission::Again);
        }
        self.gate
            .count_admission(now, index, lane, admission, scratch)
    }

    /// Like [`ThrottleGate::admit_message`].
    pub(super) fn admit_message(
        &mut self,
        cx: &mut Cx<'_>,
        slot: Slot,
        waiter: Waiter,
        scratch: &mut Scratch,
    ) -> Option<Admission> {
        let lane = self.gate.store.queue(self.index).entries.at(slot).lane;
        self.check(cx, slot, lane, waiter, scratch)
    }

    /// Call after the admitted message has been charged.
    pub(crate) fn on_delivery(&mut self, slot: Slot, scratch: &Scratch) {
        let job = self.job(slot);
        for wanted in &scratch.wanted {
            let queue = self.gate.store.queue(self.index);
            let lane = queue.entries.at(slot).lane;
            let has_more = |it| queue.throttled.has_earlier(it, lane, u64::MAX);
            self.note_use(job, wanted, scratch, wanted.hold().is_some_and(has_more));
        }
        let queue = self.gate.store.queue_mut(self.index);
        if (queue.throttled.oversized.as_ref()).is_some_and(|it| it.job.message == job.id) {
            queue.throttled.oversized = None;
        }
        let throttles = &mut *self.gate.throttles;
        let lane = queue.entries.at(slot).lane;
        let mut delivered = DeliveredCost {
            header: scratch.header_cost,
            charged: scratch.fairness_cost(),
            exceeded: None,
        };
        for wanted in &scratch.wanted {
            let Some(hold @ BucketRef { bucket, .. }) = wanted.hold() else {
                continue;
            };
            if let Some(it) = Capacity::of_bucket(throttles, bucket).filter(|_| wanted.counts_cost)
            {
                let tokens = throttles.tokens.as_ref().filter(|_| wanted.amount > 0);
                if u64::from(scratch.cost()) > it.limits().lowest()
                    || tokens.is_some_and(|it| it.is_oversized(bucket))
                {
                    delivered.exceeded = Some(it.throttle.declared_name().to_owned());
                }
                if wanted.scope == Scope::Message {
                    ListTurn::new(queue, hold, lane)
                        .charge(delivered.charged, it.amount_of(FAIRNESS_COST_MAX));
                }
            }
        }
        if queue.settings().costs.is_some() {
            CostWatch::on_delivery(queue, self.now, slot, delivered);
        }
        ClaimReview::new(self.gate.store, throttles, self.now).on_delivery(job, scratch);
    }

    /// Finds the buckets that all messages of a lane need.
    fn want_shared(&self, lane: u32, scratch: &mut Scratch) {
        scratch.clear();
        let finder = self.gate.finder(self.index);
        finder.want_queue(scratch);
        finder.want_lane(lane, scratch);
    }

    /// The claimant of a bucket, if a consumer of this queue with this limit can take it.
    fn ready_claimant(&self, bucket: u32, limit: FrameLimit) -> Option<Slot> {
        let job = Some(self.gate.throttles.claims.get(bucket)?.job)
            .filter(|it| it.queue == self.index)?;
        let queue = self.gate.store.queue(self.index);
        let entry = pending_entry(queue, job).filter(|it| it.location == Location::Ready)?;
        // A key that needs a trial chooses its message itself.
        let needs_trial = queue
            .tenants
            .as_ref()
            .is_some_and(|it| it.cooldowns.needs_trial(queue.key_of(job.slot)));
        let is_ready = queue.lanes.can_take(&queue.entries, job.slot)
            && queue.lanes.fits_any(entry.lane, &[limit]);
        (is_ready && !needs_trial).then_some(job.slot)
    }

    /// `None` if `lane`, which has the turn, is now blocked.
    fn check(
        &mut self,
        cx: &mut Cx<'_>,
        slot: Slot,
        lane: u32,
        waiter: Waiter,
        scratch: &mut Scratch,
    ) -> Option<Admission> {
        let Self { index, now, .. } = *self;
        match self.gate.read_headers(cx, index, slot, waiter, scratch) {
            Ok(()) => {
                let finder = self.gate.finder(index);
                let message = Subject::in_memory(finder.queue, slot);
                finder.want_message(message, scratch);
                finder.read_cost(message, scratch);
            }
            // The message is damaged, and costs 1 until the node has withheld it.
            Err(Admission::Go) => {
                let finder = self.gate.finder(index);
                finder.set_amounts(scratch);
            }
            Err(admission) => return Some(admission),
        }
        if self.gate.lacks_memory(now, scratch) {
            self.gate.hold_lane(now, index, lane, scratch);
            return None;
        }
        if let Some(tokens) = &mut self.gate.throttles.tokens {
            tokens.delays.on_buckets_needed(scratch.wanted.len());
        }
        let job = self.job(slot);
        if self.set_aside_if_busy(job, scratch) {
            return Some(Admission::Again);
        }
        for wanted in &scratch.wanted {
            self.end_unusable_claim(job, wanted);
            if wanted.amount > 0 && self.has_oversized_claim(wanted) {
                self.note_use(job, wanted, scratch, true);
            }
        }
        let Some((wanted, refusal)) = self.awaited(job, scratch) else {
            return Some(Admission::Go);
        };
        let mut wanted = wanted.clone();
        wanted.bucket = Some(self.gate.throttles.bucket(wanted.key(&scratch.bytes)));
        self.wait(job, lane, &wanted, refusal, scratch)
    }

    /// A job that costs more than a limit must not take a window from other tenants.
    fn set_aside_if_busy(&mut self, job: Claimant, scratch: &Scratch) -> bool {
        let busy = scratch.wanted.iter().find_map(|wanted| {
            let it = self.oversized(job, wanted, scratch)?;
            let recent_tenants = &mut self.gate.throttles.recent_tenants;
            recent_tenants.on_oversized(wanted.bucket?, job.tenant, job.queue);
            let until =
                recent_tenants.busy_until(wanted.bucket?, job.tenant, it.limit, self.now)?;
            Some((it, until))
        });
        busy.map(|(it, until)| it.set_aside(&mut self.gate, self.now, until))
            .is_some()
    }

    fn oversized(&self, job: Claimant, wanted: &Wanted, scratch: &Scratch) -> Option<Oversized> {
        let capacity = Capacity::of_missing(self.gate.throttles, wanted.key(&scratch.bytes))?;
        Some(Oversized {
            job,
            cost: scratch.cost(),
            throttle: wanted.throttle,
            limit: capacity.exceeded_by(scratch.cost())?,
        })
    }

    fn has_oversized_claim(&self, wanted: &Wanted) -> bool {
        let availability = |it| Availability::new(self.gate.throttles, it, self.now);
        (wanted.bucket).is_some_and(|it| availability(it).oversized_claim().is_some())
    }

    fn note_use(&mut self, job: Claimant, wanted: &Wanted, scratch: &Scratch, is_waiting: bool) {
        let throttle = self.gate.throttles.at(wanted.throttle);
        if let Some(bucket) = wanted.bucket
            && throttle.is_some_and(Throttle::has_tenants_with_costs)
            && wanted.amount > 0
            && !scratch.is_oversized(self.gate.throttles)
        {
            let new = Use {
                tenant: job.tenant,
                source: Source::Queue(job.queue),
                at: self.now,
                is_waiting,
            };
            RecentTenants::on_use(self.gate.throttles, bucket, new);
        }
    }

    /// Ends another job's claim if its queue is stalled, or if this queue has passed it over.
    fn end_unusable_claim(&mut self, job: Claimant, wanted: &Wanted) {
        let throttles = &mut *self.gate.throttles;
        let Some((bucket, claim)) = wanted
            .bucket
            .and_then(|it| Some((it, throttles.claims.get(it)?)))
        else {
            return;
        };
        let queue = self.gate.store.queue(self.index);
        let is_unusable = match claim.job.queue == job.queue {
            false => claim.is_stalled,
            true => {
                claim.job != job
                    && pending_entry(queue, claim.job).is_none_or(|it| {
                        wanted.scope != Scope::Message
                            && it.location == Location::Ready
                            && !queue.lanes.at(it.lane).is_blocked()
                    })
            }
        };
        if is_unusable {
            throttles.claims.give_up(bucket);
            throttles.buckets.arm(bucket, Some(self.now));
        }
    }

    /// The bucket for which the job must wait first.
    fn awaited<'s>(&self, job: Claimant, scratch: &'s Scratch) -> Option<(&'s Wanted, Refusal)> {
        let throttles = &*self.gate.throttles;
        let refusals = || {
            scratch
                .wanted
                .iter()
                .filter_map(|it| Some((it, self.refusal(job, it, &scratch.bytes)?)))
        };
        let narrowest = refusals().min_by_key(|(it, _)| (Reverse(it.scope), it.counts_cost))?;
        // Otherwise, the job could be waiting for one busy bucket whenever the other is unclaimed.
        let resumed = refusals().find(|(it, _)| {
            it.bucket
                .zip(narrowest.0.bucket)
                .is_some_and(|(bucket, other)| {
                    bucket != other
                        && (throttles.claims.is_candidate(bucket, job)
                            || throttles.claims.is_held_by(bucket, job))
                        && Availability::new(throttles, bucket, self.now).is_kept_for(other)
                })
        });
        resumed.or(Some(narrowest))
    }

    fn refusal(&self, job: Claimant, wanted: &Wanted, bytes: &[u8]) -> Option<Refusal> {
        let throttles = &*self.gate.throttles;
        let Some(hold) = wanted.hold() else {
            let it =
                Capacity::of_missing(throttles, wanted.key(bytes)).filter(|_| wanted.amount > 0)?;
            let is_full = it.next_available(wanted.amount.into(), self.now) != NextAvailable::Now;
            return (is_full || throttles.lacks_history(it.throttle)).then_some(Refusal::Full);
        };
        let availability = Availability::new(throttles, hold.bucket, self.now);
        if throttles.claims.is_held_by(hold.bucket, job) {
            return (wanted.amount > 0 && !availability.fits(wanted.amount))
                .then_some(Refusal::Full);
        }
        let room = || throttles.available(hold.bucket, self.now).max(1);
        if wanted.scope == Scope::Message
            && self
                .entry(job)
                .would_overtake(self.gate.store, hold, room())
        {
            return Some(Refusal::OutOfTurn);
        }
        (wanted.amount > 0 && !availability.fits_beside_claim(wanted.amount))
            .then_some(Refusal::Full)
    }

    /// Lets the job, its lane or its queue wait for a bucket.
    fn wait(
        &mut self,
        job: Claimant,
        lane: u32,
        wanted: &Wanted,
        refusal: Refusal,
        scratch: &mut Scratch,
    ) -> Option<Admission> {
        let Self { index, now, .. } = *self;
        let hold = wanted.hold()?;
        self.note_use(job, wanted, scratch, true);
        let oversized = self.oversized(job, wanted, scratch);
        oversized.inspect(|it| it.report(&mut self.gate, now));
        let header = self.gate.finder(index).cost_header().cloned();
        let throttled = &self.gate.store.queue(index).throttled;
        let list = throttled.woken_from(lane, job.slot);
        let woken_by = list.and_then(|it| throttled.bucket_of_list(it));
        let mut claims = JobClaims {
            woken_by,
            throttles: self.gate.throttles,
            job,
            scratch,
            header,
            now,
        };
        let had_turn = claims.keep_or_end(hold.bucket);
        if refusal == Refusal::Full {
            claims.claim(wanted, had_turn);
        }
        // The jobs of other tenants must reach the bucket, where they end such a claim.
        let stays_open = oversized.is_some() || self.has_oversized_claim(wanted);
        match wanted.scope {
            Scope::Queue if !stays_open => {
                self.gate.close(now, index, hold);
                Some(Admission::Nothing)
            }
            Scope::Queue | Scope::Lane => {
                self.gate.block(now, index, lane, hold, scratch);
                None
            }
            Scope::Message => {
                // The list that this would suspend may have the job to which the bucket is offered.
                // A suspended list resumes with an extra turn, but a kept claim has lost no turn.
                let throttles = &*self.gate.throttles;
                let is_full = throttles.available(hold.bucket, now) == 0
                    && !woken_by.is_some_and(|it| throttles.claims.is_held_by(it, job))
                    && throttles
                        .claims
                        .get(hold.bucket)
                        .is_none_or(|it| it.state == ClaimState::Waiting);
                let admission = self
                    .entry(job)
                    .insert(&mut self.gate, hold, is_full, scratch);
                if admission.is_none() {
                    self.gate.throttles.follow(hold.bucket, now);
                } else if refusal == Refusal::Full && wanted.counts_cost {
                    ListTurn::new(self.gate.store.queue_mut(index), hold, lane).keep();
                }
                admission
            }
        }
    }

    fn job(&self, slot: Slot) -> Claimant {
        let queue = self.gate.store.queue(self.index);
        Claimant {
            queue: self.index,
            slot,
            id: queue.entries.at(slot).id,
            tenant: tenant_hash(queue.key_of(slot)),
        }
    }

    const fn entry(&self, job: Claimant) -> WaitListEntry {
        WaitListEntry {
            index: job.queue,
            slot: job.slot,
            now: self.now,
        }
    }
}
