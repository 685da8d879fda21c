//! Recovers the data directory and reports the progress.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use tanda_cluster::OpenError;
use tanda_node::{NodeConfig, RecoveryProgress};
use tanda_runtime::{
    config::Config,
    settings,
    startup::RecoveredShard,
    storage::{
        data_dir::{DataDir, DataDirError},
        disk::RealDisk,
    },
};

use super::StartError;
use crate::notify::Notifier;

/// How often a long recovery reports its progress.
const PROGRESS_EVERY: Duration = Duration::from_secs(1);

type Progress<'a> = &'a mut dyn FnMut(RecoveryProgress);
type Opened = Result<RecoveredShard, OpenError>;

pub(super) struct Recovery<'a> {
    pub(super) config: &'a Config,
    pub(super) data_dir: &'a DataDir,
    pub(super) segment_bytes: u64,
    pub(super) notifier: &'a Notifier,
}

impl Recovery<'_> {
    /// `open` recovers a single node or a member of a cluster.
    pub(super) fn run(
        &self,
        open: impl FnOnce(Arc<RealDisk>, NodeConfig, Progress<'_>) -> Opened,
    ) -> Result<RecoveredShard, StartError> {
        let disk = self.data_dir.shard().map_err(StartError::DataDir)?;
        let mut settings = settings::node(self.config, self.data_dir.log_id());
        settings.log.set_segment_bytes(self.segment_bytes);
        let (mut logged_at, mut is_first) = (Instant::now(), true);
        open(Arc::new(disk), settings, &mut |progress| {
            let (records, bytes) = (progress.records, progress.bytes);
            let is_due = logged_at.elapsed() >= PROGRESS_EVERY;
            if is_due {
                logged_at = Instant::now();
                tracing::info!(records, bytes, "recovering");
            }
            if std::mem::take(&mut is_first) || is_due {
                self.notifier.recovering(records, bytes);
            }
        })
        .map_err(|error| match error {
            OpenError::Node(source) => StartError::Open {
                data_dir: self.config.data_dir.display().to_string(),
                source: Box::new(source),
            },
            OpenError::Refused(_) | OpenError::Removed => {
                StartError::DataDir(DataDirError::Identity {
                    path: self.config.data_dir.clone(),
                    problem: error.to_string(),
                })
            }
        })
    }
}
