//! Polls the state of a tracked job until it is final.

use std::time::Duration;

use tokio::time::{sleep, timeout};

use super::{JobError, JobState};

const DELAY_FIRST: Duration = Duration::from_millis(20);
const DELAY_MAX: Duration = Duration::from_secs(1);

/// Continues through an outage, until `limit` has passed.
pub(super) async fn until_final<F: Future<Output = Result<JobState, JobError>>>(
    limit: Duration,
    status: impl Fn() -> F,
) -> Result<JobState, JobError> {
    if limit.is_zero() {
        let problem = "the timeout is 0; pass a longer one, or call Jobs::status";
        return Err(JobError::Invalid(problem.to_owned()));
    }
    let mut latest = "the broker has not answered".to_owned();
    let poll = async {
        let mut delay = DELAY_FIRST;
        loop {
            latest = match status().await {
                Ok(JobState::Waiting) => "it is still waiting".to_owned(),
                Ok(JobState::Running) => "it is still running".to_owned(),
                Err(error) if error.retryable() => format!("the last request failed: {error}"),
                result => return result,
            };
            sleep(delay).await;
            delay = DELAY_MAX.min(2 * delay);
        }
    };
    let result = timeout(limit, poll).await;
    result.unwrap_or_else(|_elapsed| {
        let problem = format!("the job has not ended within {limit:?}; {latest}");
        Err(JobError::WaitTimeout(problem))
    })
}
