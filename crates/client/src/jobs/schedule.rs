//! Schedules of named jobs. All tenants and jobs of a queue share the schedules' names.

use super::broker::Broker;
use super::definition::Spec;
use super::message::NAME_HEADER;
use super::{JobError, JobMessage, NewJob};
use crate::log::Log;
use crate::management::{Management, ManagementError, ScheduleSpec, ScheduledMessage};

pub(super) struct JobSchedule<'a> {
    name: &'a str,
    /// Lacks the message's headers, whose names depend on the queue.
    spec: ScheduleSpec,
    definition: Spec,
    message: JobMessage,
}

impl<'a> JobSchedule<'a> {
    pub(super) fn new(name: &'a str, times: ScheduleSpec, job: NewJob) -> Result<Self, JobError> {
        let definition = job.spec;
        let message = job.deferred_message("scheduled job")?;
        let mut spec = times.payload(&message.payload);
        if !message.fairness_key.is_empty() {
            spec = spec.fairness_key(&message.fairness_key);
        }
        Ok(Self {
            name,
            spec,
            definition,
            message,
        })
    }

    pub(super) async fn set(&self, broker: &Broker, log: &Log) -> Result<(), JobError> {
        let queue_name = &self.message.queue;
        let queue = &broker.queues.get(queue_name, self.message.is_unique());
        let set = || async move {
            let headers = queue.headers(&self.message).await?.into_iter();
            let spec = &headers.fold(self.spec.clone(), |it, (name, value)| {
                it.header(name, value)
            });
            let old = self.existing(broker, log).await?;
            old.iter().try_for_each(|it| self.require_tenant(it))?;
            let set = broker.hosts.change(|host| async move {
                host.set_schedule(queue_name, self.name, spec.clone()).await
            });
            set.await.map(|_| old)
        };
        if let Some(old) = queue.create_if_missing(set).await? {
            self.warn_of_other_job(&old, log);
        }
        Ok(())
    }

    async fn existing(
        &self,
        broker: &Broker,
        log: &Log,
    ) -> Result<Option<ScheduledMessage>, JobError> {
        let (name, queue) = (self.name, &self.message.queue);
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
        let tenants = [&old.fairness_key, &self.spec.message.fairness_key];
        if old.fairness_key == self.spec.message.fairness_key {
            return Ok(());
        }
        let [old, new] = tenants.map(|it| match it.as_str() {
            "" => "no tenant".to_owned(),
            tenant => format!("the tenant {tenant:?}"),
        });
        Err(JobError::Invalid(format!(
            "the schedule {:?} of the queue {:?} has {old}, but this job has {new}; a queue's \
             schedules share their names, so include the tenant in the name",
            self.name, self.message.queue
        )))
    }

    fn warn_of_other_job(&self, old: &ScheduledMessage, log: &Log) {
        let old = match old.headers.get(NAME_HEADER).and_then(|it| it.as_str()) {
            Some(old) if self.definition.names().any(|it| it == old) => return,
            Some(old) => format!("the job {old:?}"),
            None => "a message without a job's name".to_owned(),
        };
        let detail = format!(
            "the schedule {:?} of the queue {:?} now sends the job {:?} instead of {old}; to \
             keep both, give each schedule its own name",
            self.name, self.message.queue, self.definition.name
        );
        log.write("replaced the schedule of another job", detail);
    }
}
