//! `tanda queue pause`, `resume` and `limit`.

use clap::Args;
use serde_json::{Map, Value, json};
use tanda_api::{controls::Controls, queue::Details};
use tanda_text::durations;

use crate::{
    connect::{Target, decode, queue_path, segment},
    failure::Failure,
    output::done,
    text::{counted, note, parse_ms},
};

/// A queue, or one of its tenants.
#[derive(Args, Debug)]
pub(crate) struct Subject {
    /// Queue or dead-letter queue name
    name: String,
    /// Act only on this tenant; '' selects the jobs without one
    #[arg(long = "tenant", value_name = "TENANT")]
    fairness_key: Option<String>,
}

#[derive(Args, Debug)]
pub(crate) struct PauseArgs {
    /// Resume after this time, such as 10m
    #[arg(long = "for", value_name = "DURATION", value_parser = parse_ms)]
    duration_ms: Option<u64>,
    #[command(flatten)]
    subject: Subject,
}

#[derive(Args, Debug)]
#[command(after_help = "\
To limit the queue or every tenant, use `queue update` with --max-in-flight or
--max-in-flight-per-key.")]
pub(crate) struct LimitArgs {
    /// Queue or dead-letter queue name
    name: String,
    /// The most jobs of the tenant in flight; `none` restores the queue's setting
    #[arg(value_parser = Override::parse, required_unless_present = "weight")]
    limit: Option<Override>,
    /// The tenant; '' selects the jobs without one
    #[arg(long = "tenant", value_name = "TENANT")]
    fairness_key: String,
    /// The tenant's weight; `none` restores the weight of its jobs
    #[arg(long, value_parser = Override::parse)]
    weight: Option<Override>,
}

/// `None` removes the tenant's own value.
#[derive(Clone, Copy, Debug)]
struct Override(Option<u32>);

impl Override {
    fn parse(text: &str) -> Result<Self, &'static str> {
        match text.parse() {
            Ok(number @ 1..) => Ok(Self(Some(number))),
            _ if text == "none" => Ok(Self(None)),
            _ => Err("expected 1 to 4294967295, or `none`; `queue pause` stops a tenant"),
        }
    }
}

pub(super) async fn pause(args: PauseArgs, target: Target) -> Result<(), Failure> {
    let ms = args.duration_ms;
    let time = ms
        .map(|ms| format!(" for {}", durations::exact(ms)))
        .unwrap_or_default();
    let sentence = format!("paused {}{time}", args.subject.text());
    let body = Map::from_iter([("duration_ms".to_owned(), json!(ms))]);
    let has_key = args.subject.fairness_key.is_some();
    (args.subject.change(target, "pause", body, &sentence)).await?;
    // Any message can have a TTL of its own, so the settings cannot rule that out.
    note("warning: a pause does not stop TTLs, so a job that has one can expire meanwhile");
    if has_key {
        note("the pause covers only this queue; `tanda tenant pause` covers all queues");
    }
    Ok(())
}

pub(super) async fn resume(subject: Subject, target: Target) -> Result<(), Failure> {
    let sentence = format!("{} is not paused now", subject.text());
    let left = subject
        .change(target, "resume", Map::new(), &sentence)
        .await?;
    let keys = left
        .fairness_keys
        .iter()
        .filter(|it| it.pause.is_some())
        .count();
    if left.pause.is_some() {
        note(format_args!("still paused: the whole queue"));
    } else if keys > 0 {
        let keys = counted(keys as u64, "tenant");
        note(format_args!("still paused: {keys}; see `tanda queue show`"));
    }
    Ok(())
}

pub(super) async fn limit(args: LimitArgs, target: Target) -> Result<(), Failure> {
    let subject = Subject {
        name: args.name,
        fairness_key: Some(args.fairness_key),
    };
    let given = [("limit", args.limit), ("weight", args.weight)].into_iter();
    let body = given.filter_map(|(name, value)| Some((name.to_owned(), json!(value?.0))));
    let sentence = format!("updated {}", subject.text());
    subject
        .change(target, "limit", body.collect(), &sentence)
        .await
        .map(drop)
}

impl Subject {
    fn text(&self) -> String {
        match &self.fairness_key {
            Some(key) => format!("tenant {key:?} of {}", self.name),
            None => self.name.clone(),
        }
    }

    /// Sends the change, prints the result, and returns the queue's new controls.
    async fn change(
        self,
        mut target: Target,
        verb: &str,
        mut body: Map<String, Value>,
        sentence: &str,
    ) -> Result<Controls, Failure> {
        let path = queue_path(target.take_vhost().as_deref(), &self.name);
        let api = target.http()?;
        // Only the broker knows the login's default virtual host.
        let Details { vhost, .. } = decode(&api.read(&path).await?)?;
        body.extend(
            self.fairness_key
                .map(|it| ("fairness_key".to_owned(), it.into())),
        );
        let route = format!(
            "/api/queues/{}/{}/{verb}",
            segment(&vhost),
            segment(&self.name)
        );
        api.put(&route, &body).await?;
        let controls = api.read(&format!("{path}/controls")).await;
        let controls = controls.inspect_err(|_| note(format_args!("{sentence}")))?;
        done(target.json, &controls, sentence)?;
        decode(&controls)
    }
}
