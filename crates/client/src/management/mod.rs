//! Queue settings and job controls, over the broker's HTTP API.
//!
//! ```no_run
//! use serde_json::json;
//! use tanda_client::management::{IfDifferent, Management, Selector};
//!
//! # async fn example() -> Result<(), Box<dyn std::error::Error>> {
//! let management = Management::builder("http://127.0.0.1:15672").build()?;
//! let settings = json!({ "fairness": "time", "max-attempts": 5 });
//! management.ensure_queue("renders", settings, IfDifferent::Fail).await?;
//! management.pause("renders", Some("acme"), None).await?;
//! management.cancel("renders", Selector::IdempotencyKey("order-7".into())).await?;
//! # Ok(())
//! # }
//! ```

mod builder;
mod controls;
mod error;
mod http;
mod job_batch;
mod message;
mod options;
mod removal;
mod schedule;
mod settings;

#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Duration;

use hyper::Method;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::{Value, json};
use tanda_api::Field;
use tanda_api::controls::{LimitRequest, PauseRequest, ResumeRequest};
use tanda_api::job_batch::BatchHeader;
use tanda_api::settings::Settings;
use tanda_http::percent_encode;

use crate::log::Log;
use crate::message::whole_ms;
use crate::{Message, Producer};
pub use builder::ManagementBuilder;
pub use controls::KeyLimits;
pub use error::ManagementError;
use http::{Http, segment};
pub use job_batch::{
    CloseJobBatchOptions, FinalJob, FinalJobStatus, JobBatch, JobBatchFilter, JobBatchId,
    SendJobBatchError,
};
pub use message::{MessageInfo, Outcome, Selector, StoredMessage};
pub use options::{CancelOptions, PurgeOptions, ShowOptions};
pub use removal::{Removal, RemovalList, RemovalStatus, Remove};
pub use schedule::{MissedOccurrence, Schedule, ScheduleSpec, ScheduledMessage};
pub use settings::IfDifferent;
#[doc(inline)]
pub use tanda_api::{
    controls::{Controls, Cooldown, KeyControls, Pause},
    message::{DeadLetter, MessageEvent as HistoryEvent, MessageHistory as History},
};

/// A client of the HTTP API. Cheap to clone.
///
/// A client and its clones reuse up to 8 connections, and further requests wait for their turn.
/// The client uses no proxy, follows no redirect and repeats no change that may have taken effect.
/// The methods list the [codes](ManagementError::code) of their particular errors.
#[derive(Debug, Clone)]
pub struct Management {
    pub(crate) http: Arc<Http>,
    /// Percent-encoded.
    pub(crate) vhost: Option<Arc<str>>,
    log: Log,
}

impl Management {
    /// Returns a builder for the API at an `http://` or `https://` URL, which may have a path.
    pub fn builder(url: impl Into<String>) -> ManagementBuilder {
        ManagementBuilder::new(url.into())
    }

    /// Creates a queue unless it exists, and returns whether this call created it.
    ///
    /// `settings` is an object with any of the broker's queue settings; durations are in
    /// milliseconds. Only these are compared with an existing queue. Unless `settings` names them,
    /// `priority-header` is `tanda-priority` and `ttl-header` is `tanda-ttl-ms`, and an existing
    /// queue that has no such header gains it.
    ///
    /// # Errors
    /// `settings_differ`, or `bad_request` for an unknown or invalid setting.
    pub async fn ensure_queue(
        &self,
        queue: &str,
        settings: Value,
        if_different: IfDifferent,
    ) -> Result<bool, ManagementError> {
        let wanted = settings::Wanted::new(settings)?;
        let path = self.path(queue, "settings")?;
        match self
            .http
            .call(Method::POST, &path, Some(json!(wanted.values)))
            .await
        {
            Err(error) if error.code() == Some("queue_exists") => {}
            Ok(Settings { settings, .. }) if settings.is_empty() => {
                let reason = "it has no settings; check the management URL".to_owned();
                return Err(ManagementError::InvalidReply { reason });
            }
            created => return created.map(|_| true),
        }
        let changes = wanted.changes(queue, &self.http.get(&path).await?, if_different)?;
        if !changes.is_empty() {
            let _: IgnoredAny = self
                .http
                .call(Method::PATCH, &path, Some(changes.into()))
                .await?;
        }
        Ok(false)
    }

