//! What the client knows of each queue. It creates a missing one, and caches its settings.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;

use hyper::Method;
use serde::de::IgnoredAny;
use serde_json::Value;
use tanda_api::settings::{self, SettingSource};
use tokio::time::Instant;

use super::cached::Cached;
use super::hosts::Hosts;
use super::peers::Peers;
use super::settings::Settings;
use super::{JobError, JobMessage, QueueLimits};
use crate::management::{Management, ManagementError};

/// Older settings stay in use while they are read again.
const SETTINGS_AGE_MAX: Duration = Duration::from_mins(1);

pub(super) struct Queues {
    hosts: Hosts,
    known: Mutex<BTreeMap<String, Arc<Queue>>>,
}

pub(super) struct Queue {
    name: String,
    hosts: Hosts,
    /// The queue `NAME`, if this is `NAME.dlq`.
    source: Option<Arc<Self>>,
    /// Whether a definition of this queue is unique, which decides how it is created.
    is_unique: AtomicBool,
    pub(super) limits: OnceLock<QueueLimits>,
    settings: Cached<Arc<Settings>>,
    creation: Cached<()>,
    pub(super) workers: Arc<Peers>,
}

impl Queues {
    pub(super) const fn new(hosts: Hosts) -> Self {
        Self {
            hosts,
            known: Mutex::new(BTreeMap::new()),
        }
    }

    /// Returns a queue, and remembers whether the caller's definition is unique.
    pub(super) fn get(&self, name: &str, is_unique: bool) -> Arc<Queue> {
        let source = source_of(name).map(|it| self.get(it, false));
        let mut known = self.known.lock().unwrap_or_else(PoisonError::into_inner);
        let queue = known.get(name).cloned().unwrap_or_else(|| {
            let queue = Arc::new(Queue {
                name: name.to_owned(),
                hosts: self.hosts.clone(),
                source,
                is_unique: AtomicBool::new(false),
                limits: OnceLock::new(),
                settings: Cached::default(),
                creation: Cached::default(),
                workers: Arc::default(),
            });
            known.insert(name.to_owned(), Arc::clone(&queue));
            queue
        });
        queue.is_unique.fetch_or(is_unique, Ordering::Relaxed);
        queue
    }

    /// Gives each queue its declared limits.
    pub(super) async fn apply_limits(&self) -> Result<(), JobError> {
        let all: Vec<_> = {
            let known = self.known.lock().unwrap_or_else(PoisonError::into_inner);
            known.values().cloned().collect()
        };
        for queue in all {
            if let Some(&limits) = queue.limits.get() {
                queue.create_if_missing(|| queue.apply(limits)).await?;
            }
        }
        Ok(())
    }
}

impl Queue {
    /// Calls `request`. If the queue is missing, creates it and repeats the call once.
    pub(super) async fn create_if_missing<T, F: Future<Output = Result<T, JobError>>>(
        self: &Arc<Self>,
        request: impl Fn() -> F,
    ) -> Result<T, JobError> {
        let started_at = Instant::now();
        match request().await {
            Err(error) if error.is_queue_not_found() => {}
            result => return result,
        }
        let create = |_| Arc::clone(self).create();
        let created = self.creation.get_since(started_at, create).await;
        // The queue may exist now, but the caller's request has had no effect.
        created.map_err(JobError::without_doubt)?;
        request().await.map_err(|error| match &self.source {
            Some(source) if error.is_queue_not_found() => JobError::Invalid(format!(
                "the queue {0:?} exists, but has no dead-letter queue {1:?}; run `tanda queue \
                 update {0} --dead-letter-queue true`, or define the job on the queue that \
                 receives its dead letters",
                source.name, self.name
            )),
            _ => error,
        })
    }

    /// Returns the message's headers under this queue's names, and checks its options.
    pub(super) async fn headers(
        self: &Arc<Self>,
        message: &JobMessage,
    ) -> Result<BTreeMap<String, String>, JobError> {
        self.settings_for(message).await?.headers(message)
    }

