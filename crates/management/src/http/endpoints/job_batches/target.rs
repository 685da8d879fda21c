//! The queue or batch of a request, with its permissions and errors.

use axum::http::StatusCode;
use serde::Deserialize;
use serde_json::{Map, Value};
use tanda_model::{
    AdminCall, Outcome,
    manage::{
        job_batches::{
            CheckFinalJob, FinalJob, JobBatchError, JobBatchRef, KEY_JOB_BATCHES_MAX,
            NAME_BYTES_MAX, parse_name,
        },
        settings::{SettingsReport, ShowSettings},
    },
    settings::Setting,
};
use tanda_session::login::Permission;

use super::request;
use crate::http::auth::{AuthContext, scope::Scope};
use crate::http::protocol::{Problem, Query, bad};
use crate::http::state::ApiState;
use crate::settings::effective_value;

#[derive(Deserialize)]
pub(super) struct JobBatchPath {
    pub(super) vhost: Option<String>,
    #[serde(rename = "name")]
    pub(super) queue: String,
    /// Empty in the paths about a whole queue.
    #[serde(default)]
    pub(super) batch: String,
}

#[derive(Clone, Copy)]
pub(super) enum Action {
    List,
    Show,
    Close,
    Cancel,
}

impl Action {
    const fn audit_name(self) -> &'static str {
        match self {
            Self::List => "ListBatches",
            Self::Show => "ShowBatch",
            Self::Close => "CloseBatch",
            Self::Cancel => "CancelBatch",
        }
    }

    fn check(self, auth: &AuthContext, scope: &Scope, queue: &str) -> Result<(), String> {
        let permits = scope.permits();
        let may_read = || permits.authorize(Permission::Read, "queue", queue);
        match self {
            Self::List | Self::Show if auth.principal.can_inspect(permits.vhost, queue) => Ok(()),
            Self::List | Self::Cancel => may_read(),
            Self::Show => scope.may_publish(queue).or_else(|_| may_read()),
            Self::Close => scope.may_publish(queue),
        }
    }
}

pub(super) struct Target<'a> {
    pub(super) state: &'a ApiState,
    pub(super) scope: Scope,
    pub(super) batch: JobBatchRef,
}

impl<'a> Target<'a> {
    pub(super) async fn open(
        state: &'a ApiState,
        auth: &AuthContext,
        action: Action,
        path: JobBatchPath,
    ) -> Result<Self, Problem> {
        let vhost = (path.vhost.as_deref()).unwrap_or_else(|| auth.default_vhost());
        let scope = Scope::new(auth.clone(), action.audit_name(), vhost, &path.queue);
        let vhost = scope
            .open(state, |_| action.check(auth, &scope, &path.queue))
            .await?;
        let batch = JobBatchRef {
            vhost,
            queue: path.queue,
            fairness_key: String::new(),
            name: path.batch,
        };
        Ok(Self {
            state,
            scope,
            batch,
        })
    }

    /// Selects the batch that the path and the query name. Takes a long fairness key out of `body`.
    pub(super) fn select(
        &mut self,
        query: &Query<'_>,
        body: &mut Map<String, Value>,
    ) -> Result<JobBatchRef, Problem> {
        let name = &self.batch.name;
        if parse_name(name.as_bytes()).is_none() {
            return Err(bad(format!(
                "{name:?} is not the name of a batch; use 1 to {NAME_BYTES_MAX} bytes, other than \
                 \".\" and \"..\""
            )));
        }
        self.batch.fairness_key = request::fairness_key(query, body)?;
        Ok(self.batch.clone())
    }

    pub(super) fn require_publish(&self, queue: &str) -> Result<(), Problem> {
        self.scope
            .may_publish(queue)
            .map_err(|text| self.scope.forbidden(text))
    }

    pub(super) fn require_read(&self, queue: &str) -> Result<(), Problem> {
        let permits = self.scope.permits();
        // The error must not name a queue that the caller may not see.
        permits
            .authorize(Permission::Read, "queue", queue)
            .map_err(|_text| {
                let text =
                    "the batch has finished, and you may not consume from its final job's queue";
                self.scope.forbidden(text.to_owned())
            })
    }

    /// The header that names a job's batch.
    pub(super) async fn header(&self) -> Result<Option<String>, Problem> {
        let settings = self.settings_of(&self.batch.queue).await?;
        let settings = settings.ok_or_else(|| Problem::queue_not_found(&self.batch.queue))?;
        let value = effective_value(&settings, Setting::BatchHeader);
        Ok(value.and_then(|it| Some(it.to_key()?.pop()?.name)))
    }

