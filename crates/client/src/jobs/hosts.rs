//! Sends each HTTP request to the first host that can serve it.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use hyper::Method;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::JobError;
use crate::management::{Management, ManagementError};

/// Clones share the host that answered last.
#[derive(Clone)]
pub(super) struct Hosts {
    all: Arc<[Management]>,
    current: Arc<AtomicUsize>,
}

impl Hosts {
    pub(super) fn new(all: Vec<Management>) -> Self {
        Self {
            all: all.into(),
            current: Arc::default(),
        }
    }

    /// Calls a route of a queue.
    pub(super) async fn request<T: DeserializeOwned>(
        &self,
        method: &Method,
        queue: &str,
        route: &str,
        body: Option<&Value>,
    ) -> Result<T, JobError> {
        self.call(|host| async move {
            let path = host.path(queue, route)?;
            host.http.call(method.clone(), &path, body.cloned()).await
        })
        .await
    }

    pub(super) async fn call<T, F: Future<Output = Result<T, ManagementError>>>(
        &self,
        request: impl Fn(Management) -> F,
    ) -> Result<T, JobError> {
        Ok(self.try_each(is_unavailable, request).await?)
    }

    /// Tries each host once, and returns the first result that is not an outage, or the last one.
    pub(super) async fn try_each<T, E, F: Future<Output = Result<T, E>>>(
        &self,
        is_outage: fn(&E) -> bool,
        request: impl Fn(Management) -> F,
    ) -> Result<T, E> {
        let first = self.current.load(Ordering::Relaxed);
        let mut index = first;
        loop {
            #[expect(clippy::indexing_slicing, reason = "a URL has at least one host")]
            let result = Box::pin(request(self.all[index].clone())).await;
            if !result.as_ref().is_err_and(is_outage) {
                self.current.store(index, Ordering::Relaxed);
                return result;
            }
            index = (index + 1) % self.all.len();
            if index == first {
                return result;
            }
        }
    }
}

/// Whether the request had no effect, and another node may serve it.
pub(super) fn is_unavailable(error: &ManagementError) -> bool {
    match error.code() {
        Some(code) => matches!(code, "no_quorum" | "no_leader" | "catching_up" | "starting"),
        None => error.retryable() && !error.outcome_unknown(),
    }
}
