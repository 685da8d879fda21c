//! Draws the queues, the throttles and the streams of a run.

use std::fmt;

use tanda_model::ThrottleLimit;
use tanda_model::settings::{Setting, Values};
use tanda_node::NodeConfig;

use super::COST_HEADER;
use super::stream::{Costs, StreamSpec, TENANTS};
use super::throttle::{Throttle, ThrottleKey};
use crate::Canary;
use crate::faultless::Layout;
use crate::random::Random;
use crate::settings::PRIORITY_HEADER;

#[derive(Debug)]
pub(super) struct Scenario {
    pub(super) layout: Layout,
    pub(super) sync_ms: u64,
    pub(super) queues: Vec<&'static str>,
    /// Every queue declares all of them at first.
    pub(super) throttles: Vec<Throttle>,
    /// Declarations of the same names, which may have another key or unit. A queue can change to
    /// any of them.
    pub(super) variants: Vec<Throttle>,
    /// The limit of the first throttle, to which the costs and times of the run are scaled.
    pub(super) scale: ThrottleLimit,
    pub(super) streams: Vec<StreamSpec>,
    pub(super) fairness: &'static str,
}

impl Scenario {
    pub(super) fn draw(seed: u64, random: &mut Random) -> Self {
        let mut layout = match seed % 5 {
            0 | 1 => Layout::new(1, 0),
            2 | 3 => Layout::new(1, 2),
            _ => Layout::new(3, 1),
        };
        if random.one_in(2) {
            layout.configure = configure;
        }
        let scale = ThrottleLimit {
            max_deliveries: random.one_of(&[20, 1_000, 200_000, 1_000_000_000]),
            window_ms: random.one_of(&[400, 1_000, 4_000]),
        };
        let queues = Vec::from_iter(["a", "b", "c"].into_iter().take(1 + random.index(3)));
        let throttles = draw_throttles(random, scale);
        let variants = draw_variants(&mut Random::stream(seed, "variants"), &throttles, scale);
        Self {
            layout,
            sync_ms: random.one_of(&[0, 0, 3]),
            streams: draw_streams(random, &queues, &[&throttles[..], &variants].concat()),
            variants,
            queues,
            throttles,
            scale,
            fairness: random.one_of(&["deliveries", "deliveries", "cost", "cost", "time"]),
        }
    }

    pub(super) fn settings(&self, throttles: &[Throttle], canary: Canary) -> Values {
        let mut throttles = throttles.to_vec();
        if canary == Canary::HalvedLimits {
            throttles.iter_mut().for_each(|it| it.limit.window_ms *= 2);
        }
        let mut values = Values::default();
        values.set(Setting::QueueType, Some("fila".into()));
        values.set(Setting::Fairness, Some(self.fairness.into()));
        values.set(
            Setting::CostHeader,
            Some(canary.cost_header(COST_HEADER).into()),
        );
        values.set(Setting::Throttles, Throttle::setting(&throttles));
        if canary == Canary::CheapJobsFirst {
            values.set(Setting::PriorityHeader, Some(PRIORITY_HEADER.into()));
        }
        values
    }

    /// Whether several groups may share the throttles.
    pub(super) const fn has_grants(&self) -> bool {
        self.layout.shards > 0 && self.queues.len() > 1
    }

    /// For how long after its change a limit may still apply.
    pub(super) const fn limit_delay_ms(&self) -> u64 {
        // A group may use its tokens for a second, and so may one whose queue has just moved.
        4 * self.sync_ms + if self.layout.shards > 0 { 1_000 } else { 0 }
    }
}

impl fmt::Display for Scenario {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Layout { nodes, shards, .. } = self.layout;
        let keys = Vec::from_iter(self.throttles.iter().map(|it| it.key));
        write!(
            f,
            "{nodes} nodes, {shards} shards, {} queues, ",
            self.queues.len()
        )?;
        write!(f, "fairness by {}, throttles by {keys:?}, ", self.fairness)?;
        write!(f, "{} variants", self.variants.len())
    }
}

fn draw_throttles(random: &mut Random, limit: ThrottleLimit) -> Vec<Throttle> {
    let first = Throttle {
        name: "first",
        key: draw_key(random),
        limit,
        counts_cost: true,
    };
    let mut second = Throttle {
        name: "second",
        key: draw_key(random),
        limit,
        counts_cost: random.one_in(2),
    };
    second.limit.window_ms = limit.window_ms * random.between(2, 5) / 4;
    if !second.counts_cost {
        second.limit.max_deliveries = random.between(2, 10);
    }
    [first]
        .into_iter()
        .chain(random.one_in(3).then_some(second))
        .collect()
}

fn draw_key(random: &mut Random) -> ThrottleKey {
    match random.below(3) {
        0 => ThrottleKey::None,
        1 => ThrottleKey::FairnessKey,
        _ => ThrottleKey::Header,
    }
}

fn draw_variants(random: &mut Random, first: &[Throttle], scale: ThrottleLimit) -> Vec<Throttle> {
    if random.one_in(2) {
        return Vec::new();
    }
    let mut all = first.to_vec();
    for throttle in first {
        // An override is restored to one limit for each unit.
        let mut other_unit = *throttle;
        other_unit.counts_cost = !throttle.counts_cost;
        other_unit.limit.max_deliveries = match other_unit.counts_cost {
            true => scale.max_deliveries,
            false => random.between(2, 10),
        };
        all.push(other_unit);
        all.extend([*throttle, other_unit].map(|it| Throttle {
            key: draw_key(random),
            ..it
        }));
    }
    all
}

fn draw_streams(
    random: &mut Random,
    queues: &[&'static str],
    throttles: &[Throttle],
) -> Vec<StreamSpec> {
    let has_wait_lists = throttles.iter().all(|it| it.key == ThrottleKey::Header);
    let kinds = [Costs::Cheap, Costs::Costly, Costs::Mixed];
    let mut all: Vec<StreamSpec> = Vec::new();
    for costs in kinds.into_iter().cycle().take(3 + random.index(5)) {
        let new = StreamSpec {
            queue: random.one_of(queues),
            tenant: random.one_of(&TENANTS),
            account: random.one_of(&["x", "y"]),
            costs,
        };
        // No stream may have to wait for the older jobs of another.
        let is_in_line = |it: &StreamSpec| {
            (it.queue, it.tenant) == (new.queue, new.tenant)
                && (it.account == new.account || !has_wait_lists)
        };
        if !all.iter().any(is_in_line) {
            all.push(new);
        }
    }
    all
}

/// The broker must read costs from the disk, and a restart finds the charges in a snapshot.
const fn configure(config: &mut NodeConfig) {
    config.log.chunk_bytes = 4096;
    config.log.cache_bytes = 0;
    config.log.read_cache_bytes = 0;
    config.log.window_cache_bytes = 0;
    config.snapshot_bytes = 64 << 10;
}
