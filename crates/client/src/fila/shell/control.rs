//! The commands for a subscription, which take effect with or without a connection.

use super::linger::Linger;
use super::subscriber::Subscriber;
use crate::driver::SubscriptionId;

#[derive(Debug)]
pub(crate) enum Control {
    /// Grants due credit to a subscription.
    Credit(SubscriptionId),
    /// Announces the settlement of a quick handler, which others are likely to follow.
    Linger(SubscriptionId, Linger),
    Cancel(SubscriptionId),
    /// Cancels a subscription, but first passes on the deliveries that are in flight.
    Drain(SubscriptionId),
    /// Gives a task that has not connected yet a subscription of another task.
    Adopt(Box<Subscriber>),
}
