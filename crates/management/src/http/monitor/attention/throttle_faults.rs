//! The conditions of a queue's throttles. They need attention at once, without a threshold.

use std::sync::Arc;

use tanda_api::attention::AttentionSubject;
use tanda_model::Millis;
use tanda_model::throttle::faults::{Starvation, ThrottleFaults};

use super::condition::{Cause, Condition, CostCause, LimitSource, Subject};

pub(super) fn conditions(
    faults: &ThrottleFaults,
    limit_source: Option<LimitSource>,
    now: Millis,
) -> impl Iterator<Item = Condition> {
    let condition = move |cause, throttle: &String, mut subject: Subject| {
        subject.names.throttle = Some(throttle.clone());
        Condition {
            subject: Some(Arc::new(subject)),
            ..Cause::Cost(cause).since(now)
        }
    };
    let full = faults.out_of_buckets.iter();
    let full = full.map(move |it| condition(CostCause::OutOfBuckets, it, Subject::default()));
    let above_limit = faults.above_limit.as_ref().map(|it| {
        let cause = CostCause::AboveLimitWaiting {
            cost: it.cost,
            limit: it.limit,
        };
        let subject = Subject {
            names: AttentionSubject {
                message_id: Some(it.message.to_string()),
                ..AttentionSubject::default()
            },
            limit_source,
            ..Subject::default()
        };
        condition(cause, &it.throttle, subject)
    });
    let conflicts = faults.conflicts.iter().map(move |it| {
        let cause = match it.is_of_unit {
            true => CostCause::Conflict,
            false => CostCause::KeyConflict,
        };
        condition(cause, &it.throttle, Subject::default())
    });
    full.chain(above_limit).chain(conflicts)
}

pub(super) fn starved(starvation: Starvation, now: Millis) -> Condition {
    let waited_ms = starvation.waited_ms;
    let subject = Subject {
        names: AttentionSubject {
            fairness_key: starvation.tenant.clone(),
            throttle: Some(starvation.throttle.clone()),
            ..AttentionSubject::default()
        },
        starvation: Some(Box::new(starvation)),
        ..Subject::default()
    };
    Condition {
        subject: Some(Arc::new(subject)),
        ..Cause::ThrottleStarvation { waited_ms }.since(now)
    }
}
