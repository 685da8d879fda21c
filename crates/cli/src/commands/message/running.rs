//! `tanda message running`.

use clap::{Args, builder::NonEmptyStringValueParser};
use tanda_api::times::{RunningJob, RunningJobs};
use tanda_text::durations;

use crate::{
    connect::{Target, decode, segment},
    failure::Failure,
    output::json_or_text,
    text::{Table, counted, note},
};

#[derive(Args, Debug)]
#[command(after_help = "\
A job counts as running from its delivery, so this includes the time in a worker's buffer.
`tanda message cancel --force QUEUE ID` cancels one.")]
pub(crate) struct RunningArgs {
    /// List only the jobs of this queue
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    queue: Option<String>,
    /// Print only the first N jobs
    #[arg(long, value_name = "N", default_value_t = 20)]
    #[arg(value_parser = clap::value_parser!(u16).range(1..=1000))]
    limit: u16,
}

pub(super) async fn run(args: RunningArgs, mut target: Target) -> Result<(), Failure> {
    let mut path = format!("/api/tanda/running?limit={}", args.limit);
    for (name, value) in [("vhost", target.take_vhost()), ("queue", args.queue)] {
        path.extend(value.map(|it| format!("&{name}={}", segment(&it))));
    }
    let response = target.http()?.read(&path).await?;
    let list: RunningJobs = decode(&response)?;
    json_or_text(target.json, &response, |out| {
        if list.jobs.is_empty() {
            return out.line("No job is running.");
        }
        out.table(&table(&list.jobs))?;
        if list.omitted > 0 {
            let more = counted(list.omitted, "more job");
            out.line(format_args!("and {more}; --limit lists more"))?;
        }
        Ok(())
    })?;
    list.warnings
        .iter()
        .for_each(|it| note(format_args!("warning: {it}")));
    Ok(())
}

fn table(jobs: &[RunningJob]) -> Table {
    let texts = [
        "VHOST", "QUEUE", "ID", "TYPE", "TENANT", "WORKER", "ADDRESS",
    ];
    let mut table = Table::new(&texts, &["ATTEMPT", "RUNNING"]);
    for it in jobs {
        // A connection's name starts with the client's address.
        let address = (it.connection.as_deref()).and_then(|it| it.split(" -> ").next());
        let texts = [
            Some(it.vhost.as_str()),
            Some(it.queue.as_str()),
            Some(it.id.as_str()),
            it.job_type.as_deref(),
            Some(it.fairness_key.as_str()),
            it.client_name.as_deref().or(it.consumer_tag.as_deref()),
            address,
        ];
        let texts = texts.map(|it| it.filter(|it| !it.is_empty()).unwrap_or("-"));
        let numbers = [it.attempt.to_string(), durations::rough(it.running_ms)];
        table.row(texts.map(str::to_owned).into_iter().chain(numbers));
    }
    table
}
