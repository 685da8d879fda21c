//! Refuses a deletion that would remove more jobs than the user has confirmed.

use axum::http::StatusCode;
use tanda_text::counted;

use super::{Parameter, Problem, Query, bad};

pub(crate) const JOBS: Parameter = ("if-jobs-at-most", "Fails with 412 if there are more jobs");
pub(crate) const DEAD_LETTERS: Parameter = (
    "if-dead-letters-at-most",
    "Fails with 412 if the automatic dead-letter queue has more jobs",
);

pub(crate) struct JobLimit(u64);

impl JobLimit {
    pub(crate) fn read(query: &Query<'_>, (name, _): Parameter) -> Result<Option<Self>, Problem> {
        let parse = |text: &str| {
            let invalid = |_| bad(format!("{name} is {text:?}; use a number of jobs"));
            text.parse().map(Self).map_err(invalid)
        };
        query.text(name).map(parse).transpose()
    }

    /// `name` is the queue or virtual host that has the jobs.
    pub(crate) fn check(self, name: &str, jobs: u64) -> Result<(), Problem> {
        if jobs <= self.0 {
            return Ok(());
        }
        Err(Problem::new(
            StatusCode::PRECONDITION_FAILED,
            "more_jobs",
            format!(
                "{name:?} now has {}, but the request allows only {}",
                counted(jobs, "job"),
                self.0
            ),
            "confirm the new number",
        ))
    }
}
