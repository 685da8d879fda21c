//! A value that concurrent callers load with one request.

use std::panic::resume_unwind;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::{Mutex as AsyncMutex, OwnedMutexGuard};
use tokio::task::JoinHandle;
use tokio::time::Instant;

use super::JobError;

/// A load runs on its own task, so that callers with a short timeout do not keep restarting it.
/// Only the callers that waited for a failed load get its error. The next one loads again.
pub(super) struct Cached<T> {
    last: Arc<Mutex<Option<Load<T>>>>,
    loading: Arc<AsyncMutex<()>>,
}

struct Load<T> {
    started_at: Instant,
    ended_at: Instant,
    result: Result<T, JobError>,
}

impl<T> Default for Cached<T> {
    fn default() -> Self {
        Self {
            last: Arc::default(),
            loading: Arc::default(),
        }
    }
}

impl<T: Clone + Send + 'static> Cached<T> {
    /// Returns a value that `is_usable` accepts, or the result of the running load. `load` receives
    /// the previous value.
    pub(super) async fn get<F: Future<Output = Result<T, JobError>> + Send + 'static>(
        &self,
        is_usable: impl Fn(&T) -> bool,
        load: impl FnOnce(Option<T>) -> F,
    ) -> Result<T, JobError> {
        let now = Instant::now();
        let accepts = |it: &Load<T>| it.ended_at > now || it.result.as_ref().is_ok_and(&is_usable);
        self.load_unless(accepts, load).await
    }

    /// Returns the result of a load that ends after `since`.
    pub(super) async fn get_since<F: Future<Output = Result<T, JobError>> + Send + 'static>(
        &self,
        since: Instant,
        load: impl FnOnce(Option<T>) -> F,
    ) -> Result<T, JobError> {
        self.load_unless(|it| it.ended_at > since, load).await
    }

    /// Returns the result of a load that starts after this call.
    pub(super) async fn reload<F: Future<Output = Result<T, JobError>> + Send + 'static>(
        &self,
        load: impl FnOnce(Option<T>) -> F,
    ) -> Result<T, JobError> {
        let now = Instant::now();
        self.load_unless(|it| it.started_at > now, load).await
    }

    /// Starts a load in the background if the value has reached `age`, and no load is running.
    pub(super) fn refresh<F: Future<Output = Result<T, JobError>> + Send + 'static>(
        &self,
        age: Duration,
        load: impl FnOnce(Option<T>) -> F,
    ) {
        if let Some(Ok(_)) = self.result_if(|it| it.ended_at.elapsed() >= age)
            && let Ok(loading) = Arc::clone(&self.loading).try_lock_owned()
        {
            drop(self.spawn(loading, load));
        }
    }

    /// Returns the result of the last load, if that has succeeded.
    pub(super) fn peek(&self) -> Option<T> {
        self.result_if(|_| true)?.ok()
    }

    /// Waits for a running load, and removes the value.
    pub(super) async fn take(&self) -> Option<T> {
        let _loading = self.loading.lock().await;
        lock(&self.last).take()?.result.ok()
    }

    async fn load_unless<F: Future<Output = Result<T, JobError>> + Send + 'static>(
        &self,
        accepts: impl Fn(&Load<T>) -> bool,
        load: impl FnOnce(Option<T>) -> F,
    ) -> Result<T, JobError> {
        if let Some(result) = self.result_if(&accepts) {
            return result;
        }
        let loading = Arc::clone(&self.loading).lock_owned().await;
        if let Some(result) = self.result_if(&accepts) {
            return result;
        }
        match self.spawn(loading, load).await {
            Ok(result) => result,
            Err(error) if error.is_panic() => resume_unwind(error.into_panic()),
            // The runtime is shutting down.
            Err(_) => Err(JobError::Closed),
        }
    }

    fn result_if(&self, accepts: impl Fn(&Load<T>) -> bool) -> Option<Result<T, JobError>> {
        let last = lock(&self.last);
        Some(last.as_ref().filter(|it| accepts(it))?.result.clone())
    }

    fn spawn<F: Future<Output = Result<T, JobError>> + Send + 'static>(
        &self,
        loading: OwnedMutexGuard<()>,
        load: impl FnOnce(Option<T>) -> F,
    ) -> JoinHandle<Result<T, JobError>> {
        let started_at = Instant::now();
        let last = Arc::clone(&self.last);
        let load = load(self.peek());
        tokio::spawn(async move {
            let result = load.await;
            *lock(&last) = Some(Load {
                started_at,
                ended_at: Instant::now(),
                result: result.clone(),
            });
            drop(loading);
            result
        })
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
