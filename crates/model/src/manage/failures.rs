//! The recent failures of one queue, with their causes. A new leader starts without any.

use serde::{Deserialize, Serialize};

use super::outcomes::Streak;
use crate::MessageId;

/// Fewer failures in a row are ordinary retries, and fewer lost workers may be a coincidence.
pub const STREAK_MIN: u64 = 3;
/// Longer errors and names are cut.
pub const TEXT_BYTES_MAX: usize = 256;

/// The reply to [`super::work::ShowFailures`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailureReport {
    /// The queue's failures since its last job that did not fail.
    pub streak: Option<Streak>,
    /// The last error of each tenant that has failed recently, newest last.
    pub errors: Vec<(MessageId, String)>,
    /// The types that have failed [`STREAK_MIN`] times in a row while another type succeeds.
    pub failing_types: Vec<FailingType>,
    /// The job that has lost the most workers, if those are at least [`STREAK_MIN`].
    pub lost_workers: Option<LostWorkers>,
    /// The types that workers keep postponing because they have no handler.
    pub missing_handlers: Vec<MissingHandler>,
}

/// A type of job that has not succeeded since a failure.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailingType {
    /// The type.
    pub name: String,
    /// Its failures.
    pub streak: Streak,
    /// The error of the last one.
    pub error: String,
    /// The job that failed last may still wait for a retry.
    pub may_retry: bool,
}

/// A job whose workers have disconnected while they held it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LostWorkers {
    /// Each lost worker is one failure.
    pub streak: Streak,
    /// `None` if the queue does not know the job's type.
    pub job_type: Option<String>,
    /// The job's tenant.
    pub tenant: String,
}

/// A type of job for which workers have no handler, or lack an argument.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MissingHandler {
    /// The type, as the worker has named it, or the result of [`Self::name_of`].
    pub name: String,
    /// Each postponement is one failure.
    pub streak: Streak,
}

impl MissingHandler {
    /// Joins a type and an argument that its handler does not know.
    #[must_use]
    pub fn name_of(job_type: &str, argument: &str) -> String {
        format!("{job_type}\0{argument}")
    }

    /// The type, and the argument if there is one.
    #[must_use]
    pub fn parts(&self) -> (&str, Option<&str>) {
        (self.name.split_once('\0')).map_or((&self.name, None), |it| (it.0, Some(it.1)))
    }
}

impl FailureReport {
    /// The error with which a job has failed, if it is among the recent ones and is not empty.
    #[must_use]
    pub fn error_of(&self, id: MessageId) -> Option<&str> {
        let (_, error) = self.errors.iter().rfind(|it| it.0 == id)?;
        Some(error.as_str()).filter(|it| !it.is_empty())
    }

    /// Whether the report has nothing but ordinary retries.
    #[must_use]
    pub fn is_ordinary(&self) -> bool {
        self.streak.is_none_or(|it| it.failures < STREAK_MIN)
            && self.failing_types.is_empty()
            && self.lost_workers.is_none()
            && self.missing_handlers.is_empty()
    }

    pub(super) const fn weight_bytes(&self) -> usize {
        let texts = self.errors.len() + self.failing_types.len() + self.missing_handlers.len();
        (texts + 1) * 2 * TEXT_BYTES_MAX
    }
}
