//! The steps that remove a tenant from one queue.

use serde_json::json;
use tanda_api::{
    job_batch::{JobBatch, JobBatchChange},
    message::Filter,
    removal::{Removal, StartRemoval},
    schedule::SchedulePage,
    tenant::{ForgottenHistory, TenantQueue},
};

use super::{client::TenantClient, removal_report::Removed};
use crate::{
    connect::{decode, queue_path, segment},
    failure::Failure,
    resources::{job_batches::JobBatches, tasks::Tasks},
};

pub(super) struct QueueRemoval<'a> {
    pub(super) client: &'a TenantClient,
    pub(super) vhost: &'a str,
    pub(super) queue: &'a TenantQueue,
    /// Includes the earlier steps.
    pub(super) removed: Removed,
    pub(super) unattributed_keys: u64,
}

impl QueueRemoval<'_> {
    pub(super) async fn count(&mut self) -> Result<(), Failure> {
        let Self { queue, removed, .. } = self;
        removed.schedules = queue.schedules;
        removed.batches = queue.batches;
        removed.messages = queue.messages();
        removed.controls = control_count(queue);
        self.forget_history(true).await
    }

    pub(super) async fn delete_schedules(&mut self) -> Result<(), Failure> {
        let api = &self.client.api;
        let all = format!("{}/schedules", self.path());
        let first = format!("{all}?fairness_key={}", segment(&self.client.key));
        let mut next = Some(first.clone());
        while let Some(path) = next {
            let page: SchedulePage = decode(&api.read(&path).await?)?;
            for it in page.schedules {
                match api.delete(&format!("{all}/{}", segment(&it.name))).await {
                    Ok(_) => self.removed.schedules += 1,
                    Err(Failure::NotFound(_)) => {}
                    Err(error) => return Err(error),
                }
            }
            next = (page.next_cursor).map(|it| format!("{first}&cursor={}", segment(&it)));
        }
        Ok(())
    }

    pub(super) async fn cancel_batches(&mut self) -> Result<(), Failure> {
        let batches = JobBatches {
            api: &self.client.api,
            queue_path: self.path(),
            fairness_key: Some(&self.client.key),
        };
        let mut all = Vec::new();
        batches.list(None, |it, _| all.push(it)).await?;
        // Otherwise a newer batch of the same name hides a waiting final job.
        if all.iter().any(JobBatch::is_cancellable) {
            all.retain(JobBatch::is_cancellable);
        }
        let mut result = Ok(());
        for before in all {
            match batches.cancel(&before.name).await {
                Ok(Some(JobBatchChange {
                    batch,
                    changed: true,
                })) => {
                    // One cancellation can end several batches of its name.
                    self.removed.batches = self.removed.batches.max(self.queue.batches);
                    self.removed.messages += batch.removed.saturating_sub(before.removed);
                }
                Ok(_) | Err(Failure::NotFound(_)) => {}
                Err(error @ Failure::Refused(_)) => result = result.and(Err(error)),
                Err(error) => return result.and(Err(error)),
            }
        }
        result
    }

    /// The messages' deduplication keys go with the history.
    pub(super) async fn remove_messages(&mut self) -> Result<(), Failure> {
        let removals = Tasks::new(self.client.api.clone(), &self.path(), "removal");
        let start = StartRemoval {
            filter: Filter {
                fairness_key: Some(self.client.key.clone()),
                ..Filter::default()
            },
            force: true,
            ..StartRemoval::default()
        };
        // A signal handler would outlast the job, and keep Ctrl-C from ending the command.
        let response = removals.run_until(&start, std::future::pending()).await?;
        self.removed.messages += decode::<Removal>(&response)?.removed;
        removals.check(decode(&response)?)
    }

    pub(super) async fn clear_controls(&mut self) -> Result<(), Failure> {
        let Self { client, queue, .. } = *self;
        let Some(controls) = &queue.controls else {
            return Ok(());
        };
        let name = (self.vhost, &*queue.name);
        if controls.has_override() {
            let body = json!({"fairness_key": client.key, "limit": null, "weight": null});
            client.control(name, "limit", &body).await?;
        }
        // A resume also forgets the last error of a key that has not cooled down yet.
        let may_have_error = queue.history.is_none_or(|it| it.counts_failures);
        if queue.may_configure && (controls.is_stopped() || may_have_error) {
            let body = json!({"fairness_key": client.key});
            client.control(name, "resume", &body).await?;
        }
        self.removed.controls = control_count(queue);
        Ok(())
    }

    /// A queue holds the history and the keys of its automatic dead-letter queue.
    pub(super) async fn forget_history(&mut self, dry_run: bool) -> Result<(), Failure> {
        let Self { client, queue, .. } = *self;
        let has_none = queue.history.is_some_and(|it| !it.has_records);
        if has_none || queue.automatic_dead_letter_queue || !queue.may_read {
            return Ok(());
        }
        let (path, key) = (self.path(), segment(&client.key));
        let path = format!("{path}/tenants/{key}/history?dry_run={dry_run}");
        let forgotten: ForgottenHistory = decode(&client.api.delete(&path).await?)?;
        self.unattributed_keys = forgotten.unattributed_keys;
        self.removed.keys = forgotten.keys;
        self.removed.histories = forgotten.histories;
        Ok(())
    }

    fn path(&self) -> String {
        queue_path(Some(self.vhost), &self.queue.name)
    }
}

pub(super) fn control_count(queue: &TenantQueue) -> u64 {
    queue.controls.as_ref().map_or(0, |it| {
        let all = [
            it.pause.is_some(),
            it.cooldown.is_some(),
            it.limit.is_some(),
            it.weight.is_some(),
        ];
        all.into_iter().map(u64::from).sum()
    })
}
