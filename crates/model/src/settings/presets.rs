//! Values that the broker's configuration gives to new queues.

use super::{QueueDefinition, QueueType, Setting, SettingValue};

/// Replaces defaults of the queue types. A new queue stores the values as its own, so a later
/// change of the configuration does not affect it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Presets(pub Vec<(QueueType, Setting, SettingValue)>);

impl Presets {
    /// The settings that [`Self::apply`] would add.
    pub fn missing_in(&self, queue: &QueueDefinition) -> impl Iterator<Item = Setting> {
        self.0.iter().filter_map(|&(queue_type, setting, _)| {
            (queue_type == queue.queue_type && !queue.values.has(setting)).then_some(setting)
        })
    }

    /// Adds the values that the queue's creator has left open.
    #[must_use]
    pub fn apply(&self, mut queue: QueueDefinition) -> QueueDefinition {
        for (queue_type, setting, value) in &self.0 {
            if *queue_type == queue.queue_type && !queue.values.has(*setting) {
                queue.values.set(*setting, Some(value.clone()));
                queue.format = queue.format.named();
            }
        }
        queue
    }
}
