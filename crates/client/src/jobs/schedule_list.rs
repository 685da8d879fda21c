//! The list of an application's schedules. A header in each schedule's job names the application.

use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;

use super::broker::Broker;
use super::message::NAME_HEADER;
use super::schedule::JobSchedule;
use super::{JobError, JobMessage, Jobs, NewJob};
use crate::management::{Management, ManagementError, Schedule, ScheduleSpec};

const APPLICATION_HEADER: &str = "tanda-application";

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

/// A schedule that a queue already has.
struct Existing {
    name: String,
    queue: String,
    application: Option<String>,
    job: Option<String>,
    tenant: String,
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
            let job = job.header(APPLICATION_HEADER, application);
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
        let obsolete = self.obsolete(self.read_existing(broker).await?)?;
        for schedule in self.schedules.values() {
            schedule.check_options(broker).await?;
        }
        for schedule in self.schedules.values() {
            schedule.put(broker).await?;
        }
        for Existing { name, queue, .. } in &obsolete {
            let delete = |host: Management| async move { host.delete_schedule(queue, name).await };
            match broker.hosts.change(delete).await {
                Err(it) if it.has_code("schedule_not_found") || it.is_queue_not_found() => {}
                result => result?,
            }
        }
        Ok(obsolete.into_iter().map(|it| it.name).collect())
    }

    /// Like [`Self::apply`], for the jobs of a fake's schedules.
    pub(super) fn record(
        self,
        jobs: &mut BTreeMap<String, JobMessage>,
    ) -> Result<Vec<String>, JobError> {
        let existing = jobs.iter().map(|(name, job)| Existing::in_fake(name, job));
        let obsolete = self.obsolete(existing.collect())?;
        for old in &obsolete {
            jobs.remove(&old.name);
        }
        let listed = self.schedules.into_iter();
        jobs.extend(listed.map(|(name, it)| (name, it.message)));
        Ok(obsolete.into_iter().map(|it| it.name).collect())
    }

    /// An earlier list may have named any queue, so this reads all that the login may read.
    async fn read_existing(&self, broker: &Broker) -> Result<Vec<Existing>, JobError> {
        let listed = self.schedules.values().map(|it| it.message.queue.clone());
        let needed: BTreeSet<_> = listed.collect();
        let mut found = Vec::new();
        for queue in needed.union(&broker.hosts.read(queue_names).await?) {
            let read = |host: Management| async move { host.schedules(queue, None).await };
            match broker.hosts.read(read).await {
                Err(JobError::Management(ManagementError::Rejected { status: 403, .. }))
                    if !needed.contains(queue) => {}
                Err(error) if error.is_queue_not_found() => {}
                result => found.extend(result?.into_iter().map(|it| Existing::new(queue, it))),
            }
        }
        Ok(found)
    }

    /// Returns the application's schedules that the list lacks, by name. Fails on a conflict.
    fn obsolete(&self, existing: Vec<Existing>) -> Result<Vec<Existing>, JobError> {
        let mut found = Vec::new();
        for old in existing {
            let is_own = old.application.as_deref() == Some(self.application);
            let listed = self.schedules.get(&old.name);
            match listed.filter(|it| it.message.queue == old.queue) {
                None if is_own => found.push(old),
                Some(new) if !is_own => old.require_adoptable(new)?,
                None | Some(_) => {}
            }
        }
        found.sort_by(|a, b| a.name.cmp(&b.name));
        Ok(found)
    }
}

impl Existing {
    fn new(queue: &str, schedule: Schedule) -> Self {
        let message = schedule.spec.message;
        let header = |name: &str| Some(message.headers.get(name)?.as_str()?.to_owned());
        Self {
            name: schedule.name,
            queue: queue.to_owned(),
            application: header(APPLICATION_HEADER),
            job: header(NAME_HEADER),
            tenant: message.fairness_key,
        }
    }

    fn in_fake(name: &str, job: &JobMessage) -> Self {
        Self {
            name: name.to_owned(),
            queue: job.queue.clone(),
            application: job.headers.get(APPLICATION_HEADER).cloned(),
            job: job.headers.get(NAME_HEADER).cloned(),
            tenant: job.fairness_key.clone(),
        }
    }

    fn require_adoptable(&self, new: &JobSchedule) -> Result<(), JobError> {
        let job = self.job.as_deref();
        let conflict = if let Some(application) = &self.application {
            format!("belongs to the application {application:?}")
        } else if let Some(conflict) = new.conflict(job, &self.tenant) {
            conflict
        } else {
            return Ok(());
        };
        Err(JobError::Invalid(format!(
            "the schedule {:?} of the queue {:?} {conflict}; use another name, or delete that \
             schedule. No schedule was changed",
            self.name, self.queue
        )))
    }
}

#[derive(Deserialize)]
struct QueueList {
    queues: Vec<NamedQueue>,
}

#[derive(Deserialize)]
struct NamedQueue {
    name: String,
}

/// Omits the names that no URL can contain.
async fn queue_names(host: Management) -> Result<BTreeSet<String>, ManagementError> {
    let queues: Vec<NamedQueue> = if let Some(vhost) = &host.vhost {
        let path = format!("/api/queues/{vhost}?columns=name");
        host.http.get(&path).await?
    } else {
        // Only this route knows the login's default virtual host.
        let QueueList { queues } = host.http.get("/api/tanda/queues").await?;
        queues
    };
    let names = queues.into_iter().map(|it| it.name);
    Ok(names.filter(|it| it != "." && it != "..").collect())
}
