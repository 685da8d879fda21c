//! Runs the tenants and the workers in simulated time.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use tanda_model::Millis;

use super::backlog::Job;
use super::counts::ShareCounts;
use super::queue::Queue;
use super::scenario::Scenario;
use super::tenant::Tenant;
use super::throttle::Bucket;
use super::window::Window;
use super::worker::{Delivery, Worker};
use crate::costs::throttle::ThrottleKey;
use crate::failure::{Check, Violation, ensure};
use crate::invariants::recovers::stuck;
use crate::random::Random;
use crate::trace::Trace;

/// A window that is still too short after this many deliveries is skipped.
const DELIVERIES_MAX: usize = 400_000;
/// The broker's timers have a resolution of 1 ms.
const UNUSED_CREDIT_MS_MAX: u64 = 2;

pub(super) struct Workload<'a> {
    pub(super) counts: ShareCounts,
    scenario: &'a Scenario,
    queue: Queue,
    tenants: Vec<Tenant<'a>>,
    workers: Vec<Worker>,
    timers: BinaryHeap<Reverse<(Millis, Timer)>>,
    window: Window,
    /// The bucket of a throttle without a key.
    bucket: Bucket,
    /// The workers' free credit, as far as the queue's limit allows.
    credit: u64,
    /// Since when the broker could have delivered, and has not.
    unused_since: Millis,
    random: Random,
    trace: &'a mut Trace,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Timer {
    Retry(Job),
    Burst { tenant: u16 },
    JobEnd { worker: usize },
}

impl<'a> Workload<'a> {
    pub(super) fn new(
        scenario: &'a Scenario,
        queue: Queue,
        random: Random,
        trace: &'a mut Trace,
    ) -> Self {
        let now = queue.broker.now;
        let specs = (0..).zip(&scenario.tenants);
        let intermittent = specs.clone().filter(|it| it.1.is_intermittent);
        Self {
            counts: ShareCounts::of_run(scenario),
            scenario,
            queue,
            tenants: specs
                .map(|(number, spec)| Tenant::new(number, spec, &scenario.queue))
                .collect(),
            workers: scenario.workers.iter().copied().map(Worker::new).collect(),
            timers: intermittent
                .map(|(tenant, _)| Reverse((now, Timer::Burst { tenant })))
                .collect(),
            window: Window::new(now),
            bucket: Bucket::new(
                scenario.queue.throttle_limit(|it| it == ThrottleKey::None),
                &scenario.queue,
            ),
            credit: scenario.prefetch(),
            unused_since: Millis::NEVER,
            random,
            trace,
        }
    }

    /// Chooses the tenants that have a backlog, and runs until their shares can be judged.
    pub(super) fn run_window(&mut self) -> Check {
        let outcome = self.start_window().and_then(|()| self.finish_window());
        let Scenario { queue, workers, .. } = self.scenario;
        self.trace
            .note(self.now(), || format!("{queue:?}\n{workers:?}"));
        outcome
    }

    fn start_window(&mut self) -> Check {
        let now = self.now();
        self.window = Window::new(now);
        for (number, spec) in (0..).zip(&self.scenario.tenants) {
            let tenant = tenant_at(&mut self.tenants, number, now)?;
            tenant.start_window(number < 2 || !spec.is_intermittent && self.random.percent(75));
            self.refill(number)?;
        }
        Ok(())
    }

    fn finish_window(&mut self) -> Check {
        // Some windows are longer, so that wrongly saved credit shows in the next one.
        let is_long = self.random.one_in(8) && self.scenario.layout.shards == 0;
        let mut deliveries = if is_long { 8_000 } else { 1_000 };
        loop {
            while self.window.len() < deliveries {
                self.step()?;
            }
            let now = self.now();
            self.tenants.iter_mut().for_each(|it| it.record_until(now));
            let shares = self.window.shares(now, self.scenario, &self.tenants);
            match shares.check() {
                Ok(counts) if shares.may_pass() => self.counts.add(&counts),
                Err(violation) if shares.may_fail(&violation) => {
                    self.trace.note(now, || shares.to_string());
                    return Err(violation);
                }
                _ if deliveries >= DELIVERIES_MAX => self.counts.skipped_windows += 1,
                _ => {
                    deliveries += deliveries / 3;
                    continue;
                }
            }
            for (lead, tenant) in shares.leads().into_iter().zip(&mut self.tenants) {
                tenant.lead = lead;
            }
            self.queue.broker.assert_invariants();
            return Ok(());
        }
    }

    /// Handles everything that is due, and advances the clock.
    fn step(&mut self) -> Check {
        let now = self.now();
        while let Some(&Reverse((at, timer))) = self.timers.peek()
            && at <= now
        {
            self.timers.pop();
            self.on_timer(timer)?;
        }
        while self.queue.broker.next_time() <= now {
            let deliveries = self.queue.receive()?;
            for &(worker, delivery) in &deliveries {
                self.on_delivery(worker, delivery)?;
            }
            for (_, delivery) in deliveries {
                self.refill(delivery.job.tenant)?;
            }
        }
        let timer = self.timers.peek().map_or(Millis::NEVER, |it| it.0.0);
        let next = timer.min(self.queue.broker.next_time());
        self.check_credit(next)?;
        self.queue.broker.now = next;
        Ok(())
    }

