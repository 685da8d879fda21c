//! Wakes a claimant when it fits, and ends its claim when something else holds it back.
//!
//! Almost any change of a queue can hold a job back, so the claims are reviewed afterwards, at a
//! bounded rate.

use tanda_model::Millis;
use tanda_model::ids::QueueIndex;

use super::admit::ThrottleGate;
use super::oversized::Oversized;
use super::wanted::{BucketFinder, Scratch};
use crate::leader::queue::Queue;
use crate::leader::queue::tenants::TenantLimits;
use crate::leader::queue::throttled::BucketRef;
use crate::leader::queue::throttled::waking::Waker;
use crate::leader::store::QueueStore;
use crate::state::queue::entries::{Entry, Location};
use crate::throttle::availability::Availability;
use crate::throttle::claims::{ClaimState, Claimant};
use crate::throttle::entry::Scope;
use crate::throttle::registry::Throttles;

#[derive(derive_more::Constructor)]
pub(crate) struct ClaimReview<'a> {
    store: &'a mut QueueStore,
    throttles: &'a mut Throttles,
    now: Millis,
}

/// What a review has found about a claim whose job still waits.
struct ClaimantStatus {
    must_yield: bool,
    blocker: Option<u32>,
    is_stalled: bool,
    /// The claimed bucket blocks the job, which a rival in its lane or queue can cause too.
    needs_wake: bool,
}

