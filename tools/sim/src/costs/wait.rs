//! Bounds the wait of one job.

use tanda_model::Millis;
use tanda_model::cost::FAIRNESS_COST_MAX;

use super::credit::SCALE;
use super::meter::Meter;
use super::scenario::Fairness;
use super::stream::{Stream, StreamSpec};
use super::view::View;
use crate::failure::{Violation, ensure};

/// How long a job may wait if up to three queues with idle workers share its buckets.
const WINDOWS_MAX: u64 = 100;
/// This many cheap jobs of a busy queue can precede a job that costs the whole limit.
const BUSY_JOBS_MAX: u64 = 20;
/// Beyond its credit, a rival may finish its turn and have the next one.
const RIVAL_TURNS: u64 = 2;

pub(super) struct Wait {
    spec: StreamSpec,
    tag: u64,
    start: Millis,
    bound_ms: u64,
    rivals: Vec<Rival>,
    is_excused: bool,
}

/// A stream that fairness may serve first.
struct Rival {
    spec: StreamSpec,
    /// What its tenant has received so far.
    received: u64,
    /// Its credit ends when it has received this much.
    received_max: u64,
    /// When it has last used its credit.
    served_at: Option<Millis>,
}

impl Wait {
    pub(super) fn new(view: View<'_>, stream: &Stream, tag: u64) -> Self {
        let spec = stream.spec;
        let others = view.scenario.streams.iter();
        Self {
            spec,
            tag,
            start: view.now,
            bound_ms: bound_ms(view, &spec),
            rivals: others
                .filter_map(|it| Rival::new(view, &spec, it))
                .collect(),
            is_excused: false,
        }
    }

    /// Whether the job has been delivered or dead-lettered, or rightly waits.
    pub(super) fn is_over(&mut self, view: View<'_>) -> Result<bool, Violation> {
        let Self { spec, tag, .. } = *self;
        let stream = view.streams.iter().find(|it| it.spec == spec);
        let Some(stream) = stream.filter(|it| it.waiting.contains(&tag) && !self.is_excused) else {
            return Ok(true);
        };
        self.rivals.iter_mut().for_each(|it| it.follow(view));
        let cost = stream.cost(tag);
        if self.start.until(view.now) < self.bound_ms {
            return Ok(false);
        }
        // The next phase continues the wait with the credit that is left.
        self.is_excused = self.rivals.iter().any(Rival::is_using_credit);
        let served = self.rivals.iter().filter_map(|it| it.served_at);
        let waited_ms = served.fold(self.start, Millis::max).until(view.now);
        ensure(
            self.is_excused || waited_ms < self.bound_ms,
            "no job starves",
            || {
                format!(
                    "job {tag} of {spec:?} costs {cost}, and is not delivered in {waited_ms} ms"
                )
            },
        )?;
        Ok(self.is_excused)
    }
}

impl Rival {
    /// `None` if the bound alone leaves enough time for the turns of `spec`.
    fn new(view: View<'_>, own: &StreamSpec, spec: &StreamSpec) -> Option<Self> {
        if !view.are_rivals(own, spec) || own.priority != spec.priority {
            return None;
        }
        let scenario = view.scenario;
        let has_long_turns = view.is_busy(own) || spec.weight > 1;
        let (turn, has_lasting_credit) = match scenario.fairness {
            Fairness::Deliveries => (1, false),
            Fairness::Cost => {
                let turn = scenario.scale.max_deliveries.min(FAIRNESS_COST_MAX.into());
                // A rival keeps credit from the time when a declaration gave it its own bucket.
                let is_owed = view.credit.of(spec, own) > turn * SCALE;
                let has_cost_bucket = view.buckets.of(*own).any(|it| it.counts_cost);
                (
                    turn,
                    !scenario.variants.is_empty() && is_owed
                        || !has_cost_bucket && scenario.has_subsets(),
                )
            }
            Fairness::Time => {
                let pool = scenario.pool(own.queue);
                (
                    pool.map_or(scenario.scale.window_ms / 2, |it| it.job_ms),
                    true,
                )
            }
        };
        let turns = if has_long_turns { RIVAL_TURNS } else { 0 };
        let received = view.credit.received(spec);
        (has_long_turns || has_lasting_credit).then(|| Self {
            spec: *spec,
            received,
            received_max: received + view.credit.of(spec, own) + turns * turn * SCALE,
            served_at: None,
        })
    }

    fn follow(&mut self, view: View<'_>) {
        let received = view.credit.received(&self.spec);
        if received > self.received && self.received < self.received_max {
            self.served_at = Some(view.now);
        }
        self.received = received;
    }

    const fn is_using_credit(&self) -> bool {
        self.served_at.is_some() && self.received < self.received_max
    }
}

/// The longest wait while no rival uses its credit.
fn bound_ms(view: View<'_>, stream: &StreamSpec) -> u64 {
    let scenario = view.scenario;
    let queues = scenario.queues.len().max(3) as u64;
    let reservations = view.buckets.meters.values().map(Meter::reservation_ms);
    let reservation_ms = reservations.max().unwrap_or(0);
    let busy = scenario.queues.iter().filter_map(|queue| {
        let job_ms = queue.pool?.job_ms;
        Some(match queue.name == stream.queue {
            true => job_ms,
            false => job_ms.min(reservation_ms),
        })
    });
    WINDOWS_MAX * scenario.scale.window_ms * queues / 3 + BUSY_JOBS_MAX * busy.sum::<u64>()
}
