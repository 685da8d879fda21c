//! What is wrong with a queue.

use std::sync::Arc;

use tanda_api::attention::{AttentionState, AttentionSubject};
use tanda_model::{
    ConnId, Millis, PublishError, ThrottleLimit,
    manage::{job_batches::JobBatchReport, outcomes::UnmatchedKey, schedules::ScheduleReport},
    throttle::faults::Starvation,
};

use crate::explain::{failures::FaultKind, losses::Loss};

#[derive(Clone, Debug)]
pub(crate) struct Condition {
    pub(crate) cause: Cause,
    /// On this node's monotonic clock.
    pub(super) since: Millis,
    pub(crate) subject: Option<Arc<Subject>>,
}

/// What an inspection has found to be responsible.
#[derive(Debug, Default)]
pub(crate) struct Subject {
    pub(crate) names: AttentionSubject,
    /// Its name depends on the caller's permissions.
    pub(crate) conn: Option<ConnId>,
    /// The messages that the subject holds or holds back, or a tenant's failures in a row.
    pub(crate) messages: u64,
    /// The oldest delivery has a future `eta`, which `due-header` would keep in the broker.
    pub(crate) has_future_eta: bool,
    /// The schedule that has a miss.
    pub(crate) schedule: Option<Box<ScheduleReport>>,
    /// The job batch that has failed, is idle, or whose final job waits.
    pub(crate) job_batch: Option<Box<JobBatchReport>>,
    pub(crate) unmatched_key: Option<UnmatchedKey>,
    pub(crate) starvation: Option<Box<Starvation>>,
    pub(crate) limit_source: Option<LimitSource>,
}

/// Who has set the limit that a waiting job exceeds.
#[derive(Debug)]
pub(crate) enum LimitSource {
    /// The job's queue or an override, so the job waits to be dead-lettered.
    Own,
    /// Another queue of the virtual host.
    Queue(String),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cause {
    Unavailable,
    Paused,
    Parked,
    DeadLettersWaiting,
    PoisonMessage,
    ConsumerNotAcking,
    /// A few deliveries are overdue, while other jobs complete.
    LongJobs,
    LateAcks,
    NoConsumer,
    NotDelivering,
    DeadLetters,
    StarvedTenant,
    Retrying,
    FailingTenant,
    Fault(FaultKind),
    Backoff {
        messages: u64,
    },
    Losing {
        loss: Loss,
        refusal: Option<PublishError>,
        count: u64,
    },
    UnmatchedKey,
    InvalidDueTimes {
        messages: u64,
    },
    Postponed {
        count: u64,
    },
    Cost(CostCause),
    ThrottleStarvation {
        waited_ms: u64,
    },
    WaitExceeded,
    CoolingDown {
        keys: u64,
    },
    ScheduleMissed {
        schedules: u64,
    },
    FinalJobWaiting {
        jobs: u64,
    },
    JobBatchFailed {
        batches: u64,
    },
    JobBatchIdle {
        batches: u64,
    },
    SlowTenant {
        is_stalled: bool,
    },
    Growing {
        from: u64,
    },
}

/// Why a queue does not count costs or apply throttles as intended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CostCause {
    NoHeader,
    Conflict,
    KeyConflict,
    OutOfBuckets,
    Missing { deliveries: u64 },
    Invalid { deliveries: u64 },
    AboveLimit { deliveries: u64, cost: u32 },
    AboveLimitWaiting { cost: u32, limit: ThrottleLimit },
}

/// The worst is the greatest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum State {
    Growing = 1,
    Slow,
    Failing,
    Stuck,
    Unavailable,
}

impl Cause {
    pub(super) const fn since(self, since: Millis) -> Condition {
        Condition {
            cause: self,
            since,
            subject: None,
        }
    }

    pub(crate) const fn state(self) -> State {
        self.state_and_code().0
    }

