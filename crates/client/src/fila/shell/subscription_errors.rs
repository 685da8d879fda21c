//! The errors that end a subscription.

use std::sync::Arc;

use crate::error::{RequestError, SubscriptionError};
use crate::fila::core::Failure;

pub(super) fn subscription_error(failure: Failure) -> SubscriptionError {
    match failure {
        Failure::Rejected(rejection) => SubscriptionError::Rejected(rejection),
        Failure::InvalidFrame(reason) => SubscriptionError::InvalidDelivery {
            reason: Arc::from(reason),
        },
    }
}

pub(super) fn resubscribe_error(error: &RequestError) -> SubscriptionError {
    match error {
        RequestError::Rejected(rejection) | RequestError::OutcomeUnknown(rejection) => {
            SubscriptionError::Rejected(rejection.clone())
        }
        RequestError::ConnectionLost { .. }
        | RequestError::InvalidReply { .. }
        | RequestError::Unencodable(_)
        | RequestError::InvalidThrottle(_) => SubscriptionError::ConnectionLost {
            reason: Arc::from(error.to_string()),
        },
    }
}
