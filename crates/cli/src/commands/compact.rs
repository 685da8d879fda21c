//! `tanda compact`.

use std::time::{Duration, Instant};

use clap::Args;
use tanda_api::compaction::{Compaction, CompactionStage, NodeCompaction};
use tokio::time::sleep;

use crate::{
    connect::{Target, decode},
    failure::Failure,
    output::done,
    text::{counted, grouped, note},
};

const PATH: &str = "/api/tanda/compaction";
const POLL: Duration = Duration::from_millis(200);
/// The least time between two lines of progress.
const REPORT_EVERY: Duration = Duration::from_secs(2);
/// Longer than the broker waits for other nodes, so that its error can name them.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Args, Debug)]
#[command(
    after_help = "Returns once no file of any node holds the payload or headers of a job or \
         schedule that had gone when the command started. Each node copies all its live jobs, \
         and keeps serving clients. Backups and the disk's own copies are not erased."
)]
pub(crate) struct CompactArgs {
    /// Print no progress
    #[arg(long)]
    quiet: bool,
}

pub(crate) async fn run(args: CompactArgs, target: Target) -> Result<(), Failure> {
    let mut api = target.http()?;
    api.set_timeout(REQUEST_TIMEOUT);
    let started: Compaction = decode(&api.post_empty(PATH).await?)?;
    let mut reported = String::new();
    let mut report_at = Instant::now();
    loop {
        sleep(POLL).await;
        let document = api.read(PATH).await.map_err(|cause| {
            Failure::Refused(format!(
                "{cause}. Old data may remain, so run the command again"
            ))
        })?;
        let unfinished = unfinished(&started, &decode(&document)?).map_err(|problem| {
            Failure::Refused(format!("the compaction is incomplete: {problem}"))
        })?;
        if unfinished.is_empty() {
            let text = format!("compacted {}", counted(started.nodes.len() as u64, "node"));
            return done(target.json, &document, &text);
        }
        let progress = unfinished.join("; ");
        if !args.quiet && progress != reported && report_at <= Instant::now() {
            note(&progress);
            reported = progress;
            report_at = Instant::now() + REPORT_EVERY;
        }
    }
}

/// What each unfinished node is doing, or why one of them will not finish.
fn unfinished(started: &Compaction, now: &Compaction) -> Result<Vec<String>, String> {
    let has_left = |it: &&NodeCompaction| now.nodes.iter().all(|other| other.node != it.node);
    if let Some(it) = started.nodes.iter().find(has_left) {
        return Err(format!(
            "node {} has left the cluster; delete its data directory, and run the command again",
            it.node
        ));
    }
    now.nodes.iter().filter_map(activity).collect()
}

fn activity(it: &NodeCompaction) -> Option<Result<String, String>> {
    let node = &it.node;
    let activity = match &it.stage {
        CompactionStage::Done => return None,
        CompactionStage::NotStarted => {
            let problem = format!("node {node} has restarted or joined; run the command again");
            return Some(Err(problem));
        }
        CompactionStage::Failed => {
            let error = it.error.as_deref().unwrap_or_default();
            let problem =
                format!("on node {node}, {error}; run the command again once that is resolved");
            return Some(Err(problem));
        }
        CompactionStage::Starting => "starting",
        CompactionStage::AwaitingBackup => "waiting for a backup or a snapshot transfer",
        CompactionStage::AwaitingMove => "waiting for a queue to move",
        CompactionStage::AwaitingPeers => "waiting for other nodes to catch up",
        CompactionStage::Copying => &format!("{} bytes left to copy", grouped(it.remaining_bytes)),
        CompactionStage::Erasing => "erasing old data",
        CompactionStage::Other(name) => name,
    };
    Some(Ok(format!("node {node}: {activity}")))
}
