//! `tanda schedule set`.

use std::{fs, path::PathBuf};

use clap::{ArgGroup, Args};
use serde_json::json;
use tanda_api::{
    message::Encoding,
    schedule::{Schedule, ScheduleMessage, ScheduleSpec},
};

use super::{Subject, describe};
use crate::{
    connect::{Target, decode},
    failure::Failure,
    input::messages::parse_header,
    output::json_or_text,
    text::{note, parse_ms},
};

#[derive(Args, Debug)]
#[command(group = ArgGroup::new("times").required(true), after_help = "\
The command replaces the whole schedule, so an option that is not given gets its default. Setting an
unchanged schedule changes nothing, and does not end a pause.

Example: tanda schedule set reports daily --cron '0 9 * * mon-fri' --time-zone Europe/Berlin '{}'")]
pub(crate) struct SetArgs {
    #[command(flatten)]
    subject: Subject,
    /// The job's payload [default: empty]
    #[arg(value_name = "JOB")]
    payload: Option<String>,
    /// Minute, hour, day of month, month and day of week, or a name such as @daily
    #[arg(long, group = "times", value_name = "PATTERN")]
    cron: Option<String>,
    /// Instead of --cron: the multiples of this interval since the Unix epoch, from 1s
    #[arg(long, group = "times", value_name = "DURATION", value_parser = parse_ms)]
    every: Option<u64>,
    /// The time zone of --cron, such as Europe/Berlin [default: UTC]
    #[arg(long, value_name = "ZONE", conflicts_with = "every")]
    time_zone: Option<String>,
    /// Delay every occurrence by the same time below this, which follows from the name
    #[arg(long, value_name = "DURATION", value_parser = parse_ms)]
    spread: Option<u64>,
    /// How late an occurrence may be stored [default: 24h]
    #[arg(long, value_name = "DURATION", value_parser = parse_ms)]
    catch_up: Option<u64>,
    /// A header that gets a new UUID in each job
    #[arg(long, value_name = "NAME")]
    id_header: Option<String>,
    /// Pause the schedule; without this flag, an existing one keeps its state
    #[arg(long)]
    paused: bool,
    /// Replace a schedule of this name even if it has another tenant or job name
    #[arg(long)]
    replace: bool,
    /// Use the contents of a file as the payload
    #[arg(long, value_name = "PATH", conflicts_with = "payload")]
    file: Option<PathBuf>,
    /// Add a header; may be repeated
    #[arg(long, value_name = "NAME=VALUE", value_parser = parse_header)]
    header: Vec<(String, String)>,
    /// The tenant that the job belongs to; tenants take turns
    #[arg(long = "tenant", value_name = "TENANT")]
    fairness_key: Option<String>,
    /// The tenant's share relative to other tenants [default: unchanged]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    weight: Option<u32>,
    /// The job's priority, from 0 to 255
    #[arg(long, value_name = "N")]
    priority: Option<u8>,
    /// The payload's MIME type, such as application/json
    #[arg(long, value_name = "TYPE")]
    content_type: Option<String>,
    /// Expire a job that has waited this long
    #[arg(long, value_name = "DURATION", value_parser = parse_ms)]
    ttl: Option<u64>,
}

pub(super) async fn run(args: SetArgs, mut target: Target) -> Result<(), Failure> {
    let payload = match &args.file {
        Some(path) => {
            fs::read(path).map_err(|it| Failure::io(format!("read {}", path.display()), it))?
        }
        None => args.payload.unwrap_or_default().into_bytes(),
    };
    let headers = args.header.into_iter();
    let spec = json!(ScheduleSpec {
        cron: args.cron,
        every_ms: args.every,
        time_zone: args.time_zone,
        spread_ms: args.spread.unwrap_or(0),
        catch_up_ms: args.catch_up,
        id_header: args.id_header,
        paused: args.paused,
        replace: args.replace,
        former_jobs: Vec::new(),
        message: ScheduleMessage {
            payload: data_encoding::BASE64.encode(&payload),
            payload_encoding: Some(Encoding::Base64),
            fairness_key: args.fairness_key.unwrap_or_default(),
            headers: headers.map(|(name, value)| (name, value.into())).collect(),
            content_type: args.content_type,
            ttl_ms: args.ttl,
            weight: args.weight,
            keeps_weight: false,
            priority: args.priority.unwrap_or(0),
        },
    });
    let (is_json, Subject { queue, name }) = (target.json, &args.subject);
    let path = args.subject.path(&mut target);
    let api = target.http()?;
    let mut response = api.put(&path, &spec).await?;
    // The request's field applies only to a new schedule.
    if args.paused && !decode::<Schedule>(&response)?.spec.paused {
        api.post_empty(&format!("{path}/pause")).await?;
        response = api.read(&path).await?;
    }
    let schedule: Schedule = decode(&response)?;
    for warning in &schedule.warnings {
        note(format_args!("warning: {warning}"));
    }
    json_or_text(is_json, &response, |out| {
        let rule = describe::rule(&schedule.spec);
        out.line(format_args!("set schedule {name} of {queue} to {rule}"))?;
        describe::next_times(out, &schedule)
    })
}
