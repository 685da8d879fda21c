//! The unique keys of the jobs that a worker is running.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// After a lost lease, the broker can deliver a key's next job before the worker has noticed.
#[derive(Clone, Default)]
pub(super) struct RunningKeys(Arc<Mutex<BTreeSet<String>>>);

/// Frees its key when it is dropped.
pub(super) struct RunningKey<'a> {
    keys: &'a RunningKeys,
    key: &'a str,
}

impl RunningKeys {
    /// Returns `None` if a job with this key is running.
    pub(super) fn begin<'a>(&'a self, key: &'a str) -> Option<RunningKey<'a>> {
        let is_new = self.lock().insert(key.to_owned());
        is_new.then(|| RunningKey { keys: self, key })
    }

    fn lock(&self) -> MutexGuard<'_, BTreeSet<String>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for RunningKey<'_> {
    fn drop(&mut self) {
        self.keys.lock().remove(self.key);
    }
}
