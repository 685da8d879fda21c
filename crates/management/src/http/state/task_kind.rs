//! The kinds of tasks, with their limits and their words in errors.

use std::fmt;

use serde::{Deserialize, Serialize};
use tanda_api::redrive::Job as Task;

use super::{
    ApiState,
    concurrency::Turn,
    tasks::{Tasks, Tenant},
};

/// Each kind has its own list and limits.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) enum TaskKind {
    Redrive,
    Removal,
}

/// The most tasks that one node runs.
pub(crate) struct Limits {
    pub(crate) per_tenant: usize,
    pub(crate) per_vhost: usize,
    pub(crate) total: usize,
    /// The ended tasks of a virtual host that the node keeps.
    pub(crate) ended: usize,
}

pub(crate) struct Terms {
    noun: &'static str,
    /// What a task does to a message.
    pub(crate) verb: &'static str,
    // Error codes.
    pub(crate) too_many: &'static str,
    pub(crate) not_found: &'static str,
}

impl TaskKind {
    pub(crate) const fn tasks(self, state: &ApiState) -> &Tasks {
        match self {
            Self::Redrive => &state.browsing.redrives,
            Self::Removal => &state.browsing.removals,
        }
    }

    pub(crate) const fn limits(self) -> Limits {
        match self {
            Self::Redrive => Limits {
                per_tenant: 4,
                per_vhost: 4,
                total: 16,
                ended: 100,
            },
            Self::Removal => Limits {
                per_tenant: 32,
                per_vhost: 256,
                total: 1024,
                ended: 1000,
            },
        }
    }

    /// Whether the task excludes other such tasks from its queue.
    pub(crate) const fn is_exclusive(self, task: &Task) -> bool {
        matches!(self, Self::Redrive) && !task.dry_run
    }

    /// Waits until a task may run a step. Redrives are few enough to run all at once.
    pub(crate) async fn wait_for_turn(self, state: &ApiState, tenant: &Tenant) -> Option<Turn> {
        match self {
            Self::Redrive => None,
            Self::Removal => state.browsing.removal_steps.acquire(tenant).await,
        }
    }

    pub(crate) const fn terms(self) -> Terms {
        match self {
            Self::Redrive => Terms {
                noun: "redrive",
                verb: "move",
                too_many: "too_many_redrives",
                not_found: "redrive_not_found",
            },
            Self::Removal => Terms {
                noun: "removal",
                verb: "remove",
                too_many: "too_many_removals",
                not_found: "removal_not_found",
            },
        }
    }
}

impl fmt::Display for TaskKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.terms().noun)
    }
}
