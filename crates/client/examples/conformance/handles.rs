//! The objects that commands refer to by a handle.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use serde_json::Value;
use tokio::sync::{Mutex as AsyncMutex, watch};

use crate::arguments::Arguments;
use crate::failure::Failure;

pub(crate) struct Handles<T>(Mutex<BTreeMap<String, Arc<T>>>);

impl<T> Default for Handles<T> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<T> Handles<T> {
    pub(crate) fn insert(&self, handle: Arguments<'_>, object: T) {
        self.lock().insert(handle.0.to_string(), Arc::new(object));
    }

    /// Stores an object under a new number.
    pub(crate) fn add(&self, object: T) -> Value {
        static NEXT: AtomicU64 = AtomicU64::new(1);
        let handle = NEXT.fetch_add(1, Ordering::Relaxed).into();
        self.insert(Arguments(&handle), object);
        handle
    }

    pub(crate) fn get(&self, handle: Arguments<'_>) -> Result<Arc<T>, Failure> {
        let found = self.lock().get(&handle.0.to_string()).cloned();
        found.ok_or_else(|| Failure::other(format!("unknown handle {}", handle.0)))
    }

    pub(crate) fn all(&self) -> Vec<Arc<T>> {
        self.lock().values().cloned().collect()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, Arc<T>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A subscription that `cancel` can take away from a waiting `next`.
pub(crate) struct Cancellable<S> {
    pub(crate) subscription: AsyncMutex<Option<S>>,
    is_cancelled: watch::Sender<bool>,
}

impl<S> Cancellable<S> {
    pub(crate) fn new(subscription: S) -> Self {
        Self {
            subscription: AsyncMutex::new(Some(subscription)),
            is_cancelled: watch::Sender::new(false),
        }
    }

    pub(crate) async fn unless_cancelled<T>(
        &self,
        next: impl Future<Output = Option<T>>,
    ) -> Option<T> {
        let mut is_cancelled = self.is_cancelled.subscribe();
        tokio::select! {
            next = next => next,
            _ = is_cancelled.wait_for(|it| *it) => None,
        }
    }

    pub(crate) async fn take(&self) -> Option<S> {
        self.is_cancelled.send_replace(true);
        self.subscription.lock().await.take()
    }
}
