//! Draws the queue, the tenants and the workers of a run.

use tanda_model::ThrottleLimit;
use tanda_node::NodeConfig;

use super::costs::CostSpec;
use crate::costs::throttle::ThrottleKey;
use crate::faultless::Layout;
use crate::random::Random;

pub(super) struct Scenario {
    pub(super) layout: Layout,
    pub(super) queue: QueueSpec,
    pub(super) tenants: Vec<TenantSpec>,
    pub(super) workers: Vec<WorkerSpec>,
}

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct QueueSpec {
    pub(super) shares_time: bool,
    pub(super) costs: Option<CostSpec>,
    pub(super) limit: Option<u64>,
    pub(super) key_limit: Option<u64>,
    pub(super) throttle: Option<(ThrottleKey, ThrottleLimit)>,
    pub(super) is_ordered: bool,
    pub(super) has_priorities: bool,
    pub(super) attempts_max: u64,
    pub(super) cooldown: Option<CooldownSpec>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct CooldownSpec {
    pub(super) failures: u64,
    pub(super) initial_ms: u64,
    pub(super) max_ms: u64,
}

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct TenantSpec {
    pub(super) weight: u64,
    /// An operator sets the weight, instead of the messages.
    pub(super) has_weight_override: bool,
    /// The mean length of a job.
    pub(super) job_ms: u64,
    pub(super) lengths: Lengths,
    pub(super) own_limit: Option<u64>,
    pub(super) ordering_groups: Option<u64>,
    pub(super) is_throttled: bool,
    pub(super) bucket_limit: Option<ThrottleLimit>,
    pub(super) priority_max: u64,
    pub(super) failures: Failures,
    /// The tenant publishes a few jobs at a time, and pauses after they have finished.
    pub(super) is_intermittent: bool,
}

#[derive(Clone, Copy, Debug, Default)]
pub(super) enum Lengths {
    #[default]
    Equal,
    Uniform,
    /// One job in ten takes about eleven times as long as the others.
    Skewed,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Failures {
    #[default]
    None,
    /// This percentage of the deliveries fails.
    Random(u64),
    /// This many of the first jobs always fail.
    BadJobs(u64),
    /// This many deliveries in a row fail, of every 200.
    Outages(u64),
}

#[derive(Clone, Copy, Debug)]
pub(super) struct WorkerSpec {
    pub(super) concurrency: u64,
    pub(super) prefetch: u64,
    /// The worker acknowledges with `multiple`, once this many of its oldest jobs have finished.
    pub(super) ack_batch: Option<u64>,
}

type Feature = (&'static str, fn(&Scenario) -> bool);

/// A range of seeds must draw each of these.
#[rustfmt::skip]
pub(super) const FEATURES: &[Feature] = &[
    ("one node", |it| it.layout.shards == 0),
    ("shards", |it| it.layout.shards > 0 && it.layout.nodes == 1),
    ("three nodes", |it| it.layout.nodes > 1),
    ("fairness by deliveries", |it| !it.queue.shares_time),
    ("fairness by time", |it| it.queue.shares_time && it.queue.costs.is_none()),
    ("fairness by cost", |it| it.queue.costs.is_some()),
    ("cost throttle", |it| it.queue.costs.is_some_and(|it| it.is_throttled)),
    ("over 100 tenants", |it| it.tenants.len() > 100),
    ("intermittent tenants", |it| it.tenants.iter().any(|it| it.is_intermittent)),
    ("queue limit", |it| it.queue.limit.is_some()),
    ("key limits", |it| it.tenants.iter().any(|tenant| tenant.limit(&it.queue).is_some())),
    ("throttle", |it| it.queue.throttle.is_some()),
    ("ordering", |it| it.queue.is_ordered),
    ("priorities", |it| it.queue.has_priorities),
    ("failures", |it| it.tenants.iter().any(|it| it.failures != Failures::None)),
    ("cooldowns", |it| it.queue.cooldown.is_some()),
    ("buffered jobs", |it| it.workers.iter().any(|it| it.prefetch > it.concurrency)),
    ("multiple acks", |it| it.workers.iter().any(|it| it.ack_batch.is_some())),
    ("hidden job times", Scenario::hides_job_times),
];

impl Scenario {
    pub(super) fn draw(random: &mut Random) -> Self {
        let mut layout = match random.below(8) {
            0 => Layout::new(3, 1),
            1 | 2 => Layout::new(1, 2),
            _ => Layout::new(1, 0),
        };
        layout.configure = configure;
        let count = match random.below(32) {
            0 => 1_000,
            1..=3 => random.between(101, 400),
            4..=7 => random.between(21, 100),
            8..=19 => random.between(5, 20),
            _ => random.between(2, 4),
        };
        let workers = WorkerSpec::draw_all(random);
        let job_ms = random.one_of(&[10, 20, 50]);
        let slots = workers.iter().map(|it| it.concurrency).sum();
        let queue = match random.one_in(5) {
            true => QueueSpec::PRODUCTION,
            false => QueueSpec::draw(random, slots, count, job_ms),
        };
        let tenants = TenantSpec::draw_all(random, &queue, count, job_ms);
        Self {
            layout,
            queue,
            tenants,
            workers,
        }
    }

    pub(super) fn features(&self) -> Vec<&'static str> {
        FEATURES
            .iter()
            .filter(|it| it.1(self))
            .map(|it| it.0)
            .collect()
    }

    /// Whether the queue shares time, although a worker can delay the acknowledgement of a job.
    pub(super) fn hides_job_times(&self) -> bool {
        let delays =
            |it: &WorkerSpec| (it.ack_batch).is_some_and(|jobs| jobs > 1 || it.concurrency > 1);
        self.queue.shares_time && self.queue.costs.is_none() && self.workers.iter().any(delays)
    }

    /// The most deliveries that all workers can hold.
    pub(super) fn prefetch(&self) -> u64 {
        let sum: u64 = self.workers.iter().map(|it| it.prefetch).sum();
        sum.min(self.queue.limit.unwrap_or(u64::MAX))
    }
}

impl QueueSpec {
    /// The settings of `docs/guides/production.md`, with shorter cooldowns for the short jobs.
    const PRODUCTION: Self = Self {
        shares_time: true,
        costs: None,
        limit: None,
        key_limit: Some(4),
        throttle: None,
        is_ordered: false,
        has_priorities: false,
        attempts_max: 25,
        cooldown: Some(CooldownSpec {
            failures: 5,
            initial_ms: 500,
            max_ms: 30_000,
        }),
    };

    fn draw(random: &mut Random, slots: u64, tenants: u64, job_ms: u64) -> Self {
        let throttle = random.one_in(3).then(|| {
            let (key, buckets) = match random.below(5) {
                0 => (ThrottleKey::None, 1),
                1 | 2 => (ThrottleKey::FairnessKey, tenants),
                _ => (ThrottleKey::Header, tenants),
            };
            // A limit near the average rate holds back some tenants, but not all.
            let window_ms = random.one_of(&[100, 250, 1_000]);
            let deliveries = random.between(20, 200) * slots * window_ms / (100 * job_ms * buckets);
            let max_deliveries = deliveries.clamp(1, 1_000);
            (
                key,
                ThrottleLimit {
                    window_ms,
                    max_deliveries,
                },
            )
        });
        Self {
            shares_time: random.one_in(2),
            costs: None,
            limit: random.one_in(6).then(|| random.between(1, 2 * slots)),
            key_limit: random.one_in(3).then(|| random.between(1, 8)),
            throttle,
            is_ordered: random.one_in(4),
            has_priorities: random.one_in(4),
            attempts_max: random.one_of(&[3, 25]),
            cooldown: random.one_in(4).then(|| CooldownSpec {
                failures: random.between(1, 5),
                initial_ms: random.between(20, 200),
                max_ms: random.between(200, 1_000),
            }),
        }
    }

    pub(super) fn throttle_limit(
        &self,
        applies: impl Fn(ThrottleKey) -> bool,
    ) -> Option<ThrottleLimit> {
        self.throttle.filter(|it| applies(it.0)).map(|it| it.1)
    }

    /// What a job of this length counts towards a share.
    pub(super) const fn cost(&self, job_ms: u64) -> u64 {
        if self.shares_time { job_ms } else { 1 }
    }
}

impl TenantSpec {
    fn draw_all(random: &mut Random, queue: &QueueSpec, count: u64, job_ms: u64) -> Vec<Self> {
        let has_own_limits = random.one_in(4);
        let has_failures = queue.cooldown.is_some() || random.one_in(4);
        let has_intermittent = random.one_in(2);
        let has_overrides = random.one_in(2);
        // A window grows with the sum of the weights and with the longest job, so most of a large
        // number of tenants have weight 1 and the longest jobs.
        let longest_ms = job_ms * random.one_of(&[1, 2, 8]);
        // Under a throttle without a key, the shares of time are exact only for similar jobs.
        let has_common_throttle = queue.throttle_limit(|it| it == ThrottleKey::None).is_some();
        let divisor_max = if queue.shares_time && has_common_throttle {
            3
        } else {
            40
        };
        let draw = |number| {
            let is_varied = random.below(count) < 12;
            let weight = if is_varied {
                random.one_of(&[1, 1, 1, 2, 3, 4, 10])
            } else {
                1
            };
            let divisor = if is_varied {
                random.one_of(&[1, 1, 1, 2, 3, 8, 40]).min(divisor_max)
            } else {
                1
            };
            let has_header = random.one_in(2);
            let is_throttled =
                |key| key == ThrottleKey::FairnessKey || key == ThrottleKey::Header && has_header;
            Self {
                weight,
                has_weight_override: has_overrides && is_varied && random.one_in(2),
                job_ms: (longest_ms / divisor).max(2),
                lengths: random.one_of(&[Lengths::Equal, Lengths::Uniform, Lengths::Skewed]),
                own_limit: (has_own_limits && random.one_in(3)).then(|| random.between(1, 12)),
                ordering_groups: (queue.is_ordered && random.percent(70))
                    .then(|| random.length(16) as u64),
                is_throttled: queue.throttle_limit(is_throttled).is_some(),
                bucket_limit: None,
                priority_max: random.below(4) * u64::from(queue.has_priorities),
                failures: match random.below(8) {
                    0 if has_failures => Failures::Random(random.between(1, 20)),
                    1 if has_failures => Failures::BadJobs(random.between(1, 6)),
                    2 if has_failures => Failures::Outages(random.between(3, 8)),
                    _ => Failures::None,
                },
                is_intermittent: has_intermittent && number >= 2 && random.one_in(4),
            }
        };
        (0..count).map(draw).collect()
    }

    pub(super) fn limit(&self, queue: &QueueSpec) -> Option<u64> {
        self.own_limit.or(queue.key_limit)
    }

    pub(super) const fn job_ms_max(&self) -> u64 {
        match self.lengths {
            Lengths::Equal => self.job_ms,
            Lengths::Uniform => 2 * self.job_ms - 1,
            Lengths::Skewed => 10 * self.job_ms - 9 * (self.job_ms / 2),
        }
    }

    pub(super) fn draw_job_ms(&self, random: &mut Random) -> u64 {
        match self.lengths {
            Lengths::Equal => self.job_ms,
            Lengths::Uniform => random.between(1, self.job_ms_max()),
            Lengths::Skewed if random.one_in(10) => self.job_ms_max(),
            Lengths::Skewed => self.job_ms / 2,
        }
    }
}

impl WorkerSpec {
    fn draw_all(random: &mut Random) -> Vec<Self> {
        let mut all = Vec::new();
        for _ in 0..random.one_of(&[1, 1, 2]) {
            let concurrency = random.one_of(&[1, 1, 1, 2, 4, 8, 16]);
            let prefetch = match random.below(12) {
                0 => 250,
                1 | 2 => 10 * concurrency,
                // Celery's default.
                3 | 4 => 4 * concurrency,
                5 => concurrency + random.between(1, 8),
                _ => concurrency,
            };
            let ack_batch = random.one_in(6).then(|| random.between(1, prefetch.min(5)));
            let count = random.between(1, (32 / concurrency).min(500 / prefetch).min(16));
            all.extend((0..count).map(|_| Self {
                concurrency,
                prefetch,
                ack_batch,
            }));
        }
        all
    }
}

/// Reads and new segments would only cost CPU time.
const fn configure(config: &mut NodeConfig) {
    config.log.segment_bytes = 1 << 20;
    config.log.cache_bytes = 16 << 20;
}
