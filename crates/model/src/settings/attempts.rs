//! Tells a default `max-attempts`, which a job's definition may exceed, from an operator's limit.

use super::{QueueDefinition, Setting, SettingValue, Source};
use crate::schedule::JOB_HEADER;

/// The `max-attempts` with which the SDKs create a queue for named jobs.
const NAMED_JOB_ATTEMPTS: i64 = 35;

impl QueueDefinition {
    /// Whether `max-attempts`, whose effective value comes from `source`, is still the one that
    /// the broker or an SDK gives a new queue.
    pub fn has_default_attempts(&self, source: Source) -> bool {
        let is_initial = match source {
            Source::Default => true,
            Source::Queue => self.has_attempts_of_named_jobs(),
            Source::Policy | Source::OperatorPolicy => false,
        };
        let setting = Setting::MaxAttempts;
        is_initial && !self.replaced.has(setting) && !self.has_argument(setting)
    }

    fn has_attempts_of_named_jobs(&self) -> bool {
        let value = |setting| self.values.get(setting);
        let type_header = value(Setting::TypeHeader).and_then(SettingValue::to_key);
        value(Setting::MaxAttempts).and_then(SettingValue::as_integer) == Some(NAMED_JOB_ATTEMPTS)
            && type_header.is_some_and(|key| key.iter().any(|it| it.name == JOB_HEADER))
    }
}
