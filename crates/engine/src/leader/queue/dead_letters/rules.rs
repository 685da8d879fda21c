//! Where a queue sends its dead letters.

use std::sync::Arc;

use crate::{AmqpOverflow, AmqpPolicy};

/// A queue's dead-letter settings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct DeadLetterRules {
    pub(crate) exchange: String,
    pub(crate) routing_key: Option<String>,
    /// Also dead-letter publishes rejected because the queue is full.
    pub(crate) takes_refused: bool,
    /// A dead letter waits until every queue on its route accepts it.
    pub(crate) at_least_once: bool,
}

impl DeadLetterRules {
    /// `None` if the queue has no dead-letter exchange.
    pub(crate) fn of(policy: &AmqpPolicy) -> Option<Arc<Self>> {
        let exchange = policy.dead_letter_exchange.clone()?;
        Some(Arc::new(Self {
            exchange,
            routing_key: policy.dead_letter_routing_key.clone(),
            takes_refused: policy.overflow == AmqpOverflow::RejectDeadLetter,
            at_least_once: policy.dead_letters_at_least_once,
        }))
    }
}
