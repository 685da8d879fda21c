//! A message's state as JSON.

use tanda_api::explain::{Leased, Location, Parked, Ready, Throttled};
use tanda_model::MessageStatus;

pub(super) fn place(message: &MessageStatus) -> Location {
    match message.clone() {
        MessageStatus::Unknown => Location::Unknown,
        MessageStatus::Ready {
            fairness_key,
            ahead_in_key,
            keys_in_ring,
            is_oversized,
            attempts,
        } => Location::Ready(Ready {
            fairness_key,
            ahead_in_key,
            keys_in_ring,
            oversized: is_oversized,
            attempts,
        }),
        MessageStatus::Delayed { due_at, attempts } => Location::Delayed {
            due_at_ms: due_at.0,
            attempts,
        },
        MessageStatus::Throttled {
            throttle,
            bucket,
            attempts,
        } => Location::Throttled(Throttled {
            throttle,
            shared: bucket.shared,
            values: bucket.values,
            counted: bucket.counted,
            waiting: bucket.waiting,
            next_capacity_at_ms: bucket.next_room_at.0,
            attempts,
        }),
        MessageStatus::Behind { head, head_place } => Location::Behind {
            head: head.to_string(),
            head_location: Box::new(place(&head_place)),
        },
        MessageStatus::Leased {
            expires_at,
            attempts,
            consumer,
        } => Location::Leased(Leased {
            expires_at_ms: expires_at.map(|at| at.0),
            attempts,
            consumer,
        }),
        MessageStatus::Parked {
            enqueued_at,
            tries,
            error,
            next_try_at,
        } => Location::Parked(Parked {
            enqueued_at_ms: enqueued_at.0,
            tries,
            error,
            next_try_at_ms: next_try_at.map(|at| at.0),
        }),
        MessageStatus::Stopped {
            first_unclassified,
            place: of_first,
        } => Location::Stopped {
            first_unclassified: first_unclassified.to_string(),
            first_location: Box::new(place(&of_first)),
        },
        MessageStatus::Deciding { attempts } => Location::Deciding { attempts },
        MessageStatus::Redriving => Location::Redriving,
        MessageStatus::DeadLettering { reason } => Location::DeadLettering { reason },
        MessageStatus::DeadLettered { queue } => Location::DeadLettered { queue },
    }
}