    /// Stops the deliveries of a queue, or of one fairness key, for `duration` or until
    /// [`resume`](Self::resume). The key `""` selects the messages without a key.
    ///
    /// # Errors
    /// `bad_request` for a duration of zero.
    pub async fn pause(
        &self,
        queue: &str,
        fairness_key: Option<&str>,
        duration: Option<Duration>,
    ) -> Result<(), ManagementError> {
        let control = PauseRequest {
            fairness_key: field(fairness_key),
            duration_ms: Field::Valid(duration.map(whole_ms)),
        };
        self.control(queue, "pause", json!(control)).await
    }

    /// Ends the pause of a queue or of one fairness key. Resuming a queue leaves its keys paused.
    ///
    /// # Errors
    /// Fails if the queue does not exist.
    pub async fn resume(
        &self,
        queue: &str,
        fairness_key: Option<&str>,
    ) -> Result<(), ManagementError> {
        let fairness_key = field(fairness_key);
        let control = ResumeRequest { fairness_key };
        self.control(queue, "resume", json!(control)).await
    }

    /// Changes one fairness key's limit of messages in flight, its weight, or both.
    ///
    /// # Errors
    /// `bad_request` if `limits` changes nothing or has a value out of range.
    pub async fn limit_key(
        &self,
        queue: &str,
        fairness_key: &str,
        limits: KeyLimits,
    ) -> Result<(), ManagementError> {
        let control = LimitRequest {
            fairness_key: Field::Valid(fairness_key.to_owned()),
            limit: field(limits.limit),
            weight: field(limits.weight),
        };
        self.control(queue, "limit", json!(control)).await
    }

    /// Replaces the limits that queues and policies give one bucket. An empty list restores them.
    ///
    /// `bucket` has a value for each part of the throttle's key. Each limit is a number of
    /// deliveries, or a total cost if the throttle counts cost, and its window.
    ///
    /// # Errors
    /// Fails if nothing declares the throttle, or without the permission to set policies.
    pub async fn set_bucket_limits(
        &self,
        throttle: &str,
        bucket: &[&str],
        limits: &[(u64, Duration)],
    ) -> Result<(), ManagementError> {
        let throttle = segment("throttle", throttle)?;
        let query = self.vhost.as_ref().map(|it| format!("?vhost={it}"));
        let path = format!("/api/tanda/throttles/{throttle}/limits") + &query.unwrap_or_default();
        let limit = |&(max, per)| json!({ "max_deliveries": max, "window_ms": whole_ms(per) });
        let limits: Value = limits.iter().map(limit).collect();
        let body = json!({ "bucket": bucket, "limits": limits });
        let answer = self.http.call(Method::PUT, &path, Some(body));
        answer.await.map(|IgnoredAny| ())
    }

    /// Returns a queue's pauses, cooldowns and limits. The keys include `fairness_key`.
    ///
    /// # Errors
    /// Fails if the queue does not exist.
    pub async fn controls(
        &self,
        queue: &str,
        fairness_key: Option<&str>,
    ) -> Result<Controls, ManagementError> {
        let query = fairness_key.map(|it| format!("?fairness_key={}", percent_encode(it)));
        let path = self.path(queue, "controls")? + &query.unwrap_or_default();
        self.http.get(&path).await
    }

    /// Returns a message and its history, also from the queue's automatic dead-letter queue.
    ///
    /// # Errors
    /// `message_not_found`, `message_ambiguous`, `keys_not_indexed`.
    pub async fn show(
        &self,
        queue: &str,
        message: impl Into<Selector>,
    ) -> Result<MessageInfo, ManagementError> {
        self.show_with(queue, message, ShowOptions::default()).await
    }

