//! A job and the options of its send.

use std::collections::BTreeMap;
use std::time::Duration;

use super::definition::Spec;
use super::job::current_tenant;
use super::message::{
    CONTINUED_HEADER, COST_HEADER, NAME_HEADER, ON_DEAD_LETTER_HEADER, PRIORITY_HEADER,
    TRACK_HEADER, TTL_HEADER, UNIQUE_HEADER, scoped,
};
use super::tracking::random_key;
use super::{JobError, JobMessage};
use crate::message::whole_ms;

/// The headers that only the client or the broker sets.
const RESERVED_HEADERS: [&str; 3] = [TRACK_HEADER, ON_DEAD_LETTER_HEADER, CONTINUED_HEADER];

/// A job that has not been sent, from [`Definition::job`](super::Definition::job).
///
/// If the queue would ignore an option, the send fails and names the missing setting.
#[derive(Debug, Clone)]
#[must_use = "pass the job to Jobs::send"]
pub struct NewJob {
    pub(super) spec: Spec,
    payload: Result<String, String>,
    unique_key: Option<String>,
    headers: BTreeMap<String, String>,
    delay: Option<Duration>,
    pub(super) tenant: Option<String>,
    idempotency_key: Option<String>,
    is_tracked: bool,
}

impl NewJob {
    pub(super) const fn new(
        spec: Spec,
        payload: Result<String, String>,
        unique_key: Option<String>,
    ) -> Self {
        Self {
            spec,
            payload,
            unique_key,
            headers: BTreeMap::new(),
            delay: None,
            tenant: None,
            idempotency_key: None,
            is_tracked: false,
        }
    }

    /// Sets the tenant; the empty text means none. By default, a job that is sent on a handler's
    /// task has that handler's tenant. A task that the handler spawns does not inherit it.
    pub fn tenant(mut self, tenant: impl Into<String>) -> Self {
        self.tenant = Some(tenant.into());
        self
    }

    /// Delays the first run.
    pub const fn delay(mut self, delay: Duration) -> Self {
        self.delay = Some(delay);
        self
    }

    /// Sets the priority; higher ones run first.
    pub fn priority(self, priority: u8) -> Self {
        self.header(PRIORITY_HEADER, priority.to_string())
    }

    /// Lets the job expire if it still waits after `ttl`.
    pub fn ttl(self, ttl: Duration) -> Self {
        self.header(TTL_HEADER, whole_ms(ttl).to_string())
    }

    /// Sets the job's cost, for throttles that count cost.
    pub fn cost(self, cost: u64) -> Self {
        self.header(COST_HEADER, cost.to_string())
    }

    /// Lets the queue discard later jobs with the same name, tenant and key during its
    /// `dedup-window`, even after this one has completed. The client resends such a job after a
    /// reconnect.
    pub fn idempotency_key(mut self, key: impl Into<String>) -> Self {
        self.idempotency_key = Some(key.into());
        self
    }

    /// Lets the broker keep the job's [report](super::Jobs::inspect), as
    /// [`Jobs::send_tracked`](super::Jobs::send_tracked) does. A job without an idempotency key
    /// gets a random one. [`JobMessage::handle`] returns the handle of a prepared job.
    pub const fn track(mut self) -> Self {
        self.is_tracked = true;
        self
    }

    /// Sets a header of the message. `tanda-track`, `tanda-on-dead-letter` and `tanda-continued`
    /// are reserved.
    pub fn header(mut self, name: impl Into<String>, value: impl Into<String>) -> Self {
        self.headers.insert(name.into(), value.into());
        self
    }

    /// Returns the job's message before any middleware. For an outbox, use
    /// [`Jobs::prepare`](super::Jobs::prepare).
    ///
    /// # Errors
    /// Fails if the arguments do not serialize as a JSON object, or would change on the way.
    /// Also fails if the job has a reserved header.
    pub fn message(mut self) -> Result<JobMessage, JobError> {
        let name = self.spec.name;
        let invalid =
            |problem: &str| JobError::Invalid(format!("cannot encode the job {name:?}: {problem}"));
        let payload = self.payload.map_err(|problem| invalid(&problem))?;
        if self.idempotency_key.as_deref() == Some("") {
            return Err(invalid(
                "its idempotency key is empty, so all such jobs would be duplicates; omit the key",
            ));
        }
        let mut headers = self.headers;
        if let Some(header) = headers
            .keys()
            .find(|it| RESERVED_HEADERS.contains(&it.as_str()))
        {
            return Err(invalid(&format!(
                "the header {header} is reserved; remove it"
            )));
        }
        if self.is_tracked && self.idempotency_key.is_none() {
            self.idempotency_key = Some(random_key()?);
        }
        let tenant = self.tenant.unwrap_or_else(current_tenant);
        let idempotency_key = self.idempotency_key.map(|key| scoped(name, &tenant, &key));
        if let Some(key) = idempotency_key.as_ref().filter(|_| self.is_tracked) {
            headers.insert(TRACK_HEADER.to_owned(), key.clone());
        }
        if let Some(job) = self.spec.on_dead_letter {
            headers.insert(ON_DEAD_LETTER_HEADER.to_owned(), job.to_owned());
        }
        headers.insert(NAME_HEADER.to_owned(), name.to_owned());
        headers.insert("content-type".to_owned(), "application/json".to_owned());
        if let Some(key) = self.unique_key {
            headers.insert(UNIQUE_HEADER.to_owned(), scoped(name, &tenant, &key));
        }
        Ok(JobMessage {
            queue: self.spec.queue.to_owned(),
            payload,
            headers,
            idempotency_key,
            fairness_key: tenant,
            delay_ms: self.delay.map(whole_ms),
        })
    }

    /// Returns the message of a continuation's part, whose keys the worker derives.
    pub(super) fn part_message(self) -> Result<JobMessage, JobError> {
        if self.idempotency_key.is_none() && !self.is_tracked {
            return self.message();
        }
        Err(JobError::Invalid(format!(
            "the part {:?} has an idempotency key or is tracked, but the worker derives a part's \
             keys; remove that option",
            self.spec.name
        )))
    }

    /// Returns the message of a job that the broker stores later. `role` names it in the error.
    pub(super) fn deferred_message(self, role: &str) -> Result<JobMessage, JobError> {
        let options = [
            ("a delay", self.delay.is_some()),
            ("an idempotency key", self.idempotency_key.is_some()),
            ("the option track", self.is_tracked),
        ];
        match options.into_iter().find(|(_, is_set)| *is_set) {
            None => self.message(),
            Some((option, _)) => Err(JobError::Invalid(format!(
                "the {role} {:?} has {option}, which the broker would ignore; remove that option",
                self.spec.name
            ))),
        }
    }
}
