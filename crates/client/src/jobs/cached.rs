//! A value that concurrent callers load with one request.

use std::time::Duration;

use tokio::sync::RwLock;
use tokio::time::Instant;

use super::JobError;

/// Only the callers that waited for a failed load get its error. The next one loads again.
pub(super) struct Cached<T>(RwLock<Option<Load<T>>>);

struct Load<T> {
    started_at: Instant,
    ended_at: Instant,
    result: Result<T, JobError>,
}

impl<T> Default for Cached<T> {
    fn default() -> Self {
        Self(RwLock::new(None))
    }
}

impl<T: Clone> Cached<T> {
    /// Returns a value that `is_usable` accepts at its age, or the result of the running load.
    /// `load` receives the previous value.
    pub(super) async fn get<F: Future<Output = Result<T, JobError>>>(
        &self,
        is_usable: impl Fn(&T, Duration) -> bool,
        load: impl FnOnce(Option<T>) -> F,
    ) -> Result<T, JobError> {
        let now = Instant::now();
        let accepts = |it: &Load<T>| {
            let age = now.duration_since(it.ended_at);
            it.ended_at > now || it.result.as_ref().is_ok_and(|it| is_usable(it, age))
        };
        self.load_unless(accepts, load).await
    }

    /// Returns the result of a load that starts after this call.
    pub(super) async fn reload<F: Future<Output = Result<T, JobError>>>(
        &self,
        load: impl FnOnce(Option<T>) -> F,
    ) -> Result<T, JobError> {
        let now = Instant::now();
        self.load_unless(|it| it.started_at > now, load).await
    }

    pub(super) async fn take(&self) -> Option<T> {
        self.0.write().await.take()?.result.ok()
    }

    async fn load_unless<F: Future<Output = Result<T, JobError>>>(
        &self,
        accepts: impl Fn(&Load<T>) -> bool,
        load: impl FnOnce(Option<T>) -> F,
    ) -> Result<T, JobError> {
        if let Some(last) = self.0.read().await.as_ref().filter(|it| accepts(it)) {
            return last.result.clone();
        }
        let mut last = self.0.write().await;
        if let Some(last) = last.as_ref().filter(|it| accepts(it)) {
            return last.result.clone();
        }
        let started_at = Instant::now();
        let previous = last.as_ref().and_then(|it| it.result.clone().ok());
        // The rare load would otherwise enlarge the future of every send.
        let result = Box::pin(load(previous)).await;
        *last = Some(Load {
            started_at,
            ended_at: Instant::now(),
            result: result.clone(),
        });
        result
    }
}
