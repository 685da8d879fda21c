//! `tanda batch`.

mod close;

use clap::{Args, Subcommand, builder::NonEmptyStringValueParser};
use serde_json::{Value, json};
use tanda_api::job_batch::{FinalJob, JobBatch, JobBatchState};
use tanda_text::{grouped, utc};

use crate::{
    connect::{Target, decode, queue_path},
    failure::Failure,
    input::ConfirmArgs,
    output::{Cell, Listing, Selection, done, json_or_text, would},
    resources::job_batches::JobBatches,
    text::counted,
};

#[derive(Debug, Subcommand)]
pub(crate) enum BatchCommand {
    /// Let a batch finish when its last job has ended, and name its final job.
    Close(Box<close::CloseArgs>),
    /// Show a batch's state and progress.
    Show(Subject),
    /// Remove a batch's waiting and running jobs, and its final job.
    Cancel(CancelArgs),
    /// List a queue's batches.
    List(ListArgs),
}

/// One batch.
#[derive(Args, Debug)]
pub(crate) struct Subject {
    /// Queue name
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    queue: String,
    /// Batch name: the value of the queue's batch-header in the jobs
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    name: String,
    /// The tenant of the batch's jobs [default: none]
    #[arg(long = "tenant", value_name = "TENANT")]
    fairness_key: Option<String>,
}

#[derive(Args, Debug)]
pub(crate) struct CancelArgs {
    #[command(flatten)]
    subject: Subject,
    /// Also remove later jobs of this name, until the queue forgets the batch; the batch need not
    /// exist yet
    #[arg(long)]
    block: bool,
    /// Count the pending jobs, and cancel nothing
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    confirm: ConfirmArgs,
}

#[derive(Args, Debug)]
pub(crate) struct ListArgs {
    /// Queue name
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    queue: String,
    /// Only the batches of this tenant
    #[arg(long = "tenant", value_name = "TENANT")]
    fairness_key: Option<String>,
    /// Only the batches in this state
    #[arg(long, value_parser = ["open", "closed", "finished", "failed", "cancelled"])]
    state: Option<String>,
    #[command(flatten)]
    selection: Selection,
}

pub(crate) async fn run(command: BatchCommand, mut target: Target) -> Result<(), Failure> {
    let vhost = target.take_vhost();
    let api = target.http()?;
    let (queue, key) = match &command {
        BatchCommand::Close(it) => (&it.subject.queue, &it.subject.fairness_key),
        BatchCommand::Cancel(it) => (&it.subject.queue, &it.subject.fairness_key),
        BatchCommand::Show(it) => (&it.queue, &it.fairness_key),
        BatchCommand::List(it) => (&it.queue, &it.fairness_key),
    };
    let batches = JobBatches {
        api: &api,
        queue_path: queue_path(vhost.as_deref(), queue),
        fairness_key: key.as_deref(),
    };
    match &command {
        BatchCommand::Close(args) => close::run(&batches, args, target.json).await,
        BatchCommand::Cancel(args) => cancel(&batches, args, target.json).await,
        BatchCommand::Show(it) => show(&batches, &it.name, target.json).await,
        BatchCommand::List(args) => list(&batches, args, target.json).await,
    }
}

async fn show(batches: &JobBatches<'_>, name: &str, is_json: bool) -> Result<(), Failure> {
    let response = find(batches, name).await?;
    let batch: JobBatch = decode(&response)?;
    json_or_text(is_json, &response, |out| {
        out.field("batch", &batch.name)?;
        out.field("tenant", key(&batch))?;
        out.field("state", &batch.state)?;
        if batch.blocked {
            out.field("blocked", "later jobs of this name are removed")?;
        }
        out.field("created", utc(batch.created_at_ms))?;
        for (label, count) in COUNTS.iter().zip(counts(&batch)) {
            out.field(&label.to_lowercase(), grouped(count))?;
        }
        out.field("final job", final_job(batch.final_job.as_ref()))?;
        let error = batch.final_job.as_ref().and_then(|it| it.error.as_ref());
        error.map_or(Ok(()), |it| out.field("error", it))
    })
}

