//! Schedules of named jobs. All tenants and jobs of a queue share the schedules' names.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::broker::Broker;
use super::definition::Spec;
use super::middleware::prepare;
use super::queues::Queue;
use super::{JobError, JobMessage, Jobs, NewJob};
use crate::management::{Management, ManagementError, ScheduleSpec};

pub(super) struct JobSchedule {
    name: String,
    /// Lacks the message's headers, whose names depend on the queue.
    spec: ScheduleSpec,
    pub(super) definition: Spec,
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

    /// Fails if the queue's settings do not suit the job.
    pub(super) async fn check_options(&self, broker: &Broker) -> Result<(), JobError> {
        let queue = &self.queue(broker);
        let headers = queue.create_if_missing(|| queue.headers(&self.message));
        headers.await.map(drop)
    }

    pub(super) async fn put(&self, broker: &Broker) -> Result<(), JobError> {
        let queue = &self.queue(broker);
        let put = || async move {
            let headers = queue.headers(&self.message).await?.into_iter();
            let spec = headers.fold(self.spec.clone(), |it, (name, value)| {
                it.header(name, value)
            });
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
        let old = jobs
            .get(&self.name)
            .filter(|it| it.queue == self.message.queue);
        if let Some(old) = old.filter(|_| !self.spec.replace)
            && let Some(conflict) = self.conflict(Some(old.name()), &old.fairness_key)
        {
            return Err(JobError::Management(ManagementError::Rejected {
                status: 409,
                code: "schedule_taken".to_owned(),
                message: format!("the schedule {:?} {conflict}; use another name", self.name),
            }));
        }
        jobs.insert(self.name, self.message);
        Ok(())
    }

    /// Says why this may not replace a schedule that sends `job` for `tenant`.
    pub(super) fn conflict(&self, job: Option<&str>, tenant: &str) -> Option<String> {
        let [old, new] = if !self.definition.names().any(|it| Some(it) == job) {
            [job, Some(self.definition.name)].map(describe_job)
        } else if !tenant.is_empty() && tenant != self.message.fairness_key {
            [tenant, &*self.message.fairness_key].map(describe_tenant)
        } else {
            return None;
        };
        Some(format!("has {old} instead of {new}"))
    }

    async fn send(&self, broker: &Broker, spec: &ScheduleSpec) -> Result<(), JobError> {
        let (name, queue) = (&self.name, &self.message.queue);
        let put =
            |host: Management| async move { host.set_schedule(queue, name, spec.clone()).await };
        broker.hosts.change(put).await.map(drop)
    }

    fn former_jobs(&self) -> impl Iterator<Item = &'static str> {
        let names = self.definition.names();
        names.filter(|it| *it != self.definition.name)
    }

    fn queue(&self, broker: &Broker) -> Arc<Queue> {
        let message = &self.message;
        broker.queues.get(&message.queue, message.is_unique())
    }
}

fn describe_job(name: Option<&str>) -> String {
    match name {
        Some(name) => format!("the job {name:?}"),
        None => "a message without a job name".to_owned(),
    }
}

fn describe_tenant(tenant: &str) -> String {
    match tenant {
        "" => "no tenant".to_owned(),
        tenant => format!("the tenant {tenant:?}"),
    }
}
