//! The job that goes next in each bucket
//! ([ADR 44](../../../../docs/development/adr/0044-costs.md)).
//!
//! A job that does not fit *claims* its bucket. Other jobs then get only the capacity beyond the
//! claimed amount, so cheap jobs cannot keep the bucket too full for a costly one.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use tanda_model::ids::QueueIndex;
use tanda_model::{MessageId, Millis, ThrottleLimit};

/// The claims that one pass reviews, and the rate that bounds the CPU time of all passes.
const PASS_REVIEWS: usize = 256;
const REVIEWS_PER_MS: usize = 8;

/// A job that fits keeps its claim for one window, and this much for reads, commits and calls.
const OFFER_MARGIN_MS: u64 = 1_000;

/// A message in memory. The ID shows whether its slot has been reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Claimant {
    pub(crate) queue: QueueIndex,
    pub(crate) slot: u32,
    pub(crate) id: MessageId,
    /// See [`super::recent_tenants::tenant_hash`].
    pub(crate) tenant: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ClaimState {
    /// The job waits for this bucket.
    Waiting,
    /// The job fits, and waits for the scheduler.
    Offered,
    /// The job fits, and waits for another bucket.
    Kept,
}

#[derive(Debug)]
pub(crate) struct Claim {
    pub(crate) job: Claimant,
    /// The job's cost, and the header that it was read from.
    pub(crate) cost: u32,
    pub(crate) header: Option<Arc<str>>,
    pub(crate) state: ClaimState,
    /// The job's whole queue cannot deliver, so the claim does not hold against other queues.
    pub(crate) is_stalled: bool,
    /// An earlier bucket at which another job has blocked the lane or the queue.
    pub(crate) blocker: Option<u32>,
    /// The amount of the last job that had to wait for this one.
    pub(crate) rival_amount: u32,
    /// The job exceeds a limit of this bucket or of another that tenants share.
    pub(crate) is_oversized: bool,
    /// The meta group has answered that the job must wait aside, because it exceeds this limit.
    pub(crate) exceeded: Option<ThrottleLimit>,
    ends_at: Millis,
}

impl Claim {
    pub(crate) const fn new(
        job: Claimant,
        cost: u32,
        header: Option<Arc<str>>,
        is_oversized: bool,
    ) -> Self {
        Self {
            job,
            cost,
            header,
            state: ClaimState::Waiting,
            is_stalled: false,
            blocker: None,
            rival_amount: 1,
            is_oversized,
            exceeded: None,
            ends_at: Millis::NEVER,
        }
    }
}

#[derive(Debug, Default)]
pub(crate) struct Claims {
    by_bucket: BTreeMap<u32, Claim>,
    ends: BTreeSet<(Millis, u32)>,
    /// By bucket and queue: the job with several buckets that has last waited without a claim.
    candidates: BTreeMap<(u32, QueueIndex), Claim>,
    /// The number of claims to review, in a cycle that continues with the bucket `review_from`.
    unreviewed: usize,
    review_from: u32,
    review_at: Millis,
}

impl Claims {
    #[inline]
    pub(crate) fn get(&self, bucket: u32) -> Option<&Claim> {
        self.by_bucket.get(&bucket)
    }

    pub(crate) fn get_mut(&mut self, bucket: u32) -> Option<&mut Claim> {
        self.by_bucket.get_mut(&bucket)
    }

    pub(crate) fn is_held_by(&self, bucket: u32, job: Claimant) -> bool {
        self.get(bucket).is_some_and(|it| it.job == job)
    }

    pub(crate) fn insert(&mut self, bucket: u32, claim: Claim) {
        self.remove(bucket);
        if self.is_candidate(bucket, claim.job) {
            self.candidates.remove(&(bucket, claim.job.queue));
        }
        self.by_bucket.insert(bucket, claim);
    }

    pub(crate) fn remove(&mut self, bucket: u32) {
        self.take(bucket);
    }

    fn take(&mut self, bucket: u32) -> Option<Claim> {
        let claim = self.by_bucket.remove(&bucket)?;
        self.ends.remove(&(claim.ends_at, bucket));
        Some(claim)
    }