/// Without `--tenant`, the error names the tenants that have such a batch.
async fn find(batches: &JobBatches<'_>, name: &str) -> Result<Value, Failure> {
    let response = batches.show(name).await;
    if batches.fairness_key.is_some() || !matches!(response, Err(Failure::NotFound(_))) {
        return response;
    }
    let mut tenants = Vec::new();
    let pages = batches.list(None, |it, _| {
        if it.name == name && tenants.len() < TENANTS_MAX {
            tenants.push(it.fairness_key);
        }
    });
    // A publisher may show a batch, but not list them.
    if pages.await.is_err() || tenants.is_empty() {
        return response;
    }
    Err(Failure::NotFound(format!(
        "only tenants have a batch {name:?}, among them {tenants:?}; pass one with --tenant"
    )))
}

async fn cancel(batches: &JobBatches<'_>, args: &CancelArgs, is_json: bool) -> Result<(), Failure> {
    let Subject { queue, name, .. } = &args.subject;
    let batch: JobBatch = match find(batches, name).await {
        Err(Failure::NotFound(_)) if args.block && !args.dry_run => JobBatch::default(),
        response => decode(&response?)?,
    };
    let action = format!("cancel batch {name:?} of {queue:?}");
    let jobs = counted(batch.pending, "pending job");
    let has_ended = matches!(
        batch.state,
        JobBatchState::Finished | JobBatchState::Cancelled
    );
    if args.dry_run {
        let final_job = final_job(batch.final_job.as_ref());
        let action = match has_ended {
            true => format!(
                "remove no job of batch {name} of {queue}, which is {}",
                batch.state
            ),
            false => format!("cancel batch {name} of {queue}, and remove {jobs}"),
        };
        let action = match batch.final_job {
            Some(_) => format!(
                "{action}; its final job is for {final_job}, and would be removed unless it has \
                 ended"
            ),
            None => action,
        };
        return would(is_json, json!({"changed": false, "batch": batch}), &action);
    }
    let question = format!("Permanently {action}, with {jobs} and any final job?");
    args.confirm.ask(&action, &question)?;
    let change = match args.block {
        true => batches.block(name).await?,
        false => batches.cancel(name).await?,
    };
    let Some(change) = change else {
        return Err(Failure::Refused(format!(
            "cannot {action}: it has already finished; if its final job is still in its queue, use \
             `tanda message cancel`"
        )));
    };
    let sentence = if !change.changed {
        format!("batch {name} of {queue} is already cancelled")
    } else if args.block {
        format!("cancelled batch {name} of {queue}, and blocked later jobs of that name")
    } else if has_ended {
        format!("dropped the final job of batch {name} of {queue}")
    } else {
        format!("cancelled batch {name} of {queue}")
    };
    done(is_json, &json!(change), &sentence)
}

async fn list(batches: &JobBatches<'_>, args: &ListArgs, is_json: bool) -> Result<(), Failure> {
    let mut listing = Listing::new(&["NAME", "TENANT", "STATE", "FINAL JOB"], &COUNTS);
    let pages = batches.list(args.state.as_deref(), |it, object| {
        let texts = [
            it.name.clone(),
            key(&it).to_owned(),
            it.state.to_string(),
            final_job(it.final_job.as_ref()),
        ];
        let cells = texts.map(Cell::from).into_iter();
        listing.add(object.clone(), cells.chain(counts(&it).map(Cell::from)));
    });
    pages.await?;
    listing.print(&args.selection, is_json)
}

const TENANTS_MAX: usize = 10;
const COUNTS: [&str; 5] = ["TOTAL", "PENDING", "COMPLETED", "FAILED", "REMOVED"];

const fn counts(it: &JobBatch) -> [u64; COUNTS.len()] {
    [it.total, it.pending, it.completed, it.failed, it.removed]
}

fn key(batch: &JobBatch) -> &str {
    match batch.fairness_key.as_str() {
        "" => "-",
        key => key,
    }
}

fn final_job(job: Option<&FinalJob>) -> String {
    job.map_or_else(
        || "-".to_owned(),
        |it| match it.queue.as_str() {
            "" => it.state.to_string(),
            queue => format!("{queue} ({})", it.state),
        },
    )
}
