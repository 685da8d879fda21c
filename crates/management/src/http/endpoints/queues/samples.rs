//! Serves the history as the `samples` of RabbitMQ's management API.

use std::{cell::Cell, cmp::Ordering};

use serde_json::value::RawValue;
use tanda_api::{
    rabbit_queue::{ListedQueue, Queue},
    rates::{MessageStats, RateSample, SampledRate, Samples},
    topology::Listing,
};
use tanda_model::{Millis, manage::monitor::Counter};
use tanda_runtime::clock::Clock;

use super::history::longest_timeline;
use crate::http::monitor::{
    QueueKey,
    queue_history::{HOUR_MS, QueueHistory, point::Point, timeline::Timeline},
};
use crate::http::protocol::{Columns, Pages, Parameter, Problem, Query, Row, SortKey, bad_query};
use crate::http::state::ApiState;
use crate::http::views::queue_rows::QueueRow;

pub(crate) const SAMPLE_OPTIONS: &[Parameter] = &[
    (
        "lengths_age",
        "Adds samples of the lengths for this many seconds",
    ),
    ("lengths_incr", "The seconds between those samples"),
    (
        "msg_rates_age",
        "Adds samples of message_stats for this many seconds",
    ),
    ("msg_rates_incr", "The seconds between those samples"),
];

/// The most increments in one range, as in RabbitMQ.
const STEPS_MAX: u64 = 500;
/// The most samples in one list, which then takes about 60 MB.
const LIST_SAMPLES_MAX: usize = 1_000_000;
/// `columns` builds a tree of JSON values, which takes far more memory for each sample.
const COLUMN_SAMPLES_MAX: usize = 100_000;

/// The samples that a query asks for.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SampleRequest {
    lengths: Option<Range>,
    rates: Option<Range>,
    list_samples_max: usize,
    /// A time before the request has read any queue.
    now: Millis,
    wall_now: Millis,
}

#[derive(Clone, Copy, Debug)]
struct Range {
    steps: u64,
    step_ms: u64,
}

impl SampleRequest {
    /// `None` if the query asks for no samples.
    pub(crate) fn read(query: &Query<'_>, clock: &Clock) -> Result<Option<Self>, Problem> {
        let (lengths, rates) = (
            Range::read(query, "lengths")?,
            Range::read(query, "msg_rates")?,
        );
        let now = clock.now();
        Ok(lengths.or(rates).map(|_| Self {
            lengths,
            rates,
            list_samples_max: Columns::read(query).map_or(LIST_SAMPLES_MAX, |_| COLUMN_SAMPLES_MAX),
            now,
            wall_now: clock.wall_offset().to_wall(now),
        }))
    }

    /// Describes one queue, with samples of every state of its messages.
    pub(crate) async fn describe(
        &self,
        state: &ApiState,
        row: &QueueRow<'_>,
    ) -> Result<Queue, Problem> {
        let timeline = longest_timeline(state, QueueKey::of(row.sample), HOUR_MS).await?;
        let timeline = self.complete(timeline, row);
        let mut queue = row.running();
        self.add_to(&mut queue, &timeline);
        if let Some(points) = self.length_points(&timeline) {
            let of = |value: fn(&Point) -> u64| Some(samples(&points, value));
            queue.messages_delayed_details = of(|it| it.lengths[3]);
            queue.messages_throttled_details = of(|it| it.lengths[4]);
            queue.messages_behind_details = of(|it| it.lengths[5]);
            queue.messages_parked_details = of(|it| it.lengths[6]);
        }
        Ok(queue)
    }

