//! A queue's settings without its policies.

use std::sync::Arc;

use tanda_model::Defaults;
use tanda_model::settings::{QueueDefinition, QueueSettings};

/// About the size of default settings.
const SHARED_BYTES: usize = 1024;

/// A definition and what it resolves to. Queues with equal definitions can share one.
#[derive(Debug)]
pub(crate) struct OwnSettings {
    pub(crate) definition: QueueDefinition,
    pub(crate) resolved: QueueSettings,
    /// Approximate memory, without scripts and `partner`.
    bytes: usize,
    /// Those of the automatic dead-letter queue.
    pub(crate) partner: Option<Arc<Self>>,
}

impl OwnSettings {
    pub(crate) fn new(definition: QueueDefinition, defaults: &Defaults) -> Arc<Self> {
        let partner = || Self::new(definition.of_dead_letter_queue(), defaults);
        Arc::new(Self {
            resolved: definition.resolve(defaults),
            partner: definition.is_paired.then(partner),
            bytes: size_of::<Self>() + definition.memory_bytes(),
            definition,
        })
    }

    /// What a queue is charged. Every queue pays for long values, since it can outlive the first.
    pub(super) const fn memory_bytes(&self, is_shared: bool) -> usize {
        self.bytes
            .saturating_sub(if is_shared { SHARED_BYTES } else { 0 })
    }
}
