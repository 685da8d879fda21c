//! Serves a queue's states, rates and outcomes over time, all from one timeline so that they agree.

use axum::extract::{Path, RawQuery};
use tanda_api::queue_history::{OutcomeCount, Outcomes, QueueHistory, QueueHistorySample};
use tanda_model::{QueueLedger, manage::monitor::Counter};

use super::{history::longest_timeline, json, queue_ref::QueueRef};
use crate::blocking;
use crate::http::auth::{AuthContext, scope::QueuePath};
use crate::http::cluster;
use crate::http::monitor::{
    QueueKey,
    queue_history::{
        HOUR_MS, RETENTION_MS, outcomes::OutcomeTotals, point::Point, timeline::Timeline,
    },
};
use crate::http::protocol::{Answer, Json, Problem, Query, bad_query};
use crate::http::queries::work;
use crate::http::route_table::Routes;
use crate::http::state::Api;

const STEP_MS_DEFAULT: u64 = 10_000;
const STEPS_MAX: u64 = 720;
const RATE_WINDOW_MS: u64 = 10_000;
/// Over a shorter time, one message would look like a high rate.
const RATE_WINDOW_MS_MIN: u64 = 1000;

pub(super) fn routes(routes: &mut Routes) {
    for path in [
        "/api/tanda/queues/{name}/history",
        "/api/tanda/vhosts/{vhost}/queues/{name}/history",
    ] {
        let summary = "Show a queue's recent states, rates and outcomes";
        routes.get(path, summary, show).query(&[
            (
                "age",
                "The seconds to return; 3600 by default, and at most 86400",
            ),
            (
                "step",
                "The seconds between samples; by default 10, or a 360th of a longer age",
            ),
        ]);
    }
}

async fn show(
    state: Api,
    auth: AuthContext,
    Path(path): Path<QueuePath>,
    RawQuery(query): RawQuery,
) -> Answer<QueueHistory> {
    let (vhost, name) = path.resolve(&auth);
    if !auth.principal.has_any_permission(&vhost, &name) {
        return Err(Problem::queue_not_found(&name));
    }
    let period = Period::read(&Query::read(query.as_deref())?)?;
    let queue = QueueRef::open(&state, &vhost, &name).await?;
    let now = state.clock.now();
    let outcomes = work::jobs(&state, queue.vhost, &name).await?.outcomes;
    let sample = queue.sample().await?;
    let leader = cluster::view(&state).and_then(|it| it.leader_of(sample.group));
    let present = Point::of(&sample, leader, now).with_outcomes(&outcomes);
    let age_ms = period.age_ms + period.rate_window_ms();
    let (key, history) = (QueueKey::of(&sample), &state.monitor.queue_history);
    let timeline = match history.of_new_queue(key, &present, &outcomes.ledger) {
        Some(timeline) => timeline,
        None => longest_timeline(&state, key, age_ms).await?,
    };
    let wall_now = state.clock.wall_offset().to_wall(now);
    let samples = blocking::run(move || {
        let timeline = timeline.ending_with(present).shifted(now, wall_now);
        period.samples(&timeline, wall_now.0)
    });
    let ledger = outcomes.ledger;
    let length = ledger.arrived.saturating_sub(ledger.departed_total());
    Ok(Json(QueueHistory {
        samples: samples.await?,
        ledger: json::ledger(&QueueLedger { length, ledger }),
    }))
}

#[derive(Clone, Copy)]
struct Period {
    age_ms: u64,
    step_ms: u64,
}

impl Period {
    fn read(query: &Query<'_>) -> Result<Self, Problem> {
        let ms = |seconds: usize| (seconds as u64).saturating_mul(1000).min(RETENTION_MS);
        let age_ms = query.number("age")?.map_or(HOUR_MS, ms);
        let default_ms = STEP_MS_DEFAULT * age_ms.div_ceil(HOUR_MS);
        let step_ms = query.number("step")?.map_or(default_ms, ms);
        // A client may ask for all that there is with any high age.
        let age_ms = age_ms.min(HOUR_MS.max(step_ms * STEPS_MAX));
        if age_ms / step_ms > STEPS_MAX {
            return Err(bad_query(format!(
                "age is {}, but the maximum is {STEPS_MAX} times step ({})",
                age_ms / 1000,
                step_ms / 1000
            )));
        }
        Ok(Self { age_ms, step_ms })
    }

    fn rate_window_ms(self) -> u64 {
        match self.age_ms > HOUR_MS {
            true => self.step_ms.max(RATE_WINDOW_MS),
            false => RATE_WINDOW_MS,
        }
    }

    /// The first known values, those at each multiple of the step, and the present ones.
    fn samples(self, timeline: &Timeline, now_ms: u64) -> Vec<QueueHistorySample> {
        let first = timeline.first_since(now_ms.saturating_sub(self.age_ms));
        let start_ms = first.map_or(now_ms, |it| it.at_ms);
        let steps = start_ms / self.step_ms + 1..=now_ms / self.step_ms;
        let mut times = vec![start_ms];
        times.extend(steps.map(|it| it * self.step_ms).chain([now_ms]));
        times.dedup();
        let points = times.into_iter().filter_map(|it| timeline.at(it));
        points
            .map(|it| describe(timeline, &it, self.rate_window_ms()))
            .collect()
    }
}

fn describe(timeline: &Timeline, point: &Point, window_ms: u64) -> QueueHistorySample {
    let base = timeline.first_since(point.at_ms.saturating_sub(window_ms));
    let base = base.filter(|it| it.at_ms + RATE_WINDOW_MS_MIN <= point.at_ms);
    let rate = |total: &dyn Fn(&Point) -> Option<u64>| {
        let base = base.as_ref()?;
        let rise = total(point)?.saturating_sub(total(base)?);
        Some(rise as f64 * 1000.0 / (point.at_ms - base.at_ms) as f64)
    };
    let counted = |counters: &[Counter]| {
        rate(&|point| {
            counters
                .iter()
                .map(|it| point.counters.get(*it as usize))
                .sum()
        })
    };
    let outcome = |total: fn(OutcomeTotals) -> u64| OutcomeCount {
        total: point.outcomes().map_or(0, total),
        rate: rate(&|it| it.outcomes().map(total)),
    };
    let [
        messages,
        ready,
        in_flight,
        delayed,
        throttled,
        behind,
        parked,
    ] = point.lengths;
    QueueHistorySample {
        at_ms: point.at_ms,
        messages,
        ready,
        in_flight,
        delayed,
        retrying: point.retrying(),
        throttled,
        behind,
        parked,
        publish_rate: counted(&[Counter::Enqueue]),
        deliver_rate: counted(&[
            Counter::Deliver,
            Counter::DeliverNoAck,
            Counter::Get,
            Counter::GetNoAck,
        ]),
        redeliver_rate: counted(&[Counter::Redeliver]),
        ack_rate: counted(&[Counter::Ack]),
        outcomes: point.outcomes().map(|_| Outcomes {
            completed: outcome(|it| it.completed),
            dead_lettered: outcome(|it| it.dead_lettered),
            dropped: outcome(|it| it.dropped),
            removed: outcome(|it| it.removed),
            refused: outcome(|it| it.refused),
        }),
        failures: point.jobs().map(|it| OutcomeCount {
            total: it.failed,
            rate: rate(&|it| Some(it.jobs()?.failed)),
        }),
        mean_wait_ms: base.and_then(|it| timeline.mean_wait_ms(it.at_ms, point.at_ms)),
    }
}
