//! Decides how many single-use tokens of a bucket a group gets, or how long it waits.

use tanda_model::cluster::throttle::NextJob;
use tanda_model::{GroupId, Millis, ThrottleLimit};

use super::{OPEN_PERCENT, RETRY_MS, TURN_MS};
use crate::leader::queue::Queue;
use crate::leader::throttle::bucket_users::BucketUsers;
use crate::state::queues::Queues;
use crate::throttle::availability::Availability;
use crate::throttle::capacity::Capacity;
use crate::throttle::history::NextAvailable;
use crate::throttle::recent_tenants::{Backlog, RecentTenants, Source};
use crate::throttle::registry::Throttles;
use crate::throttle::term::TERM_MS_MIN;

/// A group confirms its job's turn this often, because cheaper jobs of others could go instead.
const CONFIRM_MS: u64 = 1_000;

pub(super) struct GroupTurn {
    pub(super) bucket: u32,
    pub(super) group: GroupId,
    pub(super) queues: u32,
    pub(super) job: Option<NextJob>,
    /// The unused tokens that came back with the ask. The group has had its turn for them.
    pub(super) returned: u32,
    pub(super) term_ms: u64,
    pub(super) now: Millis,
}

pub(super) enum Answer {
    Tokens { count: u32, is_above_limit: bool },
    Wait { ms: u64 },
    Busy(ThrottleLimit),
}

impl GroupTurn {
    pub(super) fn take(
        &self,
        queues: &Queues<Queue>,
        throttles: &mut Throttles,
        wanted: u32,
    ) -> Option<Answer> {
        let Self { bucket, now, .. } = *self;
        let capacity = Capacity::of_bucket(throttles, bucket)?;
        let job = self.job.and_then(|it| it.tenant);
        let Some(job) = job.filter(|it| it.cost > 0 && capacity.throttle.has_tenants_with_costs())
        else {
            return self.answer(throttles, wanted);
        };
        let exceeded = capacity.exceeded_by(job.cost);
        let user = Backlog {
            tenant: job.tenant,
            source: Source::Group(self.group),
        };
        let fits = exceeded.is_none() || self.job.is_some_and(|it| it.is_mixed);
        // A group also asks for a queue that is paused or has no consumer, and may do so for ever.
        let waits = fits && self.job.is_some_and(|it| it.keeps_turn);
        if waits {
            RecentTenants::on_use(throttles, bucket, user, now);
        }
        let users = BucketUsers::new(queues, throttles, bucket, now);
        let answer = match exceeded {
            Some(limit) if users.busy_until(job.tenant, limit.window_ms).is_some() => {
                throttles.lines.wait(bucket, self.group, now);
                Answer::Busy(limit)
            }
            Some(_) | None => self.answer(throttles, wanted)?,
        };
        // The group uses the bucket until it has delivered the job, or asks again. A slow commit
        // can delay that for as long as a grant would last.
        let ms = match answer {
            Answer::Wait { ms } => ms + self.term_ms * OPEN_PERCENT / 100,
            Answer::Tokens { .. } | Answer::Busy(_) => 0,
        };
        if waits || fits && matches!(answer, Answer::Tokens { .. }) {
            RecentTenants::on_use(throttles, bucket, user, now).used_at = Some(self.latest_ask(ms));
        }
        Some(answer)
    }

    fn answer(&self, throttles: &mut Throttles, wanted: u32) -> Option<Answer> {
        let Self {
            bucket, group, now, ..
        } = *self;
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
            let until = self.latest_ask(ms);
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
            return Some(Answer::Wait { ms });
        }
        let added = count.saturating_sub(if is_renewal { self.returned } else { 0 });
        if added > 0 {
            lines.on_served(now, bucket, group, added);
        }
        Some(Answer::Tokens {
            count,
            is_above_limit,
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

    /// When a group that must wait for `ms` has asked again. A slow group needs longer.
    const fn latest_ask(&self, ms: u64) -> Millis {
        (self.now.after_ms(ms)).after_ms(TURN_MS + self.term_ms - TERM_MS_MIN)
    }

    const fn ms_until(&self, next: NextAvailable) -> u64 {
        match next {
            NextAvailable::At(at) => self.now.until(at),
            NextAvailable::Now | NextAvailable::OnRelease => RETRY_MS,
        }
    }
}
