//! `tanda throttle show`.

use clap::Args;
use serde_json::{Value, json};
use tanda_client::admin::ThrottleStats;
use tanda_text::durations;

use super::{Details, bucket_json, bucket_name, counts, room};
use crate::{
    connect::Target,
    failure::Failure,
    output::json_or_text,
    resources::throttles::{limits, summary_json},
    text::{Table, grouped, key_parts, printable, timestamps},
};

#[derive(Args, Debug)]
pub(crate) struct ShowArgs {
    /// Throttle name, as `tanda throttle list` shows it
    name: String,
    /// Number of buckets to show, those with the most throttled jobs first
    #[arg(long = "limit", value_name = "N", default_value_t = 10)]
    top: u32,
}

pub(super) async fn run(args: ShowArgs, mut target: Target) -> Result<(), Failure> {
    let name = args.name;
    let admin = target.admin().await?;
    let stats = admin
        .throttle_stats(&name, args.top)
        .await
        .map_err(|error| Failure::request(format!("read throttle {name:?}"), &error))?;
    let details = Details::read(&name, &mut target).await;
    json_or_text(target.json, &as_json(&stats, &details), |out| {
        for (label, value) in facts(&stats, &details) {
            out.field(label, value)?;
        }
        out.section(&buckets(&stats, &details, timestamps::now_ms()))
    })
}

fn as_json(stats: &ThrottleStats, details: &Details) -> Value {
    let mut answer = summary_json(&stats.summary, &details.counts);
    let more = json!({
        "queues": stats.queues,
        "active_buckets": stats.active_buckets,
        "buckets_at_limit": stats.buckets_at_limit,
        "waiting": stats.waiting,
        "buckets": stats.buckets.iter().map(|it| bucket_json(it, details)).collect::<Value>(),
        "overrides": details.is_known.then_some(&details.overrides),
    });
    if let (Some(answer), Value::Object(more)) = (answer.as_object_mut(), more) {
        answer.extend(more);
    }
    answer
}

fn facts(stats: &ThrottleStats, details: &Details) -> Vec<(&'static str, String)> {
    let summary = &stats.summary;
    let mut facts = vec![
        ("throttle", printable(summary.name.as_bytes())),
        ("at most", limits(summary, &details.counts)),
    ];
    if summary.key.parts.is_empty() {
        facts.push(("key", "(none: one bucket for all jobs)".to_owned()));
    } else {
        let missing = if summary.unthrottled_without_key {
            "not limited"
        } else {
            "share one bucket"
        };
        facts.push(("key", key_parts::shown(&summary.key)));
        facts.push(("jobs without it", missing.to_owned()));
    }
    let queues = stats.queues.iter().map(|queue| printable(queue.as_bytes()));
    facts.extend([
        // The count has queues and policies as well as consumers.
        (
            "declarations",
            grouped(u64::from(summary.declaring_subscribers)),
        ),
        ("queues", queues.collect::<Vec<_>>().join(", ")),
        ("buckets in use", grouped(stats.active_buckets)),
        ("buckets at the limit", grouped(stats.buckets_at_limit)),
        ("throttled", grouped(stats.waiting)),
    ]);
    if let count @ 1.. = details.overrides.len() as u64 {
        facts.push(("overrides", grouped(count)));
    }
    facts
}

fn buckets(stats: &ThrottleStats, details: &Details, now_ms: u64) -> Table {
    let windows = stats.summary.limits.iter().map(|limit| {
        let window = durations::exact(limit.window_ms);
        format!("IN {window}")
    });
    let windows: Vec<String> = windows.collect();
    let mut numbers = vec!["THROTTLED"];
    numbers.extend(windows.iter().map(String::as_str));
    let has_overrides = !details.overrides.is_empty();
    numbers.extend(has_overrides.then_some("OVERRIDE"));
    let mut table = Table::new(&["BUCKET", "CAPACITY"], &numbers);
    for bucket in &stats.buckets {
        let mut row = vec![
            bucket_name(&bucket.id),
            room(bucket, now_ms),
            grouped(bucket.waiting),
        ];
        if let Some(usage) = details.override_usage(&bucket.id) {
            row.extend(windows.iter().map(|_| "-".to_owned()).chain([usage]));
        } else {
            row.extend(counts(bucket, &stats.summary));
            row.extend(has_overrides.then(|| "-".to_owned()));
        }
        table.row(row);
    }
    table
}

#[cfg(test)]
mod tests {
    use tanda_client::{
        KeyPart, PropertyKey,
        admin::{BucketId, BucketStats, ThrottleLimit, ThrottleSummary},
    };

    use super::*;

    fn stats() -> ThrottleStats {
        let limit = |max_deliveries, window_ms| ThrottleLimit {
            max_deliveries,
            window_ms,
        };
        let bucket = |id, waiting, next_room_at_ms| BucketStats {
            id,
            counted: vec![100, 400],
            waiting,
            next_room_at_ms,
        };
        ThrottleStats {
            summary: ThrottleSummary {
                name: "api".to_owned(),
                limits: vec![limit(100, 1_000), limit(1_000, 60_000)],
                key: PropertyKey::of([KeyPart::header("x-tenant"), KeyPart::FairnessKey]),
                unthrottled_without_key: false,
                declaring_subscribers: 2,
            },
            queues: vec!["a".to_owned(), "b".to_owned()],
            active_buckets: 3,
            buckets_at_limit: 1,
            waiting: 1_234,
            buckets: vec![
                bucket(
                    BucketId::Values(vec!["acme".to_owned(), String::new()]),
                    1_230,
                    1_350,
                ),
                bucket(BucketId::Shared, 4, 0),
            ],
        }
    }

    #[test]
    fn a_throttle_is_shown_with_its_fullest_buckets() {
        let stats = stats();
        let facts = facts(&stats, &Details::default());
        assert!(facts.contains(&("at most", "100 in 1s, 1,000 in 1m".to_owned())));
        assert!(facts.contains(&("key", "header:x-tenant,fairness-key".to_owned())));
        assert!(facts.contains(&("jobs without it", "share one bucket".to_owned())));
        assert_eq!(
            buckets(&stats, &Details::default(), 1_000)
                .lines()
                .join("\n"),
            "BUCKET                  CAPACITY   THROTTLED    IN 1s     IN 1m\n\
             acme \"\"                 in 350 ms      1,230  100/100  400/1,000\n\
             (jobs without the key)  now                4  100/100  400/1,000"
                .replace("    IN 1s     IN 1m", "    IN 1s      IN 1m")
        );
    }

    #[test]
    fn json_output_has_all_throttle_fields() {
        let answer = as_json(&stats(), &Details::default());
        assert_eq!(answer["limits"][1]["window_ms"], 60_000);
        assert_eq!(
            answer["key"],
            json!([
                {"kind": "header", "name": "x-tenant"},
                {"kind": "fairness_key", "name": ""},
            ])
        );
        assert_eq!(answer["missing"], "shared");
        assert_eq!(answer["buckets"][0]["values"], json!(["acme", ""]));
        assert_eq!(answer["buckets"][1]["kind"], "shared");
    }
}
