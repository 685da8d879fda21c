//! Heartbeats in both directions (§4.2.7).
//!
//! The server sends one after half an interval without output, and disconnects a peer that is
//! silent for two intervals. Silence does not count while the socket is not read.

use tanda_model::Millis;

use crate::amqp_family::AmqpFamily;
use crate::lifecycle::{CloseReason, Link, PeerTimer};

/// The heartbeat action that is due.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Due {
    Nothing,
    Send,
    /// The peer timed out.
    Dead,
}

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Heartbeat {
    /// 0 disables heartbeats.
    pub(crate) interval_ms: u64,
    received_at: Millis,
    sent_at: Millis,
    /// Total output bytes at `sent_at`.
    sent: u64,
    /// The time of the latest output, and the total bytes at that time.
    last_output: (Millis, u64),
    is_paused: bool,
}

impl Heartbeat {
    pub(crate) const fn new(now: Millis, interval_ms: u64) -> Self {
        Self {
            interval_ms,
            received_at: now,
            sent_at: now,
            sent: 0,
            last_output: (now, 0),
            is_paused: false,
        }
    }

    /// Records that the output totals `sent` bytes. Without this call, output is dated to the next
    /// [`Heartbeat::due`], which delays heartbeats by up to half an interval.
    pub(crate) const fn on_output(&mut self, now: Millis, sent: u64) {
        if self.last_output.1 != sent {
            self.last_output = (now, sent);
        }
    }

    /// Pauses the peer's timeout while the socket is not read, and restarts it afterwards.
    pub(crate) const fn on_reading(&mut self, now: Millis, reading: bool) {
        if self.is_paused && reading {
            self.received_at = now;
        }
        self.is_paused = !reading;
    }

    /// When to call [`Heartbeat::due`].
    pub(crate) fn deadline(&self) -> Option<Millis> {
        if self.interval_ms == 0 {
            return None;
        }
        let send_at = self.sent_at.after_ms(self.interval_ms / 2);
        let dead_at = self
            .received_at
            .after_ms(self.interval_ms.saturating_mul(2));
        Some(if self.is_paused {
            send_at
        } else {
            send_at.min(dead_at)
        })
    }

    /// The action due at `now`, given `sent` total output bytes. A returned heartbeat is recorded
    /// as sent.
    pub(crate) fn due(&mut self, now: Millis, sent: u64) -> Due {
        if self.deadline().is_none_or(|at| at > now) {
            return Due::Nothing;
        }
        if !self.is_paused
            && self
                .received_at
                .after_ms(self.interval_ms.saturating_mul(2))
                <= now
        {
            return Due::Dead;
        }
        if sent != self.sent {
            self.sent = sent;
            self.sent_at = match self.last_output {
                (at, of) if of == sent => at,
                _ => now,
            };
            if self.sent_at.after_ms(self.interval_ms / 2) > now {
                return Due::Nothing;
            }
        }
        self.sent_at = now;
        Due::Send
    }

    /// Records an appended heartbeat, which does not count as other output.
    pub(crate) const fn on_sent(&mut self, sent: u64) {
        self.sent = sent;
        self.last_output = (self.sent_at, sent);
    }
}

impl<P: AmqpFamily> PeerTimer<P> for Heartbeat {
    fn on_received(link: &mut Link<P>) {
        link.timer.received_at = link.now;
    }

    fn update(link: &mut Link<P>, is_reading: bool) {
        link.timer.on_output(link.now, link.outbound.queued());
        link.timer.on_reading(link.now, is_reading);
    }

    fn deadline(link: &Link<P>) -> Option<Millis> {
        link.timer.deadline()
    }

    fn on_timer(link: &mut Link<P>) -> Option<CloseReason<P>> {
        let due = link.timer.due(link.now, link.outbound.queued());
        if due == Due::Send {
            link.outbound.on_idle();
            P::write_heartbeat(link);
            link.timer.on_sent(link.outbound.queued());
        }
        (due == Due::Dead).then_some(CloseReason::Unresponsive)
    }

    fn probe(link: &mut Link<P>) {
        P::write_heartbeat(link);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn heartbeats_go_at_half_the_interval_and_time_out_after_two() {
        let mut beat = Heartbeat::new(Millis(0), 1_000);
        assert_eq!(beat.deadline(), Some(Millis(500)));
        assert_eq!(beat.due(Millis(499), 0), Due::Nothing);
        assert_eq!(beat.due(Millis(500), 0), Due::Send);
        beat.on_sent(8);
        // Other output was sent in the meantime.
        assert_eq!(beat.due(Millis(1_000), 50), Due::Nothing);
        assert_eq!(beat.due(Millis(1_500), 50), Due::Send);
        beat.on_sent(58);
        assert_eq!(beat.due(Millis(1_999), 58), Due::Nothing);
        assert_eq!(beat.due(Millis(2_000), 58), Due::Dead);
    }

    #[test]
    fn reporting_output_keeps_heartbeats_on_time() {
        let mut beat = Heartbeat::new(Millis(0), 1_000);
        beat.on_output(Millis(0), 70);
        assert_eq!(beat.due(Millis(500), 70), Due::Send);
        beat.on_sent(79);
        beat.on_output(Millis(600), 79);
        beat.on_output(Millis(900), 200);
        beat.on_output(Millis(950), 200);
        assert_eq!(beat.due(Millis(1_000), 200), Due::Nothing);
        assert_eq!(beat.deadline(), Some(Millis(1_400)));
        assert_eq!(beat.due(Millis(1_400), 200), Due::Send);
    }

    #[test]
    fn silence_does_not_count_while_the_socket_is_not_read() {
        let mut beat = Heartbeat::new(Millis(0), 1_000);
        beat.on_reading(Millis(100), false);
        assert_eq!(beat.due(Millis(9_000), 0), Due::Send);
        beat.on_reading(Millis(9_000), true);
        beat.on_sent(8);
        assert_eq!(beat.due(Millis(10_999), 8), Due::Send);
        assert_eq!(beat.due(Millis(11_000), 16), Due::Dead);
    }

    #[test]
    fn none_are_sent_when_the_interval_is_zero() {
        let mut beat = Heartbeat::new(Millis(0), 0);
        assert_eq!(beat.deadline(), None);
        assert_eq!(beat.due(Millis(1 << 40), 0), Due::Nothing);
    }
}
