//! The engine's errors as the reasons in an import's report.

use tanda_model::{
    CreateQueueError, PermissionError, PutUserError, TopologyCode, TopologyError, UpdateQueueError,
    manage::schedules::ScheduleError, schedule::SCHEDULES_MAX,
};

use crate::admin::NeedsFinalize;
use crate::settings::NO_SCRIPT_HOST;

const STORAGE: &str = "the broker is out of memory or storage";

pub(super) type Outcome = Result<(), Refusal>;

/// Why the engine refused an entry.
pub(crate) enum Refusal {
    /// The entry refers to an object that does not exist.
    Missing(String),
    Invalid(String),
}

impl From<TopologyError> for Refusal {
    fn from(error: TopologyError) -> Self {
        if error.code == TopologyCode::NotFound {
            Self::Missing(error.text)
        } else {
            Self::Invalid(error.text)
        }
    }
}

impl From<NeedsFinalize> for Refusal {
    fn from(NeedsFinalize(message): NeedsFinalize) -> Self {
        Self::Invalid(format!("{message}; {}", NeedsFinalize::HINT))
    }
}

impl From<PutUserError> for Refusal {
    fn from(error: PutUserError) -> Self {
        Self::Invalid(match error {
            PutUserError::Invalid { problem } => problem,
            PutUserError::TooMany { max } => format!("limits.users_max ({max}) is reached"),
            PutUserError::Storage => STORAGE.to_owned(),
        })
    }
}

impl From<PermissionError> for Refusal {
    fn from(error: PermissionError) -> Self {
        match error {
            PermissionError::UserNotFound => Self::Missing("there is no such user".to_owned()),
            PermissionError::VhostNotFound => {
                Self::Missing("there is no such virtual host".to_owned())
            }
            PermissionError::Invalid { problem } | PermissionError::TooMany { problem } => {
                Self::Invalid(problem)
            }
            PermissionError::Storage => Self::Invalid(STORAGE.to_owned()),
        }
    }
}

impl From<CreateQueueError> for Refusal {
    fn from(error: CreateQueueError) -> Self {
        Self::Invalid(match error {
            CreateQueueError::VhostNotFound => return PermissionError::VhostNotFound.into(),
            CreateQueueError::AlreadyExists => {
                "the name of the queue or of its dead-letter queue is taken".to_owned()
            }
            CreateQueueError::ReservedName => {
                "a name that ends in .dlq is reserved for dead-letter queues".to_owned()
            }
            CreateQueueError::InvalidSetting { problem, .. }
            | CreateQueueError::LowMemory { problem }
            | CreateQueueError::ScriptRefused { problem } => problem,
            CreateQueueError::ScriptsUnsupported => NO_SCRIPT_HOST.to_owned(),
            CreateQueueError::TooManyQueues { max } => {
                format!("limits.queues_max ({max}) is reached")
            }
            CreateQueueError::OverQuota(error) => error.to_string(),
            CreateQueueError::Storage => STORAGE.to_owned(),
        })
    }
}

impl From<UpdateQueueError> for Refusal {
    fn from(error: UpdateQueueError) -> Self {
        match error {
            UpdateQueueError::NotFound => Self::Missing("there is no such queue".to_owned()),
            UpdateQueueError::InvalidSetting { problem, .. }
            | UpdateQueueError::SourceOnly { problem, .. }
            | UpdateQueueError::ScriptRefused { problem } => Self::Invalid(problem),
            UpdateQueueError::Exclusive => Self::Invalid(UpdateQueueError::EXCLUSIVE.to_owned()),
            UpdateQueueError::ReservedName => CreateQueueError::ReservedName.into(),
            UpdateQueueError::ScriptsUnsupported => CreateQueueError::ScriptsUnsupported.into(),
            UpdateQueueError::Storage => CreateQueueError::Storage.into(),
        }
    }
}

impl From<ScheduleError> for Refusal {
    fn from(error: ScheduleError) -> Self {
        Self::Invalid(match error {
            ScheduleError::QueueNotFound => return UpdateQueueError::NotFound.into(),
            ScheduleError::TooMany => format!("the queue has {SCHEDULES_MAX} schedules already"),
            ScheduleError::Invalid(problem) | ScheduleError::NoRoom(problem) => problem,
            ScheduleError::Taken(owner) => format!(
                "the queue's schedule of this name sends {owner}; use another name, or add \
                 \"replace\": true to the entry"
            ),
            ScheduleError::NotFound | ScheduleError::NeedsFinalize | ScheduleError::Refused(_) => {
                "the queue does not accept the schedule".to_owned()
            }
        })
    }
}
