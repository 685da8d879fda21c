//! Schedules of named jobs. All tenants and jobs of a queue share the schedules' names.

use std::sync::Arc;

use super::broker::Broker;
use super::definition::Spec;
use super::message::NAME_HEADER;
use super::queues::Queue;
use super::{JobError, JobMessage, NewJob};
use crate::log::Log;
use crate::management::{Management, ManagementError, ScheduleSpec, ScheduledMessage};

pub(super) struct JobSchedule {
    name: String,
    /// Lacks the message's headers, whose names depend on the queue.
    spec: ScheduleSpec,
    pub(super) definition: Spec,
    pub(super) message: JobMessage,
}

impl JobSchedule {
    pub(super) fn new(name: &str, times: ScheduleSpec, job: NewJob) -> Result<Self, JobError> {
        let definition = job.spec;
        let message = job.deferred_message("scheduled job")?;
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

    /// Like [`Self::put`], but refuses to replace the schedule of another tenant.
    pub(super) async fn set(&self, broker: &Broker, log: &Log) -> Result<(), JobError> {
        let old = self.existing(broker, log).await?;
        old.iter().try_for_each(|it| self.require_tenant(it))?;
        self.put(broker).await?;
        if let Some(old) = old {
            self.warn_of_other_job(&old, log);
        }
        Ok(())
    }

    /// Fails if the queue would ignore an option of the job.
    pub(super) async fn check_options(&self, broker: &Broker) -> Result<(), JobError> {
        let queue = &self.queue(broker);
        let headers = queue.create_if_missing(|| queue.headers(&self.message));
        headers.await.map(drop)
    }

    pub(super) async fn put(&self, broker: &Broker) -> Result<(), JobError> {
        let queue = &self.queue(broker);
        let put = || async move {
            let headers = queue.headers(&self.message).await?.into_iter();
            let spec = &headers.fold(self.spec.clone(), |it, (name, value)| {
                it.header(name, value)
            });
            let (name, queue) = (&self.name, &self.message.queue);
            let put = |host: Management| async move {
                host.set_schedule(queue, name, spec.clone()).await
            };
            broker.hosts.change(put).await
        };
        queue.create_if_missing(put).await.map(drop)
    }

    fn queue(&self, broker: &Broker) -> Arc<Queue> {
        let message = &self.message;
        broker.queues.get(&message.queue, message.is_unique())
    }

    async fn existing(
        &self,
        broker: &Broker,
        log: &Log,
    ) -> Result<Option<ScheduledMessage>, JobError> {
        let (name, queue) = (&self.name, &self.message.queue);
        let read = |host: Management| async move { host.schedule(queue, name).await };
        match broker.hosts.read(read).await {
            Err(JobError::Management(ManagementError::Rejected { status: 404, .. })) => Ok(None),
            Err(JobError::Management(error @ ManagementError::Rejected { status: 403, .. })) => {
                let detail = format!("queue {queue:?}, schedule {name:?}: {error}");
                log.write("cannot check whether another tenant has a schedule", detail);
                Ok(None)
            }
            result => result.map(|it| Some(it.spec.message)),
        }
    }

    fn require_tenant(&self, old: &ScheduledMessage) -> Result<(), JobError> {
        let tenants = [&*old.fairness_key, &*self.spec.message.fairness_key];
        if old.fairness_key == self.spec.message.fairness_key {
            return Ok(());
        }
        let [old, new] = tenants.map(describe_tenant);
        Err(JobError::Invalid(format!(
            "the schedule {:?} of the queue {:?} has {old}, but this job has {new}; a queue's \
             schedules share their names, so include the tenant in the name",
            self.name, self.message.queue
        )))
    }

    fn warn_of_other_job(&self, old: &ScheduledMessage, log: &Log) {
        let old = match old.headers.get(NAME_HEADER).and_then(|it| it.as_str()) {
            Some(old) if self.definition.names().any(|it| it == old) => return,
            old => describe_job(old),
        };
        let detail = format!(
            "the schedule {:?} of the queue {:?} now sends the job {:?} instead of {old}; to \
             keep both, give each schedule its own name",
            self.name, self.message.queue, self.definition.name
        );
        log.write("replaced the schedule of another job", detail);
    }
}

pub(super) fn describe_job(name: Option<&str>) -> String {
    match name {
        Some(name) => format!("the job {name:?}"),
        None => "a message without a job name".to_owned(),
    }
}

pub(super) fn describe_tenant(tenant: &str) -> String {
    match tenant {
        "" => "no tenant".to_owned(),
        tenant => format!("the tenant {tenant:?}"),
    }
}
