//! A tenant creates jobs, and tracks when the broker may deliver one.

use std::ops::Range;

use tanda_model::Millis;

use super::backlog::{Backlog, Job};
use super::cooldown::Cooldown;
use super::scenario::{Failures, QueueSpec, TenantSpec};
use super::throttle::Bucket;
use super::worker::Delivery;
use crate::failure::{Violation, ensure};
use crate::random::Random;

pub(super) struct Tenant<'a> {
    pub(super) number: u16,
    pub(super) spec: &'a TenantSpec,
    /// The tenant keeps a backlog throughout the current window.
    pub(super) is_backlogged: bool,
    /// The tenant may have saved credit in an earlier window.
    pub(super) was_held_back: bool,
    /// It has had a backlog, but could not start a job.
    is_held_back: bool,
    /// What it has received beyond its share in earlier windows, and so may have to repay.
    pub(super) lead: f64,
    pub(super) backlog: Backlog,
    /// The periods of the window in which a job could have started.
    pub(super) eligible: Vec<Range<Millis>>,
    /// The periods in which it had no share: it cooled down, or had no job ready or in flight.
    pub(super) inactive: Vec<Range<Millis>>,
    /// Both lists are complete up to this time.
    recorded_until: Millis,
    queue: &'a QueueSpec,
    bucket: Bucket,
    cooldown: Cooldown,
    in_flight: u64,
    published: u64,
    deliveries: u64,
}

impl<'a> Tenant<'a> {
    pub(super) fn new(number: u16, spec: &'a TenantSpec, queue: &'a QueueSpec) -> Self {
        Self {
            number,
            spec,
            is_backlogged: false,
            was_held_back: false,
            is_held_back: false,
            lead: 0.0,
            backlog: Backlog::new(spec.ordering_groups),
            eligible: Vec::new(),
            inactive: Vec::new(),
            recorded_until: Millis(0),
            queue,
            bucket: Bucket::new(
                spec.bucket_limit
                    .or_else(|| queue.throttle_limit(|_| spec.is_throttled)),
                queue,
            ),
            cooldown: Cooldown::default(),
            in_flight: 0,
            published: 0,
            deliveries: 0,
        }
    }

    /// When a job may start, unless the tenant changes before then.
    pub(super) fn eligible_at(&self) -> Millis {
        let is_at_limit = self
            .spec
            .limit(self.queue)
            .is_some_and(|it| self.in_flight >= it);
        if is_at_limit || !self.backlog.has_ready() {
            return Millis::NEVER;
        }
        self.bucket.allows_at().max(self.cooldown.allows_at())
    }

    /// The most jobs of this mean length that its limit, ordering and throttle allow in 1 ms.
    pub(super) fn rate_max(&self, job_ms: f64) -> f64 {
        let limits = self
            .spec
            .limit(self.queue)
            .into_iter()
            .chain(self.spec.ordering_groups);
        limits
            .map(|it| it as f64 / job_ms)
            .chain(self.bucket.rate_max(job_ms))
            .fold(f64::INFINITY, f64::min)
    }

    pub(super) fn start_window(&mut self, is_backlogged: bool) {
        self.was_held_back = self.is_held_back;
        self.is_backlogged = is_backlogged;
        self.eligible.clear();
        self.inactive.clear();
    }

    /// Completes the lists of periods. Call it before each change.
    pub(super) fn record_until(&mut self, now: Millis) {
        let start = core::mem::replace(&mut self.recorded_until, now);
        let eligible_at = self.eligible_at().clamp(start, now);
        append(&mut self.eligible, eligible_at..now);
        self.is_held_back |= self.is_backlogged && start < eligible_at;
        if self.cooldown.is_active() || self.in_flight == 0 && !self.backlog.has_ready() {
            append(&mut self.inactive, start..eligible_at);
        }
    }

    /// Returns the jobs to publish so that each ordering group has `depth` untried ones.
    pub(super) fn fill(&mut self, depth: u64, random: &mut Random) -> Vec<Job> {
        let jobs = self.backlog.fill(depth).into_iter().map(|group| {
            self.published += 1;
            Job {
                tenant: self.number,
                group,
                priority: u8::try_from(random.between(0, self.spec.priority_max)).unwrap_or(0),
                cost: self.queue.costs.map(|_| self.spec.draw_job_ms(random)),
                is_bad: matches!(self.spec.failures, Failures::BadJobs(it) if self.published <= it),
            }
        });
        jobs.collect()
    }

    /// Draws the length and the outcome of a delivery.
    pub(super) fn draw_outcome(&mut self, delivery: &mut Delivery, random: &mut Random) {
        self.deliveries += 1;
        delivery.job_ms = delivery
            .job
            .cost
            .unwrap_or_else(|| self.spec.draw_job_ms(random));
        delivery.retry_ms = random.length(200) as u64;
        delivery.fails = match self.spec.failures {
            Failures::None | Failures::BadJobs(_) => delivery.job.is_bad,
            Failures::Random(percent) => random.percent(percent),
            Failures::Outages(length) => (10..10 + length).contains(&(self.deliveries % 200)),
        };
    }

    /// Returns whether the delivery is a trial.
    pub(super) fn on_delivery(&mut self, delivery: &Delivery) -> Result<bool, Violation> {
        let is_trial = self.cooldown.on_delivery(delivery.received_at);
        self.bucket
            .on_delivery(delivery.received_at, delivery.job_ms);
        self.in_flight += 1;
        if delivery.attempt == 1 {
            self.backlog.on_first_delivery(delivery.job);
            return Ok(is_trial);
        }
        self.backlog.on_redelivery(delivery.job);
        let blocks_untried = is_trial && self.backlog.has_ready_untried();
        ensure(!blocks_untried, "bad jobs block no good ones", || {
            let Delivery { attempt, job, .. } = delivery;
            format!("the trial is attempt {attempt} of {job:?}, although an untried job is ready")
        })?;
        Ok(is_trial)
    }

    /// Returns whether the job will be retried.
    pub(super) fn on_settled(&mut self, now: Millis, delivery: &Delivery) -> bool {
        self.in_flight -= 1;
        if let Some(spec) = self.queue.cooldown {
            self.cooldown.on_settled(now, delivery, spec);
        }
        let is_retried = delivery.fails && delivery.attempt < self.queue.attempts_max;
        if !is_retried {
            self.backlog.on_removed(delivery.job);
        }
        is_retried
    }
}

fn append(periods: &mut Vec<Range<Millis>>, period: Range<Millis>) {
    match periods.last_mut() {
        _ if period.is_empty() => {}
        Some(last) if last.end == period.start => last.end = period.end,
        _ => periods.push(period),
    }
}