    /// Also counts the job as a publish.
    pub(super) async fn admit_final_job(&self, job: &FinalJob) -> Result<(), Problem> {
        self.check_final_job(job).await?;
        self.scope.charge_publish(self.state)
    }

    /// Checks the job's queue, which can be in another group.
    pub(super) async fn check_final_job(&self, job: &FinalJob) -> Result<(), Problem> {
        let queue = &job.queue;
        if self.settings_of(queue).await?.is_none() {
            return Err(Problem::new(
                StatusCode::NOT_FOUND,
                "final_queue_not_found",
                format!("the queue {queue:?} for the final job does not exist"),
                "create that queue, and close the batch again",
            ));
        }
        if let Some(source) = queue.strip_suffix(".dlq")
            && (self.settings_of(source).await?).is_some_and(|it| it.definition.is_paired)
        {
            return Err(bad(format!(
                "{queue:?} takes only the dead letters of {source:?}; choose another queue for \
                 the final job"
            )));
        }
        let check = CheckFinalJob {
            batch: self.batch.clone(),
            job: Box::new(job.clone()),
        };
        if let Some(cause) = self.state.client.ask(check).await? {
            return Err(Problem::new(
                StatusCode::BAD_REQUEST,
                "final_job_refused",
                format!("the queue {queue:?} could never store the final job: {cause}"),
                "the batch stays open, so close it again",
            ));
        }
        Ok(())
    }

    /// `None` if the virtual host has no such queue.
    async fn settings_of(&self, queue: &str) -> Result<Option<Box<SettingsReport>>, Problem> {
        let request = ShowSettings {
            vhost: self.batch.vhost,
            name: queue.to_owned(),
        };
        Ok(self.state.client.ask(request).await?.ok())
    }

    pub(super) async fn ask<T>(
        &self,
        request: impl AdminCall<Reply = Result<T, JobBatchError>>,
    ) -> Result<T, Problem> {
        let outcome = self.state.client.ask(request).await?;
        outcome.map_err(|error| self.problem(error))
    }

    pub(super) fn problem(&self, error: JobBatchError) -> Problem {
        let JobBatchRef { queue, name, .. } = &self.batch;
        let owner = match self.batch.fairness_key.as_str() {
            "" => "without a tenant".to_owned(),
            key => format!("of the tenant {key:?}"),
        };
        match error {
            JobBatchError::QueueNotFound => Problem::queue_not_found(queue),
            JobBatchError::NotFound => Problem::new(
                StatusCode::NOT_FOUND,
                "batch_not_found",
                format!("the queue {queue:?} has no batch {name:?} {owner}"),
                "check the name and the tenant with `tanda batch list`; a batch exists from \
                 its first job until the end of its batch-retention",
            ),
            JobBatchError::NoJobBatchHeader => Problem::new(
                StatusCode::CONFLICT,
                "no_batch_header",
                format!("the queue {queue:?} has no batch {name:?}, and no batch-header"),
                "set batch-header with `tanda queue update` before you send the jobs",
            ),
            JobBatchError::Finished => Problem::new(
                StatusCode::CONFLICT,
                "batch_finished",
                format!("the batch {name:?} {owner} has already finished"),
                "nothing is left to cancel; use another name for the next run",
            ),
            JobBatchError::TooMany => Problem::new(
                StatusCode::TOO_MANY_REQUESTS,
                "too_many_batches",
                format!("the queue {queue:?} has {KEY_JOB_BATCHES_MAX} unfinished batches {owner}"),
                "that is the limit; close or cancel some of them",
            ),
            JobBatchError::OtherFinalJob => Problem::new(
                StatusCode::CONFLICT,
                "final_job_conflict",
                format!(
                    "the batch {name:?} {owner} was already closed, and not with a final job of \
                     this queue and payload"
                ),
                "give each run its own batch name; jobs that you have sent since the first close \
                 belong to that batch, unless it had finished",
            ),
            // The queue's group learns of `cluster finalize` a moment after this node.
            JobBatchError::NeedsFinalize => Problem::unavailable(Outcome::NotExecuted),
            JobBatchError::Invalid(text) => bad(text),
            JobBatchError::NoRoom(text) => Problem::insufficient_storage(text),
        }
    }
}
