//! Keeps the counters of queues and quotas from falling. Each engine counts from zero, so a scrape
//! adds what earlier scrapes have seen of earlier engines.

use std::{collections::BTreeMap, time::Duration};

use tanda_model::{GroupId, NodeId, QueueId};
use tanda_runtime::shard::Monotonic;
use tokio::time::Instant;

use super::families::{Family, Labels};

/// A series is forgotten once no scrape has had it for this long.
const RETENTION: Duration = Duration::from_secs(3600);
/// With more series than this, only those of the last scrape are kept.
const SERIES_MAX: usize = 30_000;

#[derive(Debug, Default)]
pub(crate) struct CounterHistory(BTreeMap<(&'static str, Labels), Series>);

/// Where a value was counted. A counter restarts when this changes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct CounterOrigin {
    pub(crate) queue: QueueId,
    pub(crate) group: GroupId,
    pub(crate) leader: Option<NodeId>,
}

#[derive(Debug, Default)]
struct Series {
    source: CounterOrigin,
    counter: Monotonic,
    /// The last reading.
    value: u64,
    /// `None` during a scrape that has the series.
    scraped_at: Option<Instant>,
}

impl CounterHistory {
    /// The total of a series. Without a reading it keeps its last total, if it has one above 0.
    pub(crate) fn total(
        &mut self,
        family: &Family,
        labels: &Labels,
        reading: Option<(CounterOrigin, u64)>,
    ) -> Option<u64> {
        let key = (family.name, labels.clone());
        if reading.is_none_or(|(_, value)| value == 0) && !self.0.contains_key(&key) {
            return reading.map(|_| 0);
        }
        let series = self.0.entry(key).or_default();
        series.scraped_at = None;
        if let Some((source, value)) = reading {
            if std::mem::replace(&mut series.source, source) != source {
                series.counter.follow(0);
            }
            series.counter.follow(value);
            series.value = value;
        }
        Some(series.counter.total)
    }

    /// Like [`Self::total`], for a count that outlasts its queue's leaders. A failover may take
    /// back its last events, which must not look like a restart from zero.
    pub(crate) fn durable_total(
        &mut self,
        family: &Family,
        labels: &Labels,
        reading: Option<(QueueId, u64)>,
    ) -> Option<u64> {
        let reading = reading.map(|(queue, value)| {
            let source = CounterOrigin {
                queue,
                ..CounterOrigin::default()
            };
            let known = self.0.get(&(family.name, labels.clone()));
            let highest = known
                .filter(|it| it.source == source)
                .map_or(0, |it| it.value);
            (source, value.max(highest))
        });
        self.total(family, labels, reading)
    }

    /// Adds a series with its [total](Self::total) to `family`.
    pub(crate) fn add(
        &mut self,
        family: &mut Family,
        labels: Labels,
        reading: Option<(CounterOrigin, u64)>,
    ) {
        if let Some(total) = self.total(family, &labels, reading) {
            family.add(labels, total as f64);
        }
    }

    pub(crate) fn end_scrape(&mut self, now: Instant) {
        let retention = if self.0.len() > SERIES_MAX {
            Duration::ZERO
        } else {
            RETENTION
        };
        self.0
            .retain(|_, it| now - *it.scraped_at.get_or_insert(now) <= retention);
    }
}

#[cfg(test)]
mod tests {
    use super::{super::families::Families, *};

    #[test]
    fn a_durable_total_restarts_only_with_its_queue() {
        let (mut history, family) = (CounterHistory::default(), Family::new("a_total", ""));
        let totals = [(1, 5), (1, 4), (1, 6), (2, 1)].map(|(queue, value)| {
            history.durable_total(&family, &Labels::new(), Some((QueueId(queue), value)))
        });
        assert_eq!(totals, [5, 5, 6, 7].map(Some));
    }

    #[test]
    fn a_total_outlasts_leaders_and_outages_until_it_expires() {
        let (mut history, mut families) = (CounterHistory::default(), Families::default());
        let (family, labels, now) = (
            families.family("a_total", ""),
            Labels::new(),
            Instant::now(),
        );
        let on = |node, value| {
            Some((
                CounterOrigin {
                    leader: Some(NodeId(node)),
                    ..CounterOrigin::default()
                },
                value,
            ))
        };
        let readings = [on(1, 0), on(1, 5), None, on(2, 7), on(2, 8), on(2, 1)];
        let totals = readings.map(|it| history.total(family, &labels, it).unwrap());
        assert_eq!(totals, [0, 5, 5, 12, 13, 14]);
        history.end_scrape(now);
        history.end_scrape(now + 2 * RETENTION);
        assert_eq!(history.total(family, &labels, None), None);
    }
}
