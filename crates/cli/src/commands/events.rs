//! `tanda events`: lists what has changed recently.

use std::time::Duration;

use clap::{Args, builder::NonEmptyStringValueParser};
use tanda_api::event::{Event, Events};

use crate::{
    connect::{Target, decode, segment},
    failure::Failure,
    output::json_or_text,
    text::{Table, counted, note, timestamps::utc},
};

#[derive(Args, Debug)]
pub(crate) struct EventsArgs {
    /// Omit the events of other queues
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    queue: Option<String>,
    /// List only the events of this last period, like 6h
    #[arg(long, value_name = "DURATION", value_parser = tanda_text::parse_duration)]
    since: Option<Duration>,
    /// Print only the last N events
    #[arg(long, value_name = "N", default_value_t = 50)]
    #[arg(value_parser = clap::value_parser!(u16).range(1..=1000))]
    limit: u16,
}

pub(crate) async fn run(args: EventsArgs, mut target: Target) -> Result<(), Failure> {
    let age = (args.since).map(|it| it.as_millis().div_ceil(1000).max(1).to_string());
    let mut path = format!("/api/tanda/events?limit={}", args.limit);
    for (name, value) in [
        ("vhost", target.take_vhost()),
        ("queue", args.queue),
        ("age", age),
    ] {
        path.extend(value.map(|it| format!("&{name}={}", segment(&it))));
    }
    let response = target.http()?.read(&path).await?;
    let list: Events = decode(&response)?;
    json_or_text(target.json, &response, |out| {
        if list.omitted > 0 {
            let more = counted(list.omitted, "earlier event");
            out.line(format_args!("--limit lists {more}."))?;
        }
        if list.events.is_empty() {
            out.line("No events were found.")?;
        } else {
            out.table(&table(&list.events))?;
        }
        let since = utc(list.since_ms);
        out.line(format_args!("Events before {since} may be missing."))
    })?;
    for it in &list.missing_nodes {
        note(format_args!(
            "warning: the answer is partial: {} {}",
            it.node, it.message
        ));
    }
    Ok(())
}

/// The oldest comes first, as in a log.
fn table(events: &[Event]) -> Table {
    let mut table = Table::new(&["TIME", "VHOST", "QUEUE", "BY", "EVENT"], &[]);
    for it in events.iter().rev() {
        let mut text = it.summary.clone();
        text.extend(
            it.fairness_key
                .as_ref()
                .map(|it| format!(" (tenant {it:?})")),
        );
        text.extend(it.changes_text().map(|it| format!(": {it}")));
        let names = [&it.vhost, &it.queue, &it.actor].map(|it| it.as_deref().unwrap_or("-"));
        table.row(
            [utc(it.at_ms)]
                .into_iter()
                .chain(names.map(str::to_owned))
                .chain([text]),
        );
    }
    table
}
