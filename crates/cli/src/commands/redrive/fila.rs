//! Redrives over Fila, for a broker whose HTTP API is not available. The request has no filter or
//! rate, and cannot be cancelled.

use std::{convert::Infallible, time::Duration};

use tanda_api::redrive::{Destination, Job, Skipped, State};
use tanda_client::{
    RequestError,
    admin::{Admin, Reclassify},
};
use tokio::time::sleep;

use crate::{output::Progress, resources::dead_letters::DEAD_LETTER_SUFFIX};

const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Redrives in a single request, polling the queue's depth meanwhile to show progress.
pub(super) async fn redrive(
    admin: &Admin,
    dlq: &str,
    count: Option<u64>,
    reclassify: Reclassify,
) -> Result<Job, RequestError> {
    let depth = admin.queue_stats(dlq).await?.depth;
    let total = count.map_or(depth, |count| count.min(depth));
    let done = tokio::select! {
        done = admin.redrive(dlq, count.unwrap_or(0), reclassify) => done?,
        never = watch(admin, dlq, depth, total) => match never {},
    };
    let queue = dlq.strip_suffix(DEAD_LETTER_SUFFIX).unwrap_or(dlq);
    let unclassified = "no script has classified them yet; --reclassify parked lets the script try";
    let failed = format!("the on_enqueue script of {queue} failed on them");
    let skipped = [
        ("unclassified", done.left_unclassified, unclassified),
        ("script_failed", done.rejected_by_script, &failed),
    ];
    let skipped = skipped.into_iter().filter(|(_, count, _)| *count > 0);
    let skipped = skipped.map(|(reason, count, message)| Skipped {
        reason: reason.to_owned(),
        queue: None,
        count,
        message: message.to_owned(),
    });
    Ok(Job {
        queue: dlq.to_owned(),
        state: State::Done,
        moved: done.redriven,
        destinations: vec![Destination {
            queue: queue.to_owned(),
            count: done.redriven,
        }],
        skipped_reasons: skipped.collect(),
        ..Job::default()
    })
}

/// Shows how many messages have moved, until dropped.
async fn watch(admin: &Admin, dlq: &str, depth: u64, total: u64) -> Infallible {
    let mut progress = Progress::new("moved");
    loop {
        sleep(POLL_INTERVAL).await;
        // Ignore errors here; the redrive request reports them.
        if let Ok(stats) = admin.queue_stats(dlq).await {
            let left = depth.saturating_sub(stats.depth);
            progress.at(left.min(total), Some(total));
        }
    }
}
