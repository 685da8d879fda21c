//! The state of a job that has an idempotency key and no report.

use tanda_api::message::OutcomeKind;
use tanda_api::report::{JobReport, JobState};
use tanda_model::{
    DepartureReason,
    manage::{
        browse::{BrowseError, MessageState},
        messages::{Action, MessageError, MessageReport, OnMessage, Selector, ShowOutcome},
        reports::QueueName,
    },
};

use super::handle::Handle;
use crate::http::protocol::Problem;
use crate::http::queries::reports::queue_name;
use crate::http::state::{
    ApiState,
    browse::{browse, browse_problem},
};
use crate::http::views::outcome::meaning;

pub(super) const SHOW: Action = Action::Show {
    payload_bytes_max: 0,
};
const NO_RESULT: &str = "the job was sent without `track`, or its result is no longer kept";

/// The report of a job that has left its queue, without its values.
pub(super) fn ended(reason: DepartureReason) -> JobReport {
    use OutcomeKind as Kind;
    let (kind, summary) = meaning(reason);
    let state = match kind {
        Kind::Completed | Kind::Delivered => JobState::Completed,
        Kind::DeadLettered | Kind::Failed | Kind::Expired | Kind::Dropped => JobState::Failed,
        Kind::Purged | Kind::Cancelled | Kind::Replaced => JobState::Cancelled,
        Kind::Redriven | Kind::Unknown | Kind::Other(_) => JobState::default(),
    };
    JobReport {
        error: (state == JobState::Failed).then(|| summary.to_owned()),
        result_error: (state == JobState::Completed).then(|| NO_RESULT.to_owned()),
        state,
        ..JobReport::default()
    }
}

/// Acts on the job that the first usable selector finds. The inner error is the job's state.
pub(super) async fn on_job(
    state: &ApiState,
    queue: &QueueName,
    selectors: impl IntoIterator<Item = Selector>,
    action: Action,
) -> Result<Option<(Selector, Result<MessageReport, MessageState>)>, Problem> {
    for selector in selectors {
        let request = OnMessage {
            vhost: queue.vhost,
            name: queue.name.clone(),
            selector: selector.clone(),
            action,
        };
        match browse(state, request).await? {
            Ok(report) => return Ok(Some((selector, Ok(report)))),
            Err(MessageError::State(it)) => return Ok(Some((selector, Err(it)))),
            Err(MessageError::KeysNotIndexed) => {}
            Err(MessageError::NotFound | MessageError::Queue(BrowseError::NotFound)) => break,
            Err(MessageError::Queue(error)) => return Err(browse_problem(&queue.name, error)),
        }
    }
    Ok(None)
}

pub(super) async fn report(state: &ApiState, handle: &Handle) -> Result<JobReport, Problem> {
    let queue = &handle.queue;
    let Some((selector, Ok(job))) = on_job(state, queue, handle.selectors(), SHOW).await? else {
        return Ok(JobReport::default());
    };
    let mut report = JobReport::default();
    if let Some(message) = job.message {
        report.state = match message.state {
            MessageState::Leased | MessageState::Deciding => JobState::Running,
            MessageState::DeadLettering => JobState::Failed,
            MessageState::Ready
            | MessageState::Delayed
            | MessageState::Throttled
            | MessageState::Behind
            | MessageState::Parked
            | MessageState::Stopped
            | MessageState::Redriving => JobState::Waiting,
        };
    } else {
        let request = ShowOutcome {
            vhost: queue.vhost,
            name: queue.name.clone(),
            selector,
        };
        let outcome = state.client.ask(request).await?;
        // The key of a dead letter has no outcome yet.
        let reason = match outcome.filter(|it| !it.from_dead_letter_queue) {
            Some(it) => it.reason().unwrap_or(DepartureReason::Other),
            None => DepartureReason::DeadLetteredRejected,
        };
        report = ended(reason);
        if outcome.is_none() {
            let dead_letters = queue_name(queue.vhost, &format!("{}.dlq", queue.name));
            let found = on_job(state, &dead_letters, [Selector::Id(job.id)], SHOW).await?;
            // A redrive has returned it meanwhile.
            if found.and_then(|it| it.1.ok()?.message).is_none() {
                report = JobReport::default();
                report.state = JobState::Waiting;
            }
        }
    }
    report.id = Some(job.id.to_string());
    Ok(report)
}