    fn on_timer(&mut self, timer: Timer) -> Check {
        let now = self.now();
        match timer {
            Timer::Retry(job) => tenant_at(&mut self.tenants, job.tenant, now)?
                .backlog
                .on_due(job),
            Timer::Burst { tenant } => {
                let tenant = tenant_at(&mut self.tenants, tenant, now)?;
                let jobs = tenant.fill(self.random.length(16) as u64, &mut self.random);
                self.queue.publish(tenant.spec, &jobs);
            }
            Timer::JobEnd { worker } => {
                let finished = self.workers.get_mut(worker).map(|it| it.on_job_end(now));
                let finished = finished.unwrap_or_default();
                self.queue.settle(worker, &finished);
                finished.iter().try_for_each(|it| self.on_settled(it))?;
            }
        }
        Ok(())
    }

    fn on_delivery(&mut self, worker: usize, mut delivery: Delivery) -> Check {
        let now = self.now();
        let tenant = tenant_at(&mut self.tenants, delivery.job.tenant, now)?;
        tenant.draw_outcome(&mut delivery, &mut self.random);
        self.trace.note(now, || {
            let Delivery {
                job,
                attempt,
                job_ms,
                ..
            } = delivery;
            format!("worker {worker} receives {job:?}, attempt {attempt}, {job_ms} ms")
        });
        self.counts.trials += u64::from(tenant.on_delivery(&delivery)?);
        self.counts.deliveries += 1;
        self.credit -= 1;
        self.unused_since = Millis::NEVER;
        self.bucket.on_delivery(now, delivery.job_ms);
        self.window.on_delivery(&delivery);
        let end = self
            .workers
            .get_mut(worker)
            .map(|it| it.on_delivery(delivery));
        self.timers
            .extend(end.map(|it| Reverse((it, Timer::JobEnd { worker }))));
        Ok(())
    }

    fn on_settled(&mut self, delivery: &Delivery) -> Check {
        let now = self.now();
        let job = delivery.job;
        let verb = if delivery.fails { "fails" } else { "succeeds" };
        self.trace.note(now, || format!("{job:?} {verb}"));
        self.credit += 1;
        let tenant = tenant_at(&mut self.tenants, job.tenant, now)?;
        if tenant.on_settled(now, delivery) {
            self.timers.push(Reverse((
                now.after_ms(delivery.retry_ms),
                Timer::Retry(job),
            )));
        } else if tenant.spec.is_intermittent && tenant.backlog.is_empty() {
            let at = now.after_ms(self.random.length(10_000) as u64);
            self.timers
                .push(Reverse((at, Timer::Burst { tenant: job.tenant })));
        }
        Ok(())
    }

    /// Keeps enough jobs in a backlog that the workers do not empty it at once.
    fn refill(&mut self, number: u16) -> Check {
        let tenant = tenant_at(&mut self.tenants, number, self.queue.broker.now)?;
        let affordable = 4_000 * tenant.spec.weight / self.scenario.tenants.len() as u64;
        let (low, extra) = match tenant.spec.ordering_groups {
            Some(_) => (1, 6),
            None => (self.scenario.prefetch().min(affordable), 12),
        };
        if tenant.is_backlogged && tenant.backlog.depth() <= low {
            let jobs = tenant.fill(low + extra, &mut self.random);
            self.queue.publish(tenant.spec, &jobs);
        }
        Ok(())
    }

    /// The broker is idle, and nothing happens before `next`.
    fn check_credit(&mut self, next: Millis) -> Check {
        let times = self.tenants.iter().map(|it| (it.eligible_at(), it.number));
        let Some((at, number)) = (self.credit > 0).then(|| times.min()).flatten() else {
            return Ok(());
        };
        self.counts.credit_checks += 1;
        let at = at.max(self.bucket.allows_at());
        self.unused_since = self.unused_since.min(self.now()).max(at);
        let unused_ms = next.0.saturating_sub(self.unused_since.0);
        ensure(
            unused_ms <= UNUSED_CREDIT_MS_MAX,
            "free credit is used",
            || {
                let credit = self.credit;
                format!("tenant {number} waits for {unused_ms} ms while {credit} credit is free")
            },
        )
    }

    const fn now(&self) -> Millis {
        self.queue.broker.now
    }
}

/// Returns a tenant that is ready for a change at `now`.
fn tenant_at<'a, 'b>(
    tenants: &'b mut [Tenant<'a>],
    number: u16,
    now: Millis,
) -> Result<&'b mut Tenant<'a>, Violation> {
    let tenant = tenants.get_mut(usize::from(number));
    let tenant = tenant.ok_or_else(|| stuck(&format!("a job has the unknown tenant {number}")))?;
    tenant.record_until(now);
    Ok(tenant)
}