    pub(crate) const fn code(self) -> &'static str {
        self.state_and_code().1
    }

    const fn state_and_code(self) -> (State, &'static str) {
        match self {
            Self::Unavailable => (State::Unavailable, "unavailable"),
            Self::Paused => (State::Stuck, "paused"),
            Self::Parked => (State::Stuck, "parked"),
            Self::DeadLettersWaiting => (State::Stuck, "dead_letters_waiting"),
            Self::PoisonMessage => (State::Stuck, "poison_message"),
            Self::ConsumerNotAcking => (State::Stuck, "consumer_not_acking"),
            Self::LongJobs => (State::Slow, "consumer_not_acking"),
            Self::LateAcks => (State::Failing, "late_acknowledgements"),
            Self::NoConsumer => (State::Stuck, "no_consumer"),
            Self::NotDelivering => (State::Stuck, "not_delivering"),
            Self::StarvedTenant => (State::Stuck, "starved_tenant"),
            Self::FailingTenant => (State::Failing, "failing_tenant"),
            Self::Fault(kind) => (State::Failing, kind.code()),
            Self::Backoff { .. } => (State::Failing, "backoff"),
            Self::Losing {
                loss: Loss::Refused,
                ..
            } => (State::Failing, "refusing"),
            Self::Losing { loss, .. } if loss.is_dead_lettered() => {
                (State::Failing, "dead_lettering")
            }
            Self::Losing { .. } => (State::Failing, "dropping"),
            Self::UnmatchedKey => (State::Failing, "unmatched_key"),
            Self::InvalidDueTimes { .. } => (State::Failing, "due_header_invalid"),
            Self::Postponed { .. } => (State::Failing, "endless_postponement"),
            Self::Cost(CostCause::NoHeader) => (State::Failing, "cost_header_unset"),
            Self::Cost(CostCause::Conflict) => (State::Failing, "cost_conflict"),
            Self::Cost(CostCause::KeyConflict) => (State::Failing, "throttle_conflict"),
            Self::Cost(CostCause::OutOfBuckets) => (State::Stuck, "throttle_buckets"),
            Self::Cost(CostCause::AboveLimitWaiting { .. }) => {
                (State::Failing, "cost_oversized_waiting")
            }
            Self::Cost(CostCause::Missing { .. }) => (State::Failing, "cost_missing"),
            Self::Cost(CostCause::Invalid { .. }) => (State::Failing, "cost_invalid"),
            Self::Cost(CostCause::AboveLimit { .. }) => (State::Failing, "cost_oversized"),
            Self::ThrottleStarvation { .. } => (State::Slow, "throttle_starvation"),
            Self::WaitExceeded => (State::Slow, "wait_exceeded"),
            Self::DeadLetters => (State::Failing, "dead_letters"),
            Self::Retrying => (State::Failing, "retrying"),
            Self::CoolingDown { .. } => (State::Failing, "cooling_down"),
            Self::ScheduleMissed { .. } => (State::Failing, "schedule_missed"),
            Self::FinalJobWaiting { .. } => (State::Stuck, "final_job_waiting"),
            Self::JobBatchFailed { .. } => (State::Failing, "batch_failed"),
            Self::JobBatchIdle { .. } => (State::Failing, "batch_idle"),
            Self::SlowTenant { is_stalled: true } => (State::Stuck, "slow_tenant"),
            Self::SlowTenant { is_stalled: false } => (State::Slow, "slow_tenant"),
            Self::Growing { .. } => (State::Growing, "growing"),
        }
    }
}

impl Condition {
    pub(super) fn about(self, names: AttentionSubject, messages: u64) -> Self {
        let subject = Some(Arc::new(Subject {
            names,
            messages,
            ..Subject::default()
        }));
        Self { subject, ..self }
    }

    pub(crate) fn limit_source(&self) -> Option<&LimitSource> {
        self.subject.as_ref()?.limit_source.as_ref()
    }

    pub(super) fn names(&self) -> Option<&AttentionSubject> {
        self.subject.as_ref().map(|it| &it.names)
    }
}

impl From<State> for AttentionState {
    fn from(state: State) -> Self {
        match state {
            State::Growing => Self::Growing,
            State::Slow => Self::Slow,
            State::Failing => Self::Failing,
            State::Stuck => Self::Stuck,
            State::Unavailable => Self::Unavailable,
        }
    }
}
