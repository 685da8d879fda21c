//! A semaphore for each key. In front of a shared queue, it makes the keys take turns.

use std::{
    collections::HashMap,
    hash::Hash,
    sync::{Arc, Weak},
};

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// One semaphore for each key that is in use.
#[derive(Debug)]
pub struct KeyedSemaphore<K> {
    permits: usize,
    /// The holders and waiters of a key keep its semaphore alive.
    by_key: Mutex<HashMap<K, Weak<Semaphore>>>,
}

impl<K: Eq + Hash> KeyedSemaphore<K> {
    /// Each key gets `permits` permits.
    pub fn new(permits: usize) -> Self {
        Self {
            permits,
            by_key: Mutex::default(),
        }
    }

    /// Waits for one of the key's permits, in order of arrival.
    pub async fn acquire(&self, key: K) -> Option<OwnedSemaphorePermit> {
        self.acquire_many(key, 1).await
    }

    /// Like [`Self::acquire`], for several permits at once.
    pub async fn acquire_many(&self, key: K, permits: u32) -> Option<OwnedSemaphorePermit> {
        self.semaphore(key).acquire_many_owned(permits).await.ok()
    }

    /// Whether [`Self::acquire`] would wait.
    pub(crate) fn is_exhausted(&self, key: &K) -> bool {
        let semaphore = self.by_key.lock().get(key).and_then(Weak::upgrade);
        semaphore.is_some_and(|it| it.available_permits() == 0)
    }

    fn semaphore(&self, key: K) -> Arc<Semaphore> {
        let mut all = self.by_key.lock();
        if let Some(known) = all.get(&key).and_then(Weak::upgrade) {
            return known;
        }
        if all.len() == all.capacity() {
            all.retain(|_, it| it.strong_count() > 0);
            // The spare room keeps these sweeps rare.
            let live = all.len();
            all.reserve(live);
        }
        let created = Arc::new(Semaphore::new(self.permits));
        all.insert(key, Arc::downgrade(&created));
        created
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn keys_are_independent_and_unused_ones_are_removed() {
        let semaphore = KeyedSemaphore::new(1);
        let held = semaphore.acquire(0).await;
        for key in 1..1_000 {
            drop(semaphore.acquire(key).await);
        }
        assert!(semaphore.by_key.lock().len() < 10);
        assert!(semaphore.is_exhausted(&0));
        drop(held);
        assert!(!semaphore.is_exhausted(&0));
    }
}
