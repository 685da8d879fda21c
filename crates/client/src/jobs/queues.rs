//! What the client knows of each queue. It creates a missing one, and caches its settings.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use hyper::Method;
use serde::de::IgnoredAny;

use super::cached::Cached;
use super::hosts::{Hosts, is_unavailable};
use super::peers::Peers;
use super::settings::{Settings, TYPE_SETTING};
use super::{JobError, JobMessage};
use crate::management::ManagementError;

const SETTINGS_AGE_MAX: Duration = Duration::from_mins(1);

pub(super) struct Queues {
    hosts: Hosts,
    known: Mutex<BTreeMap<String, Arc<Queue>>>,
}

pub(super) struct Queue {
    name: String,
    hosts: Hosts,
    /// Whether a definition of this queue is unique, which decides how it is created.
    is_unique: AtomicBool,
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
        let mut known = self.known.lock().unwrap_or_else(PoisonError::into_inner);
        let queue = known.get(name).cloned().unwrap_or_else(|| {
            let queue = Arc::new(Queue {
                name: name.to_owned(),
                hosts: self.hosts.clone(),
                is_unique: AtomicBool::new(false),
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
}

impl Queue {
    /// Calls `request`. If the queue is missing, creates it and repeats the call once.
    pub(super) async fn create_if_missing<T, F: Future<Output = Result<T, JobError>>>(
        &self,
        request: impl Fn() -> F,
    ) -> Result<T, JobError> {
        match request().await {
            Err(error) if error.is_queue_not_found() => {}
            result => return result,
        }
        self.creation.get(|(), _| false, |_| self.create()).await?;
        // The cached settings, or a read in progress, belong to the time before the creation.
        self.settings.take().await;
        request().await
    }

    /// Returns the message's headers under this queue's names, and checks its options.
    pub(super) async fn headers(
        &self,
        message: &JobMessage,
    ) -> Result<BTreeMap<String, String>, JobError> {
        if !Settings::are_needed_for(message) {
            return Ok(message.headers.clone());
        }
        // Settings that refuse the message are read again, because an operator may have fixed them.
        let is_usable = |settings: &Arc<Settings>, age| {
            age < SETTINGS_AGE_MAX && settings.check(message).is_ok()
        };
        let settings = self.settings.get(is_usable, |old| self.read(old)).await?;
        settings.headers(message)
    }

    pub(super) async fn settings(&self) -> Result<Arc<Settings>, JobError> {
        let is_usable = |_: &Arc<Settings>, age| age < SETTINGS_AGE_MAX;
        self.settings.get(is_usable, |old| self.read(old)).await
    }

    /// Reads the settings from the broker, which also shows that the queue exists.
    pub(super) async fn current_settings(&self) -> Result<Arc<Settings>, JobError> {
        self.settings.reload(|old| self.read(old)).await
    }

    async fn read(&self, old: Option<Arc<Settings>>) -> Result<Arc<Settings>, JobError> {
        let settings = self
            .hosts
            .request(&Method::GET, &self.name, "job-settings", None);
        match (settings.await, old) {
            (Err(error), _) if error.has_code("not_found") => Ok(Arc::new(Settings::unsupported())),
            (Err(JobError::Management(error)), Some(old)) if is_unavailable(&error) => Ok(old),
            (result, _) => result.map(Arc::new),
        }
    }

    async fn create(&self) -> Result<(), JobError> {
        match self.define(true).await {
            Err(JobError::Management(ManagementError::Rejected {
                status: 400,
                message,
                ..
            })) if message.contains(TYPE_SETTING) => {}
            result => return result,
        }
        self.define(false).await
    }

    async fn define(&self, has_types: bool) -> Result<(), JobError> {
        let settings = Settings::of_new_queue(self.is_unique.load(Ordering::Relaxed), has_types);
        let created = self
            .hosts
            .request(&Method::POST, &self.name, "settings", Some(&settings));
        match created.await {
            Err(error) if error.has_code("queue_exists") => Ok(()),
            Err(JobError::Management(ManagementError::Rejected { status: 403, .. })) => {
                Err(JobError::QueueMissing(self.name.clone()))
            }
            result => result.map(|IgnoredAny| ()),
        }
    }
}
