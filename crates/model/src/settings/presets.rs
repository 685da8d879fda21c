//! Values that the broker's configuration gives to new queues.

use super::{QueueDefinition, QueueType, Setting, SettingValue};

/// Replaces defaults of the queue types. A new queue stores the values as its own, so a later
/// change of the configuration does not affect it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Presets(pub Vec<(QueueType, Setting, SettingValue)>);

impl Presets {
    /// Adds the values that the queue's creator has left open.
    #[must_use]
    pub fn apply(&self, mut queue: QueueDefinition) -> QueueDefinition {
        for (queue_type, setting, value) in &self.0 {
            if *queue_type == queue.queue_type && !queue.values.has(*setting) {
                queue.values.set(*setting, Some(value.clone()));
                queue.is_legacy = false;
            }
        }
        queue
    }
}
