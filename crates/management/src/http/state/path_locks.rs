//! Lets the conditional requests for one path run in turn.

use std::{
    collections::BTreeMap,
    sync::{Arc, Weak},
};

use tokio::sync::{Mutex, OwnedMutexGuard};

/// Has at most one entry for each running request.
#[derive(Debug, Default)]
pub(crate) struct PathLocks(Mutex<BTreeMap<String, Weak<Mutex<()>>>>);

impl PathLocks {
    pub(crate) async fn lock(&self, path: String) -> OwnedMutexGuard<()> {
        let mut locks = self.0.lock().await;
        locks.retain(|_, it| it.strong_count() > 0);
        let entry = locks.entry(path).or_default();
        let lock = entry.upgrade().unwrap_or_default();
        *entry = Arc::downgrade(&lock);
        drop(locks);
        lock.lock_owned().await
    }
}
