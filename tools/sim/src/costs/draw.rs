//! Draws the queues, the throttles and the streams of a run.

use tanda_model::ThrottleLimit;
use tanda_node::NodeConfig;

use super::credit::WEIGHT_MAX;
use super::scenario::{Fairness, QueueSpec, Scenario};
use super::stream::{Costs, StreamSpec, TENANTS};
use super::throttle::{Throttle, ThrottleKey};
use super::workers::Pool;
use crate::faultless::Layout;
use crate::random::Random;

pub(super) fn scenario(seed: u64, random: &mut Random) -> Scenario {
    let mut layout = match seed % 5 {
        0 | 1 => Layout::new(1, 0),
        2 | 3 => Layout::new(1, 2),
        _ => Layout::new(3, 1),
    };
    if random.one_in(2) {
        layout.configure = configure;
    }
    let has_costs = !random.one_in(4);
    let scale = ThrottleLimit {
        max_deliveries: match has_costs {
            true => random.one_of(&[20, 1_000, 200_000, 1_000_000_000]),
            false => random.between(2, 10),
        },
        window_ms: random.one_of(&[400, 1_000, 4_000]),
    };
    let (throttles, variants) = if has_costs {
        let throttles = draw_throttles(random, scale);
        let variants = draw_variants(random, &throttles, scale);
        (throttles, variants)
    } else {
        (draw_equal_throttles(random, scale), Vec::new())
    };
    let mut it = Scenario {
        layout,
        sync_ms: random.one_of(&[0, 0, 3]),
        queues: draw_queues(random, &throttles, has_costs),
        throttles,
        variants,
        scale,
        streams: Vec::new(),
        // An idle cluster needs CPU time too.
        phases: if layout.nodes > 1 { 4 } else { 8 },
        fairness: match random.below(5) {
            0 => Fairness::Time,
            1 | 2 if has_costs => Fairness::Cost,
            _ => Fairness::Deliveries,
        },
    };
    if random.one_in(3) {
        draw_pools(random, &mut it);
    }
    it.streams = draw_streams(random, &it);
    if it.variants.is_empty() && random.one_in(2) {
        lower_first_queues_limits(&mut it);
    }
    it
}

/// Some jobs of the other queues then exceed a limit that their own queue does not declare.
fn lower_first_queues_limits(scenario: &mut Scenario) {
    let first = scenario.queues.iter_mut().take(1);
    let throttles = first.flat_map(|it| &mut it.throttles);
    for it in throttles.filter(|it| it.counts_cost && it.key != ThrottleKey::FairnessKey) {
        it.limit.max_deliveries = it.limit.max_deliveries * 3 / 4;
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

/// Buckets with equal limits fill at the same moment.
fn draw_equal_throttles(random: &mut Random, limit: ThrottleLimit) -> Vec<Throttle> {
    let names = ["first", "second", "third"].into_iter();
    let names = names.take(random.one_of(&[1, 2, 2, 2, 3]));
    let throttles = names.map(|name| Throttle {
        name,
        key: match name == "first" && random.one_in(3) {
            true => ThrottleKey::None,
            false => draw_key(random),
        },
        limit,
        counts_cost: false,
    });
    throttles.collect()
}

fn draw_queues(random: &mut Random, throttles: &[Throttle], has_costs: bool) -> Vec<QueueSpec> {
    let count = match has_costs {
        true => random.one_of(&[1, 2, 2, 3, 3, 4]),
        false => random.one_of(&[2, 3, 3, 4]),
    };
    let has_subsets = !has_costs || random.one_in(2);
    let all_share_first = random.one_in(2);
    let queues = ["a", "b", "c", "d"].into_iter().take(count).map(|name| {
        let mut own = throttles.to_vec();
        own.retain(|it| !has_subsets || all_share_first && it.name == "first" || random.one_in(2));
        if own.is_empty() {
            own.extend(random.pick(throttles));
        }
        QueueSpec {
            name,
            throttles: own,
            pool: None,
        }
    });
    queues.collect()
}

/// Limits the workers of the first queue, and of some others.
fn draw_pools(random: &mut Random, scenario: &mut Scenario) {
    // A round of long jobs takes much CPU time, and more in a cluster or with many cheap jobs.
    let is_slow = scenario.layout.nodes == 1 && random.one_in(6);
    if is_slow {
        scenario.fairness = Fairness::Deliveries;
        scenario.phases = 4;
    }
    for queue in &mut scenario.queues {
        let is_first = queue.name == "a";
        let percent = match is_slow && is_first {
            true => random.one_of(&[600, 3_000]),
            false => random.one_of(&[25, 40, 90, 200]),
        };
        queue.pool = (is_first || random.one_in(4)).then(|| Pool {
            concurrency: random.one_of(&[1, 2, 3]),
            job_ms: scenario.scale.window_ms * percent / 100,
        });
    }
}

fn draw_streams(random: &mut Random, scenario: &Scenario) -> Vec<StreamSpec> {
    let mut throttles = scenario.throttles.iter().chain(&scenario.variants);
    let has_wait_lists = throttles.all(|it| it.key == ThrottleKey::Header);
    let weight_max = random.one_of(&[1, 1, WEIGHT_MAX]);
    let tenants = TENANTS.map(|it| (it, 1 + random.below(weight_max.into())));
    let has_priorities = random.one_in(4);
    let names = Vec::from_iter(scenario.queue_names());
    // Every queue has a stream. A busy queue has more, so that its workers always find a job.
    let busy = scenario.queues.iter().filter(|it| it.pool.is_some());
    let mut queues = names.clone();
    queues.extend(busy.flat_map(|it| [it.name; 2]));
    let count = queues.len().max(3 + random.index(5));
    queues.resize_with(count, || random.one_of(&names));
    let kinds = [Costs::Cheap, Costs::Costly, Costs::Mixed].into_iter();
    let mut all: Vec<StreamSpec> = Vec::new();
    for (queue, costs) in queues.into_iter().zip(kinds.cycle().skip(random.index(3))) {
        let (tenant, weight) = random.one_of(&tenants);
        let new = StreamSpec {
            queue,
            tenant,
            account: random.one_of(&["x", "y"]),
            costs,
            weight: u32::try_from(weight).unwrap_or(1),
            priority: u8::from(has_priorities && random.one_in(2)),
        };
        // No stream may have to wait for the older jobs of another. With busy workers, a bucket may
        // never move those to a wait list.
        let has_wait_lists = has_wait_lists && scenario.pool(queue).is_none();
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
