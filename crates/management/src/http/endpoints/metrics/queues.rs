//! Metrics of the longest and busiest queues, and of their busiest fairness keys.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

use tanda_model::{
    ClusterView, Ledger,
    manage::{
        controls::ControlSummary,
        monitor::{Counter, Depths, QueueSample, Readings, SERVED_QUEUES_MAX, Served, ServedKeys},
        times::QueueTimes,
        work::{SampleTimes, WorkStats},
    },
};
use tanda_runtime::client::{ClientError, LocalClient};

use super::{
    ledgers::{self, LedgerRow},
    times,
    work::{self, WorkRow},
};
use crate::http::prometheus::{
    counter_history::{CounterHistory, CounterOrigin},
    families::{Families, Labels},
};
use crate::http::queries::scan::QueueScan;
use crate::http::views::queue_rows::QueueRow;

/// The queues that have series of their own.
pub(super) struct TopQueues {
    listed: Vec<Listed>,
    /// The sum of all others.
    omitted: Depths,
    /// Their sums of [`CONTROLS`].
    omitted_controls: [u64; CONTROLS.len()],
    /// Their depths are unknown, so they have only counters.
    unavailable: Vec<Listed>,
    /// Includes those without series.
    unavailable_count: u64,
    /// The most queues with series, which is also the limit for the job types of all.
    max: usize,
}

struct Listed {
    vhost: String,
    sample: QueueSample,
    controls: ControlSummary,
    ledger: Option<Ledger>,
    work: Option<WorkStats>,
    served: Served,
    /// `None` if the queue is unused or unavailable.
    times: Option<QueueTimes>,
    /// `None` if the counters are unknown, or cannot be attributed to one leader.
    source: Option<CounterOrigin>,
}

/// A name, its help text, and its value.
pub(super) type Metric<T> = (&'static str, &'static str, fn(&T) -> u64);

const DEPTHS: [Metric<Depths>; 9] = [
    ("rabbitmq_queue_messages", "Messages in any state", |it| {
        it.messages
    }),
    (
        "rabbitmq_queue_messages_ready",
        "Messages ready for delivery",
        |it| it.ready,
    ),
    (
        "rabbitmq_queue_messages_unacked",
        "Unacknowledged messages",
        |it| it.unacked,
    ),
    ("rabbitmq_queue_consumers", "Consumers", |it| it.consumers),
    (
        "tanda_queue_messages_delayed",
        "Messages that wait for their due time",
        |it| it.delayed,
    ),
    (
        "tanda_queue_messages_throttled",
        "Messages that wait for a throttle",
        |it| it.throttled,
    ),
    (
        "tanda_queue_messages_behind",
        "Messages that wait for their ordering group",
        |it| it.behind,
    ),
    (
        "tanda_queue_messages_parked",
        "Messages that a failed script holds up",
        |it| it.parked,
    ),
    (
        "tanda_queue_messages_bytes",
        "Size of the messages with their properties",
        |it| it.bytes,
    ),
];

const CONTROLS: [Metric<ControlSummary>; 3] = [
    (
        "tanda_queue_paused",
        "1 if the whole queue is paused",
        |it| it.is_paused.into(),
    ),
    (
        "tanda_queue_paused_fairness_keys",
        "Paused fairness keys",
        |it| it.paused_keys,
    ),
    (
        "tanda_queue_messages_held",
        "Ready messages that a pause or an in-flight limit holds back",
        |it| it.held,
    ),
];

const COUNTERS: [Metric<Readings>; 5] = [
    (
        "rabbitmq_queue_messages_published_total",
        "Messages enqueued",
        |it| it[Counter::Enqueue].total,
    ),
    (
        "tanda_queue_messages_delivered_total",
        "Deliveries of all kinds",
        |it| it.deliver_get().total,
    ),
    (
        "tanda_queue_messages_acknowledged_total",
        "Acknowledgements",
        |it| it[Counter::Ack].total,
    ),
    (
        "tanda_queue_messages_redelivered_total",
        "Repeated deliveries",
        |it| it[Counter::Redeliver].total,
    ),
    (
        "tanda_queue_messages_expired_total",
        "Messages that reached their TTL",
        |it| it[Counter::Expire].total,
    ),
];

