//! Reads and prints how long jobs wait and run.

use serde_json::Value;
use tanda_api::times::{Percentiles, QueueTimes, RecentPercentiles};
use tanda_text::durations;

use crate::{
    connect::HttpClient,
    failure::Failure,
    output::Output,
    text::{Table, grouped, timestamps},
};

/// A percentile beyond the last bucket.
const BEYOND_MS: u64 = 12 * 3_600_000;

/// `None` if the request fails, as it does without the permission.
pub(crate) async fn read(api: &HttpClient, path: &str) -> Result<Option<Value>, Failure> {
    match api.read(path).await {
        Ok(response) => Ok(Some(response)),
        Err(Failure::Refused(_) | Failure::NotFound(_)) => Ok(None),
        Err(failure) => Err(failure),
    }
}

/// The upper bound of a percentile's bucket.
pub(crate) fn bound(ms: Option<u64>) -> String {
    match ms {
        None => "-".to_owned(),
        Some(BEYOND_MS..) => format!(">{}", durations::exact(BEYOND_MS / 2)),
        Some(ms @ 1001..10_000) => format!("{}s", ms as f64 / 1000.0),
        Some(ms) => durations::exact(ms),
    }
}

/// A table with a row for each period that has durations, unless the hour has the same ones.
pub(crate) fn table(rows: &[(&str, RecentPercentiles)]) -> Table {
    let mut table = Table::new(&["TIME, AT MOST", "LAST"], &["JOBS", "P50", "P95", "P99"]);
    let mut add = |label: &str, period: &str, it: Percentiles| {
        let texts = [label.to_owned(), period.to_owned(), grouped(it.count)];
        table.row(
            texts
                .into_iter()
                .chain([it.p50_ms, it.p95_ms, it.p99_ms].map(bound)),
        );
    };
    for (label, it) in rows {
        if it.last_hour.count > 0 {
            add(label, "hour", it.last_hour);
        }
        if it.last_day.count > it.last_hour.count {
            add(label, "day", it.last_day);
        }
    }
    table
}

pub(crate) fn print_queue(out: &mut Output, times: &QueueTimes) -> Result<(), Failure> {
    out.section(&table(&[
        ("wait of quiet tenants", times.quiet_wait),
        ("wait behind a backlog or limit", times.backlogged_wait),
        ("run time", times.run),
    ]))?;
    let numbers = [
        "DELIVERED",
        "COMPLETED",
        "FAILED",
        "DEAD",
        "WAIT P95",
        "RUN P95",
    ];
    let mut types = Table::new(&["TYPE"], &numbers);
    for it in &times.types {
        let name = if it.name.is_empty() {
            "(none)"
        } else {
            &it.name
        };
        let counts = [it.delivered, it.completed, it.failed, it.dead_lettered].map(grouped);
        let bounds = [it.wait, it.run].map(|it| bound(it.last_hour.p95_ms));
        types.row([name.to_owned()].into_iter().chain(counts).chain(bounds));
    }
    out.section(&types)?;
    times.since_ms.map_or(Ok(()), |it| {
        out.line(format_args!(
            "These jobs are counted since {}.",
            timestamps::utc(it)
        ))
    })
}
