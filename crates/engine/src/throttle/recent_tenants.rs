//! What each bucket that counts cost has seen of its tenants. A job above the bucket's limit waits
//! aside while another tenant uses it ([ADR 44](../../../../docs/development/adr/0044-costs.md)).

use std::collections::BTreeMap;

use siphasher::sip::SipHasher13;
use tanda_model::ids::QueueIndex;
use tanda_model::{GroupId, Millis, ThrottleLimit};

use super::capacity::Capacity;
use super::entry::Throttle;
use super::registry::Throttles;
use super::term::TERM_MS_MIN;
use super::tickets::{State, Ticket};

/// Stands for the tenant if a group has several, so that the bucket is busy for each of them.
pub(crate) const SEVERAL_TENANTS: u32 = 0;

/// A tenant is forgotten once this many others have used its bucket after it.
const TENANTS_MAX: usize = 16;

/// By bucket; the latest comes first.
#[derive(Debug, Default)]
pub(crate) struct RecentTenants(BTreeMap<u32, Vec<RecentTenant>>);

/// The jobs of one tenant in one place.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Backlog {
    /// See [`tenant_hash`].
    pub(crate) tenant: u32,
    pub(crate) source: Source,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Source {
    /// A queue and its lane.
    Queue(QueueIndex, u32),
    Group(GroupId),
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct RecentTenant {
    pub(crate) backlog: Backlog,
    /// When a job that fits was last delivered or refused, or a group's next request is due.
    pub(crate) used_at: Option<Millis>,
    /// The last job was within the limits, so the next ones count as waiting.
    pub(crate) fits: bool,
    /// A job above this limit has lost its ticket. Such jobs return to the front of their lane, so
    /// they all wait aside until the backlog has had a delivery or has run out.
    pub(crate) refused: Option<ThrottleLimit>,
}

impl RecentTenant {
    /// When the tenant has left a window unused.
    pub(crate) fn used_until(&self, window_ms: u64) -> Option<Millis> {
        let end = self.used_at?.after_ms(window_ms);
        Some(match self.backlog.source {
            Source::Queue(..) => end,
            // A group cannot ask while its own deliveries fill the window.
            Source::Group(_) => end.after_ms(window_ms),
        })
    }
}

/// Identifies a fairness key in every group.
pub(crate) fn tenant_hash(fairness_key: &str) -> u32 {
    let [a, b, c, d, ..] = SipHasher13::new()
        .hash(fairness_key.as_bytes())
        .to_le_bytes();
    u32::from_le_bytes([a, b, c, d])
}

impl RecentTenants {
    /// Notes a job within the limits, which ends the tickets of other tenants' jobs above one.
    pub(crate) fn on_use(
        throttles: &mut Throttles,
        bucket: u32,
        backlog: Backlog,
        now: Millis,
    ) -> &mut RecentTenant {
        while let Some((at, limit)) = Capacity::of_bucket(throttles, bucket).and_then(|capacity| {
            let tickets = throttles.buckets.at(bucket).tickets().iter().enumerate();
            let mut others = tickets.filter(|it| it.1.job.tenant != backlog.tenant);
            others.find_map(|(at, it)| Some((at, capacity.exceeded_by(it.job.cost)?)))
        }) {
            Self::refuse(throttles, bucket, at, limit);
            throttles.follow(bucket, now);
        }
        let it = throttles.recent_tenants.touch(bucket, backlog);
        it.used_at = Some(now);
        it.fits = true;
        it
    }

    /// The grant's group may have a new leader, which cannot ask until the charges that it has
    /// inherited expire. Those began with its election, and so end a little later.
    pub(crate) fn on_grant_expired(throttles: &mut Throttles, bucket: u32, now: Millis) {
        if (throttles.of_bucket(bucket)).is_some_and(Throttle::has_tenants_with_costs) {
            let backlog = Backlog {
                tenant: SEVERAL_TENANTS,
                source: Source::Group(GroupId::META),
            };
            Self::on_use(throttles, bucket, backlog, now).used_at = Some(now.after_ms(TERM_MS_MIN));
        }
    }

    /// Follows the meta group's answer that other tenants use the bucket of a job above this limit.
    pub(super) fn on_busy(throttles: &mut Throttles, bucket: u32, limit: ThrottleLimit) {
        let is_above =
            |it: &Ticket| it.state != State::Idle && limit.max_deliveries < it.job.cost.into();
        if let Some(at) = (throttles.buckets.at(bucket).tickets().iter()).position(is_above) {
            Self::refuse(throttles, bucket, at, limit);
        }
    }

    /// Ends a ticket. The bucket then wakes its job, which is set aside at its turn.
    fn refuse(throttles: &mut Throttles, bucket: u32, at: usize, limit: ThrottleLimit) {
        if let Some(job) = (throttles.buckets.at(bucket).tickets().get(at)).map(|it| &it.job) {
            let backlog = Backlog {
                tenant: job.tenant,
                source: Source::Queue(job.queue, job.lane),
            };
            throttles.recent_tenants.touch(bucket, backlog).refused = Some(limit);
            (throttles.buckets).change_tickets(bucket, |it| it.release(at));
        }
    }

    pub(crate) fn of(&self, bucket: u32) -> &[RecentTenant] {
        self.0.get(&bucket).map_or(&[], Vec::as_slice)
    }

    pub(crate) fn find(&mut self, bucket: u32, backlog: Backlog) -> Option<&mut RecentTenant> {
        (self.0.get_mut(&bucket)?.iter_mut()).find(|it| it.backlog == backlog)
    }

    /// Until when other groups count as users of a bucket, which must last that long.
    pub(super) fn groups_until(throttles: &Throttles, bucket: u32) -> Option<Millis> {
        let all = throttles.recent_tenants.of(bucket).iter();
        let groups = all.filter(|it| matches!(it.backlog.source, Source::Group(_)));
        let last = groups.max_by_key(|it| it.used_at)?;
        let capacity =
            Capacity::of_bucket(throttles, bucket).filter(|it| it.throttle.is_declared())?;
        last.used_until(capacity.limits().longest_ms())
    }

    pub(super) fn has_refusal(&self, bucket: u32) -> bool {
        self.of(bucket).iter().any(|it| it.refused.is_some())
    }

    pub(super) fn on_bucket_removed(&mut self, bucket: u32) {
        self.0.remove(&bucket);
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.0.len() * TENANTS_MAX * size_of::<RecentTenant>()
    }

    /// Finds or adds an entry, and moves it to the front.
    fn touch(&mut self, bucket: u32, backlog: Backlog) -> &mut RecentTenant {
        let all = self.0.entry(bucket).or_default();
        let known = all.extract_if(.., |it| it.backlog == backlog).next();
        let new = RecentTenant {
            backlog,
            used_at: None,
            fits: false,
            refused: None,
        };
        all.truncate(TENANTS_MAX - 1);
        all.insert_mut(0, known.unwrap_or(new))
    }
}
