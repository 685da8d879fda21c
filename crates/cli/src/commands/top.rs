//! `tanda top`.

use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

use clap::Args;
use serde_json::{Value, json};
use tanda_api::{
    controls::ControlSummary,
    queue::{self, Details, List, Summary},
    rabbit_queue::{DOWN, PAUSED, Queue},
};
use tanda_text::parse_duration;
use tokio::time::sleep;

use crate::{
    connect::{HttpClient, Target, decode, queue_path},
    failure::Failure,
    input::StopSignals,
    output::Output,
    resources::lists::list_path,
    text::{Table, counted, grouped, timestamps},
};

#[derive(Args, Debug)]
#[command(after_help = "\
CHANGE is the change in waiting jobs per second. PAUSED appears while a queue or a tenant
is paused. SIGINT or SIGTERM stops the command.
If standard output is not a terminal, the tables are printed one after another.")]
pub(crate) struct TopArgs {
    /// Refresh interval
    #[arg(long, value_name = "DURATION", default_value = "2s", value_parser = parse_duration)]
    interval: Duration,
    /// Number of queues to show, largest first
    #[arg(long, value_name = "N", default_value_t = 20)]
    queues: usize,
    /// Exit after this many refreshes
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    count: Option<u64>,
}

pub(crate) async fn run(args: TopArgs, mut target: Target) -> Result<(), Failure> {
    if args.interval.is_zero() {
        return Err(Failure::Usage("--interval must be above zero".to_owned()));
    }
    let vhost = target.take_vhost();
    let api = target.http()?;
    let mut signals = StopSignals::listen()?;
    let mut last: Option<Sample> = None;
    let mut samples = 0;
    loop {
        let response = tokio::select! {
            response = read_queues(&api, vhost.as_deref()) => response?,
            () = signals.arrived() => return Ok(()),
        };
        let sample = Sample::new(&response, Instant::now());
        let mut out = Output::new();
        if target.json {
            out.json(sample.as_json(last.as_ref()))?;
        } else {
            if out.is_terminal {
                out.clear_screen()?;
            } else if samples > 0 {
                out.line("")?;
            }
            out.line(timestamps::utc(timestamps::now_ms()))?;
            out.table(&sample.table(last.as_ref(), args.queues))?;
            if let Some(more) = sample
                .queues
                .len()
                .checked_sub(args.queues)
                .filter(|it| *it > 0)
            {
                out.line(format_args!("and {} more", grouped(more as u64)))?;
            }
        }
        out.flush()?;
        samples += 1;
        if args.count.is_some_and(|count| samples >= count) {
            return Ok(());
        }
        last = Some(sample);
        tokio::select! {
            () = sleep(args.interval) => {}
            () = signals.arrived() => return Ok(()),
        }
    }
}

/// Fetches a virtual host's queues and counts, in the format of `/api/tanda/queues`.
async fn read_queues(api: &HttpClient, vhost: Option<&str>) -> Result<List, Failure> {
    if vhost.is_none() {
        return decode(&api.read("/api/tanda/queues").await?);
    }
    let listed = api.read(&list_path("queues", vhost)).await?;
    let mut queues = Vec::new();
    let mut add = |name, counts: Option<queue::Counts>, controls| {
        let unavailable = counts.is_none();
        queues.push(Summary {
            controls: Some(controls),
            name,
            counts,
            unavailable,
        });
    };
    for queue in decode::<Vec<Queue>>(&listed)? {
        let controls = ControlSummary {
            paused: queue.state == PAUSED,
            paused_fairness_keys: queue.paused_fairness_keys,
            messages_held: queue.messages_held,
        };
        let name = queue.name;
        let (ready, leased) = (queue.messages_ready, queue.messages_unacknowledged);
        if queue.messages == ready + leased {
            let counts = queue::Counts {
                depth: ready,
                ready,
                in_flight: leased,
                active_consumers: queue.consumers,
                ..queue::Counts::default()
            };
            add(name, (queue.state != DOWN).then_some(counts), controls);
            continue;
        }
        // The list does not break down the remaining messages by state.
        match api.read(&queue_path(vhost, &name)).await {
            Ok(details) => {
                let Details { name, counts, .. } = decode(&details)?;
                add(name, Some(counts), controls);
            }
            Err(Failure::NotFound(_)) => {}
            Err(failure) => return Err(failure),
        }
    }
    Ok(List { queues })
}

/// The counts of all queues at one point in time.
#[derive(Debug)]
struct Sample {
    at: Instant,
    /// `None` for an unavailable queue.
    queues: BTreeMap<String, Option<QueueSample>>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct QueueSample {
    waiting: u64,
    leased: u64,
    ready: u64,
    delayed: u64,
    throttled: u64,
    behind: u64,
    parked: u64,
    consumers: u64,
    is_paused: bool,
    paused_keys: u64,
}

impl QueueSample {
    fn of(counts: &queue::Counts, controls: ControlSummary) -> Self {
        Self {
            waiting: counts.depth,
            leased: counts.in_flight,
            ready: counts.ready,
            delayed: counts.delayed,
            throttled: counts.throttled,
            behind: counts.behind,
            parked: counts.unclassified + counts.stopped,
            consumers: counts.active_consumers.into(),
            is_paused: controls.paused,
            paused_keys: controls.paused_fairness_keys,
        }
    }

    fn pause(self) -> Option<String> {
        match (self.is_paused, self.paused_keys) {
            (true, _) => Some("queue".to_owned()),
            (false, 0) => None,
            (false, keys) => Some(counted(keys, "tenant")),
        }
    }

