//! The queues, the throttles and the streams of a run.

use std::fmt;

use tanda_model::ThrottleLimit;
use tanda_model::settings::{Setting, Values};

use super::COST_HEADER;
use super::stream::StreamSpec;
use super::throttle::Throttle;
use super::workers::Pool;
use crate::Canary;
use crate::faultless::Layout;
use crate::settings::PRIORITY_HEADER;

#[derive(Debug)]
pub(super) struct Scenario {
    pub(super) layout: Layout,
    pub(super) sync_ms: u64,
    pub(super) queues: Vec<QueueSpec>,
    /// The first declaration of each name.
    pub(super) throttles: Vec<Throttle>,
    /// Declarations of the same names, which may have another key or unit. A queue can change to
    /// any of them.
    pub(super) variants: Vec<Throttle>,
    /// The limit of the first throttle, to which the costs and times of the run are scaled.
    pub(super) scale: ThrottleLimit,
    pub(super) streams: Vec<StreamSpec>,
    pub(super) fairness: Fairness,
    pub(super) phases: u64,
}

#[derive(Debug)]
pub(super) struct QueueSpec {
    pub(super) name: &'static str,
    /// The declarations at the start.
    pub(super) throttles: Vec<Throttle>,
    /// Without a pool, a worker is always free.
    pub(super) pool: Option<Pool>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fairness {
    Deliveries,
    Cost,
    Time,
}

impl Scenario {
    pub(super) fn queue_names(&self) -> impl Iterator<Item = &'static str> {
        self.queues.iter().map(|it| it.name)
    }

    pub(super) fn pool(&self, queue: &str) -> Option<Pool> {
        self.queues.iter().find(|it| it.name == queue)?.pool
    }

    /// Whether a queue declares only some of the throttles.
    pub(super) fn has_subsets(&self) -> bool {
        let mut queues = self.queues.iter();
        queues.any(|it| it.throttles.len() < self.throttles.len())
    }

    pub(super) fn settings(&self, throttles: &[Throttle], canary: Canary) -> Values {
        let mut throttles = throttles.to_vec();
        if canary == Canary::HalvedLimits {
            throttles.iter_mut().for_each(|it| it.limit.window_ms *= 2);
        }
        let mut values = Values::default();
        values.set(Setting::QueueType, Some("fila".into()));
        let fairness = match self.fairness {
            Fairness::Deliveries => "deliveries",
            Fairness::Cost => "cost",
            Fairness::Time => "time",
        };
        values.set(Setting::Fairness, Some(fairness.into()));
        if self.throttles.iter().any(|it| it.counts_cost) {
            let header = canary.cost_header(COST_HEADER);
            values.set(Setting::CostHeader, Some(header.into()));
        }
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
        write!(
            f,
            "{nodes} nodes, {shards} shards, fairness by {:?}",
            self.fairness
        )?;
        for queue in &self.queues {
            let keys = Vec::from_iter(queue.throttles.iter().map(|it| (it.name, it.key)));
            let workers = if queue.pool.is_some() { "busy" } else { "idle" };
            write!(f, ", {workers} {} with {keys:?}", queue.name)?;
        }
        let costs = self.throttles.iter().filter(|it| it.counts_cost).count();
        write!(f, ", {costs} count cost, {} variants", self.variants.len())
    }
}
