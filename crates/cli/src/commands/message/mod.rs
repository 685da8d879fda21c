//! `tanda message`.

mod cancel;
mod report;
mod running;

use clap::{ArgGroup, Args, Subcommand, builder::NonEmptyStringValueParser};
use hyper::Method;
use serde_json::Value;
use tanda_api::message::MessageDetails;
use tanda_client::MessageId;

use crate::{
    connect::{Target, decode, queue_path, segment},
    failure::Failure,
    output::json_or_text,
    resources::message_details::describe,
};

#[derive(Debug, Subcommand)]
pub(crate) enum MessageCommand {
    /// Show a job's content, state and history, also if it was dead-lettered.
    ///
    /// With --idempotency-key, this shows how a job ended, for as long as its key is remembered.
    Show {
        /// Show at most this many bytes of the payload
        #[arg(long, value_name = "N", default_value_t = 4096)]
        payload_bytes: u32,
        /// Succeed for a job that has ended without a history, instead of exiting with 3
        #[arg(long, requires = "idempotency_key", conflicts_with_all = ["id", "message_id"])]
        outcome: bool,
        #[command(flatten)]
        message: MessageArgs,
    },
    /// Show a tracked job's state, progress, result and error.
    Report(report::ReportArgs),
    /// Remove a job without dead-lettering it.
    Cancel(cancel::CancelArgs),
    /// End a job's delay or retry backoff now.
    Release(MessageArgs),
    /// List the jobs that workers hold, longest first.
    Running(running::RunningArgs),
}

/// Selects one message.
#[derive(Args, Debug)]
#[command(group = ArgGroup::new("selector"))]
pub(crate) struct MessageArgs {
    /// Queue or dead-letter queue name
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    queue: String,
    /// The broker's ID of the job, as printed by `send` and `queue peek`
    #[arg(group = "selector", value_parser = parse_id)]
    #[arg(required_unless_present_any = ["idempotency_key", "message_id"])]
    id: Option<MessageId>,
    /// Select the job by its idempotency key instead
    #[arg(long, group = "selector", value_name = "KEY")]
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    idempotency_key: Option<String>,
    /// The tenant that the idempotency key belongs to
    #[arg(long = "tenant", value_name = "TENANT")]
    #[arg(requires = "idempotency_key")]
    #[arg(conflicts_with_all = ["id", "message_id"])]
    fairness_key: Option<String>,
    /// Select the job by the ID that its AMQP or FireMQ publisher set; reads the whole queue
    #[arg(long, group = "selector", value_name = "VALUE")]
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    message_id: Option<String>,
}

fn parse_id(text: &str) -> Result<MessageId, &'static str> {
    let hint =
        "expected a UUID; for a publisher's own value, use --idempotency-key or --message-id";
    text.parse().ok().ok_or(hint)
}

pub(crate) async fn run(command: MessageCommand, target: Target) -> Result<(), Failure> {
    match command {
        MessageCommand::Show {
            payload_bytes,
            outcome,
            message,
        } => {
            let outcome = if outcome { "outcome=true&" } else { "" };
            let suffix = format!("?payload_bytes={payload_bytes}&{outcome}");
            message.send(target, Method::GET, &suffix, describe).await
        }
        MessageCommand::Report(args) => report::run(args, target).await,
        MessageCommand::Cancel(args) => cancel::run(args, target).await,
        MessageCommand::Running(args) => running::run(args, target).await,
        MessageCommand::Release(message) => {
            let print =
                |it: &MessageDetails| vec![format!("released job {} of {}", it.id, it.queue)];
            message.send(target, Method::POST, "/release?", print).await
        }
    }
}

impl MessageArgs {
    /// Sends a request and prints the result.
    async fn send(
        self,
        target: Target,
        method: Method,
        suffix: &str,
        lines: fn(&MessageDetails) -> Vec<String>,
    ) -> Result<(), Failure> {
        let is_json = target.json;
        let response = self.request(target, method, suffix).await?;
        json_or_text(is_json, &response, |out| {
            lines(&decode(&response)?)
                .iter()
                .try_for_each(|it| out.line(it))
        })
    }

    /// `suffix` follows the message's path, and ends where another query parameter can start.
    async fn request(
        self,
        mut target: Target,
        method: Method,
        suffix: &str,
    ) -> Result<Value, Failure> {
        let (by, id) = match (self.id, self.idempotency_key) {
            (Some(id), _) => ("id", id.to_string()),
            (None, Some(key)) => ("idempotency_key", key),
            (None, None) => ("message_id", self.message_id.unwrap_or_default()),
        };
        let queue = queue_path(target.take_vhost().as_deref(), &self.queue);
        let key = self
            .fairness_key
            .map(|it| format!("&fairness_key={}", segment(&it)));
        let (id, key) = (segment(&id), key.unwrap_or_default());
        let path = format!("{queue}/messages/{id}{suffix}by={by}{key}");
        target.http()?.call(method, &path, None).await
    }
}
