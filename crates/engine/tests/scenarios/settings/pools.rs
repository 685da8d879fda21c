//! Pools of workers that run the jobs of tenants in simulated time.

use std::collections::{BTreeMap, VecDeque};

use rand_xoshiro::SplitMix64;
use rand_xoshiro::rand_core::SeedableRng as _;
use tanda_model::{LeaseMode, MessageId, Request, Settlement, SubId, SubRequest, ThrottleSpec};

use crate::harness::random::Random;
use crate::harness::{Harness, Msg, build, deliveries};
use crate::scenarios::broker::Broker;

#[derive(Clone, Copy, Debug)]
pub(super) struct Tenant {
    /// The queue named `default` has no settings.
    pub(super) queue: &'static str,
    pub(super) weight: u32,
    pub(super) job_ms: u64,
    /// Each job that ends is replaced, so the tenant always has this many.
    pub(super) backlog: u64,
    pub(super) arrives_ms: u64,
    /// Its jobs are not replaced.
    pub(super) leaves: bool,
    /// The values of the header `g`, and the priorities, that its messages have in turn.
    pub(super) groups: u64,
    pub(super) priorities: u64,
}

pub(super) const fn tenant(weight: u32, job_ms: u64) -> Tenant {
    Tenant {
        queue: "jobs",
        weight,
        job_ms,
        backlog: 100,
        arrives_ms: 0,
        leaves: false,
        groups: 1,
        priorities: 1,
    }
}

#[derive(Clone, Debug)]
pub(super) struct Pools {
    pub(super) settings: &'static str,
    pub(super) throttles: Vec<ThrottleSpec>,
    pub(super) count: usize,
    pub(super) concurrency: usize,
    /// For each queue.
    pub(super) prefetch: u32,
    /// A connection has a pool for each queue, instead of one for all.
    pub(super) separates_queues: bool,
    /// Jobs that one request acknowledges.
    pub(super) ack_batch: usize,
    /// A request acknowledges all jobs before the oldest running one, as `multiple` does.
    pub(super) acks_in_order: bool,
    /// One job in ten takes ten times as long.
    pub(super) has_outliers: bool,
    /// The first pool never runs its first delivery.
    pub(super) holds_one: bool,
    /// One request in 200 returns its jobs without a result.
    pub(super) releases_some: bool,
    /// How much a job's time differs from its tenant's mean at most.
    pub(super) spread_percent: u64,
    pub(super) duration_ms: u64,
}

#[derive(Clone, Copy)]
struct Job {
    /// Counts the deliveries.
    number: u64,
    id: MessageId,
    tenant: usize,
    sub: SubId,
}

#[derive(Default)]
struct Pool {
    buffered: VecDeque<Job>,
    running: Vec<(u64, Job)>,
    finished: Vec<Job>,
}

impl Pools {
    pub(super) const fn new(count: usize, concurrency: usize, prefetch: u32) -> Self {
        Self {
            settings: "fairness=time",
            throttles: Vec::new(),
            count,
            concurrency,
            prefetch,
            separates_queues: false,
            ack_batch: 1,
            acks_in_order: false,
            has_outliers: false,
            holds_one: false,
            releases_some: false,
            spread_percent: 20,
            duration_ms: 20_000,
        }
    }

    /// Each tenant's worker time in the last three quarters of the run.
    pub(super) fn run(&self, tenants: &[Tenant]) -> Vec<u64> {
        let mut b = Broker::over(Harness::new());
        let mut queues: Vec<_> = tenants.iter().map(|it| it.queue).collect();
        queues.dedup();
        for queue in &queues {
            let settings = if *queue == "default" {
                ""
            } else {
                self.settings
            };
            b.define_queue(queue, settings).unwrap();
        }
        let mut subs = BTreeMap::new();
        for pool in 0..self.count {
            let conn = b.connect(build::conn_limits(1 << 30, 8));
            for (n, queue) in queues.iter().enumerate() {
                let pool = pool + n * self.count * usize::from(self.separates_queues);
                let spec = build::subscribe_spec(
                    *queue,
                    Some(self.prefetch),
                    LeaseMode::Connection,
                    self.throttles.clone(),
                );
                let sub = b.h.subscribe_with(conn, spec);
                subs.insert(sub.token, (pool, sub));
            }
        }
        b.h.checking_once(|h| self.work(h, tenants, &subs))
    }