    /// Settings that refuse the message are read again, because an operator may have fixed them.
    pub(super) async fn settings_for(
        self: &Arc<Self>,
        message: &JobMessage,
    ) -> Result<Arc<Settings>, JobError> {
        self.cached_settings(|it| it.check(message).is_ok()).await
    }

    pub(super) async fn settings(self: &Arc<Self>) -> Result<Arc<Settings>, JobError> {
        self.cached_settings(|_| true).await
    }

    /// Returns the cached settings at once, and refreshes old ones in the background.
    pub(super) fn known_settings(self: &Arc<Self>) -> Option<Arc<Settings>> {
        let read = |old| Arc::clone(self).read(old);
        self.settings.refresh(SETTINGS_AGE_MAX, read);
        self.settings.peek()
    }

    /// Reads the settings from the broker, which also shows that the queue exists.
    pub(super) async fn current_settings(self: &Arc<Self>) -> Result<Arc<Settings>, JobError> {
        self.settings.reload(|old| Arc::clone(self).read(old)).await
    }

    async fn cached_settings(
        self: &Arc<Self>,
        is_usable: impl Fn(&Arc<Settings>) -> bool,
    ) -> Result<Arc<Settings>, JobError> {
        let read = |old| Arc::clone(self).read(old);
        self.settings.refresh(SETTINGS_AGE_MAX, read);
        self.settings.get(is_usable, read).await
    }

    async fn read(self: Arc<Self>, old: Option<Arc<Settings>>) -> Result<Arc<Settings>, JobError> {
        match (self.hosts.get(&self.name, "job-settings").await, old) {
            (Err(error), _) if error.has_code("not_found") => Err(JobError::Invalid(format!(
                "{error}; upgrade the broker, or check the URL"
            ))),
            (Err(error), Some(old)) if error.retryable() => Ok(old),
            (result, _) => result.map(Arc::new),
        }
    }

    async fn create(self: Arc<Self>) -> Result<(), JobError> {
        let result = match &self.source {
            None => self.post().await,
            Some(source) => match source.current_settings().await {
                Err(error) if error.is_queue_not_found() => source.post().await,
                result => result.map(drop),
            },
        };
        if let Err(JobError::Management(ManagementError::Rejected { status: 403, .. })) = result {
            return Err(JobError::QueueMissing(self.name.clone()));
        }
        // The cached settings, or a read in progress, belong to the time before the creation.
        self.settings.take().await;
        result
    }

    async fn post(&self) -> Result<(), JobError> {
        let mut settings = Settings::of_new_queue(self.is_unique.load(Ordering::Relaxed));
        if let (Some(settings), Some(limits)) = (settings.as_object_mut(), self.limits.get()) {
            settings.extend(limits.settings(&self.name, &[]));
        }
        match self.write(Method::POST, &settings).await {
            Err(error) if error.has_code("queue_exists") => Ok(()),
            result => result,
        }
    }

    async fn apply(&self, limits: QueueLimits) -> Result<(), JobError> {
        let current: settings::Settings = self.hosts.get(&self.name, "settings").await?;
        // The effective value includes the throttles of a policy.
        let own = current.settings.get("throttles").and_then(|it| {
            let value = (it.source == SettingSource::Queue).then_some(&it.value);
            it.queue_value.as_ref().or(value)?.as_array()
        });
        let changes = limits.settings(&self.name, own.map_or(&[], Vec::as_slice));
        if changes.is_empty() {
            return Ok(());
        }
        self.write(Method::PATCH, &changes.into()).await
    }

    async fn write(&self, method: Method, settings: &Value) -> Result<(), JobError> {
        let (name, method) = (&self.name, &method);
        let request = |host: Management| async move {
            let path = host.path(name, "settings")?;
            let body = Some(settings.clone());
            host.http.call(method.clone(), &path, body).await
        };
        self.hosts.change(request).await.map(|IgnoredAny| ())
    }
}

/// Returns `NAME` for `NAME.dlq`, which the broker creates only together with that queue.
pub(super) fn source_of(queue: &str) -> Option<&str> {
    queue.strip_suffix(".dlq")
}
