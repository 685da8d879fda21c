//! Reconnect and retry policies.

use std::hash::{BuildHasher, RandomState};
use std::time::Duration;

use crate::message::whole_ms;

/// How the client reconnects after losing its connection.
///
/// While it reconnects, new requests wait for up to [`request_wait`](Self::request_wait). In-flight
/// requests fail immediately unless they are safe to retry, or a stopping broker has shown that
/// they had no effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReconnectPolicy {
    pub(crate) enabled: bool,
    pub(crate) initial_delay_ms: u64,
    pub(crate) delay_ms_max: u64,
    pub(crate) attempts_max: Option<u32>,
    pub(crate) request_wait_ms: u64,
}

impl ReconnectPolicy {
    /// Disables reconnection: a lost connection closes the client.
    #[must_use]
    pub const fn never() -> Self {
        Self {
            enabled: false,
            initial_delay_ms: 0,
            delay_ms_max: 0,
            attempts_max: None,
            request_wait_ms: 0,
        }
    }

    /// Sets the initial delay (100 ms by default) and the maximum (5 s). The delay doubles after
    /// each failed attempt. Jitter shortens it by up to half, so that clients of a restarted server
    /// do not all reconnect at once.
    #[must_use]
    pub fn delays(mut self, initial: Duration, max: Duration) -> Self {
        self.initial_delay_ms = whole_ms(initial);
        self.delay_ms_max = whole_ms(max);
        self
    }

    /// Closes the client after this many consecutive failed attempts. Unlimited by default.
    #[must_use]
    pub const fn attempts_max(mut self, attempts_max: u32) -> Self {
        self.attempts_max = Some(attempts_max);
        self
    }

    /// Sets how long requests wait for a connection (10 s by default). After that, waiting and new
    /// requests fail as not sent until the client reconnects. Unless the attempts are limited, one
    /// starts just before that.
    #[must_use]
    pub fn request_wait(mut self, wait: Duration) -> Self {
        self.request_wait_ms = whole_ms(wait);
        self
    }

    /// The delay before zero-based `attempt`, with jitter taken from `random`.
    pub(crate) fn delay_ms(&self, attempt: u32, random: u64) -> u64 {
        let delay = exponential_ms(self.initial_delay_ms, self.delay_ms_max, attempt);
        delay - random % (delay / 2 + 1)
    }
}

impl Default for ReconnectPolicy {
    fn default() -> Self {
        Self {
            enabled: true,
            initial_delay_ms: 100,
            delay_ms_max: 5_000,
            attempts_max: None,
            request_wait_ms: 10_000,
        }
    }
}

/// How the client retries when the server is overloaded (`ChannelFull`).
///
/// The server accepted no part of such a request, so retrying is safe. The client waits for the
/// server's requested delay or its own exponential backoff, whichever is longer. Later messages to
/// the same queue wait for the retry. A send fails without a retry if its tenant is at a limit, or
/// if the server has stored a later one that was already in transit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct OverloadRetry {
    pub(crate) tries_max: u32,
    pub(crate) initial_delay_ms: u64,
    pub(crate) delay_ms_max: u64,
}

impl OverloadRetry {
    /// Disables retries: `ChannelFull` is returned to the caller.
    #[must_use]
    pub const fn off() -> Self {
        Self {
            tries_max: 0,
            initial_delay_ms: 0,
            delay_ms_max: 0,
        }
    }

    /// Sets the maximum number of retries per request; 8 by default.
    #[must_use]
    pub const fn tries_max(mut self, tries_max: u32) -> Self {
        self.tries_max = tries_max;
        self
    }

    /// Sets the initial retry delay (50 ms by default) and the maximum (2 s).
    #[must_use]
    pub fn delays(mut self, initial: Duration, max: Duration) -> Self {
        self.initial_delay_ms = whole_ms(initial);
        self.delay_ms_max = whole_ms(max);
        self
    }

    /// The delay before zero-based retry `tries`; `None` if retries are exhausted.
    pub(crate) fn delay_ms(&self, tries: u32, requested_ms: Option<u64>) -> Option<u64> {
        if tries >= self.tries_max {
            return None;
        }
        let own = exponential_ms(self.initial_delay_ms, self.delay_ms_max, tries);
        Some(own.max(requested_ms.unwrap_or(0).min(RETRY_AFTER_MS_MAX)))
    }
}

/// Caps the server's requested delay, so that a faulty value cannot make a send appear to hang.
const RETRY_AFTER_MS_MAX: u64 = 60_000;

impl Default for OverloadRetry {
    fn default() -> Self {
        Self {
            tries_max: 8,
            initial_delay_ms: 50,
            delay_ms_max: 2_000,
        }
    }
}

pub(crate) fn exponential_ms(initial_ms: u64, max_ms: u64, doublings: u32) -> u64 {
    let factor = 1_u64.checked_shl(doublings).unwrap_or(u64::MAX);
    initial_ms.saturating_mul(factor).min(max_ms)
}

/// Randomness for jitter. It is not security-sensitive, so std's hash seed is enough.
pub(crate) fn random() -> u64 {
    RandomState::new().hash_one(0_u8)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reconnect_delays_double_up_to_the_bound() {
        let policy = ReconnectPolicy::default();
        let delays: Vec<u64> = (0..8).map(|attempt| policy.delay_ms(attempt, 0)).collect();
        assert_eq!(delays, [100, 200, 400, 800, 1_600, 3_200, 5_000, 5_000]);
        assert_eq!(policy.delay_ms(u32::MAX, 0), 5_000);
    }

    #[test]
    fn jitter_shortens_the_delay_by_at_most_half() {
        let policy = ReconnectPolicy::default();
        for random in [1, 49, 50, 51, u64::MAX] {
            let delay = policy.delay_ms(0, random);
            assert!((50..=100).contains(&delay), "{random} gave {delay}");
        }
    }

    #[test]
    fn overload_retry_honours_the_server_delay_up_to_a_cap() {
        let policy = OverloadRetry::default();
        assert_eq!(policy.delay_ms(0, None), Some(50));
        assert_eq!(policy.delay_ms(0, Some(700)), Some(700));
        assert_eq!(policy.delay_ms(3, Some(10)), Some(400));
        assert_eq!(policy.delay_ms(0, Some(u64::MAX)), Some(60_000));
        assert_eq!(policy.delay_ms(8, Some(1)), None);
        assert_eq!(OverloadRetry::off().delay_ms(0, Some(1)), None);
    }
}
