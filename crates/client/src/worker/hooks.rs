//! What named jobs add to a worker.

use std::task::{Context, Poll};

use super::processor::{RetryRule, TimeoutRule};
use crate::delivery::Delivery;

#[derive(Default)]
pub(crate) struct Hooks<'a> {
    pub(crate) retry: Option<RetryRule>,
    pub(crate) timeout: Option<TimeoutRule>,
    pub(crate) router: Option<&'a dyn Router>,
}

/// Passes deliveries between workers. The worker that gets one treats it as its own.
pub(crate) trait Router: Sync {
    /// Returns the delivery, unless it was passed to another worker.
    fn route(&self, delivery: Delivery) -> Option<Delivery>;

    /// Polls for a delivery that another worker has passed to this one.
    fn poll_passed(&self, cx: &mut Context<'_>) -> Poll<Option<Delivery>>;

    /// Returns all those that are waiting.
    fn take_passed(&self) -> Vec<Delivery>;

    /// Stops the other workers from passing more.
    fn close(&self);
}

/// The router of a worker that runs all its deliveries itself.
pub(super) struct NoRouter;

impl Router for NoRouter {
    fn route(&self, delivery: Delivery) -> Option<Delivery> {
        Some(delivery)
    }

    fn poll_passed(&self, _: &mut Context<'_>) -> Poll<Option<Delivery>> {
        Poll::Pending
    }

    fn take_passed(&self) -> Vec<Delivery> {
        Vec::new()
    }

    fn close(&self) {}
}
