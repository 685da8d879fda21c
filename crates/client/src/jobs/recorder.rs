//! The state that a fake shares with its client.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};

use tokio::sync::watch;

use super::JobMessage;
use super::fake_queues::FakeQueues;

#[derive(Debug, Default)]
pub(super) struct Recorder {
    queues: Mutex<FakeQueues>,
    changes: watch::Sender<()>,
    schedules: Mutex<BTreeMap<String, JobMessage>>,
    /// The queues that have limits.
    declared: Mutex<BTreeSet<String>>,
}

impl Recorder {
    pub(super) fn read<T>(&self, read: impl FnOnce(&FakeQueues) -> T) -> T {
        read(&lock(&self.queues))
    }

    /// Wakes the watches after the change.
    pub(super) fn change<T>(&self, change: impl FnOnce(&mut FakeQueues) -> T) -> T {
        let result = change(&mut lock(&self.queues));
        self.changes.send_replace(());
        result
    }

    pub(super) fn subscribe(&self) -> watch::Receiver<()> {
        self.changes.subscribe()
    }

    /// Returns `false` if the queue was already declared.
    pub(super) fn declare(&self, queue: &str) -> bool {
        lock(&self.declared).insert(queue.to_owned())
    }

    pub(super) fn schedules(&self) -> MutexGuard<'_, BTreeMap<String, JobMessage>> {
        lock(&self.schedules)
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
