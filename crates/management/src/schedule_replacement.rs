//! Sets a schedule, without replacing that of another tenant or job by accident.

use tanda_model::{
    Feature,
    manage::schedules::{
        OnSchedule, ScheduleAction, ScheduleError, ScheduleReport, SetOutcome, SetOwnSchedule,
        SetSchedule,
    },
    schedule::{Owner, ScheduleSpec},
};
use tanda_runtime::client::ClientError;

use crate::admin::Admin;

/// Which schedule of the same name a request may replace.
#[derive(Clone, Debug)]
pub(crate) enum Replacement {
    Any,
    Own { former_jobs: Vec<String> },
}

impl Replacement {
    pub(crate) fn former_jobs(&self) -> &[String] {
        match self {
            Self::Any => &[],
            Self::Own { former_jobs } => former_jobs,
        }
    }

    pub(crate) async fn set(
        self,
        target: &mut impl Admin,
        set: SetSchedule,
    ) -> Result<Result<(SetOutcome, Box<ScheduleReport>), ScheduleError>, ClientError> {
        let Self::Own { former_jobs } = self else {
            return target.ask(set).await;
        };
        if Feature::OwnSchedules.is_in(target.cluster_version()) {
            return target.ask(SetOwnSchedule { set, former_jobs }).await;
        }
        // The queue's leader may not know that request, so this node checks before it writes.
        let show = OnSchedule {
            vhost: set.vhost,
            queue: set.queue.clone(),
            name: set.name.clone(),
            action: ScheduleAction::Show,
        };
        if let Ok(old) = target.ask(show).await? {
            let old = owner(&old.spec);
            if !owner(&set.spec).may_replace(&old, &former_jobs) {
                return Ok(Err(ScheduleError::Taken(old.into())));
            }
        }
        target.ask(set).await
    }
}

pub(crate) fn owner(spec: &ScheduleSpec) -> Owner {
    Owner::of(&spec.message, &spec.message.fairness_key)
}
