//! Counters shared by the connections of one measurement.

use std::time::{Duration, Instant};

use hdrhistogram::Histogram;

use crate::error::BenchError;

/// The longest latency that a histogram distinguishes.
const LATENCY_NS_MAX: u64 = 600_000_000_000;

/// Latencies in nanoseconds, to three significant digits.
#[derive(Debug, Clone)]
pub(crate) struct Latencies(Histogram<u64>);

impl Latencies {
    pub(crate) fn new() -> Result<Self, BenchError> {
        Histogram::new_with_bounds(1, LATENCY_NS_MAX, 3)
            .map(Self)
            .map_err(|e| BenchError::Stuck(format!("no histogram: {e}")))
    }

    pub(crate) fn record(&mut self, latency: Duration) {
        let ns = u64::try_from(latency.as_nanos()).unwrap_or(LATENCY_NS_MAX);
        self.0.saturating_record(ns);
    }

    pub(crate) fn merge(&mut self, other: &Self) {
        // Both have the same bounds, so nothing can be out of range.
        self.0.add(&other.0).ok();
    }

    pub(crate) fn count(&self) -> u64 {
        self.0.len()
    }

    /// The latency, in microseconds, that `percent` of all do not exceed.
    pub(crate) fn micros(&self, percent: f64) -> f64 {
        micros(self.0.value_at_percentile(percent))
    }

    /// The maximum latency in microseconds.
    pub(crate) fn micros_max(&self) -> f64 {
        micros(self.0.max())
    }

    pub(crate) fn clear(&mut self) {
        self.0.reset();
    }
}

fn micros(ns: u64) -> f64 {
    Duration::from_nanos(ns).as_secs_f64() * 1e6
}

/// Limits on what the connections send.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Limits {
    /// Maximum messages sent in total.
    pub(crate) sent_max: u64,
    /// Maximum messages sent and not yet acked.
    pub(crate) lag_max: u64,
    /// Expected deliveries. After the last, consumers ack what they hold.
    pub(crate) delivered_expected: u64,
}

impl Limits {
    pub(crate) const NONE: Self = Self {
        sent_max: u64::MAX,
        lag_max: u64::MAX,
        delivered_expected: u64::MAX,
    };
}

/// Counts are messages unless noted otherwise.
#[derive(Debug)]
pub(crate) struct Counters {
    /// The origin of payload timestamps.
    pub(crate) epoch: Instant,
    /// Handed to a socket.
    pub(crate) sent: u64,
    /// Confirmed by the server.
    pub(crate) confirmed: u64,
    /// Received by consumers.
    pub(crate) delivered: u64,
    /// Acks confirmed by the server.
    pub(crate) acked: u64,
    /// Rejected with ChannelFull and to be resent.
    pub(crate) refused: u64,
    /// Rejected for any other reason.
    pub(crate) failures: u64,
    /// The first failure's description.
    pub(crate) first_failure: Option<String>,
    /// Requests in flight.
    pub(crate) requests_open: u64,
    /// From the actual or intended send time to the confirm.
    pub(crate) confirms: Latencies,
    /// From the intended send time to the delivery.
    pub(crate) end_to_end: Latencies,
    /// Set to wake all peers that wait for others.
    pub(crate) wake_all: bool,
    /// When rejected requests may be resent.
    pub(crate) retry_at: Option<Instant>,
    pub(crate) limits: Limits,
}

impl Counters {
    pub(crate) fn new(limits: Limits) -> Result<Self, BenchError> {
        Ok(Self {
            epoch: Instant::now(),
            sent: 0,
            confirmed: 0,
            delivered: 0,
            acked: 0,
            refused: 0,
            failures: 0,
            first_failure: None,
            requests_open: 0,
            confirms: Latencies::new()?,
            end_to_end: Latencies::new()?,
            wake_all: false,
            retry_at: None,
            limits,
        })
    }

    /// Whether a producer may send `messages` more.
    pub(crate) const fn may_send(&self, messages: u64) -> bool {
        self.sent.saturating_add(messages) <= self.limits.sent_max
            && self.sent.saturating_sub(self.acked) < self.limits.lag_max
    }

    /// Counts permanently rejected messages.
    pub(crate) fn fail(&mut self, messages: u64, reason: impl FnOnce() -> String) {
        if messages > 0 {
            self.failures += messages;
            self.first_failure.get_or_insert_with(reason);
        }
    }

    /// The time since the epoch, for a payload.
    pub(crate) fn stamp(&self, at: Instant) -> u64 {
        let since = at.saturating_duration_since(self.epoch);
        u64::try_from(since.as_nanos()).unwrap_or(u64::MAX)
    }
}
