//! `tanda message cancel`.

use clap::{Args, builder::NonEmptyStringValueParser};
use hyper::Method;
use tanda_api::message::{MessageDetails, State};

use super::{MessageArgs, report::TrackedJob};
use crate::{
    connect::{Target, decode},
    failure::Failure,
    output::would,
};

#[derive(Args, Debug)]
#[command(mut_arg("id", |it| it.required_unless_present("handle")))]
pub(crate) struct CancelArgs {
    /// Also cancel a job in flight; its consumer may still finish it
    #[arg(long)]
    force: bool,
    /// Also forget its deduplication key, so that it can be sent again. With --idempotency-key,
    /// this works after the job has left
    #[arg(long)]
    forget_key: bool,
    /// Find the job, and cancel nothing
    #[arg(long)]
    dry_run: bool,
    /// Select a tracked job by its handle instead of a queue, and also cancel its continuation
    #[arg(long, conflicts_with = "MessageArgs", value_parser = NonEmptyStringValueParser::new())]
    handle: Option<String>,
    #[command(flatten)]
    message: Option<MessageArgs>,
}

pub(super) async fn run(mut args: CancelArgs, target: Target) -> Result<(), Failure> {
    let Some(message) = args.message.take() else {
        let job = TrackedJob::new(args.handle.unwrap_or_default(), target)?;
        return match args.dry_run {
            true => job.cancel_dry_run(args.force, args.forget_key).await,
            false => job.cancel(args.force, args.forget_key).await,
        };
    };
    if args.dry_run {
        return dry_run(&args, message, target).await;
    }
    let print = |it: &MessageDetails| {
        let MessageDetails { id, queue, .. } = it;
        vec![match it.had_left {
            true => format!("forgot the key of job {id}, which had left {queue}"),
            false => format!("cancelled job {id} of {queue}"),
        }]
    };
    let suffix = format!("?force={}&forget_key={}&", args.force, args.forget_key);
    message.send(target, Method::DELETE, &suffix, print).await
}

async fn dry_run(args: &CancelArgs, message: MessageArgs, target: Target) -> Result<(), Failure> {
    let (queue, is_json) = (message.queue.clone(), target.json);
    let finds_key = args.forget_key && message.idempotency_key.is_some();
    let suffix = if finds_key { "?outcome=true&" } else { "?" };
    let response = message.request(target, Method::GET, suffix).await?;
    let details: MessageDetails = decode(&response)?;
    let id = details.id;
    // Unlike a cancellation, the request also finds the job in the dead-letter queue.
    let action = match details.message.filter(|_| details.queue == queue) {
        Some(job) if job.state == State::Leased && !args.force => {
            return Err(Failure::Refused(format!(
                "job {id} is in flight; pass --force to cancel it"
            )));
        }
        Some(_) => format!("cancel job {id} of {queue}"),
        None if finds_key => format!("forget the key of job {id}, which has left {queue}"),
        None => {
            return Err(Failure::NotFound(format!(
                "job {id} has left {queue:?}; `tanda message show` says where it went"
            )));
        }
    };
    would(is_json, response, &action)
}