    /// Like [`show`](Self::show), with options.
    ///
    /// # Errors
    /// Those of [`show`](Self::show).
    pub async fn show_with(
        &self,
        queue: &str,
        message: impl Into<Selector>,
        options: ShowOptions,
    ) -> Result<MessageInfo, ManagementError> {
        let path = self.path(queue, &message.into().route("")?)? + &options.query();
        self.http.get(&path).await
    }

    /// Removes a message that no consumer holds, without dead-lettering it.
    ///
    /// # Errors
    /// `message_leased`, `message_in_use`, and those of [`show`](Self::show).
    pub async fn cancel(
        &self,
        queue: &str,
        message: impl Into<Selector>,
    ) -> Result<MessageInfo, ManagementError> {
        self.cancel_with(queue, message, CancelOptions::default())
            .await
    }

    /// Like [`cancel`](Self::cancel), with options.
    ///
    /// # Errors
    /// Those of [`cancel`](Self::cancel).
    pub async fn cancel_with(
        &self,
        queue: &str,
        message: impl Into<Selector>,
        options: CancelOptions,
    ) -> Result<MessageInfo, ManagementError> {
        let path = self.path(queue, &message.into().route("")?)? + &options.query();
        self.http.call(Method::DELETE, &path, None).await
    }

    /// Like [`cancel`](Self::cancel), but also removes a leased message. A worker cancels its
    /// handler at the next [renewal](crate::Worker::renew_interval).
    ///
    /// # Errors
    /// `message_in_use`, and those of [`show`](Self::show).
    pub async fn force_cancel(
        &self,
        queue: &str,
        message: impl Into<Selector>,
    ) -> Result<MessageInfo, ManagementError> {
        let options = CancelOptions::default().force();
        self.cancel_with(queue, message, options).await
    }

    /// Ends a message's delay or retry backoff.
    ///
    /// # Errors
    /// `message_not_delayed`, and those of [`show`](Self::show).
    pub async fn release(
        &self,
        queue: &str,
        message: impl Into<Selector>,
    ) -> Result<MessageInfo, ManagementError> {
        self.release_with(queue, message, ShowOptions::default())
            .await
    }

    /// Like [`release`](Self::release), with options.
    ///
    /// # Errors
    /// Those of [`release`](Self::release).
    pub async fn release_with(
        &self,
        queue: &str,
        message: impl Into<Selector>,
        options: ShowOptions,
    ) -> Result<MessageInfo, ManagementError> {
        let path = self.path(queue, &message.into().route("/release")?)? + &options.query();
        self.http.call(Method::POST, &path, None).await
    }

    /// Removes the messages that match a filter, and waits for the result. Leased ones need
    /// [`Remove::force`]. The broker continues if the future is dropped.
    ///
    /// # Errors
    /// `bad_request` for an empty filter, `too_many_removals`, `removal_failed`,
    /// `removal_cancelled`.
    pub async fn remove(&self, queue: &str, remove: Remove) -> Result<Removal, ManagementError> {
        remove.run(&self.http, &self.path(queue, "removals")?).await
    }

    /// Returns the running and recently ended removals of a queue.
    ///
    /// # Errors
    /// `forbidden` without the permission to consume.
    pub async fn removals(&self, queue: &str) -> Result<RemovalList, ManagementError> {
        self.http.get(&self.path(queue, "removals")?).await
    }

    /// Stops a removal, and returns its final counts. The removed messages do not return.
    ///
    /// # Errors
    /// `removal_not_found`.
    pub async fn cancel_removal(
        &self,
        queue: &str,
        id: &str,
    ) -> Result<RemovalStatus, ManagementError> {
        let path = self.path(queue, &format!("removals/{}", segment("removal", id)?))?;
        self.http.call(Method::DELETE, &path, None).await
    }

