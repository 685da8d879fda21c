//! Sends each HTTP request to a host that can serve it.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use serde::de::DeserializeOwned;
use tokio::time::timeout;

use super::JobError;
use crate::driver::dial::ATTEMPT_DELAY;
use crate::management::{Management, ManagementError};

/// While a read waits for a silent host, it is repeated at this interval. A load balancer may then
/// choose another node, and an election may have ended.
const REPEAT_DELAY: Duration = Duration::from_secs(1);
const REPEATS_MAX: u32 = 4;

/// Clones share their order: the host that answered last is first, and those that failed are last.
#[derive(Clone)]
pub(super) struct Hosts(Arc<Mutex<Vec<Management>>>);

impl Hosts {
    /// `all` is not empty.
    pub(super) fn new(all: Vec<Management>) -> Self {
        Self(Arc::new(Mutex::new(all)))
    }

    pub(super) fn all(&self) -> Vec<Management> {
        self.order().clone()
    }

    /// Reads a route of a queue.
    pub(super) async fn get<T: DeserializeOwned>(
        &self,
        queue: &str,
        route: &str,
    ) -> Result<T, JobError> {
        self.read(|host| async move { host.http.get(&host.path(queue, route)?).await })
            .await
    }

    /// Sends a request that changes nothing, so its attempts may overlap.
    pub(super) async fn read<T, F: Future<Output = Result<T, ManagementError>>>(
        &self,
        request: impl Fn(Management) -> F,
    ) -> Result<T, JobError> {
        Ok(self.overlap(is_unavailable, request).await?)
    }

    /// Tries one host at a time, until the request may have taken effect.
    pub(super) async fn change<T, F: Future<Output = Result<T, ManagementError>>>(
        &self,
        request: impl Fn(Management) -> F,
    ) -> Result<T, JobError> {
        let mut untried = self.all();
        loop {
            let host = untried.remove(0);
            let result = Box::pin(request(host.clone())).await;
            let error = result.as_ref().err();
            if error.is_some_and(ManagementError::retryable) {
                self.demote(&host);
            } else {
                self.promote(&host);
            }
            if untried.is_empty() || !error.is_some_and(had_no_effect) {
                return Ok(result?);
            }
        }
    }

    /// Starts the next host's attempt after a failure or [`ATTEMPT_DELAY`]. Returns the first
    /// result that is not an outage, or the last one once every host has failed.
    pub(super) async fn overlap<T, E, F: Future<Output = Result<T, E>>>(
        &self,
        is_outage: fn(&E) -> bool,
        request: impl Fn(Management) -> F,
    ) -> Result<T, E> {
        let attempt = |host: Management| {
            let response = request(host.clone());
            async move { (host, response.await) }
        };
        let mut untried = self.all().into_iter();
        let mut silent = Vec::new();
        let mut running = FuturesUnordered::new();
        let mut repeats = 0;
        loop {
            if let Some(host) = untried.next() {
                silent.push(host.clone());
                running.push(attempt(host));
            }
            let is_last = untried.len() == 0;
            let delay = if is_last { REPEAT_DELAY } else { ATTEMPT_DELAY };
            let Ok(Some((host, result))) = timeout(delay, running.next()).await else {
                silent.iter().for_each(|it| self.demote(it));
                if is_last && repeats < REPEATS_MAX {
                    repeats += 1;
                    let first = self.order().first().cloned();
                    // The idle connections may lead to the same silent node.
                    first
                        .iter()
                        .for_each(|it| it.http.pool.close_idle(REPEAT_DELAY));
                    running.extend(first.map(&attempt));
                }
                continue;
            };
            if !result.as_ref().is_err_and(is_outage) {
                self.promote(&host);
                return result;
            }
            self.demote(&host);
            silent.retain(|it| !is_same(it, &host));
            if is_last && silent.is_empty() {
                return result;
            }
        }
    }

    fn promote(&self, host: &Management) {
        self.order().sort_by_key(|it| !is_same(it, host));
    }

    fn demote(&self, host: &Management) {
        self.order().sort_by_key(|it| is_same(it, host));
    }

    fn order(&self) -> MutexGuard<'_, Vec<Management>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn is_same(a: &Management, b: &Management) -> bool {
    Arc::ptr_eq(&a.http, &b.http)
}

/// Whether another node may serve a read.
fn is_unavailable(error: &ManagementError) -> bool {
    had_no_effect(error) || (error.code() == Some("") && error.retryable())
}

/// Whether another node may get a change. A proxy may have forwarded one that it answers with 503.
fn had_no_effect(error: &ManagementError) -> bool {
    match error.code() {
        None => error.retryable() && !error.outcome_unknown(),
        Some(code) => matches!(code, "no_quorum" | "no_leader" | "catching_up" | "starting"),
    }
}