    fn work(
        &self,
        h: &mut Harness,
        tenants: &[Tenant],
        subs: &BTreeMap<u32, (usize, SubId)>,
    ) -> Vec<u64> {
        let mut pools: Vec<_> = (0..subs.len()).map(|_| Pool::default()).collect();
        let mut used = vec![0; tenants.len()];
        let mut sent = vec![0; tenants.len()];
        let mut send = |h: &mut Harness, n: usize| {
            sent[n] += 1;
            h.publish(&[message(n, tenants[n], sent[n])]);
        };
        let mut holds = self.holds_one;
        let mut random = Random(SplitMix64::seed_from_u64(1));
        let (start, mut now, mut number) = (h.now, 0, 0);
        while now < self.duration_ms {
            h.now = start.after_ms(now);
            for (n, it) in (0..).zip(tenants).filter(|it| it.1.arrives_ms == now) {
                (0..it.backlog).for_each(|_| send(h, n));
            }
            for pool in &mut pools {
                pool.finished
                    .extend(pool.running.extract_if(.., |it| it.0 <= now).map(|it| it.1));
                while let Some(jobs) = self.next_batch(pool) {
                    self.settle(h, tenants[jobs[0].tenant].queue, &jobs, &mut random);
                    for job in jobs {
                        if !tenants[job.tenant].leaves {
                            send(h, job.tenant);
                        }
                        h.handle(Request::Sub(job.sub, SubRequest::Grant(1)));
                    }
                }
            }
            for (token, batch) in deliveries(&h.run()) {
                let (pool, sub) = subs[&token];
                for item in batch.items.iter().skip(core::mem::take(&mut holds).into()) {
                    let tenant = batch.fairness_key(item).parse().unwrap();
                    number += 1;
                    pools[pool].buffered.push_back(Job {
                        number,
                        id: item.id,
                        tenant,
                        sub,
                    });
                }
            }
            for pool in &mut pools {
                while pool.running.len() < self.concurrency
                    && let Some(job) = pool.buffered.pop_front()
                {
                    let mut percent =
                        100 - self.spread_percent + random.below(2 * self.spread_percent + 1);
                    if self.has_outliers && random.below(10) == 0 {
                        percent *= 10;
                    }
                    let end = now + (tenants[job.tenant].job_ms * percent).div_ceil(100);
                    used[job.tenant] += end
                        .min(self.duration_ms)
                        .saturating_sub(now.max(self.duration_ms / 4));
                    pool.running.push((end, job));
                }
            }
            let ends = pools.iter().flat_map(|it| &it.running).map(|it| it.0);
            let arrivals = tenants.iter().map(|it| it.arrives_ms);
            let deadline = h.engine.next_deadline().map(|it| start.until(it));
            now = ends
                .chain(arrivals)
                .chain(deadline)
                .filter(|it| *it > now)
                .min()
                .unwrap();
        }
        used
    }

    fn next_batch(&self, pool: &mut Pool) -> Option<Vec<Job>> {
        let mut count = pool.finished.len().min(self.ack_batch);
        if self.acks_in_order {
            let oldest = pool.running.first().map_or(u64::MAX, |it| it.1.number);
            pool.finished.sort_by_key(|it| it.number);
            count = pool.finished.partition_point(|it| it.number < oldest);
        }
        (count >= self.ack_batch).then(|| pool.finished.drain(..count).collect())
    }

    fn settle(&self, h: &mut Harness, queue: &str, jobs: &[Job], random: &mut Random) {
        let settlement = match self.releases_some && random.below(200) == 0 {
            true => Settlement::Release,
            false => Settlement::Ack,
        };
        let items: Vec<_> = jobs.iter().map(|it| (it.id, settlement)).collect();
        assert!(h.settle(queue, &items).iter().all(Result::is_ok));
    }
}

fn message(key: usize, tenant: Tenant, number: u64) -> Msg {
    let group = format!("{key}.{}", number % tenant.groups);
    Msg {
        priority: u8::try_from(number % tenant.priorities).unwrap(),
        ..Msg::to(tenant.queue)
            .key(&key.to_string())
            .weight(tenant.weight)
            .header("g", &group)
    }
}
