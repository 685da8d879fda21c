//! Updates the claims of a job that must wait for one of its buckets.

use std::sync::Arc;

use tanda_model::Millis;

use super::wanted::{Scratch, Wanted};
use crate::throttle::availability::Availability;
use crate::throttle::claims::{Claim, ClaimState, Claimant};
use crate::throttle::history::NextAvailable;
use crate::throttle::registry::Throttles;

pub(super) struct JobClaims<'a> {
    pub(super) throttles: &'a mut Throttles,
    pub(super) job: Claimant,
    /// The bucket whose wait list has given the job its turn.
    pub(super) woken_by: Option<u32>,
    /// The job's buckets and cost.
    pub(super) scratch: &'a Scratch,
    pub(super) header: Option<Arc<str>>,
    pub(super) now: Millis,
}

impl JobClaims<'_> {
    /// Keeps or gives up the other buckets at which the job has the turn. Returns whether there
    /// were any.
    pub(super) fn keep_or_end(&mut self, awaited: u32) -> bool {
        let mut had_turn = false;
        for wanted in &self.scratch.wanted {
            let Some(bucket) = wanted.bucket.filter(|it| *it != awaited) else {
                continue;
            };
            let availability = Availability::new(self.throttles, bucket, self.now);
            // This ignores tokens, because the group may be renewing them.
            let fits = availability.next_turn(wanted.amount) == NextAvailable::Now;
            let is_kept = fits && availability.is_kept_for(awaited);
            let has_waited = self.woken_by == Some(bucket)
                || self.throttles.claims.is_candidate(bucket, self.job);
            match self.throttles.claims.get(bucket) {
                Some(it) if it.job == self.job => {}
                None if fits && has_waited => self.insert(bucket),
                Some(_) | None => continue,
            }
            had_turn = true;
            let window_ms = self
                .throttles
                .limits_of(wanted.key(&self.scratch.bytes))
                .longest_ms();
            let claims = &mut self.throttles.claims;
            claims.offer(bucket, self.now, window_ms);
            match claims.get_mut(bucket).filter(|_| is_kept) {
                Some(claim) => claim.state = ClaimState::Kept,
                None => claims.remove(bucket),
            }
            self.throttles.buckets.arm(bucket, Some(self.now));
        }
        had_turn
    }

    /// Claims a full bucket, unless another job or queue goes first.
    pub(super) fn claim(&mut self, wanted: &Wanted, had_turn: bool) {
        let Some(bucket) = wanted.bucket else { return };
        let own = self.throttles.buckets.at(bucket);
        // A bucket that counts deliveries could be full again whenever the job's other ones fit.
        let may_claim =
            !own.awaits_turns && (wanted.counts_cost || had_turn && !own.is_ahead(self.job.queue));
        match self.throttles.claims.get_mut(bucket) {
            Some(other) if other.job != self.job => other.rival_amount = wanted.amount,
            None if !may_claim => {}
            Some(_) | None => return self.insert(bucket),
        }
        let needs_only_token = !wanted.counts_cost
            && Availability::new(self.throttles, bucket, self.now).awaits_grantor();
        if self.scratch.wanted.len() > 1 && !needs_only_token {
            let claim = self.new_claim();
            self.throttles.claims.add_candidate(bucket, claim);
        }
    }

    fn insert(&mut self, bucket: u32) {
        let claim = self.new_claim();
        self.throttles.claims.insert(bucket, claim);
    }

    fn new_claim(&self) -> Claim {
        let (cost, header) = (self.scratch.cost(), self.header.clone());
        let is_oversized = self.scratch.is_oversized(self.throttles);
        Claim::new(self.job, cost, header, is_oversized)
    }
}