    /// Removes the waiting messages of all fairness keys, and returns their number.
    ///
    /// # Errors
    /// `queue_not_found`.
    pub async fn purge(
        &self,
        queue: &str,
        options: PurgeOptions<'_>,
    ) -> Result<u64, ManagementError> {
        let path = self.path(queue, "purge")? + &options.query();
        let Purged { purged } = self.http.call(Method::POST, &path, None).await?;
        Ok(purged)
    }

    /// Creates or changes a schedule. An unchanged one keeps its state, so an application can call
    /// this at every start. The client logs the schedule's warnings.
    ///
    /// # Errors
    /// `bad_request` for a wrong pattern or zone, `queue_not_found`, `too_many_schedules`, and
    /// `schedule_taken` if the existing schedule has another tenant or job name.
    pub async fn set_schedule(
        &self,
        queue: &str,
        name: &str,
        spec: ScheduleSpec,
    ) -> Result<Schedule, ManagementError> {
        let path = self.path(queue, &format!("schedules/{}", segment("schedule", name)?))?;
        let schedule: Schedule = self
            .http
            .call(Method::PUT, &path, Some(json!(spec)))
            .await?;
        self.warn_of_pattern(name, &schedule.warnings);
        Ok(schedule)
    }

    /// Returns the names of the deleted schedules.
    pub(crate) async fn set_schedule_list(
        &self,
        application: &str,
        schedules: &[Value],
        is_dry_run: bool,
    ) -> Result<Vec<String>, ManagementError> {
        let application = segment("application", application)?;
        let path = self.vhost_path(&format!("applications/{application}/schedules"));
        let body = json!({ "schedules": schedules, "dry_run": is_dry_run });
        let result: schedule::ListResult = self.http.call(Method::PUT, &path, Some(body)).await?;
        for (name, warnings) in result.warnings.iter().filter(|_| !is_dry_run) {
            self.warn_of_pattern(name, warnings);
        }
        Ok(result.deleted)
    }

    fn warn_of_pattern(&self, name: &str, warnings: &[String]) {
        for warning in warnings {
            self.log.write(
                "check the cron pattern",
                format_args!("schedule {name}: {warning}"),
            );
        }
    }

    /// Deletes a schedule, but no message that it has stored.
    ///
    /// # Errors
    /// `schedule_not_found`, `queue_not_found`.
    pub async fn delete_schedule(&self, queue: &str, name: &str) -> Result<(), ManagementError> {
        let path = self.path(queue, &format!("schedules/{}", segment("schedule", name)?))?;
        let answer = self.http.call(Method::DELETE, &path, None);
        answer.await.map(|IgnoredAny| ())
    }

    /// Lists a queue's schedules by name: all, or those whose message has a fairness key.
    ///
    /// # Errors
    /// `queue_not_found`.
    pub async fn schedules(
        &self,
        queue: &str,
        fairness_key: Option<&str>,
    ) -> Result<Vec<Schedule>, ManagementError> {
        let filter = [("fairness_key", fairness_key)];
        self.http
            .list(&self.path(queue, "schedules")?, &filter)
            .await
    }

    /// Sends jobs with the batch's header and fairness key, waits for their confirms, and closes
    /// the batch. If all jobs have idempotency keys, the call is safe to repeat within the queue's
    /// `dedup-window`.
    ///
    /// # Errors
    /// `no_batch_header`, `batch_incomplete`, `batch_duplicate`, and those of
    /// [`Self::close_job_batch`]. If a send fails, the call does not close the batch.
    pub async fn send_job_batch(
        &self,
        producer: &Producer,
        id: &JobBatchId,
        messages: Vec<Message>,
        then: Option<FinalJob>,
    ) -> Result<JobBatch, SendJobBatchError> {
        let path = self.path(&id.queue, &id.route("/close")?)?;
        let header_path = self.path(&id.queue, "batch-header")?;
        let BatchHeader { batch_header } = self.http.get(&header_path).await?;
        let jobs = id.jobs(messages, batch_header.as_deref())?;
        let sends = job_batch::send(producer, jobs)
            .await
            .map_err(SendJobBatchError::Send)?;
        let options = CloseJobBatchOptions::default();
        let mut options = then.into_iter().fold(options, CloseJobBatchOptions::then);
        let stored = options.note_sends(sends);
        let body = json!(options);
        let close = async {
            if stored > 0 {
                self.job_batch(id).await?.require_complete(stored)?;
            }
            self.http.call(Method::POST, &path, Some(body)).await
        };
        close.await.map_err(SendJobBatchError::Close)
    }

