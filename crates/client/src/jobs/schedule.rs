//! Schedules of named jobs. All tenants and jobs of a queue share the schedules' names.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::broker::Broker;
use super::definition::Spec;
use super::middleware::prepare;
use super::queues::Queue;
use super::{JobError, JobMessage, Jobs, NewJob};
use crate::management::{Management, ManagementError, ScheduleSpec};

pub(super) const APPLICATION_HEADER: &str = "tanda-application";

pub(super) struct JobSchedule {
    name: String,
    /// Lacks the message's headers, whose names depend on the queue.
    spec: ScheduleSpec,
    definition: Spec,
    pub(super) message: JobMessage,
}

impl JobSchedule {
    pub(super) async fn new(
        jobs: &Jobs,
        name: &str,
        times: ScheduleSpec,
        job: NewJob,
    ) -> Result<Self, JobError> {
        let definition = job.spec;
        let mut message = job.deferred_message("scheduled job")?;
        // A header such as a trace's belongs to this call, and not to each occurrence.
        message.fairness_key = prepare(jobs, message.clone()).await?.fairness_key;
        message.rescope_keys();
        let mut spec = times.payload(&message.payload);
        if !message.fairness_key.is_empty() {
            spec = spec.fairness_key(&message.fairness_key);
        }
        Ok(Self {
            name: name.to_owned(),
            spec,
            definition,
            message,
        })
    }

    pub(super) async fn put(&self, broker: &Broker) -> Result<(), JobError> {
        let queue = &self.queue(broker);
        let put = || async move {
            let spec = self.spec_with(queue.headers(&self.message).await?);
            let former: Vec<_> = self.former_jobs().collect();
            // A node that checks no owners would refuse the former names.
            match self.send(broker, &spec).await {
                Err(error) if error.has_code("schedule_taken") && !former.is_empty() => {
                    self.send(broker, &spec.former_jobs(former)).await
                }
                result => result,
            }
        };
        queue.create_if_missing(put).await
    }

    /// Like [`Self::put`], for the jobs of a fake's schedules.
    pub(super) fn record(self, jobs: &mut BTreeMap<String, JobMessage>) -> Result<(), JobError> {
        if let Some(message) = self.conflict(jobs, None).filter(|_| !self.spec.replace) {
            return Err(JobError::Management(ManagementError::Rejected {
                status: 409,
                code: "schedule_taken".to_owned(),
                message,
            }));
        }
        jobs.insert(self.name, self.message);
        Ok(())
    }

    /// Says why the broker would not let this replace the fake's schedule of its name.
    pub(super) fn conflict(
        &self,
        jobs: &BTreeMap<String, JobMessage>,
        application: Option<&str>,
    ) -> Option<String> {
        let Self { name, message, .. } = self;
        let old = jobs.get(name).filter(|it| it.queue == message.queue)?;
        let (job, tenant) = (old.name(), &old.fairness_key);
        let (is_own, cause) = match old.headers.get(APPLICATION_HEADER).zip(application) {
            Some((owner, own)) => (
                owner == own,
                format!("belongs to the application {owner:?}"),
            ),
            None => (
                self.definition.names().any(|it| it == job)
                    && (tenant.is_empty() || *tenant == message.fairness_key),
                match tenant.as_str() {
                    "" => format!("sends the job {job:?} for no tenant"),
                    _ => format!("sends the job {job:?} for the tenant {tenant:?}"),
                },
            ),
        };
        (!is_own).then(|| format!("the schedule {name:?} {cause}; use another name"))
    }

    pub(super) fn spec_with(&self, headers: BTreeMap<String, String>) -> ScheduleSpec {
        let add = |spec: ScheduleSpec, (name, value)| spec.header(name, value);
        headers.into_iter().fold(self.spec.clone(), add)
    }

    async fn send(&self, broker: &Broker, spec: &ScheduleSpec) -> Result<(), JobError> {
        let (name, queue) = (&self.name, &self.message.queue);
        let put =
            |host: Management| async move { host.set_schedule(queue, name, spec.clone()).await };
        broker.hosts.change(put).await.map(drop)
    }

    pub(super) fn former_jobs(&self) -> impl Iterator<Item = &'static str> {
        let names = self.definition.names();
        names.filter(|it| *it != self.definition.name)
    }

    pub(super) fn queue(&self, broker: &Broker) -> Arc<Queue> {
        let message = &self.message;
        broker.queues.get(&message.queue, message.is_unique())
    }
}
