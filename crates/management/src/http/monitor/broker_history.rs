//! The broker's recent rates and depths, for charts. Documented in `docs/operations/monitoring.md`.

use std::collections::VecDeque;

use parking_lot::Mutex;
use tanda_api::overview::Sample;
use tanda_model::Millis;
use tanda_runtime::registry::Totals;

pub(crate) const INTERVAL_MS: u64 = 5000;
/// Ten minutes.
const SAMPLES_MAX: usize = 120;
/// A longer period has samples at this interval, for a day.
const LONG_INTERVAL_MS: u64 = 60_000;
const LONG_SAMPLES_MAX: usize = 1440;

/// The oldest samples come first.
#[derive(Debug, Default)]
pub(crate) struct BrokerHistory {
    records: Mutex<VecDeque<Record>>,
    long: Mutex<VecDeque<Sample>>,
}

#[derive(Debug)]
struct Record {
    sample: Sample,
    connections: Totals,
}

impl BrokerHistory {
    pub(super) fn push(&self, sample: Sample, connections: Totals) {
        let mut records = self.records.lock();
        if records.len() == SAMPLES_MAX {
            records.pop_front();
        }
        records.push_back(Record {
            sample,
            connections,
        });
        let mut long = self.long.lock();
        let last_ms = long.back().map(|it| it.at_ms);
        if last_ms.is_none_or(|it| it / LONG_INTERVAL_MS != sample.at_ms / LONG_INTERVAL_MS) {
            if long.len() == LONG_SAMPLES_MAX {
                long.pop_front();
            }
            let recent = records.iter().map(|it| &it.sample);
            long.push_back(with_mean_rates(
                sample,
                recent.filter(|it| Some(it.at_ms) > last_ms),
            ));
        }
    }

    /// The resolution of the samples of a period.
    pub(crate) const fn interval_ms(age_ms: u64) -> u64 {
        match age_ms > INTERVAL_MS * SAMPLES_MAX as u64 {
            true => LONG_INTERVAL_MS,
            false => INTERVAL_MS,
        }
    }

    /// An age of 0 stands for all samples at the short interval.
    pub(crate) fn samples(&self, now: Millis, age_ms: u64) -> Vec<Sample> {
        let mut samples: Vec<_> = match Self::interval_ms(age_ms) {
            INTERVAL_MS => self.records.lock().iter().map(|it| it.sample).collect(),
            _ => self.long.lock().iter().copied().collect(),
        };
        samples.retain(|it| age_ms == 0 || Millis(it.at_ms).until(now) <= age_ms);
        samples
    }

    /// A connection counter's value in `totals`, and its rate since the last sample but one.
    pub(crate) fn rated(&self, now: Millis, totals: &Totals, of: fn(&Totals) -> u64) -> (u64, f64) {
        let samples = self.records.lock();
        let rate = samples.iter().rev().take(2).next_back().map(|before| {
            let span_ms = Millis(before.sample.at_ms).until(now).max(INTERVAL_MS);
            of(totals).saturating_sub(of(&before.connections)) as f64 * 1000.0 / span_ms as f64
        });
        (of(totals), rate.unwrap_or_default())
    }
}

fn with_mean_rates<'a>(last: Sample, all: impl Iterator<Item = &'a Sample> + Clone) -> Sample {
    let count = all.clone().count().max(1) as f64;
    let mean = |rate: fn(&Sample) -> f64| all.clone().map(rate).sum::<f64>() / count;
    Sample {
        publish_rate: mean(|it| it.publish_rate),
        deliver_rate: mean(|it| it.deliver_rate),
        ack_rate: mean(|it| it.ack_rate),
        redeliver_rate: mean(|it| it.redeliver_rate),
        dead_letter_rate: mean(|it| it.dead_letter_rate),
        unroutable_rate: mean(|it| it.unroutable_rate),
        ..last
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_period_has_a_day_of_mean_rates() {
        let history = BrokerHistory::default();
        for step in 1..=20_000 {
            let sample = Sample {
                at_ms: step * INTERVAL_MS,
                ack_rate: if step % 12 == 5 { 24.0 } else { 0.0 },
                ..Sample::default()
            };
            history.push(sample, Totals::default());
        }
        let samples = |age_ms| history.samples(Millis(20_000 * INTERVAL_MS), age_ms);
        assert_eq!(
            [0, 3_600_000, u64::MAX].map(|it| samples(it).len()),
            [120, 60, 1440]
        );
        assert!(samples(u64::MAX).iter().all(|it| it.ack_rate == 2.0));
    }
}