    /// Ends a claim, and gives its job a place at the bucket that holds it back. Otherwise, one of
    /// the two buckets could be full at each of the job's turns.
    pub(crate) fn give_up(&mut self, bucket: u32) {
        if let Some(it) = self.take(bucket)
            && let Some(blocker) = it.blocker
        {
            let claim = Claim::new(it.job, it.cost, it.header, it.is_oversized);
            self.add_candidate(blocker, claim);
        }
    }

    /// Gives an unclaimed bucket to the candidate of a queue, if its job still waits.
    pub(crate) fn promote(
        &mut self,
        bucket: u32,
        queue: QueueIndex,
        is_pending: impl Fn(Claimant) -> bool,
    ) -> bool {
        let is_free = self.get(bucket).is_none();
        let claim = is_free.then(|| self.candidates.remove(&(bucket, queue)));
        let claim = claim.flatten().filter(|it| is_pending(it.job));
        claim.map(|it| self.insert(bucket, it)).is_some()
    }

    /// Lets a job that fits use its claim. A repeated offer keeps the first end.
    pub(crate) fn offer(&mut self, bucket: u32, now: Millis, window_ms: u64) {
        let ends_at = now.after_ms(window_ms).after_ms(OFFER_MARGIN_MS);
        if let Some(it) = self.by_bucket.get_mut(&bucket) {
            it.state = ClaimState::Offered;
            if it.ends_at == Millis::NEVER {
                it.ends_at = ends_at;
                self.ends.insert((ends_at, bucket));
            }
        }
    }

    pub(crate) fn add_candidate(&mut self, bucket: u32, claim: Claim) {
        self.candidates.insert((bucket, claim.job.queue), claim);
    }

    pub(crate) fn is_candidate(&self, bucket: u32, job: Claimant) -> bool {
        (self.candidates.get(&(bucket, job.queue))).is_some_and(|it| it.job.id == job.id)
    }

    /// Until when an empty bucket must stay, so that a candidate that it has woken can claim it.
    pub(super) fn needs_bucket_until(&self, bucket: u32, now: Millis) -> Option<Millis> {
        let mut own = self
            .candidates
            .range((bucket, 0)..=(bucket, QueueIndex::MAX));
        own.next().map(|_| now.after_ms(OFFER_MARGIN_MS))
    }

    pub(super) fn on_bucket_removed(&mut self, bucket: u32) {
        let own = (bucket, 0)..=(bucket, QueueIndex::MAX);
        self.candidates.extract_if(own, |_, _| true).for_each(drop);
    }

    /// Call after any change that may hold a claimant back.
    pub(crate) fn review_all(&mut self) {
        self.unreviewed = self.by_bucket.len();
    }

    /// Removes some claims that have ended. Returns their buckets, and those to review now.
    pub(crate) fn take_due(&mut self, now: Millis) -> Vec<u32> {
        let ended = self.ends.range(..=(now, u32::MAX)).take(PASS_REVIEWS);
        let mut due: Vec<_> = ended.map(|it| it.1).collect();
        for bucket in &due {
            self.remove(*bucket);
        }
        if self.unreviewed > 0 && self.review_at <= now {
            let count = self.unreviewed.min(PASS_REVIEWS);
            let earlier = self.by_bucket.range(..self.review_from);
            let cycle = self.by_bucket.range(self.review_from..).chain(earlier);
            for (bucket, _) in cycle.take(count) {
                due.push(*bucket);
                self.review_from = bucket.saturating_add(1);
            }
            self.unreviewed -= count;
            self.review_at = now.after_ms((count / REVIEWS_PER_MS) as u64);
        }
        due
    }

    pub(super) fn next_time(&self) -> Option<Millis> {
        let review = (self.unreviewed > 0).then_some(self.review_at);
        review
            .into_iter()
            .chain(self.ends.first().map(|it| it.0))
            .min()
    }

    pub(super) fn buckets(&self) -> impl Iterator<Item = u32> {
        self.by_bucket.keys().copied()
    }

    pub(super) fn memory_bytes(&self) -> usize {
        (self.by_bucket.len() + self.candidates.len()) * 2 * size_of::<Claim>()
    }
}
