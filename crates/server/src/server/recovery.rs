//! Recovers the node from the data directory and reports the progress.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use tanda_node::Node;

use super::StartError;
use crate::{
    clock::wall_now, config::Config, data_dir::DataDir, disk::RealDisk, notify::Notifier, settings,
};

/// How often a long recovery reports its progress.
const PROGRESS_EVERY: Duration = Duration::from_secs(1);

pub(super) fn recover(
    config: &Config,
    data_dir: &DataDir,
    segment_bytes: u64,
    notifier: &Notifier,
) -> Result<Node<RealDisk>, StartError> {
    let disk = data_dir.shard().map_err(StartError::DataDir)?;
    let mut settings = settings::node(config, data_dir.log_id());
    settings.log.set_segment_bytes(segment_bytes);
    let (mut logged_at, mut is_first) = (Instant::now(), true);
    Node::open_with_progress(Arc::new(disk), settings, wall_now, &mut |progress| {
        let (records, bytes) = (progress.records, progress.bytes);
        let is_due = logged_at.elapsed() >= PROGRESS_EVERY;
        if is_due {
            logged_at = Instant::now();
            tracing::info!(records, bytes, "recovering");
        }
        if std::mem::take(&mut is_first) || is_due {
            notifier.recovering(records, bytes);
        }
    })
    .map_err(|source| StartError::Open {
        data_dir: config.data_dir.display().to_string(),
        source: Box::new(source),
    })
}
