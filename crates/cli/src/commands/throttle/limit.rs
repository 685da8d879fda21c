//! `tanda throttle limit` and `tanda throttle overrides`.

use clap::{Args, builder::NonEmptyStringValueParser};
use serde_json::json;
use tanda_api::{
    queue::{ThrottleCounts, ThrottleLimit},
    throttle::{SetThrottleLimits, ThrottleLimitsChanged, ThrottleOverrideList},
};

use super::check_keyed_by_tenant;
use crate::{
    args::throttle::parse_limit,
    connect::{Target, decode, segment},
    failure::Failure,
    input::ConfirmArgs,
    output::{Listing, Selection, cells, json_or_text},
    resources::{
        losses::{self, Precheck},
        throttles::{bucket_values, limits_path, listed_limits, vhost_query},
    },
    text::note,
};

#[derive(Args, Debug)]
#[command(after_help = "\
The limits replace those that queues and policies give the bucket, also for queued jobs. The
limits that consumers declare still apply.

Example: tanda throttle limit calls --tenant acme 600/1m")]
pub(crate) struct LimitArgs {
    /// Throttle name, as `tanda throttle list` shows it
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    name: String,
    /// Limits like 600/1m or 20/1s,600/1m; `none` restores the declared limits
    #[arg(value_parser = parse_limits)]
    limits: Box<[ThrottleLimit]>,
    /// The value of the throttle's key; repeat it for each part of the key
    #[arg(long, value_name = "VALUE")]
    bucket: Vec<String>,
    /// The tenant, for a throttle with one bucket for each tenant
    #[arg(long, conflicts_with = "bucket")]
    tenant: Option<String>,
    /// What the limits count, if the throttle's declarations disagree on that
    #[arg(long, value_name = "UNIT", value_parser = ["deliveries", "cost"])]
    counts: Option<String>,
    /// Report the jobs that a lower cost limit could dead-letter, and change nothing
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    confirm: ConfirmArgs,
}

pub(super) async fn set(mut args: LimitArgs, mut target: Target) -> Result<(), Failure> {
    if let Some(tenant) = args.tenant {
        check_keyed_by_tenant(&args.name, target.clone()).await?;
        args.bucket = vec![tenant];
    }
    let vhost = target.take_vhost();
    let path = limits_path(&args.name, vhost.as_deref());
    let body = json!(SetThrottleLimits {
        bucket: args.bucket,
        limits: args.limits.into(),
        counts: args.counts.map(|it| match it.as_str() {
            "cost" => ThrottleCounts::Cost,
            _ => ThrottleCounts::Deliveries,
        }),
    });
    let api = target.http()?;
    let dry_run = format!(
        "/api/tanda/throttles/{}/limits/dry-run{}",
        segment(&args.name),
        vhost_query(vhost.as_deref())
    );
    if args.dry_run {
        let answer = api.ask(&dry_run, &body).await?;
        return losses::report(&answer, &[], target.json);
    }
    let precheck = Precheck {
        api: &api,
        path: dry_run,
        body: &body,
        action: format!("change the limits of throttle {:?}", args.name),
    };
    precheck.confirm(args.confirm).await?;
    let response = api.put(&path, &body).await?;
    let change: ThrottleLimitsChanged = decode(&response)?;
    let outcome = match (&*change.current.limits, &*change.previous_limits) {
        ([], []) => "had no override".to_owned(),
        ([], _) => "has the declared limits again".to_owned(),
        (limits, _) => format!("allows {}", listed_limits(limits)),
    };
    let bucket = bucket_values(&change.current.bucket);
    json_or_text(target.json, &response, |out| {
        out.line(format_args!(
            "bucket {bucket} of throttle {:?} {outcome}",
            args.name
        ))
    })?;
    if !change.dropped_limits.is_empty() {
        let limits = listed_limits(&change.dropped_limits);
        note(format_args!(
            "warning: {limits} no longer applies to the bucket; to keep a limit, list it too"
        ));
    }
    if !change.consumer_limits.is_empty() {
        let limits = listed_limits(&change.consumer_limits);
        note(format_args!(
            "warning: consumers declare {limits}, which still applies"
        ));
    }
    Ok(())
}

pub(super) async fn list(selection: Selection, mut target: Target) -> Result<(), Failure> {
    let path = format!(
        "/api/tanda/throttle-limits{}",
        vhost_query(target.take_vhost().as_deref())
    );
    let response = target.http()?.read(&path).await?;
    let mut listing = Listing::new(&["THROTTLE", "BUCKET", "OVERRIDE"], &[]);
    for it in decode::<ThrottleOverrideList>(&response)?.overrides {
        let texts = [
            it.throttle.clone(),
            bucket_values(&it.bucket),
            listed_limits(&it.limits),
        ];
        listing.add_rows(json!(it), [cells(texts, None::<u64>)]);
    }
    listing.print(&selection, target.json)
}

fn parse_limits(text: &str) -> Result<Box<[ThrottleLimit]>, String> {
    if text == "none" {
        return Ok(Box::default());
    }
    let limits = text.split(',').map(|it| {
        let (max_deliveries, window) = parse_limit(it)
            .map_err(|error| format!("{error}; expected a value like 600/1m, or none"))?;
        let window_ms = u64::try_from(window.as_millis()).unwrap_or(u64::MAX);
        Ok(ThrottleLimit {
            max_deliveries,
            window_ms,
        })
    });
    limits.collect()
}