    /// Lists queues with samples from this node's history.
    pub(crate) fn list(
        &self,
        history: &QueueHistory,
        pages: &Pages,
        rows: &[QueueRow<'_>],
    ) -> Result<Listing<Box<RawValue>>, Problem> {
        let count = &Cell::new(0);
        let rows = rows.iter().map(|row| SampledRow {
            row,
            request: self,
            history,
            count,
        });
        let listing = pages.rows(&rows.collect::<Vec<_>>())?;
        if count.get() > self.list_samples_max {
            return Err(bad_query(format!(
                "the list would have more than {} samples; use page and a smaller page_size, or \
                 a larger lengths_incr or msg_rates_incr",
                self.list_samples_max
            )));
        }
        Ok(listing)
    }

    /// The timeline up to the present, in Unix time.
    fn complete(&self, timeline: Timeline, row: &QueueRow<'_>) -> Timeline {
        let leader = row.cluster.and_then(|it| it.leader_of(row.sample.group));
        let present = Point::of(row.sample, leader, self.now);
        timeline
            .ending_with(present)
            .shifted(self.now, self.wall_now)
    }

    /// Returns the number of samples.
    fn add_to(&self, queue: &mut Queue, timeline: &Timeline) -> usize {
        let mut count = 0;
        let mut set = |rate: &mut SampledRate, samples: Box<Samples>| {
            count += samples.samples.len();
            rate.history = Some(samples);
        };
        if let Some(points) = self.length_points(timeline) {
            let of = |value: fn(&Point) -> u64| samples(&points, value);
            set(&mut queue.messages_details, of(|it| it.lengths[0]));
            set(&mut queue.messages_ready_details, of(|it| it.lengths[1]));
            set(
                &mut queue.messages_unacknowledged_details,
                of(|it| it.lengths[2]),
            );
        }
        if let Some(range) = self.rates {
            let times = range.times(self.wall_now.0);
            let points: Vec<_> = times.filter_map(|it| timeline.at(it)).collect();
            for (rate, counters) in rates(&mut queue.message_stats) {
                let sum = |point: &Point| {
                    counters
                        .iter()
                        .filter_map(|it| point.counters.get(*it as usize))
                        .sum()
                };
                set(rate.get_or_insert_default(), samples(&points, sum));
            }
        }
        count
    }

    /// The first point is the present, so that a new queue has a sample too.
    fn length_points(&self, timeline: &Timeline) -> Option<Vec<Point>> {
        let (range, now_ms) = (self.lengths?, self.wall_now.0);
        let times = range.times(now_ms.saturating_add(range.step_ms - 1));
        Some(times.filter_map(|it| timeline.at(it.min(now_ms))).collect())
    }
}

impl Range {
    /// As in RabbitMQ, a range needs both of its parameters.
    fn read(query: &Query<'_>, prefix: &str) -> Result<Option<Self>, Problem> {
        let age = query.number(&format!("{prefix}_age"))?;
        let Some((age, step)) = age.zip(query.number(&format!("{prefix}_incr"))?) else {
            return Ok(None);
        };
        let (steps, step_ms) = ((age / step) as u64, (step as u64).saturating_mul(1000));
        if steps > STEPS_MAX {
            return Err(bad_query(format!(
                "{prefix}_age is {age}, but the maximum is {STEPS_MAX} times {prefix}_incr ({step})"
            )));
        }
        Ok(Some(Self { steps, step_ms }))
    }

    /// Multiples of the step, backwards from `end_ms`.
    fn times(self, end_ms: u64) -> impl Iterator<Item = u64> {
        let last = end_ms / self.step_ms;
        (last.saturating_sub(self.steps)..=last)
            .rev()
            .map(move |it| it * self.step_ms)
    }
}

/// Each rate of a queue, with the counters that it sums.
fn rates(stats: &mut MessageStats) -> [(&mut Option<SampledRate>, &'static [Counter]); 11] {
    use Counter as C;
    [
        (&mut stats.publish_details, &[C::Enqueue]),
        (&mut stats.deliver_details, &[C::Deliver]),
        (&mut stats.deliver_no_ack_details, &[C::DeliverNoAck]),
        (&mut stats.get_details, &[C::Get]),
        (&mut stats.get_no_ack_details, &[C::GetNoAck]),
        (&mut stats.get_empty_details, &[C::GetEmpty]),
        (
            &mut stats.deliver_get_details,
            &[C::Deliver, C::DeliverNoAck, C::Get, C::GetNoAck],
        ),
        (&mut stats.ack_details, &[C::Ack]),
        (&mut stats.redeliver_details, &[C::Redeliver]),
        (&mut stats.dead_letter_details, &[C::DeadLetter]),
        (&mut stats.expire_details, &[C::Expire]),
    ]
}

fn samples(newest_first: &[Point], value: impl Fn(&Point) -> u64) -> Box<Samples> {
    let samples = newest_first.iter().map(|it| RateSample {
        sample: value(it),
        timestamp: it.at_ms,
    });
    Box::new(Samples::new(samples.collect()))
}

/// A row that gets its samples only if it is on the requested page.
struct SampledRow<'a> {
    row: &'a QueueRow<'a>,
    request: &'a SampleRequest,
    history: &'a QueueHistory,
    /// The samples of the list so far.
    count: &'a Cell<usize>,
}

impl Row for SampledRow<'_> {
    type Json = ListedQueue;

    fn name(&self) -> &str {
        self.row.name()
    }

    fn json(&self) -> ListedQueue {
        let (mut json, request) = (self.row.json(), self.request);
        if let ListedQueue::Running(queue) = &mut json
            && self.count.get() <= request.list_samples_max
        {
            let timeline = self
                .history
                .timeline(QueueKey::of(self.row.sample), request.now);
            let added = request.add_to(queue, &request.complete(timeline, self.row));
            self.count.set(self.count.get() + added);
        }
        json
    }

    fn sort_key(&self, path: &str) -> Option<SortKey<'_>> {
        let key = self.row.sort_key(path);
        key.or_else(|| Some(SortKey::at(&self.row.json(), path)))
    }

    fn default_order(&self, other: &Self) -> Ordering {
        self.row.default_order(other.row)
    }
}
