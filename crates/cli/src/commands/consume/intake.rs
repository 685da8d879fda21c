//! Receives messages until the count is reached, the idle timeout expires or a signal arrives.

use std::time::Duration;

use tanda_client::{Delivery, Subscription};
use tanda_wire::fila::REQUEUE_ERROR;
use tokio::{
    task::JoinSet,
    time::{Instant, sleep_until},
};

use crate::{failure::Failure, input::StopSignals};

/// A subscription with its stop conditions.
#[derive(Debug)]
pub(super) struct Intake {
    subscription: Subscription,
    signals: StopSignals,
    /// Messages remaining until `--count` is reached.
    left: u64,
    wait: Option<Duration>,
    /// When the last message arrived or finished processing.
    idle_since: Instant,
    /// The idle timeout is suspended while messages are being processed.
    is_working: bool,
    is_over: bool,
}

impl Intake {
    pub(super) fn new(
        subscription: Subscription,
        signals: StopSignals,
        count: Option<u64>,
        wait: Option<Duration>,
    ) -> Self {
        Self {
            subscription,
            signals,
            left: count.unwrap_or(u64::MAX),
            wait,
            idle_since: Instant::now(),
            is_working: false,
            is_over: false,
        }
    }

    /// Returns up to `max` messages, or an empty batch when it is time to stop. Cancel safe.
    pub(super) async fn next(&mut self, max: usize) -> Result<Vec<Delivery>, Failure> {
        let max = usize::try_from(self.left).map_or(max, |left| left.min(max));
        if self.is_over || max == 0 {
            return Ok(self.stop());
        }
        let wait = self.wait.filter(|_| !self.is_working);
        let deadline = wait.map(|wait| self.idle_since + wait);
        let batch = tokio::select! {
            biased;
            () = self.signals.arrived() => return Ok(self.stop()),
            batch = self.subscription.next_batch(max) => batch,
            () = sleep_until(deadline.unwrap_or_else(Instant::now)), if deadline.is_some() => {
                return Ok(self.stop());
            }
        };
        let batch = batch.map_err(|error| Failure::subscription(&error))?;
        self.left = self.left.saturating_sub(batch.len() as u64);
        self.idle_since = Instant::now();
        Ok(batch)
    }

    /// Waits for a stop signal. Also works after consumption has stopped.
    pub(super) async fn asked_to_stop(&mut self) {
        self.signals.arrived().await;
    }

    /// Sets the number of messages being processed.
    pub(super) fn set_working(&mut self, messages: usize) {
        self.is_working = messages > 0;
        self.idle_since = Instant::now();
    }

    /// Cancels the subscription.
    fn stop(&mut self) -> Vec<Delivery> {
        if !self.is_over {
            self.is_over = true;
            self.subscription.cancel();
        }
        Vec::new()
    }

    /// Stops and returns the messages that arrived but were not handed out.
    pub(super) async fn rest(&mut self) -> Vec<Delivery> {
        self.stop();
        let mut rest = Vec::new();
        while let Ok(batch) = self.subscription.next_batch(1_000).await {
            if batch.is_empty() {
                break;
            }
            rest.extend(batch);
        }
        rest
    }
}

/// Requeues messages without using an attempt, and returns how many succeeded. A message whose
/// lease has expired is already requeued.
pub(super) async fn requeue(deliveries: Vec<Delivery>) -> u64 {
    let give = |delivery: Delivery| async move {
        let given = delivery.retry_after(Duration::ZERO, REQUEUE_ERROR).await;
        given.is_ok()
    };
    let in_flight: JoinSet<bool> = deliveries.into_iter().map(give).collect();
    let given = in_flight.join_all().await;
    given.into_iter().filter(|is_given| *is_given).count() as u64
}
