//! Waits for unavailable brokers, and tells all tasks when the command stops.

use std::{
    cell::Cell,
    time::{Duration, Instant},
};

use tokio::time::sleep;

use super::error::Error;
use crate::text::note;

const PAUSE: Duration = Duration::from_millis(500);
const NOTE_INTERVAL: Duration = Duration::from_secs(10);

pub(super) struct Retries {
    pub(super) timeout: Duration,
    is_stopping: Cell<bool>,
    noted_at: Cell<Option<Instant>>,
}

impl Retries {
    pub(super) const fn new(timeout: Duration) -> Self {
        Self {
            timeout,
            is_stopping: Cell::new(false),
            noted_at: Cell::new(None),
        }
    }

    pub(super) fn stop(&self) {
        self.is_stopping.set(true);
    }

    pub(super) const fn is_stopping(&self) -> bool {
        self.is_stopping.get()
    }

    /// Whether a broker has been unavailable during this run.
    pub(super) const fn has_waited(&self) -> bool {
        self.noted_at.get().is_some()
    }

    /// Repeats `attempt` while it fails with [`Error::Unavailable`]. The timeout stops the command.
    pub(super) async fn run<T, F>(&self, attempt: impl Fn() -> F) -> Result<T, Error>
    where
        F: Future<Output = Result<T, Error>>,
    {
        let start = Instant::now();
        loop {
            let cause = match attempt().await {
                Err(Error::Unavailable(cause)) => cause,
                result => return result,
            };
            if self.is_stopping() || start.elapsed() >= self.timeout {
                self.stop();
                return Err(Error::Permanent(format!(
                    "{cause}; repeat the command when the broker is available"
                )));
            }
            self.pause(&cause).await;
        }
    }

    pub(super) async fn pause(&self, cause: &str) {
        if (self.noted_at.get()).is_none_or(|it| it.elapsed() >= NOTE_INTERVAL) {
            self.noted_at.set(Some(Instant::now()));
            note(format_args!("{cause}; retrying"));
        }
        sleep(PAUSE).await;
    }
}
