//! Converts histograms to percentiles.

use tanda_api::times::{Percentiles, RecentPercentiles};
use tanda_model::stats::histogram::Histogram;

pub(crate) fn percentiles(last_hour: &Histogram, last_day: &Histogram) -> RecentPercentiles {
    let of = |it: &Histogram| Percentiles {
        count: it.count(),
        p50_ms: it.percentile_ms(50),
        p95_ms: it.percentile_ms(95),
        p99_ms: it.percentile_ms(99),
    };
    RecentPercentiles {
        last_hour: of(last_hour),
        last_day: of(last_day),
    }
}
