//! `tanda queue restore`.

use std::{
    fs::File,
    path::PathBuf,
    time::{Duration, Instant},
};

use bytes::Bytes;
use clap::Args;
use hyper::Request;
use serde_json::json;
use tanda_api::import::RestoredMessages;
use tanda_runtime::recovery::queue_backup::{QueueBackup, QueueBackupError, Selection};

use crate::{
    connect::{HttpClient, Target, decode, queue_path, refusal},
    failure::Failure,
    input::ConfirmArgs,
    output::{Progress, done},
    text::{counted, grouped, note, timestamps::utc},
};

/// The broker may read all pages of a long queue for one batch.
const BATCH_TIMEOUT: Duration = Duration::from_secs(300);
/// How long a batch is repeated while the broker is unavailable.
const RETRY_TIMEOUT: Duration = Duration::from_secs(30);
const RETRY_PAUSE: Duration = Duration::from_millis(250);

#[derive(Args, Debug)]
#[command(
    after_help = "Jobs that have finished since the backup run again, unless the queue still \
         knows their deduplication keys. Jobs that are still in the queue or its \
         dead-letter queues are skipped, so you can repeat an interrupted restore. \
         Pause the queue first, so that no job finishes in between."
)]
pub(crate) struct RestoreArgs {
    /// Queue or dead-letter queue name in the backup
    name: String,
    /// File that `tanda backup` wrote
    #[arg(long, value_name = "FILE")]
    from: PathBuf,
    /// Store the jobs in this existing queue instead
    #[arg(long, value_name = "QUEUE")]
    into: Option<String>,
    /// Restore only the jobs of this tenant
    #[arg(long = "tenant", value_name = "TENANT")]
    fairness_key: Option<String>,
    /// Also restore the jobs that have completed or were sent again
    #[arg(long)]
    all: bool,
    /// Count the jobs, and store none
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    confirm: ConfirmArgs,
}

pub(super) async fn run(args: RestoreArgs, mut target: Target) -> Result<(), Failure> {
    let into = args.into.as_ref().unwrap_or(&args.name);
    let queue = queue_path(target.take_vhost().as_deref(), into);
    let path = |dry_run| format!("{queue}/restore?dry_run={dry_run}&all={}", args.all);
    let mut api = target.http()?;
    // An empty batch checks the permission and the queue before the file is read.
    let checked = api.post_empty(&path(true)).await;
    let mut total: RestoredMessages = decode(&checked.map_err(advise_creation)?)?;
    let mut backup = args.open(&total.vhost)?;
    let selected = backup.remaining();
    if selected > 0 {
        note(format_args!(
            "warning: jobs that have finished since the backup of {} will run again{}",
            utc(backup.taken_at_ms),
            total
                .completed
                .map_or("", |_| ", unless the queue knows their keys")
        ));
    }
    if selected > 0 && !args.dry_run {
        let messages = counted(selected, "job");
        let question = format!("Restore up to {messages} into queue {into:?}?");
        args.confirm
            .ask(&format!("restore queue {into:?}"), &question)?;
    }
    api.set_timeout(BATCH_TIMEOUT);
    let mut progress = Progress::new("processed");
    while backup.remaining() > 0 {
        let batch = backup.next_batch().map_err(|it| args.unusable(&it))?;
        let sent = send(&api, &path(args.dry_run), batch.into()).await;
        sent.and_then(|it| add(&mut total, it)).map_err(|cause| {
            Failure::Refused(format!(
                "{cause}. Until then, the command {}. Run it again to continue",
                args.summary(into, &total)
            ))
        })?;
        progress.at(selected - backup.remaining(), Some(selected));
    }
    drop(progress);
    if total.had_batches {
        note(format_args!(
            "warning: restored jobs join no batch, and cause no final job"
        ));
    }
    let document = json!({
        "queue": into,
        "dry_run": args.dry_run,
        "restored": total.restored,
        "present": total.present,
        "expired": total.expired,
        "completed": total.completed.unwrap_or(0),
        "sent_again": total.sent_again,
        "taken_at_ms": backup.taken_at_ms,
    });
    done(target.json, &document, &args.summary(into, &total))
}

impl RestoreArgs {
    fn open(&self, vhost: &str) -> Result<QueueBackup, Failure> {
        let path = self.from.display();
        if self.from.exists() && !self.from.is_file() {
            return Err(Failure::Usage(format!(
                "{path} is not a regular file; pass the file that `tanda backup` wrote"
            )));
        }
        let file = File::open(&self.from).map_err(|it| Failure::io(format!("open {path}"), it))?;
        let selection = Selection {
            vhost,
            queue: &self.name,
            fairness_key: self.fairness_key.as_deref(),
        };
        let backup = QueueBackup::open(file, selection).map_err(|it| self.unusable(&it))?;
        backup.ok_or_else(|| {
            Failure::NotFound(format!(
                "{path} has no queue {:?} in virtual host {vhost:?}; check the name and --vhost, \
                 or use another backup",
                self.name
            ))
        })
    }

    fn unusable(&self, error: &QueueBackupError) -> Failure {
        Failure::Refused(format!("cannot use {}: {error}", self.from.display()))
    }

    fn summary(&self, into: &str, total: &RestoredMessages) -> String {
        let verb = if self.dry_run {
            "would restore"
        } else {
            "restored"
        };
        let skipped = match (total.completed.unwrap_or(0), total.sent_again) {
            (0, 0) => String::new(),
            (completed, again) => format!(
                "; skipped {} completed and {} sent again, which --all restores",
                grouped(completed),
                grouped(again)
            ),
        };
        format!(
            "{verb} {} into {into} ({} still present, {} expired){skipped}",
            counted(total.restored, "job"),
            grouped(total.present),
            grouped(total.expired)
        )
    }
}

fn advise_creation(failure: Failure) -> Failure {
    if let Failure::NotFound(text) = failure {
        return Failure::NotFound(format!("{text}. A restore needs an existing queue"));
    }
    failure
}

/// Repeating a batch is safe, because the broker skips the messages that it has.
async fn send(api: &HttpClient, path: &str, batch: Bytes) -> Result<RestoredMessages, Failure> {
    let mut failed_at = None;
    loop {
        let failure = match api.send(Request::post(path), batch.clone()).await {
            Ok(response) => {
                let status = response.status();
                let body = serde_json::from_slice(response.body()).unwrap_or_default();
                if status.is_success() {
                    return decode(&body);
                }
                if !status.is_server_error() {
                    return Err(refusal(status, &body));
                }
                refusal(status, &body)
            }
            Err(cause) => Failure::Refused(format!("cannot reach {}: {cause}", api.authority())),
        };
        if failed_at.get_or_insert_with(Instant::now).elapsed() >= RETRY_TIMEOUT {
            return Err(failure);
        }
        tokio::time::sleep(RETRY_PAUSE).await;
    }
}

fn add(total: &mut RestoredMessages, batch: RestoredMessages) -> Result<(), Failure> {
    total.restored += batch.restored;
    total.present += batch.present;
    total.expired += batch.expired;
    total.completed = total.completed.map(|it| it + batch.completed.unwrap_or(0));
    total.sent_again += batch.sent_again;
    total.had_batches |= batch.had_batches;
    (batch.refusal).map_or(Ok(()), |it| Err(Failure::Refused(it.message)))
}
