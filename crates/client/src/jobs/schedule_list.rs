//! The list of an application's schedules.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::broker::Broker;
use super::schedule::{APPLICATION_HEADER, JobSchedule};
use super::{JobError, JobMessage, Jobs, NewJob};
use crate::management::{Management, ManagementError, ScheduleSpec};

/// An item of the list for [`Jobs::set_schedules`](super::Jobs::set_schedules).
#[derive(Debug, Clone)]
#[must_use = "pass the entry to Jobs::set_schedules"]
pub struct ScheduleEntry {
    name: String,
    times: ScheduleSpec,
    job: NewJob,
}

impl ScheduleEntry {
    /// Takes the arguments of [`Jobs::schedule`](super::Jobs::schedule).
    pub fn new(name: impl Into<String>, times: ScheduleSpec, job: NewJob) -> Self {
        let name = name.into();
        Self { name, times, job }
    }
}

pub(super) struct ScheduleList<'a> {
    application: &'a str,
    schedules: BTreeMap<String, JobSchedule>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Mode {
    Apply,
    DryRun,
}

impl<'a> ScheduleList<'a> {
    pub(super) async fn new(
        jobs: &Jobs,
        application: &'a str,
        entries: Vec<ScheduleEntry>,
    ) -> Result<Self, JobError> {
        if application.is_empty() {
            let problem = "the application's name is empty; pass the same name in each deployment";
            return Err(JobError::Invalid(problem.to_owned()));
        }
        let mut schedules = BTreeMap::new();
        for ScheduleEntry { name, times, job } in entries {
            let schedule = JobSchedule::new(jobs, &name, times, job).await?;
            if schedules.insert(name.clone(), schedule).is_some() {
                return Err(JobError::Invalid(format!(
                    "the list has the schedule {name:?} twice; give each its own name"
                )));
            }
        }
        Ok(Self {
            application,
            schedules,
        })
    }

    /// Sets the schedules, and deletes the application's others. Returns the names of those.
    pub(super) async fn apply(&self, broker: &Broker) -> Result<Vec<String>, JobError> {
        match self.send(broker, Mode::Apply).await {
            Err(error) if error.is_queue_not_found() => {}
            result => return result,
        }
        // A list that is refused must create no queue.
        self.send(broker, Mode::DryRun).await?;
        let mut queues = BTreeMap::new();
        for schedule in self.schedules.values() {
            queues.insert(&schedule.message.queue, schedule.queue(broker));
        }
        for queue in queues.values() {
            queue.create_if_missing(|| queue.current_settings()).await?;
        }
        self.send(broker, Mode::Apply).await
    }

    /// Like [`Self::apply`], for the jobs of a fake's schedules.
    pub(super) fn record(
        self,
        jobs: &mut BTreeMap<String, JobMessage>,
    ) -> Result<Vec<String>, JobError> {
        let (application, mut all) = (self.application, self.schedules.values());
        if let Some(conflict) = all.find_map(|it| it.conflict(jobs, Some(application))) {
            return Err(JobError::Invalid(conflict));
        }
        let obsolete = jobs.extract_if(.., |name, old| {
            let new = self.schedules.get(name);
            old.headers.get(APPLICATION_HEADER).map(String::as_str) == Some(application)
                && new.is_none_or(|it| it.message.queue != old.queue)
        });
        let deleted = obsolete.map(|it| it.0).collect();
        for (name, JobSchedule { mut message, .. }) in self.schedules {
            (message.headers).insert(APPLICATION_HEADER.to_owned(), application.to_owned());
            jobs.insert(name, message);
        }
        Ok(deleted)
    }

    async fn send(&self, broker: &Broker, mode: Mode) -> Result<Vec<String>, JobError> {
        let mut schedules = Vec::new();
        for (name, it) in &self.schedules {
            let headers = match mode {
                Mode::Apply => it.queue(broker).headers(&it.message).await?,
                Mode::DryRun => it.message.headers.clone(),
            };
            let mut entry = json!(it.spec_with(headers).former_jobs(it.former_jobs()));
            if let Value::Object(fields) = &mut entry {
                fields.insert("queue".to_owned(), json!(it.message.queue));
                fields.insert("name".to_owned(), json!(name));
            }
            schedules.push(entry);
        }
        let schedules = &schedules;
        let put = |host: Management| async move {
            host.set_schedule_list(self.application, schedules, mode == Mode::DryRun)
                .await
        };
        broker.hosts.change(put).await.map_err(explain)
    }
}

fn explain(mut error: JobError) -> JobError {
    if let JobError::Management(ManagementError::Rejected { code, message, .. }) = &mut error {
        match code.as_str() {
            "schedule_taken" => return JobError::Invalid(message.clone()),
            "not_found" | "method_not_allowed" => {
                "the broker has no route for a list of schedules; upgrade the broker"
                    .clone_into(message);
            }
            _ => {}
        }
    }
    error
}
