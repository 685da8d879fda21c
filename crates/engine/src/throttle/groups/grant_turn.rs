//! Decides how many single-use tokens of a bucket a group gets, or how long it waits.

use tanda_model::cluster::throttle::{Grant, NextJob};
use tanda_model::{GroupId, Millis};

use super::grantor::RETRY_MS;
use super::term::TERM_MS_MIN;
use crate::throttle::availability::Availability;
use crate::throttle::capacity::Capacity;
use crate::throttle::history::NextAvailable;
use crate::throttle::registry::Throttles;

/// How late a group may ask again without losing its turn.
const TURN_MS: u64 = 200;
/// A group confirms its job's turn this often, because cheaper jobs of others could go instead.
const CONFIRM_MS: u64 = 1_000;

pub(super) struct GroupTurn {
    pub(super) bucket: u32,
    pub(super) group: GroupId,
    pub(super) queues: u32,
    pub(super) job: Option<NextJob>,
    /// Unlike the tokens that the job needs, this can exceed its group's own limits.
    pub(super) job_cost: u32,
    /// The unused tokens that came back with the ask. The group has had its turn for them.
    pub(super) returned: u32,
    pub(super) term_ms: u64,
    pub(super) now: Millis,
}

impl GroupTurn {
    /// The caller opens a grant for the tokens, and sets its id.
    pub(super) fn answer(&self, throttles: &mut Throttles, wanted: u32) -> Option<Grant> {
        let Self {
            bucket, group, now, ..
        } = *self;
        if let Some(limit) = Capacity::of_bucket(throttles, bucket)?.excluded_by(self.job_cost) {
            throttles.lines.wait(bucket, group, now);
            return Some(Grant::Excluded(limit));
        }
        throttles.on_used_elsewhere(bucket, now);
        self.line_up_own_job(throttles);
        let reserved = Availability::new(throttles, bucket, now).reserved();
        let capacity = Capacity::of_bucket(throttles, bucket)?;
        let cost = self.job.map_or(1, |it| it.cost.max(1));
        let available = u32::try_from(capacity.available(now)).unwrap_or(u32::MAX);
        let available = available.saturating_sub(reserved);
        // The next jobs probably cost about the same, and could not use a remainder.
        let count = if wanted <= available {
            wanted
        } else {
            available - available % cost
        };
        let count = count.max(cost);
        let is_above_limit = u64::from(cost) > capacity.limits().lowest();
        let needed = u64::from(cost) + u64::from(reserved);
        let next = match reserved == 0 || needed <= capacity.limits().lowest() {
            true => capacity.next_available(needed, now),
            false => NextAvailable::OnRelease,
        };
        let is_renewal = self.job.is_some_and(|it| it.keeps_turn) && self.returned >= cost;
        let lines = &mut throttles.lines;
        let yields_until = lines
            .yields_until(now, bucket, group)
            .filter(|_| !is_renewal);
        let waits = next != NextAvailable::Now || yields_until.is_some();
        let mut ms = self.ms_until(next);
        if self.job.is_some() {
            let of_other = yields_until.map_or(0, |it| now.until(it).saturating_sub(TURN_MS));
            ms = ms.max(of_other).min(CONFIRM_MS);
        }
        if waits {
            // A slow group needs longer to ask again.
            let until = now.after_ms(ms + TURN_MS + self.term_ms - TERM_MS_MIN);
            let keeps_turn = self.job.is_none_or(|it| it.keeps_turn);
            lines.wait(bucket, group, if keeps_turn { until } else { now });
        }
        lines.set_queues(bucket, group, self.queues);
        lines.set_queues(
            bucket,
            GroupId::META,
            throttles.buckets.at(bucket).waiting_queues(),
        );
        if waits {
            return Some(Grant::Wait { ms });
        }
        let added = count.saturating_sub(if is_renewal { self.returned } else { 0 });
        if added > 0 {
            lines.on_served(now, bucket, group, added);
        }
        Some(match is_above_limit {
            true => Grant::AboveLimit { id: 0, count },
            false => Grant::Tokens { id: 0, count },
        })
    }

    /// The meta group's own queues send no asks, so their waiting ticket joins the line here.
    fn line_up_own_job(&self, throttles: &mut Throttles) {
        let availability = Availability::new(throttles, self.bucket, self.now);
        let first = availability.first();
        if let Some((_, amount)) = first.filter(|it| !it.0.is_stalled)
            && availability.reserved() == 0
            && let Some(capacity) = Capacity::of_bucket(throttles, self.bucket)
        {
            let ms = self.ms_until(capacity.next_available(amount.into(), self.now));
            let until = self.now.after_ms(ms.min(CONFIRM_MS) + TURN_MS);
            throttles.lines.wait(self.bucket, GroupId::META, until);
        }
    }

    const fn ms_until(&self, next: NextAvailable) -> u64 {
        match next {
            NextAvailable::At(at) => self.now.until(at),
            NextAvailable::Now | NextAvailable::OnRelease => RETRY_MS,
        }
    }
}
