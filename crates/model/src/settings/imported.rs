//! The settings that an imported queue has beyond those of its declaration.

use serde::{Deserialize, Serialize};

use super::{Changes, QueueDefinition, Resolver, Setting, SettingError, SettingValue, Values};
use crate::Defaults;

/// The settings of an imported queue, with their keys as the document writes them.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct ImportedSettings {
    /// Those of the queue.
    pub own: Changes,
    /// Those of its automatic dead-letter queue.
    pub dead_letters: Changes,
}

impl ImportedSettings {
    /// Whether the declaration says everything.
    pub const fn is_empty(&self) -> bool {
        self.own.0.is_empty() && self.dead_letters.0.is_empty()
    }

    /// The settings that `queue` and its dead-letter queue do not have, as requests hold them.
    ///
    /// # Errors
    /// A key is invalid, or the dead-letter queue is missing.
    pub fn missing_in(
        &self,
        queue: &QueueDefinition,
        is_new: bool,
    ) -> Result<[Changes; 2], SettingError> {
        if !queue.is_paired && !self.dead_letters.0.is_empty() {
            return Err(SettingError {
                setting: Setting::DeadLetterQueue,
                problem: "dead_letter_queue_settings needs an automatic dead-letter queue".into(),
            });
        }
        let defaults = Defaults::default();
        let missing = |wanted: &Changes, own: &Values| {
            // In a new queue, an argument of the same text does not decide the meaning.
            let wanted = wanted.stored(&own.filtered(|_| !is_new))?;
            let differs = |(setting, value): &&(Setting, Option<SettingValue>)| {
                if setting.spec().is_fixed {
                    *value != Resolver::new(queue, None, &defaults).get(*setting)
                } else {
                    value.as_ref() != own.get(*setting)
                }
            };
            let mut changes = Changes(wanted.0.iter().filter(differs).cloned().collect());
            // The first delay alone would raise the maximum.
            if is_new && changes.has(Setting::RetryInitial) && !changes.has(Setting::RetryMax) {
                let max = wanted.0.into_iter().find(|it| it.0 == Setting::RetryMax);
                changes.0.extend(max);
            }
            Ok::<_, SettingError>(changes)
        };
        Ok([
            missing(&self.own, &queue.values)?,
            missing(&self.dead_letters, &queue.dead_letter_values)?,
        ])
    }
}
