//! Combinations of values that no queue can have. Each error names both settings.

use super::{QueueDefinition, Setting, SettingError, SettingValue, Values};
use crate::ThrottleUnit;
use crate::manage::job_batches::FINAL_JOB_HEADERS;
use crate::topology::args::quoted;

/// The setting of `error` contradicts the `other`.
pub(super) struct Conflict {
    pub(super) error: SettingError,
    pub(super) other: Setting,
}

/// The conflicts among the values of a queue or a policy.
pub(super) fn among(values: &Values) -> Vec<Conflict> {
    use Setting::{
        DeadLetterExchange, DeadLetterQueue, DeadLetterRoutingKey, DelayedRetryMax,
        DelayedRetryMin, DelayedRetryType, Ordering, OrderingKey,
    };
    let is_not = |setting, off: SettingValue| values.get(setting).is_some_and(|it| *it != off);
    let is_by_key = values.get(Ordering) == Some(&"key".into());
    let mut found = Vec::new();
    for (setting, is_on, other, needs_other) in [
        (
            DeadLetterQueue,
            is_not(DeadLetterQueue, SettingValue::Flag(false)),
            DeadLetterExchange,
            false,
        ),
        (DeadLetterRoutingKey, true, DeadLetterExchange, true),
        (Ordering, true, OrderingKey, is_by_key),
        (Setting::DebounceMax, true, Setting::Debounce, true),
        (
            Setting::ScriptFailure,
            is_not(Setting::ScriptFailure, "reject".into()),
            Setting::BatchHeader,
            false,
        ),
        (
            DelayedRetryType,
            is_not(DelayedRetryType, "disabled".into()),
            DelayedRetryMin,
            true,
        ),
    ] {
        if let Some(value) = values.get(setting).filter(|_| is_on)
            && values.has(other) != needs_other
        {
            let (value, name) = (quoted(&value.to_amqp()), other.name());
            let rest = match needs_other {
                true => format!("needs '{name}' if it is {value}; set both or neither"),
                false => format!("is {value}, which rules out '{name}'; remove one of them"),
            };
            let error = SettingError::new(setting, rest);
            found.push(Conflict { error, other });
        }
    }
    for (other, high) in [
        (DelayedRetryMin, DelayedRetryMax),
        (Setting::CooldownInitial, Setting::CooldownMax),
        (Setting::Debounce, Setting::DebounceMax),
    ] {
        let error = check_order(values, other, high).err();
        found.extend(error.map(|error| Conflict { error, other }));
    }
    found.extend(reserved_batch_header(values));
    found
}

/// Every final job has these headers, so it would start a batch that nothing closes.
fn reserved_batch_header(values: &Values) -> Option<Conflict> {
    let setting = Setting::BatchHeader;
    let name = values.get(setting)?.to_key()?.pop()?.name;
    let rest = format!("is '{name}', which the broker sets on final jobs; use another header");
    FINAL_JOB_HEADERS
        .contains(&name.as_str())
        .then(|| Conflict {
            error: SettingError::new(setting, rest),
            other: setting,
        })
}

/// Checks that a queue with `debounce` has an ordering. A policy may rely on its queues' own.
pub(super) fn check_debounce(values: &Values) -> Result<(), SettingError> {
    let is_ordered =
        values.has(Setting::OrderingKey) || values.get(Setting::Ordering) == Some(&"queue".into());
    if is_ordered || !values.has(Setting::Debounce) {
        return Ok(());
    }
    let rest =
        "needs an ordering, whose groups it applies to; set 'ordering-key' too, or remove it";
    Err(SettingError::new(Setting::Debounce, rest))
}

/// Checks that a queue that counts costs has a header for them. A policy may rely on its queues'
/// own.
pub(super) fn check_costs(values: &Values) -> Result<(), SettingError> {
    if values.has(Setting::CostHeader) {
        return Ok(());
    }
    let throttles = values.get(Setting::Throttles);
    let mut throttles = throttles.into_iter().flat_map(SettingValue::to_throttles);
    let (setting, value) = if values.get(Setting::Fairness) == Some(&"cost".into()) {
        (Setting::Fairness, "is cost".to_owned())
    } else if let Some(it) = throttles.find(|it| it.counts == ThrottleUnit::Cost) {
        (
            Setting::Throttles,
            format!("has {:?} with counts=cost", it.name),
        )
    } else {
        return Ok(());
    };
    let rest = format!(
        "{value}, which needs 'cost-header'; name the header with a message's cost, or count \
         deliveries"
    );
    Err(SettingError::new(setting, rest))
}

/// Checks a queue's values against its lifetime.
pub(super) fn check_lifetime(queue: &QueueDefinition) -> Result<(), SettingError> {
    let temporary = [
        (queue.exclusive, "'exclusive'"),
        (queue.auto_delete, "'auto-delete'"),
        (!queue.durable, "'durable' set to false"),
    ];
    let Some((_, property)) = temporary.into_iter().find(|(is_set, _)| *is_set) else {
        return Ok(());
    };
    let is = |setting, value: SettingValue| queue.values.get(setting) == Some(&value);
    let (setting, value, advice) = if queue.queue_type == super::QueueType::Quorum {
        (Setting::QueueType, "quorum", "use the type classic")
    } else if queue.is_paired {
        let advice = "the dead letters would be deleted too, so name another queue or use false";
        (Setting::DeadLetterQueue, "true", advice)
    } else if !queue.durable && is(Setting::Durability, "committed".into()) {
        (
            Setting::Durability,
            "committed",
            "a queue that a restart deletes can only be fast",
        )
    } else if !queue.durable && is(Setting::PersistAll, SettingValue::Flag(true)) {
        (
            Setting::PersistAll,
            "true",
            "a restart deletes the queue, so remove one of them",
        )
    } else {
        return Ok(());
    };
    let rest = format!("is {value}, which rules out {property}; {advice}");
    Err(SettingError::new(setting, rest))
}

/// Checks retry delays that are given together.
pub(super) fn check_delays(values: &Values) -> Result<(), SettingError> {
    check_order(values, Setting::RetryInitial, Setting::RetryMax)
}

fn check_order(values: &Values, low: Setting, high: Setting) -> Result<(), SettingError> {
    let number = |setting| values.get(setting)?.as_integer();
    let Some((min, max)) = number(low).zip(number(high)).filter(|(min, max)| min > max) else {
        return Ok(());
    };
    let rest = format!("is {max}, but must be at least '{}', {min}", low.name());
    Err(SettingError::new(high, rest))
}

impl Values {
    /// Checks the values of a new policy against each other.
    pub(crate) fn check_as_policy(&self) -> Result<(), SettingError> {
        if self.get(Setting::DeadLetterQueue) == Some(&SettingValue::Flag(true)) {
            let rest = "cannot be true in a policy, which creates no queues; name a queue";
            return Err(SettingError::new(Setting::DeadLetterQueue, rest));
        }
        check_delays(self)?;
        // The exchange may be the queue's own.
        let conflicts = among(&self.filtered(|it| it != Setting::DeadLetterRoutingKey));
        conflicts
            .into_iter()
            .next()
            .map_or(Ok(()), |it| Err(it.error))
    }
}
