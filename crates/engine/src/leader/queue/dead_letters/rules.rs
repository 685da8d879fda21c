//! When and where a queue sends its dead letters.

use std::sync::Arc;

use tanda_model::settings::{DeadLetterTarget, QueueSettings};
use tanda_model::{AmqpOverflow, PublishError};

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

/// Whether dead-lettering is at-least-once.
pub(crate) fn keeps_dead_letters(settings: &QueueSettings) -> bool {
    settings.dead_letters_at_least_once && settings.has_dead_letter_target()
}

/// Whether a message that the queue refuses with this error becomes its dead letter.
pub(crate) fn dead_letters_refusal(settings: &QueueSettings, error: PublishError) -> bool {
    error == PublishError::QueueFull
        && settings.overflow == AmqpOverflow::RejectDeadLetter
        && settings.dead_letters_all
        && settings.has_dead_letter_target()
}
