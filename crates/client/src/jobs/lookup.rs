//! Reads and cancels a tracked job over HTTP. If the broker has no reports, as during an upgrade,
//! this finds the job's message by its idempotency key.

use hyper::Method;
use tanda_api::report::{JobCancellation, JobReport, JobState};
use tanda_http::percent_encode;

use super::broker::Broker;
use super::{JobError, JobHandle};
use crate::management::{CancelOptions, Management, MessageInfo, Selector, ShowOptions};

pub(super) async fn read(broker: &Broker, handle: &JobHandle) -> Result<JobReport, JobError> {
    let route = &route(handle);
    let read = |host: Management| async move { host.http.get(&host.vhost_path(route)).await };
    match broker.hosts.read(read).await {
        Err(error) if lacks_reports(&error) => {}
        result => return result,
    }
    let show = async {
        let selector = &selector(broker, handle).await?;
        let options = ShowOptions::default().outcome().payload_bytes(0);
        let info = broker.hosts.read(|host| async move {
            host.show_with(&handle.queue, selector.clone(), options)
                .await
        });
        info.await
    };
    let info = if_found(Box::pin(show).await)?;
    Ok(info.map_or_else(JobReport::default, |it| report_of(it, &handle.queue)))
}

pub(super) async fn cancel(
    broker: &Broker,
    handle: &JobHandle,
    options: CancelOptions,
) -> Result<bool, JobError> {
    let CancelOptions { force, forget_key } = options;
    let route = &format!(
        "{}/cancel?force={force}&forget_key={forget_key}",
        route(handle)
    );
    let post = |host: Management| async move {
        let path = host.vhost_path(route);
        host.http.call(Method::POST, &path, None).await
    };
    match broker.hosts.change(post).await {
        Err(error) if lacks_reports(&error) => {}
        result => return result.map(|it: JobCancellation| it.cancelled),
    }
    let cancel = async {
        let selector = &selector(broker, handle).await?;
        let info = broker.hosts.change(|host| async move {
            host.cancel_with(&handle.queue, selector.clone(), options)
                .await
        });
        info.await
    };
    Ok(if_found(Box::pin(cancel).await)?.is_some())
}

/// Whether a route of reports is missing, or is not available yet.
pub(super) fn lacks_reports(error: &JobError) -> bool {
    error.has_code("not_found") || error.has_code("needs_finalize")
}

/// Returns `None` if the message or its queue does not exist.
pub(super) fn if_found<T>(result: Result<T, JobError>) -> Result<Option<T>, JobError> {
    match result {
        Err(error) if error.has_code("message_not_found") || error.is_queue_not_found() => Ok(None),
        result => result.map(Some),
    }
}

/// The state of a job whose message is still in its queue.
pub(super) fn state_of_present(state: &str) -> JobState {
    match state {
        "dead_lettering" => JobState::Failed,
        "leased" | "deciding" => JobState::Running,
        _ => JobState::Waiting,
    }
}

fn route(handle: &JobHandle) -> String {
    format!("reports/{}", percent_encode(&handle.to_string()))
}

async fn selector(broker: &Broker, handle: &JobHandle) -> Result<Selector, JobError> {
    let settings = broker.queues.get(&handle.queue, false).settings().await?;
    let idempotency_key = handle.idempotency_key.clone();
    if !settings.0.lookup_needs_fairness_key {
        return Ok(Selector::IdempotencyKey(idempotency_key));
    }
    Ok(Selector::Keys {
        fairness_key: handle.tenant.clone(),
        idempotency_key,
    })
}

fn report_of(info: MessageInfo, queue: &str) -> JobReport {
    let state = match (&info.message, &info.outcome) {
        (Some(_), _) if info.queue != queue => JobState::Failed,
        (Some(message), _) => state_of_present(&message.state),
        (None, outcome) => match outcome.as_ref().map_or("", |it| &it.kind) {
            "completed" | "delivered" => JobState::Completed,
            "dead_lettered" | "failed" | "expired" | "dropped" => JobState::Failed,
            "purged" | "cancelled" | "replaced" => JobState::Cancelled,
            _ => JobState::default(),
        },
    };
    let reason = "the broker stores no results yet; upgrade it, and run `tanda cluster finalize` \
                  on a cluster";
    JobReport {
        id: Some(info.id),
        result_error: (state == JobState::Completed).then(|| reason.to_owned()),
        error: info.message.and_then(|it| it.dead_letter?.error),
        state,
        ..JobReport::default()
    }
}
