//! The request to stop workers.

use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

/// Keeps the end of a grace period representable.
const GRACE_MAX: Duration = Duration::from_secs(365 * 24 * 3600);

/// Stops the workers that [run with](super::Worker::run_with) it or with one of its clones.
#[derive(Debug, Clone, Default)]
pub struct Shutdown {
    grace_ends_at: watch::Sender<Option<Instant>>,
}

impl Shutdown {
    /// Creates a shutdown that has not begun.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Makes the workers start no further handler. After `grace`, they cancel the running ones, and
    /// requeue their messages without using an attempt. A later call can only shorten that period.
    pub fn stop(&self, grace: Duration) {
        let new = Instant::now() + grace.min(GRACE_MAX);
        (self.grace_ends_at).send_modify(|it| *it = Some(it.map_or(new, |old| old.min(new))));
    }

    pub(crate) async fn begun(&self) {
        // `self` is a sender, so the channel stays open.
        drop(
            self.grace_ends_at
                .subscribe()
                .wait_for(Option::is_some)
                .await,
        );
    }

    pub(super) async fn grace_ended(&self) {
        self.begun().await;
        let mut changes = self.grace_ends_at.subscribe();
        loop {
            let ends_at = changes.borrow_and_update().unwrap_or_else(Instant::now);
            if timeout_at(ends_at, changes.changed()).await.is_err() {
                return;
            }
        }
    }
}
