//! Decides whether one schedule may replace another of the same name.

use core::fmt;

use serde::{Deserialize, Serialize};
use tanda_wire::amqp::Table;

use super::ScheduledMessage;

/// The header with which the SDKs name a job.
pub(crate) const JOB_HEADER: &str = "tanda-job";
/// The header that names the application whose list has a schedule.
pub const APPLICATION_HEADER: &str = "tanda-application";

/// Whose jobs a schedule sends. A field is empty if the schedule has no such name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Owner {
    /// The tenant.
    pub tenant: String,
    /// The name of the job.
    pub job: String,
    /// The application whose list has the schedule.
    pub application: String,
}

impl Owner {
    /// `tenant` is the one that the queue gives the message.
    #[must_use]
    pub fn of(message: &ScheduledMessage, tenant: &str) -> Self {
        let header = |name: &str| {
            let value = Table::new(&message.headers).ok()?.find(name.as_bytes());
            let text = value.ok()??.as_long_string()?;
            Some(String::from_utf8_lossy(text).into_owned())
        };
        Self {
            tenant: tenant.to_owned(),
            job: header(JOB_HEADER).unwrap_or_default(),
            application: header(APPLICATION_HEADER).unwrap_or_default(),
        }
    }

    /// Whether this owner's schedule may replace that of `old`.
    #[must_use]
    pub fn may_replace(&self, old: &Self, former_jobs: &[String]) -> bool {
        let is_same_job = old.job == self.job || former_jobs.contains(&old.job);
        // An application's list has each name once, so it has changed its own entry.
        let is_same_list = !old.application.is_empty() && old.application == self.application;
        is_same_list || (is_same_job && (old.tenant.is_empty() || old.tenant == self.tenant))
    }
}

impl fmt::Display for Owner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &*self.job {
            "" => f.write_str("a job without a name")?,
            job => write!(f, "the job {job:?}")?,
        }
        match &*self.tenant {
            "" => f.write_str(" for no tenant"),
            tenant => write!(f, " for the tenant {tenant:?}"),
        }
    }
}