    /// The counts in the order of `HEADINGS`.
    fn columns(self) -> [u64; 8] {
        [
            self.waiting,
            self.ready,
            self.delayed,
            self.throttled,
            self.behind,
            self.parked,
            self.leased,
            self.consumers,
        ]
    }
}

const HEADINGS: [&str; 9] = [
    "WAITING",
    "READY",
    "DELAYED",
    "THROTTLED",
    "WAITING FOR ORDER",
    "PARKED",
    "IN FLIGHT",
    "CONSUMERS",
    "CHANGE",
];

impl Sample {
    fn new(response: &List, at: Instant) -> Self {
        let entry = |queue: &Summary| {
            let controls = queue.controls.unwrap_or_default();
            (
                queue.name.clone(),
                queue
                    .counts
                    .as_ref()
                    .map(|it| QueueSample::of(it, controls)),
            )
        };
        let queues = response.queues.iter().map(entry);
        Self {
            at,
            queues: queues.collect(),
        }
    }

    /// Change in waiting messages per second since the previous sample.
    fn change(&self, name: &str, last: Option<&Self>) -> Option<i64> {
        let last = last?;
        let seconds = self.at.duration_since(last.at).as_secs_f64();
        let (now, then) = ((*self.queues.get(name)?)?, (*last.queues.get(name)?)?);
        let grown = i128::from(now.waiting) - i128::from(then.waiting);
        if seconds <= 0.0 {
            return None;
        }
        per_second(grown, seconds)
    }

    fn table(&self, last: Option<&Self>, rows: usize) -> Table {
        let mut queues: Vec<_> = self.queues.iter().collect();
        // The sort is stable, so ties stay ordered by name. Unavailable queues come first.
        queues.sort_by_key(|(_, counts)| {
            std::cmp::Reverse(counts.map_or(u64::MAX, |it| it.waiting + it.leased))
        });
        queues.truncate(rows);
        let mut headings = HEADINGS.to_vec();
        if queues
            .iter()
            .any(|(_, sample)| sample.and_then(QueueSample::pause).is_some())
        {
            headings.push("PAUSED");
        }
        let mut table = Table::new(&["QUEUE"], &headings);
        for (name, counts) in queues {
            let Some(counts) = counts else {
                table.unavailable_row([name.clone()]);
                continue;
            };
            let change = self.change(name, last);
            let mut row = vec![name.clone()];
            row.extend(counts.columns().map(grouped));
            row.push(change.map_or_else(String::new, signed));
            row.extend(counts.pause());
            table.row(row);
        }
        table
    }

    fn as_json(&self, last: Option<&Self>) -> Value {
        let queue = |(name, counts): (&String, &Option<QueueSample>)| {
            let Some(counts) = counts else {
                return json!({"name": name, "unavailable": true});
            };
            json!({
                "name": name,
                "depth": counts.waiting,
                "ready": counts.ready,
                "delayed": counts.delayed,
                "throttled": counts.throttled,
                "behind": counts.behind,
                "parked": counts.parked,
                "in_flight": counts.leased,
                "active_consumers": counts.consumers,
                "paused": counts.is_paused,
                "paused_fairness_keys": counts.paused_keys,
                "change_per_second": self.change(name, last),
            })
        };
        let queues: Value = self.queues.iter().map(queue).collect();
        json!({"at_ms": timestamps::now_ms(), "queues": queues})
    }
}

#[expect(
    clippy::cast_precision_loss,
    clippy::cast_possible_truncation,
    reason = "a rate for display, of numbers far below 2^53"
)]
fn per_second(grown: i128, seconds: f64) -> Option<i64> {
    let rate = (grown as f64 / seconds).round();
    rate.is_finite().then_some(rate as i64)
}

/// "+1,200/s".
fn signed(change: i64) -> String {
    let sign = match change {
        0 => return "0/s".to_owned(),
        ..0 => "-",
        1.. => "+",
    };
    format!("{sign}{}/s", grouped(change.unsigned_abs()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample(at: Instant, depths: &[(&str, u64)]) -> Sample {
        let queue = |(name, depth): &(&str, u64)| {
            let counts = json!({ "depth": depth, "in_flight": 1, "active_consumers": 2 });
            json!({ "name": name, "counts": counts })
        };
        let queues: Value = depths.iter().map(queue).collect();
        Sample::new(&decode(&json!({ "queues": queues })).unwrap(), at)
    }

    #[test]
    fn the_fullest_queues_come_first_with_their_change() {
        let begun = Instant::now();
        let first = sample(begun, &[("a", 100), ("b", 10)]);
        let then = begun + Duration::from_secs(2);
        let second = sample(then, &[("a", 50), ("b", 2_410), ("c", 5)]);
        let text = second.table(Some(&first), 2).lines().join("\n");
        let rows: Vec<&str> = text.lines().collect();
        assert_eq!(rows.len(), 3, "{text}");
        assert!(
            rows[1].starts_with("b") && rows[1].ends_with("+1,200/s"),
            "{text}"
        );
        assert!(
            rows[2].starts_with("a") && rows[2].ends_with("-25/s"),
            "{text}"
        );
        assert_eq!(second.change("c", Some(&first)), None);
        let json = second.as_json(Some(&first));
        assert_eq!(json["queues"][0]["change_per_second"], -25);
        assert_eq!(json["queues"][2]["change_per_second"], Value::Null);
    }
}
