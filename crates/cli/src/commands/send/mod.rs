//! `tanda send`.

mod options;
mod pipeline;

use std::{path::PathBuf, time::Duration};

use clap::Args;
use tanda_client::{Client, ErrorCode, Message};

use crate::{
    connect::Target,
    failure::Failure,
    input::{
        lines::LineArgs,
        messages::{Input, parse_header},
    },
};

use pipeline::{Pipeline, Receipts};

#[derive(Args, Debug)]
#[command(after_help = "\
Without a job or a file, each line of standard input is sent as one job, without its line \
ending. An empty line is an empty job.
Prints the ID of each job once the broker has it on disk.")]
pub(crate) struct SendArgs {
    /// Queue name
    queue: String,
    /// Jobs to send; use '' for an empty one
    #[arg(value_name = "JOB")]
    messages: Vec<String>,
    /// Send each line of standard input; the default when no job or file is given
    #[arg(long, conflicts_with_all = ["messages", "file"])]
    lines: bool,
    #[command(flatten)]
    line_args: LineArgs,
    /// Send the contents of a file as one job; may be repeated
    #[arg(long, value_name = "PATH", conflicts_with_all = ["skip_blank", "raw"])]
    file: Vec<PathBuf>,
    /// Add a header; may be repeated
    #[arg(long, value_name = "NAME=VALUE", value_parser = parse_header)]
    header: Vec<(String, String)>,
    /// The tenant that the job belongs to; tenants take turns
    #[arg(long = "tenant", value_name = "TENANT")]
    fairness_key: Option<String>,
    /// The tenant's share relative to other tenants [broker's default: 1]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    weight: Option<u32>,
    /// Delay delivery by this long
    #[arg(long, value_name = "DURATION", value_parser = tanda_text::parse_duration)]
    delay: Option<Duration>,
    /// Key that lets the queue recognize a resend as a duplicate; for a single job only
    #[arg(long, value_name = "KEY")]
    idempotency_key: Option<String>,
    #[command(flatten)]
    options: options::OptionArgs,
    /// Do not print the IDs
    #[arg(long, short)]
    quiet: bool,
}

pub(crate) async fn run(args: SendArgs, target: Target) -> Result<(), Failure> {
    let given = args.messages.len() + args.file.len();
    if args.idempotency_key.is_some() && given != 1 {
        return Err(Failure::Usage(
            "--idempotency-key requires a single job: the queue would treat all others as \
             duplicates of the first"
                .to_owned(),
        ));
    }
    let mut template = args.template();
    for (name, value) in args.options.headers(&args.queue, &target).await? {
        if args.header.iter().any(|it| it.0 == name) {
            return Err(Failure::Usage(format!(
                "--header sets {name:?}, which another flag sets too; remove one"
            )));
        }
        template = template.header(name, value);
    }
    let input = Input::of(args.messages, args.file, args.line_args);
    let receipts = match (args.quiet, target.json) {
        (true, _) => Receipts::Silent,
        (false, true) => Receipts::Json,
        (false, false) => Receipts::Ids,
    };
    let client = target.connect().await?;
    let pipeline = Pipeline::new(client.producer(), template, receipts);
    let outcome = match pipeline.run(input).await {
        Ok(0) => check_exists(&client, &args.queue).await,
        outcome => outcome.map(drop),
    };
    client.close().await;
    outcome
}

/// Reports an unknown queue even if the input was empty. A produce-only key cannot check this,
/// which is not an error.
async fn check_exists(client: &Client, queue: &str) -> Result<(), Failure> {
    match client.admin().queue_stats(queue).await {
        Err(error) if error.code() == Some(ErrorCode::QueueNotFound) => {
            Err(Failure::request(format!("send to {queue:?}"), &error))
        }
        Ok(_) | Err(_) => Ok(()),
    }
}

impl SendArgs {
    fn template(&self) -> Message {
        let mut message = Message::to(self.queue.as_str());
        for (name, value) in &self.header {
            message = message.header(name, value);
        }
        if let Some(key) = &self.fairness_key {
            message = message.fairness_key(key.as_str());
        }
        if let Some(weight) = self.weight {
            message = message.weight(weight);
        }
        if let Some(delay) = self.delay {
            message = message.delay(delay);
        }
        if let Some(key) = &self.idempotency_key {
            message = message.idempotency_key(key.as_str());
        }
        message
    }
}