impl ClaimReview<'_> {
    pub(crate) fn run(&mut self) {
        for bucket in self.throttles.claims.take_due(self.now) {
            self.set_refused_aside(bucket);
            if let Some(status) = self.update(bucket)
                && let Some(claim) = self.throttles.claims.get_mut(bucket)
            {
                if !status.needs_wake || claim.state == ClaimState::Waiting {
                    continue;
                }
                claim.state = ClaimState::Waiting;
            }
            self.throttles.follow(bucket, self.now);
        }
    }

    /// Wakes the bucket's claimant if it waits and now fits, and returns its queue.
    pub(crate) fn offer(&mut self, bucket: u32) -> Option<QueueIndex> {
        let availability = Availability::new(self.throttles, bucket, self.now);
        let (claim, amount) = availability.claim()?;
        if claim.state != ClaimState::Waiting || !availability.fits(amount) {
            return None;
        }
        let job = claim.job;
        self.update(bucket)?;
        let key = self.throttles.buckets.at(bucket).key();
        let hold = BucketRef {
            throttle: key.throttle,
            bucket,
        };
        let window_ms = self.throttles.limits_of(key).longest_ms();
        self.throttles.claims.offer(bucket, self.now, window_ms);
        let queue = self.store.queue_mut(job.queue);
        let entry = queue.entries.at(job.slot);
        let list = entry.next;
        if listed_at(queue, entry) == Some(bucket) {
            Waker::new(queue).wake_message(list, job.slot);
        }
        self.throttles
            .buckets
            .at_mut(bucket)
            .waiters
            .retain(|&(index, priority)| {
                if index != job.queue {
                    return true;
                }
                Waker::new(queue).unblock(hold, priority);
                let waits = queue.throttled.unlist(hold, priority);
                if waits {
                    queue.throttled.relist(hold, priority);
                }
                waits
            });
        Some(job.queue)
    }

    /// A queue that another bucket has closed would miss its turn here, so its job gets the claim.
    pub(crate) fn claim_for_closed_queue(&mut self, bucket: u32) -> bool {
        let throttles = &mut *self.throttles;
        let own = throttles.buckets.at(bucket);
        let hold = BucketRef {
            throttle: own.throttle,
            bucket,
        };
        if let Some(&(index, _)) = own.waiters.front()
            && let Some(queue) = self.store.queues().get(index)
            && queue.throttled.is_closed_besides(hold)
        {
            let is_pending = |job| pending_entry(queue, job).is_some();
            return throttles.claims.promote(bucket, index, is_pending);
        }
        false
    }

    /// Ends the claims of a job that has been charged.
    pub(super) fn on_delivery(&mut self, job: Claimant, scratch: &Scratch) {
        for wanted in &scratch.wanted {
            let claims = &mut self.throttles.claims;
            let Some(bucket) = wanted.bucket.filter(|it| claims.is_held_by(*it, job)) else {
                continue;
            };
            claims.remove(bucket);
            let it = self.throttles.buckets.at_mut(bucket);
            it.awaits_turns = match wanted.counts_cost {
                true => it.has_waiters_besides(job.queue),
                false => !it.waiters.is_empty(),
            };
            self.throttles.follow(bucket, self.now);
        }
    }

    /// Follows the meta group's answer that other tenants use the bucket of an oversized claimant.
    fn set_refused_aside(&mut self, bucket: u32) {
        let Some((claim, limit)) =
            (self.throttles.claims.get(bucket)).and_then(|it| Some((it, it.exceeded?)))
        else {
            return;
        };
        let oversized = Oversized {
            job: claim.job,
            cost: claim.cost,
            throttle: self.throttles.buckets.at(bucket).throttle,
            limit,
        };
        self.throttles.claims.remove(bucket);
        let Claimant { queue, slot, .. } = oversized.job;
        let queue = self.store.queues().get(queue);
        let can_leave = queue
            .filter(|it| it.placement().is_here())
            .is_some_and(|queue| {
                pending_entry(queue, oversized.job).is_some_and(|it| {
                    it.location == Location::Throttled || queue.lanes.is_first(&queue.entries, slot)
                })
            });
        if can_leave {
            let gate = &mut ThrottleGate::new(self.store, self.throttles);
            oversized.set_aside(gate, self.now, Millis::NEVER);
        }
    }

    /// Reviews a claim. `None` if it has ended.
    fn update(&mut self, bucket: u32) -> Option<ClaimantStatus> {
        let status = self.review(bucket);
        let claims = &mut self.throttles.claims;
        let claim = claims.get_mut(bucket)?;
        claim.blocker = status.as_ref().and_then(|it| it.blocker);
        let status = status.filter(|it| !it.must_yield);
        match &status {
            Some(it) => claim.is_stalled = it.is_stalled,
            None => claims.give_up(bucket),
        }
        status
    }

    /// `None` if the job can no longer use the claim.
    fn review(&self, bucket: u32) -> Option<ClaimantStatus> {
        let throttles = &*self.throttles;
        let claim = throttles.claims.get(bucket)?;
        let queue = self
            .store
            .queues()
            .get(claim.job.queue)
            .filter(|it| it.placement().is_here())?;
        let entry = pending_entry(queue, claim.job)?;
        let own = throttles.buckets.at(bucket);
        let is_kept_for = |other| Availability::new(throttles, bucket, self.now).is_kept_for(other);
        let finder = BucketFinder { queue, throttles };
        if !queue.uses_claims()
            || finder.cost_header() != claim.header.as_ref()
            || !queue.throttled.applying().any(|it| it.0 == own.throttle)
            || !listed_at(queue, entry).is_none_or(is_kept_for)
        {
            return None;
        }
        let consumer = queue
            .consumers
            .turns
            .front(|limit| queue.lanes.fits_any(entry.lane, &[limit]));
        let blockers = blockers(&finder, entry.lane);
        // A bucket that the job has claimed blocks only its rivals.
        let holds_back = |it| !is_kept_for(it) && !throttles.claims.is_held_by(it, claim.job);
        let blocker = blockers.iter().rfind(|it| holds_back(it.0));
        let is_stalled = blocker.is_some() || consumer.is_none() || !TenantLimits(queue).is_open();
        // Another consumer of the queue could take smaller messages.
        let has_rivals = own.has_waiters_besides(claim.job.queue)
            || blocker.is_some()
                && Availability::new(throttles, bucket, self.now).has_rival_group()
            || consumer.is_none() && queue.next_turn().is_some();
        let is_lane_free = !queue.lanes.at(entry.lane).is_blocked();
        let needs_wake = entry.location == Location::Ready
            && (blockers.contains(&(bucket, Scope::Lane))
                || is_lane_free && blockers.contains(&(bucket, Scope::Queue)));
        Some(ClaimantStatus {
            must_yield: is_stalled && has_rivals || blocker.is_some_and(|it| it.1 == Scope::Lane),
            blocker: blocker.map(|it| it.0),
            is_stalled,
            needs_wake,
        })
    }
}

/// The job's message, if it waits for its delivery and its fairness key may start one.
pub(super) fn pending_entry(queue: &Queue, job: Claimant) -> Option<&Entry> {
    queue.entries.live(job.slot).filter(|it| {
        it.id == job.id
            && matches!(it.location, Location::Ready | Location::Throttled)
            && TenantLimits(queue).free_slots_of(queue.key_of(job.slot)) > 0
    })
}

/// The bucket in whose wait list a message is.
fn listed_at(queue: &Queue, entry: &Entry) -> Option<u32> {
    let list = (entry.location == Location::Throttled).then_some(entry.next)?;
    queue.throttled.bucket_of_list(list)
}

/// The buckets that block a lane or its whole queue.
fn blockers(finder: &BucketFinder<'_>, lane: u32) -> Vec<(u32, Scope)> {
    let mut scratch = Scratch::default();
    finder.want_queue(&mut scratch);
    finder.want_lane(lane, &mut scratch);
    let priority = finder.queue.keys.priority(lane);
    let blocking = scratch.wanted.iter().filter_map(|it| {
        let hold = it.hold()?;
        let scope = finder.queue.throttled.blocks(hold, lane, priority)?;
        Some((hold.bucket, scope))
    });
    blocking.collect()
}
