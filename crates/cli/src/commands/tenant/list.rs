//! `tanda tenant list`.

use clap::{Args, builder::NonEmptyStringValueParser};
use serde_json::json;
use tanda_api::times::TenantList;
use tanda_text::{durations, grouped};

use crate::{
    connect::{Target, decode, segment},
    failure::Failure,
    output::{Cell, Listing, Selection, cells},
    resources::times::bound,
    text::{counted, note, timestamps},
};

#[derive(Args, Debug)]
#[command(after_help = "\
OLDEST is how long the tenant's oldest ready or throttled job has been due. HOUR and DAY are the
95th percentiles of its waits, rounded up to a bucket. An unknown count is -, and a partial count
ends with +.")]
pub(crate) struct ListArgs {
    /// List only the tenants of this queue
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    queue: Option<String>,
    /// List the 100 tenants that have the most of this, or 1,000 with one of the flags below
    #[arg(long, default_value = "backlog", value_parser = ["backlog", "wait", "failures"])]
    by: String,
    #[command(flatten)]
    selection: Selection,
}

pub(super) async fn run(args: ListArgs, mut target: Target) -> Result<(), Failure> {
    let vhost = target
        .take_vhost()
        .map(|it| format!("/vhosts/{}", segment(&it)));
    let queue = args.queue.map(|it| format!("&queue={}", segment(&it)));
    let path = format!(
        "/api/tanda{}/tenants?sort={}&limit={}{}",
        vhost.unwrap_or_default(),
        args.by.to_lowercase(),
        if args.selection.is_given() { 1000 } else { 100 },
        queue.unwrap_or_default()
    );
    let response = target.http()?.read(&path).await?;
    let list: TenantList = decode(&response)?;
    listing(&list).print(&args.selection, target.json)?;
    if list.omitted > 0 {
        let more = counted(list.omitted, "more tenant");
        note(format_args!("the list omits {more}"));
    }
    if let Some(since) = list.since_ms.filter(|_| !target.json).map(timestamps::utc) {
        note(format_args!("deliveries are counted since {since}"));
    }
    let paused = list.tenants.iter().filter(|it| it.paused == Some(true));
    let paused = Vec::from_iter(paused.map(|it| &it.key));
    if !paused.is_empty() && !target.json {
        note(format_args!("these tenants are paused: {paused:?}"));
    }
    for warning in &list.warnings {
        note(format_args!("warning: {warning}"));
    }
    Ok(())
}

fn listing(list: &TenantList) -> Listing {
    let numbers = &[
        "WAITING",
        "IN FLIGHT",
        "COMPLETED",
        "FAILED",
        "DEAD",
        "OLDEST",
        "HOUR",
        "DAY",
    ];
    let mut listing = Listing::new(&["TENANT"], numbers);
    for it in &list.tenants {
        let name = if it.key.is_empty() { "(none)" } else { &it.key };
        let counts = [
            count(it.waiting, it.partial_backlog),
            count(it.in_flight, it.partial_backlog),
            count(it.completed, it.partial_counts),
            count(it.failed, it.partial_counts),
            count(it.dead_letters, it.partial_backlog),
        ];
        let time =
            |ms: Option<u64>, text| ms.map_or_else(|| None.into(), |ms| Cell::number(ms, text));
        let oldest_ms = Some(it.oldest_wait_ms).filter(|it| *it > 0);
        let oldest = time(oldest_ms, durations::rough(it.oldest_wait_ms));
        let waits =
            [it.wait.last_hour, it.wait.last_day].map(|it| time(it.p95_ms, bound(it.p95_ms)));
        let numbers = counts.into_iter().chain([oldest]).chain(waits);
        listing.add(json!(it), cells([name.to_owned()], numbers));
    }
    listing
}

fn count(value: u64, is_partial: bool) -> Cell {
    match (value, is_partial) {
        (_, false) => value.into(),
        (0, true) => None.into(),
        (_, true) => Cell::number(value, format!("{}+", grouped(value))),
    }
}