impl TopQueues {
    /// Half of the places go to the longest queues and the rest to the busiest. Ties go to the
    /// older queue, so that the choice is stable. A tenth of the places are reserved for the
    /// longest queue of each virtual host.
    pub(super) fn select(mut rows: Vec<QueueRow<'_>>, max: usize) -> Self {
        let unavailable: Vec<_> = rows.extract_if(.., |it| it.is_unavailable).collect();
        if rows.len() > max {
            let longest = |it: &QueueRow<'_>| (Reverse(it.sample.depths.messages), it.sample.id);
            let busiest = |it: &QueueRow<'_>| {
                let readings = it.sample.readings();
                let traffic = readings[Counter::Enqueue] + readings.deliver_get();
                (Reverse(traffic.rate_milli), longest(it))
            };
            let mut of_vhost = BTreeMap::new();
            for row in &rows {
                let best = of_vhost.entry(row.vhost).or_insert_with(|| longest(row));
                *best = longest(row).min(*best);
            }
            let mut reserved: Vec<_> = of_vhost.into_values().collect();
            reserved.sort_unstable();
            reserved.truncate(max / 10);
            rows.select_nth_unstable_by_key(max.div_ceil(2), |it| {
                (reserved.binary_search(&longest(it)).is_err(), longest(it))
            });
            let (_, rest) = rows.split_at_mut(max.div_ceil(2));
            rest.select_nth_unstable_by_key(max / 2, busiest);
        }
        let omitted = rows.iter().skip(max).map(|it| it.sample.depths);
        Self {
            omitted: omitted.fold(Depths::default(), |sum, it| sum + it),
            omitted_controls: CONTROLS
                .map(|(.., value)| rows.iter().skip(max).map(|it| value(&it.controls)).sum()),
            listed: rows.iter().take(max).map(Listed::new).collect(),
            unavailable: unavailable.iter().take(max).map(Listed::new).collect(),
            unavailable_count: unavailable.len() as u64,
            max,
        }
    }

    /// Disregards the counters of each group whose leader has changed during the scrape.
    pub(super) fn check_leaders(&mut self, view: &ClusterView) {
        for queue in &mut self.listed {
            queue
                .source
                .take_if(|it| it.leader != view.leader_of(it.group));
        }
    }

    pub(super) async fn read_keys(
        &mut self,
        client: &LocalClient,
        top: usize,
    ) -> Result<(), ClientError> {
        let mut keyed: Vec<_> = self.listed.iter_mut().collect();
        keyed.retain(|it| it.sample.has_served_keys);
        for chunk in keyed.chunks_mut(SERVED_QUEUES_MAX) {
            let queues = chunk.iter().map(|it| it.sample.id).collect();
            let served = client.ask(ServedKeys { queues, top }).await?;
            for (queue, served) in chunk.iter_mut().zip(served) {
                queue.served = served;
            }
        }
        Ok(())
    }

    pub(super) async fn read_times(
        &mut self,
        client: &LocalClient,
        types_max: usize,
    ) -> Result<(), ClientError> {
        // A queue that has never had work needs no series of zeros.
        let used = self.listed.iter().map(|it| &it.sample).filter(|it| {
            it.depths.messages + it.depths.consumers + it.readings().deliver_get().total > 0
        });
        let queues: BTreeSet<_> = used.map(|it| it.id).collect();
        if queues.is_empty() {
            return Ok(());
        }
        let request = |from| SampleTimes {
            from,
            queues: queues.clone(),
            types_max,
        };
        let mut scan = QueueScan::begin(client).await;
        let found = scan.list(request).await?;
        let mut found: BTreeMap<_, _> = found.into_iter().map(|it| (it.id, it)).collect();
        for queue in &mut self.listed {
            queue.times = found.remove(&queue.sample.id);
        }
        Ok(())
    }

    pub(super) fn add_to(&self, out: &mut Families, history: &mut CounterHistory) {
        let all = self
            .listed
            .iter()
            .fold(self.omitted, |sum, it| sum + it.sample.depths);
        out.one(
            "rabbitmq_queues",
            "Queues",
            all.queues + self.unavailable_count,
        );
        let help = "Queues whose group has no leader or does not answer";
        out.one("tanda_queues_unavailable", help, self.unavailable_count);
        let family = out.family("tanda_queue_available", "1 if the queue's group answers");
        for (queues, value) in [(&self.listed, 1.0), (&self.unavailable, 0.0)] {
            queues
                .iter()
                .for_each(|it| family.add(it.labels(None), value));
        }
        out.one("rabbitmq_consumers", "Consumers", all.consumers);
        let help = "Queues without series of their own";
        out.one("tanda_metrics_omitted_queues", help, self.omitted.queues);
        // One series for all omitted queues keeps the sums of these gauges exact.
        let unnamed = || vec![("vhost", String::new()), ("queue", String::new())];
        for (name, help, value) in DEPTHS {
            let family = out.family(name, help);
            for queue in &self.listed {
                family.add(queue.labels(None), value(&queue.sample.depths) as f64);
            }
            family.add(unnamed(), value(&self.omitted) as f64);
        }
        for ((name, help, value), omitted) in CONTROLS.into_iter().zip(self.omitted_controls) {
            let family = out.family(name, help);
            for queue in &self.listed {
                family.add(queue.labels(None), value(&queue.controls) as f64);
            }
            family.add(unnamed(), omitted as f64);
        }
        let help = "Share of recent time in which a consumer could take a message";
        self.each(out, "rabbitmq_queue_consumer_utilisation", help, |it| {
            it.utilisation
        });
        let help = "Age of the oldest ready or throttled message";
        self.each(out, "tanda_queue_oldest_message_age_seconds", help, |it| {
            it.oldest_at.map_or(0, |at| at.until(it.at)) as f64 / 1000.0
        });
        self.add_counters(out, history);
        self.add_keys(out, history);
        let used = self.listed.iter();
        let used = used.filter_map(|it| Some((it.labels(None), it.times.as_ref()?)));
        times::add(out, &used.collect::<Vec<_>>(), self.max);
    }

    fn add_counters(&self, out: &mut Families, history: &mut CounterHistory) {
        let all = || self.listed.iter().chain(&self.unavailable);
        let rows = all().map(|it| LedgerRow {
            queue: it.sample.id,
            labels: it.labels(None),
            ledger: it.ledger.as_ref(),
        });
        ledgers::add_queues(out, history, &rows.collect::<Vec<_>>());
        let rows = all().map(|it| WorkRow {
            labels: it.labels(None),
            source: it.source,
            stats: it.work,
        });
        work::add_queues(out, history, &rows.collect::<Vec<_>>());
        for (name, help, value) in COUNTERS {
            let family = out.family(name, help);
            for queue in all() {
                history.add(
                    family,
                    queue.labels(None),
                    queue.reading(value(queue.sample.readings())),
                );
            }
        }
        let help = "Messages that were cancelled, or removed by a filter";
        let family = out.family("tanda_queue_messages_cancelled_total", help);
        for queue in all() {
            history.add(
                family,
                queue.labels(None),
                queue.reading(queue.controls.cancelled),
            );
        }
        let help = "Messages moved to a dead-letter queue or exchange";
        let family = out.family("tanda_queue_messages_dead_lettered_total", help);
        for queue in all() {
            for (reason, value) in queue.sample.readings().dead_letters() {
                let labels = queue.labels(Some(("reason", reason.name())));
                if let Some(total @ 1..) = history.total(family, &labels, queue.reading(value)) {
                    family.add(labels, total as f64);
                }
            }
        }
    }

    fn each(
        &self,
        out: &mut Families,
        name: &'static str,
        help: &'static str,
        value: impl Fn(&QueueSample) -> f64,
    ) {
        let family = out.family(name, help);
        for queue in &self.listed {
            family.add(queue.labels(None), value(&queue.sample));
        }
    }

    fn add_keys(&self, out: &mut Families, history: &mut CounterHistory) {
        let keys = || {
            let queues = self.listed.iter();
            queues.flat_map(|queue| queue.served.keys.iter().map(move |it| (queue, it)))
        };
        let family = out.family("tanda_fairness_key_delivered_total", "Deliveries of a key");
        for (queue, (key, reading)) in keys() {
            let labels = queue.labels(Some(("key", key)));
            history.add(family, labels, queue.reading(reading.total));
        }
        let help = "A key's share of its queue's recent deliveries";
        let family = out.family("tanda_fairness_key_share_ratio", help);
        for (queue, (key, reading)) in keys() {
            family.add(
                queue.labels(Some(("key", key))),
                queue.served.share(*reading),
            );
        }
        let omitted: u64 = self.listed.iter().map(|it| it.served.omitted as u64).sum();
        let help = "Counted keys of listed queues without series of their own";
        out.one("tanda_metrics_omitted_fairness_keys", help, omitted);
    }
}

impl Listed {
    fn new(row: &QueueRow<'_>) -> Self {
        let (queue, group) = (row.sample.id, row.sample.group);
        let leader = row.cluster.and_then(|it| it.leader_of(group));
        Self {
            vhost: row.vhost.to_owned(),
            sample: row.sample.clone(),
            controls: row.controls,
            ledger: row.ledger.cloned(),
            work: row.work.copied(),
            served: Served::default(),
            times: None,
            source: (!row.is_unavailable).then_some(CounterOrigin {
                queue,
                group,
                leader,
            }),
        }
    }

    fn reading(&self, value: u64) -> Option<(CounterOrigin, u64)> {
        self.source.map(|it| (it, value))
    }

    fn labels(&self, more: Option<(&'static str, &str)>) -> Labels {
        let labels = [("vhost", &*self.vhost), ("queue", &*self.sample.name)];
        let labels = labels.into_iter().chain(more);
        labels
            .map(|(name, value)| (name, value.to_owned()))
            .collect()
    }
}
