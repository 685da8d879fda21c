//! Sets, lists and controls the schedules of a queue.

use serde::{Deserialize, Serialize};

use crate::schedule::{Owner, Progress, ScheduleSpec};
use crate::{MessageId, PublishError, Reasons, VhostId};

/// The most schedules in a [`SchedulePage`].
pub const PAGE_SCHEDULES_MAX: u32 = 1_000;

family! { Schedules:
    /// Creates or replaces a schedule. Call [`crate::schedule::Calendar::check`] first.
    SetSchedule {
        /// The virtual host.
        vhost: VhostId,
        /// The queue's name.
        queue: String,
        /// The schedule's name.
        name: String,
        /// Its times and message.
        spec: Box<ScheduleSpec>,
        /// A new schedule is paused. An existing one keeps its state.
        starts_paused: bool,
    } -> Result<(SetOutcome, Box<ScheduleReport>), ScheduleError>;
    /// Acts on one schedule. The report is from after the action, or from before a deletion.
    OnSchedule {
        /// The virtual host.
        vhost: VhostId,
        /// The queue's name.
        queue: String,
        /// The schedule's name.
        name: String,
        /// What to do.
        action: ScheduleAction,
    } -> Result<Box<ScheduleReport>, ScheduleError>;
    /// Stores an extra message now, also if the schedule is paused.
    RunSchedule {
        /// The virtual host.
        vhost: VhostId,
        /// The queue's name.
        queue: String,
        /// The schedule's name.
        name: String,
    } -> Result<Ran, ScheduleError>;
    /// Lists schedules by name. A page can be short or empty although more follow.
    ListSchedules {
        /// The virtual host.
        vhost: VhostId,
        /// The queue's name.
        queue: String,
        /// `None`, or the `next` of the previous page.
        after: Option<String>,
        /// Selects the schedules whose message has this key.
        fairness_key: Option<String>,
        /// Selects the schedules that have a miss.
        only_missed: bool,
        /// From 1 to [`PAGE_SCHEDULES_MAX`].
        limit: u32,
    } -> Result<SchedulePage, ScheduleError>;
    /// Like [`SetSchedule`], but refuses to replace the schedule of another [`Owner`].
    SetOwnSchedule {
        /// The schedule.
        set: SetSchedule,
        /// The earlier names of its job.
        former_jobs: Vec<String>,
    } -> Result<(SetOutcome, Box<ScheduleReport>), ScheduleError>;
}

/// What [`OnSchedule`] does. Repeating a pause or resume changes nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ScheduleAction {
    /// Changes nothing.
    Show,
    /// Stops the schedule, and clears its miss.
    Pause,
    /// Continues with the first occurrence after now.
    Resume,
    /// Deletes the schedule, but no message that it has stored.
    Delete,
}

/// What [`SetSchedule`] has done.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SetOutcome {
    /// The schedule is new.
    Created,
    /// The schedule had other times or another message.
    Changed,
    /// The schedule was the same.
    Unchanged,
}

/// The reply to [`RunSchedule`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ran {
    /// The new message, or the earlier one with its deduplication key.
    pub id: MessageId,
    /// Nothing was stored, because the queue knew the deduplication key.
    pub is_duplicate: bool,
}

/// One schedule.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScheduleReport {
    /// Its name.
    pub name: String,
    /// What was set.
    pub spec: ScheduleSpec,
    /// Its `miss` includes an occurrence that is still being retried.
    pub progress: Progress,
    /// Set while the leader retries an occurrence.
    pub refusal: Option<Refusal>,
}

/// Why a queue has refused the message of a schedule.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Refusal {
    /// What a publisher would get.
    pub error: PublishError,
    /// The text of a limit.
    pub reasons: Reasons,
}

/// The reply to [`ListSchedules`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SchedulePage {
    /// By name.
    pub schedules: Vec<ScheduleReport>,
    /// `None` on the last page.
    pub next: Option<String>,
    /// All schedules of the queue.
    pub total: u64,
}

/// Why a request changed nothing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ScheduleError {
    /// The queue does not exist.
    QueueNotFound,
    /// The queue has no schedule of this name.
    NotFound,
    /// Retired.
    NeedsFinalize,
    /// The queue has [`crate::schedule::SCHEDULES_MAX`] schedules.
    TooMany,
    /// The schedule is wrong, or the queue cannot have it; with the text for the client.
    Invalid(String),
    /// Memory or disk space is short; with the text for the client.
    NoRoom(String),
    /// The queue has refused the message of a [`RunSchedule`].
    Refused(Refusal),
    /// The schedule of a [`SetOwnSchedule`] has this other owner.
    Taken(Box<Owner>),
}

impl Request {
    /// The queue that the request is about.
    #[must_use]
    pub const fn queue(&self) -> (VhostId, &String) {
        match self {
            Self::SetSchedule(SetSchedule { vhost, queue, .. })
            | Self::SetOwnSchedule(SetOwnSchedule {
                set: SetSchedule { vhost, queue, .. },
                ..
            })
            | Self::OnSchedule(OnSchedule { vhost, queue, .. })
            | Self::RunSchedule(RunSchedule { vhost, queue, .. })
            | Self::ListSchedules(ListSchedules { vhost, queue, .. }) => (*vhost, queue),
        }
    }

    /// Whether the request changes nothing.
    #[must_use]
    pub const fn is_read(&self) -> bool {
        match self {
            Self::OnSchedule(it) => matches!(it.action, ScheduleAction::Show),
            Self::ListSchedules(_) => true,
            Self::SetSchedule(_) | Self::SetOwnSchedule(_) | Self::RunSchedule(_) => false,
        }
    }
}

impl ScheduleReport {
    /// Approximate memory.
    #[must_use]
    pub fn weight_bytes(&self) -> usize {
        size_of::<Self>() + self.name.len() + self.spec.heap_bytes()
    }
}

impl Reply {
    pub(super) fn weight_bytes(&self) -> usize {
        match self {
            Self::SetSchedule(Ok((_, it)))
            | Self::SetOwnSchedule(Ok((_, it)))
            | Self::OnSchedule(Ok(it)) => it.weight_bytes(),
            Self::ListSchedules(Ok(page)) => {
                (page.schedules.iter().map(ScheduleReport::weight_bytes)).sum()
            }
            Self::SetSchedule(Err(_))
            | Self::SetOwnSchedule(Err(_))
            | Self::OnSchedule(Err(_))
            | Self::ListSchedules(Err(_))
            | Self::RunSchedule(_) => 0,
        }
    }
}