    /// Lets a batch finish once it has no pending job.
    ///
    /// # Errors
    /// `batch_not_found`, `final_queue_not_found`.
    pub async fn close_job_batch(
        &self,
        id: &JobBatchId,
        options: CloseJobBatchOptions,
    ) -> Result<JobBatch, ManagementError> {
        let path = self.path(&id.queue, &id.route("/close")?)?;
        self.http
            .call(Method::POST, &path, Some(json!(options)))
            .await
    }

    /// Removes a batch's waiting and running jobs, and its final job.
    ///
    /// # Errors
    /// `batch_not_found`, `batch_finished`.
    pub async fn cancel_job_batch(&self, id: &JobBatchId) -> Result<JobBatch, ManagementError> {
        let path = self.path(&id.queue, &id.route("/cancel")?)?;
        self.http.call(Method::POST, &path, None).await
    }

    /// Like [`Self::cancel_job_batch`], and the broker also removes later jobs of that name until
    /// the queue forgets the batch.
    ///
    /// # Errors
    /// `batch_finished`.
    pub async fn block_job_batch(&self, id: &JobBatchId) -> Result<JobBatch, ManagementError> {
        let path = self.path(&id.queue, &(id.route("/cancel")? + "&block=true"))?;
        self.http.call(Method::POST, &path, None).await
    }

    /// Returns a batch's progress.
    ///
    /// # Errors
    /// `batch_not_found`.
    pub async fn job_batch(&self, id: &JobBatchId) -> Result<JobBatch, ManagementError> {
        self.http.get(&self.path(&id.queue, &id.route("")?)?).await
    }

    /// Lists a queue's matching batches, by fairness key and name.
    ///
    /// # Errors
    /// `queue_not_found`.
    pub async fn job_batches(
        &self,
        queue: &str,
        filter: JobBatchFilter,
    ) -> Result<Vec<JobBatch>, ManagementError> {
        let filter = [
            ("fairness_key", filter.fairness_key.as_deref()),
            ("state", filter.state.as_deref()),
        ];
        self.http.list(&self.path(queue, "batches")?, &filter).await
    }

    async fn control(
        &self,
        queue: &str,
        action: &str,
        control: Value,
    ) -> Result<(), ManagementError> {
        // These routes need the virtual host, whose default depends on the broker and the API key.
        let vhost = match &self.vhost {
            Some(vhost) => vhost.to_string(),
            None => segment("virtual host", &self.controls(queue, None).await?.vhost)?,
        };
        let path = format!("/api/queues/{vhost}/{}/{action}", segment("queue", queue)?);
        let answer = self.http.call(Method::PUT, &path, Some(control));
        answer.await.map(|IgnoredAny| ())
    }

    pub(crate) fn path(&self, queue: &str, route: &str) -> Result<String, ManagementError> {
        let queue = segment("queue", queue)?;
        Ok(self.vhost_path(&format!("queues/{queue}/{route}")))
    }

    pub(crate) fn vhost_path(&self, route: &str) -> String {
        match &self.vhost {
            Some(vhost) => format!("/api/tanda/vhosts/{vhost}/{route}"),
            None => format!("/api/tanda/{route}"),
        }
    }
}

fn field<T>(value: Option<impl Into<T>>) -> Field<T> {
    value.map_or_else(Field::default, |it| Field::Valid(it.into()))
}

#[derive(Deserialize)]
struct Purged {
    purged: u64,
}
