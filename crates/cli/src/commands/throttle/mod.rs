//! `tanda throttle`: shows throttles and their buckets, and overrides their limits.

mod bucket;
mod details;
mod limit;
mod list;
mod show;

use clap::Subcommand;
use serde_json::{Value, json};
use tanda_api::{queue::KeyKind, throttle::ThrottleState};
use tanda_client::admin::{BucketId, BucketStats, ThrottleSummary};
use tanda_text::durations;

use self::details::Details;
use crate::{
    connect::{Target, decode, segment},
    failure::Failure,
    output::Selection,
    resources::throttles::{bucket_values, vhost_query},
    text::{grouped, timestamps},
};

#[derive(Debug, Subcommand)]
pub(crate) enum ThrottleCommand {
    /// List the throttles of consumers, queues and policies.
    List(Selection),
    /// Show a throttle and the buckets with the most throttled jobs.
    Show(show::ShowArgs),
    /// Show one bucket of a throttle.
    Bucket(bucket::BucketArgs),
    /// Give one bucket, such as a tenant's, its own limits.
    Limit(limit::LimitArgs),
    /// List the buckets that have their own limits.
    Overrides(Selection),
}

pub(crate) async fn run(command: ThrottleCommand, target: Target) -> Result<(), Failure> {
    match command {
        ThrottleCommand::List(selection) => list::run(selection, target).await,
        ThrottleCommand::Show(args) => show::run(args, target).await,
        ThrottleCommand::Limit(args) => limit::set(args, target).await,
        ThrottleCommand::Overrides(args) => limit::list(args, target).await,
        ThrottleCommand::Bucket(args) => bucket::run(args, target).await,
    }
}

/// With any other key, `--tenant` would name a bucket that is not the tenant's.
async fn check_keyed_by_tenant(name: &str, mut target: Target) -> Result<(), Failure> {
    let query = vhost_query(target.take_vhost().as_deref());
    let path = format!("/api/tanda/throttles/{}{query}", segment(name));
    let state: ThrottleState = decode(&target.http()?.read(&path).await?)?;
    match state.throttle.throttle.key.as_slice() {
        [part] if part.kind == KeyKind::FairnessKey => Ok(()),
        _ => Err(Failure::Usage(format!(
            "--tenant needs a throttle with key=fairness-key, which {name:?} is not; name the \
             bucket by the values that `tanda throttle show` lists"
        ))),
    }
}

/// The values of a bucket, one per part of the key.
pub(crate) fn bucket_name(bucket: &BucketId) -> String {
    match bucket {
        BucketId::Values(values) => bucket_values(values),
        BucketId::Shared => "(jobs without the key)".to_owned(),
        BucketId::Unknown { kind, values } => format!("(kind {kind}) {}", bucket_values(values)),
        _ => "(unknown)".to_owned(),
    }
}

/// The usage of each limit's window, like "100/100".
fn counts(bucket: &BucketStats, summary: &ThrottleSummary) -> Vec<String> {
    let counted = bucket.counted.iter().zip(&summary.limits);
    counted
        .map(|(counted, limit)| format!("{}/{}", grouped(*counted), grouped(limit.max_deliveries)))
        .collect()
}

fn room(bucket: &BucketStats, now_ms: u64) -> String {
    match bucket.next_room_at_ms.checked_sub(now_ms) {
        Some(left_ms) if left_ms > 0 => format!("in {}", durations::rough(left_ms)),
        Some(_) | None => "now".to_owned(),
    }
}

fn bucket_json(bucket: &BucketStats, details: &Details) -> Value {
    let (kind, values) = match &bucket.id {
        BucketId::Values(values) => (json!("keyed"), values.clone()),
        BucketId::Shared => (json!("shared"), Vec::new()),
        BucketId::Unknown { kind, values } => (json!(kind), values.clone()),
        _ => (Value::Null, Vec::new()),
    };
    json!({
        "kind": kind,
        "values": values,
        "counted": bucket.counted,
        "effective_limits": details.is_known.then(|| details.effective_limits(&bucket.id)),
        "waiting": bucket.waiting,
        "next_room_at_ms": bucket.next_room_at_ms,
    })
}

/// When the bucket next has capacity, formatted for display.
fn next_capacity(bucket: &BucketStats) -> String {
    timestamps::ahead(bucket.next_room_at_ms, timestamps::now_ms())
}
