//! Logs each change in the state of the log, the disk and the snapshots once.

use std::time::{Duration, Instant};

use tanda_node::{Node, Store};
use tanda_wal::{Disk, DiskError};
use tokio::sync::watch;

use crate::host::alarms::Alarms;

/// Minimum time between logs of read errors, since unreadable messages are retried repeatedly.
const READ_ERRORS_EVERY: Duration = Duration::from_secs(10);

#[derive(Debug, Default)]
pub(super) struct StoreReport {
    failed: bool,
    /// Set while the log cannot create a file; true when it lacks file descriptors.
    storage_full: Option<bool>,
    snapshot_failures: u64,
    /// The read error count when last logged.
    read_errors: u64,
    read_errors_at: Option<Instant>,
}

impl StoreReport {
    /// Also raises and clears the alarms of the log.
    pub(super) fn follow<D: Disk>(&mut self, store: &Store<D>, alarms: &watch::Sender<Alarms>) {
        if let Some(cause) = store.failed().filter(|_| !self.failed) {
            self.failed = true;
            tracing::error!(
                %cause,
                "the log failed: nothing more is confirmed; what was confirmed is safe; free or \
                 repair the disk, then restart"
            );
        }
        self.follow_storage(store, alarms);
        let (failures, cause) = store.snapshot_failures();
        if std::mem::replace(&mut self.snapshot_failures, failures) < failures {
            tracing::error!(
                cause,
                "cannot write a snapshot: the log grows until one succeeds; no data is lost"
            );
        }
    }

    fn follow_storage<D: Disk>(&mut self, store: &Store<D>, alarms: &watch::Sender<Alarms>) {
        let is_descriptors = store.storage_error().map(DiskError::is_out_of_descriptors);
        if is_descriptors == self.storage_full {
            return;
        }
        self.storage_full = is_descriptors;
        alarms.send_modify(|alarms| {
            alarms.disk_full = is_descriptors == Some(false);
            alarms.descriptors = is_descriptors == Some(true);
        });
        match store.storage_problem() {
            Some(problem) => {
                tracing::warn!("{problem}; new messages are refused, settlements continue")
            }
            None => tracing::info!("the log has space again: accepting new messages"),
        }
    }

    pub(super) fn follow_reads<D: Disk>(&mut self, node: &Node<D>) {
        let errors = node.read_errors();
        // A cluster's node counts from zero in each of its terms.
        self.read_errors = self.read_errors.min(errors);
        let is_recent = |at: Instant| at.elapsed() < READ_ERRORS_EVERY;
        if errors == self.read_errors || self.read_errors_at.is_some_and(is_recent) {
            return;
        }
        tracing::error!(
            errors = errors - self.read_errors,
            cause = node.last_read_error(),
            "messages cannot be read back from the log and are not delivered; check the disk"
        );
        (self.read_errors, self.read_errors_at) = (errors, Some(Instant::now()));
    }
}
