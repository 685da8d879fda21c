//! Finds the publish rates that keep refusing this node's publishers. Their messages reach no
//! queue, so no ledger counts them.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use tanda_model::{Millis, Subject};

use crate::explain::series::RECENT_THRESHOLDS;

#[derive(Debug, Default)]
pub(crate) struct RateRefusals(BTreeMap<Subject, Series>);

#[derive(Debug)]
struct Series {
    /// The subject's total before the series, and now.
    before: u64,
    total: u64,
    first_at: Millis,
    last_at: Millis,
    has_ended: bool,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct RefusingRate {
    pub(crate) subject: Subject,
    pub(crate) refusals: u64,
    /// The time since the first of them.
    pub(crate) age_ms: u64,
}

impl RateRefusals {
    pub(super) fn record(&mut self, totals: Vec<(Subject, u64)>, now: Millis, threshold_ms: u64) {
        let mut known = std::mem::take(&mut self.0);
        for (subject, total) in totals {
            let new = |before| Series {
                before,
                total,
                first_at: now,
                last_at: now,
                has_ended: false,
            };
            let series = match known.remove(&subject).filter(|it| it.total <= total) {
                None => new(0),
                Some(it) if it.total == total => Series {
                    has_ended: it.last_at.until(now) > RECENT_THRESHOLDS * threshold_ms,
                    ..it
                },
                Some(it) if it.has_ended => new(it.total),
                Some(it) => Series {
                    total,
                    last_at: now,
                    ..it
                },
            };
            self.0.insert(subject, series);
        }
    }

    /// A publisher learns of a refusal and can try again, so a short series is not listed.
    pub(crate) fn lasting(&self, now: Millis, threshold_ms: u64) -> Vec<RefusingRate> {
        let all = self.0.iter();
        all.filter(|(_, it)| !it.has_ended && it.first_at.until(it.last_at) >= threshold_ms)
            .map(|(subject, it)| RefusingRate {
                subject: subject.clone(),
                refusals: it.total - it.before,
                age_ms: it.first_at.until(now),
            })
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refusals_are_listed_while_they_last_and_a_burst_is_not() {
        let mut refusals = RateRefusals::default();
        for (second, total, expected) in [
            (0, 500, None),
            (90, 500, None),
            (200, 500, None),
            (210, 501, None),
            (270, 503, Some(3)),
            (450, 503, Some(3)),
            (455, 503, None),
        ] {
            let now = Millis(1000 * second);
            refusals.record(vec![(Subject::Vhost("/".into()), total)], now, 60_000);
            let listed = refusals.lasting(now, 60_000).pop();
            assert_eq!(listed.map(|it| it.refusals), expected, "{second}");
        }
    }
}
