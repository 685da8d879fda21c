//! Where a queue sends its dead letters.

use std::sync::Arc;

use tanda_model::settings::{DeadLetterTarget, QueueSettings};

/// A queue's dead-letter settings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct DeadLetterRules {
    pub(crate) exchange: String,
    pub(crate) routing_key: Option<String>,
}

impl DeadLetterRules {
    /// `None` if the queue has no dead-letter exchange.
    pub(crate) fn of(settings: &QueueSettings) -> Option<Arc<Self>> {
        let DeadLetterTarget::Exchange { name, routing_key } = &settings.dead_letter_target else {
            return None;
        };
        Some(Arc::new(Self {
            exchange: name.to_string(),
            routing_key: routing_key.as_deref().map(str::to_owned),
        }))
    }
}
