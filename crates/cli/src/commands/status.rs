//! `tanda status`: the broker's alerts, and the queues that need attention.

use std::process::ExitCode;

use clap::Args;
use tanda_api::{
    attention::{Attention, AttentionStatus, AttentionSummary},
    health::{Health, Status},
};
use tanda_text::{counted, durations::rough, utc};

use crate::{
    connect::{Target, decode, segment},
    failure::Failure,
    output::Output,
    resources::{
        health::{round_trips, summary},
        lists::name_missing_vhost,
    },
};

const EXIT_DEGRADED: u8 = 4;
const EXIT_STUCK: u8 = 5;
const EXIT_UNKNOWN: u8 = 6;

#[derive(Args, Debug)]
#[command(after_help = "\
Without --vhost, the command covers every virtual host that you may see.

Exit codes: 0 nothing needs attention; 4 queues are failing, slow or growing, or there is an alert;
5 queues are stuck or unavailable, or `tanda health` fails; 6 the state is unknown; 1 the broker
refused or is unreachable.")]
pub(crate) struct StatusArgs {
    /// Show at most this many queues
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u16).range(..=1000))]
    limit: u16,
}

pub(crate) async fn run(args: StatusArgs, mut target: Target) -> Result<ExitCode, Failure> {
    let vhost = target.take_vhost();
    let filter = vhost.as_deref().map(|it| format!("&vhost={}", segment(it)));
    let path = format!(
        "/api/tanda/attention?limit={}{}",
        args.limit,
        filter.unwrap_or_default()
    );
    let api = target.http()?;
    let document = api.read(&path).await;
    let mut document = document.map_err(|failure| name_missing_vhost(failure, vhost))?;
    let health_document = api.read("/api/tanda/health").await?;
    let (mut list, health): (Attention, Health) = (decode(&document)?, decode(&health_document)?);
    if health.status != Status::Ok || !health.alerts.is_empty() {
        list.status = AttentionStatus::Attention;
    }
    let mut out = Output::new();
    let printed = if let Some(fields) = document.as_object_mut().filter(|_| target.json) {
        fields.insert("status".to_owned(), list.status.to_string().into());
        fields.insert("health".to_owned(), health_document);
        out.document(&document)
    } else {
        print(&mut out, &list, &health)
    };
    match (
        printed.and_then(|()| out.flush()),
        exit_code(&list, &health),
    ) {
        // A closed pipe must not turn another code into success.
        (Err(failure), 0) => Err(failure),
        (_, code) => Ok(code.into()),
    }
}

fn exit_code(list: &Attention, health: &Health) -> u8 {
    if list.counts.unavailable + list.counts.stuck > 0 || health.status != Status::Ok {
        return EXIT_STUCK;
    }
    match list.status {
        AttentionStatus::Ok => 0,
        AttentionStatus::Attention => EXIT_DEGRADED,
        AttentionStatus::Unknown | AttentionStatus::Other(_) => EXIT_UNKNOWN,
    }
}

fn print(out: &mut Output, list: &Attention, health: &Health) -> Result<(), Failure> {
    let headline = summary(&list.counts);
    let headline = headline.as_deref().unwrap_or(match list.status {
        AttentionStatus::Ok => "Nothing needs attention",
        AttentionStatus::Attention => "The broker needs attention",
        AttentionStatus::Unknown | AttentionStatus::Other(_) => "The state is unknown",
    });
    out.line(format_args!("{headline}."))?;
    for alert in &health.alerts {
        out.line(format_args!("{} {}", alert.cause, alert.advice))?;
    }
    list.warnings.iter().try_for_each(|it| out.line(it))?;
    round_trips(health).map_or(Ok(()), |it| out.line(it))?;
    let mut entry = |title: String, summary: &AttentionSummary, sentences: [&String; 2]| {
        let AttentionSummary {
            state, since_ms, ..
        } = summary;
        let age = rough(
            list.sampled_at_ms
                .unwrap_or_default()
                .saturating_sub(*since_ms),
        );
        out.line("")?;
        out.line(format_args!(
            "{title}: {state} for {age}, since {}",
            utc(*since_ms)
        ))?;
        sentences
            .iter()
            .try_for_each(|it| out.line(format_args!("  {it}")))
    };
    for it in &list.items {
        let title = match it.vhost.as_str() {
            "/" => it.queue.clone(),
            vhost => format!("{} in virtual host {vhost}", it.queue),
        };
        entry(title, &it.summary, [&it.cause, &it.advice])?;
    }
    for it in &list.quotas {
        let title = match it.summary.code.as_str() {
            "memory_share" => format!("memory of {} {}", it.kind, it.name),
            _ => format!("quota of {} {}", it.kind, it.name),
        };
        entry(title, &it.summary, [&it.cause, &it.advice])?;
    }
    if list.omitted > 0 {
        let omitted = counted(list.omitted, "queue");
        out.line("")?;
        out.line(format_args!(
            "The list omits {omitted}; raise --limit, or select a --vhost."
        ))?;
    }
    Ok(())
}
