//! `tanda schedule`.

mod describe;
mod set;

use clap::{Args, Subcommand, builder::NonEmptyStringValueParser};
use hyper::Method;
use serde_json::{Value, json};
use tanda_api::schedule::{SchedulePage, ScheduleRun};

use crate::{
    connect::{Target, decode, queue_path, segment},
    failure::Failure,
    output::{Listing, Selection, deleted, done, json_or_text},
};

#[derive(Debug, Subcommand)]
pub(crate) enum ScheduleCommand {
    /// Create or replace a schedule, and print its next three times.
    Set(Box<set::SetArgs>),
    /// List a queue's schedules.
    List(ListArgs),
    /// Show a schedule with its job and its next three times.
    Show(Subject),
    /// Store a schedule's job now, in addition to its occurrences.
    Run(Subject),
    /// Stop a schedule until it is resumed.
    Pause(Subject),
    /// Continue a paused schedule with its next occurrence.
    Resume(Subject),
    /// Delete a schedule; the jobs that it has stored stay.
    Delete(Subject),
}

/// One schedule.
#[derive(Args, Debug)]
pub(crate) struct Subject {
    /// Queue name
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    queue: String,
    /// Schedule name
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    name: String,
}

#[derive(Args, Debug)]
pub(crate) struct ListArgs {
    /// Queue name
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    queue: String,
    /// Only the schedules of this tenant
    #[arg(long = "tenant", value_name = "TENANT")]
    fairness_key: Option<String>,
    /// Only the schedules that have missed an occurrence
    #[arg(long)]
    missed: bool,
    #[command(flatten)]
    selection: Selection,
}

pub(crate) async fn run(command: ScheduleCommand, target: Target) -> Result<(), Failure> {
    let is_json = target.json;
    match command {
        ScheduleCommand::Set(args) => set::run(*args, target).await,
        ScheduleCommand::List(args) => list(args, target).await,
        ScheduleCommand::Show(it) => {
            let response = it.call(target, Method::GET, "").await?;
            json_or_text(is_json, &response, |out| {
                describe::all(out, &decode(&response)?)
            })
        }
        ScheduleCommand::Run(it) => {
            let response = it.call(target, Method::POST, "/run").await?;
            let (ScheduleRun { id, duplicate }, queue) = (decode(&response)?, it.queue);
            let sentence = match duplicate {
                true => format!("stored nothing, because {queue} has the duplicate {id}"),
                false => format!("stored job {id} in {queue}"),
            };
            done(is_json, &response, &sentence)
        }
        ScheduleCommand::Pause(it) => it.set_paused(target, "pause").await,
        ScheduleCommand::Resume(it) => it.set_paused(target, "resume").await,
        ScheduleCommand::Delete(it) => {
            it.call(target, Method::DELETE, "").await?;
            deleted(is_json, "schedule", &it.name)
        }
    }
}

impl Subject {
    async fn set_paused(self, target: Target, verb: &str) -> Result<(), Failure> {
        let (is_json, Self { queue, name }) = (target.json, &self);
        self.call(target, Method::POST, &format!("/{verb}")).await?;
        let document = json!({"name": name, "paused": verb == "pause"});
        done(
            is_json,
            &document,
            &format!("{verb}d schedule {name} of {queue}"),
        )
    }

    async fn call(
        &self,
        mut target: Target,
        method: Method,
        suffix: &str,
    ) -> Result<Value, Failure> {
        let path = self.path(&mut target) + suffix;
        target.http()?.call(method, &path, None).await
    }

    fn path(&self, target: &mut Target) -> String {
        let queue = queue_path(target.take_vhost().as_deref(), &self.queue);
        format!("{queue}/schedules/{}", segment(&self.name))
    }
}

async fn list(args: ListArgs, mut target: Target) -> Result<(), Failure> {
    let queue = queue_path(target.take_vhost().as_deref(), &args.queue);
    let parameter = |name, value: Option<&str>| {
        value.map_or_else(String::new, |it| format!("&{name}={}", segment(it)))
    };
    let key = parameter("fairness_key", args.fairness_key.as_deref());
    let first = format!("{queue}/schedules?limit=1000&missed={}{key}", args.missed);
    let (api, mut listing) = (target.http()?, Listing::new(describe::COLUMNS, &[]));
    let mut next = Some(first.clone());
    while let Some(path) = next {
        let response = api.read(&path).await?;
        let page: SchedulePage = decode(&response)?;
        let objects = response.get("schedules").and_then(Value::as_array);
        for (object, schedule) in objects.into_iter().flatten().zip(&page.schedules) {
            listing.add(object.clone(), describe::row(schedule));
        }
        next = (page.next_cursor).map(|it| first.clone() + &parameter("cursor", Some(&it)));
    }
    listing.print(&args.selection, target.json)
}
