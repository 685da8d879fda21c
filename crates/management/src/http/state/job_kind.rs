//! The kinds of jobs, and their words in errors.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::{ApiState, jobs::Jobs};

/// Each kind has its own list and limits.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) enum JobKind {
    Redrive,
    Removal,
}

pub(crate) struct Terms {
    noun: &'static str,
    /// What a job does to a message.
    pub(crate) verb: &'static str,
    /// The CLI's command.
    pub(crate) command: &'static str,
    // Error codes.
    pub(crate) running: &'static str,
    pub(crate) too_many: &'static str,
    pub(crate) not_found: &'static str,
}

impl JobKind {
    pub(crate) const fn jobs(self, state: &ApiState) -> &Jobs {
        match self {
            Self::Redrive => &state.browsing.redrives,
            Self::Removal => &state.browsing.removals,
        }
    }

    pub(crate) const fn terms(self) -> Terms {
        match self {
            Self::Redrive => Terms {
                noun: "redrive",
                verb: "move",
                command: "redrive",
                running: "redrive_running",
                too_many: "too_many_redrives",
                not_found: "redrive_not_found",
            },
            Self::Removal => Terms {
                noun: "removal",
                verb: "remove",
                command: "queue remove",
                running: "removal_running",
                too_many: "too_many_removals",
                not_found: "removal_not_found",
            },
        }
    }
}

impl fmt::Display for JobKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.terms().noun)
    }
}
