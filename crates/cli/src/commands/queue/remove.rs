//! `tanda queue remove`.

use std::{future::pending, iter::once};

use clap::{Args, builder::NonEmptyStringValueParser};
use serde_json::Value;
use tanda_api::removal::{Removal, StartRemoval};

use crate::{
    connect::{Target, decode, queue_path},
    failure::Failure,
    input::ConfirmArgs,
    output::Output,
    resources::{messages::FilterArgs, tasks::Tasks},
    text::counted,
};

#[derive(Args, Debug)]
#[command(after_help = "\
A job must match every filter. Removed jobs are not dead-lettered, and jobs in flight
stay unless you pass --force. Ctrl-C cancels the removal.")]
pub(crate) struct RemoveArgs {
    /// Queue or dead-letter queue name
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    name: String,
    /// Remove at most this many jobs, oldest first
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    count: Option<u64>,
    /// Remove at most this many jobs per second
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    rate: Option<u32>,
    /// Count the matching jobs, and remove none
    #[arg(long)]
    dry_run: bool,
    /// Also forget the jobs' deduplication keys, so that they can be sent again
    #[arg(long)]
    forget_key: bool,
    /// Also remove jobs in flight; their consumers lose the leases
    #[arg(long)]
    force: bool,
    /// Cancel the queue's running removal
    #[arg(long, conflicts_with_all = [
        "count", "rate", "dry_run", "state", "fairness_key", "header", "contains", "reason",
        "forget_key", "force", "error", "origin",
    ])]
    cancel: bool,
    /// The removal to cancel, if several are running
    #[arg(long, value_name = "ID", requires = "cancel")]
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    removal: Option<String>,
    #[command(flatten)]
    confirm: ConfirmArgs,
    #[command(flatten)]
    filter: FilterArgs,
}

pub(super) async fn run(args: RemoveArgs, mut target: Target) -> Result<(), Failure> {
    // clap waives `requires` if another argument conflicts with the required one.
    if args.removal.is_some() && !args.cancel {
        return Err(Failure::Usage("--removal needs --cancel".to_owned()));
    }
    if args.filter == FilterArgs::default() && !args.cancel {
        let text = "this command removes matching jobs, not the queue itself; select them with \
                    --tenant, --state, --header, --contains, --reason or --error";
        return Err(Failure::Usage(text.to_owned()));
    }
    let name = args.name;
    let path = queue_path(target.take_vhost().as_deref(), &name);
    let removals = Tasks::new(target.http()?, &path, "removal");
    if args.cancel {
        let id = match args.removal {
            Some(id) => id,
            None => only_running(&removals).await?,
        };
        return report(&removals.cancel(&id).await?, target.json);
    }
    let mut start = StartRemoval {
        filter: args.filter.into_api(),
        count: args.count,
        before: None,
        rate: args.rate,
        dry_run: true,
        forget_key: args.forget_key,
        force: args.force,
    };
    if !args.dry_run {
        if args.confirm.is_interactive() {
            // A signal handler would keep Ctrl-C from ending the prompt.
            let counted = removals.run_until(&start, pending()).await?;
            removals.check(decode(&counted)?)?;
            let Removal { removed, tail, .. } = decode(&counted)?;
            if removed == 0 {
                return report(&counted, target.json);
            }
            // The user confirms these jobs, although more may match by then.
            (start.count, start.before) = (Some(removed), tail);
        }
        let messages = counted(start.count.unwrap_or_default(), "matching job");
        let running = if args.force {
            ", including any in flight"
        } else {
            ""
        };
        args.confirm.ask(
            &format!("remove jobs from queue {name:?}"),
            &format!("Permanently remove {messages} from queue {name:?}{running}?"),
        )?;
        start.dry_run = false;
    }
    let response = removals.run(&start).await?;
    report(&response, target.json)?;
    removals.check(decode(&response)?)
}

/// Fails if several removals are running, because the others may belong to other tenants.
async fn only_running(removals: &Tasks) -> Result<String, Failure> {
    let running = removals.running(None).await?;
    let problem = match (running.others.is_empty(), running.is_partial) {
        (true, false) => return Ok(running.oldest.id),
        (true, true) => "a node has not answered, so several removals may be running",
        (false, _) => "several removals are running",
    };
    let all = once(running.oldest)
        .chain(running.others)
        .map(|it| match it.fairness_key {
            Some(key) => format!("{} (tenant {key:?})", it.id),
            None => it.id,
        });
    Err(Failure::Refused(format!(
        "{problem}; select one with --removal ID: {}",
        Vec::from_iter(all).join(", ")
    )))
}

fn report(response: &Value, is_json: bool) -> Result<(), Failure> {
    let mut out = Output::new();
    if is_json {
        out.document(response)?;
        return out.flush();
    }
    let job: Removal = decode(response)?;
    let (removed, left) = match job.dry_run {
        true => ("would remove", "would leave"),
        false => ("removed", "left"),
    };
    let (messages, queue) = (counted(job.removed, "job"), job.queue);
    out.line(format_args!("{removed} {messages} from {queue}"))?;
    for skipped in job.skipped_reasons {
        let messages = counted(skipped.count, "job");
        out.line(format_args!(
            "{left} {messages} in {queue}: {}",
            skipped.message
        ))?;
    }
    out.flush()
}
