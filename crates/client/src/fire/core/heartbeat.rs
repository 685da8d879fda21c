//! Heartbeat timing (`Heartbeats`): when to ping and when to consider the peer dead.

/// The action due when the timer fires.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Due {
    Nothing,
    /// Nothing was sent for half the interval: send a ping.
    Ping,
    /// Nothing was received for two intervals.
    Dead,
}

#[derive(Debug)]
pub(super) struct Heartbeat {
    /// 0 if disabled.
    pub(super) interval_ms: u64,
    sent_at_ms: u64,
    heard_at_ms: u64,
    /// Nothing has arrived since the latest output.
    is_unanswered: bool,
    /// When the output was sent for which a probe awaits an answer.
    pub(super) probed_ms: Option<u64>,
}

impl Heartbeat {
    /// Starts disabled: `welcome` sets the interval.
    pub(super) const fn new(now_ms: u64) -> Self {
        Self {
            interval_ms: 0,
            sent_at_ms: now_ms,
            heard_at_ms: now_ms,
            is_unanswered: false,
            probed_ms: None,
        }
    }

    pub(super) const fn set_interval_s(&mut self, interval_s: u64) {
        self.interval_ms = interval_s.saturating_mul(1_000);
    }

    pub(super) const fn on_sent(&mut self, now_ms: u64) {
        self.sent_at_ms = now_ms;
        self.is_unanswered = true;
    }

    pub(super) const fn on_heard(&mut self, now_ms: u64) {
        self.heard_at_ms = now_ms;
        self.is_unanswered = false;
        self.probed_ms = None;
    }

    /// Whether to ping although heartbeats are disabled. TCP keepalive does not run while output is
    /// unacknowledged, and not every frame has a reply.
    pub(super) const fn take_probe(&mut self) -> bool {
        let is_due = self.interval_ms == 0 && self.is_unanswered && self.probed_ms.is_none();
        if is_due {
            self.probed_ms = Some(self.sent_at_ms);
        }
        is_due
    }

    const fn ping_at_ms(&self) -> u64 {
        self.sent_at_ms.saturating_add(self.interval_ms / 2)
    }

    const fn dead_at_ms(&self) -> u64 {
        self.heard_at_ms
            .saturating_add(self.interval_ms.saturating_mul(2))
    }

    /// `None` if heartbeats are disabled.
    pub(super) fn deadline_ms(&self) -> Option<u64> {
        (self.interval_ms > 0).then(|| self.ping_at_ms().min(self.dead_at_ms()))
    }

    pub(super) fn on_timer(&mut self, now_ms: u64) -> Due {
        if self.interval_ms == 0 {
            return Due::Nothing;
        }
        if now_ms >= self.dead_at_ms() {
            return Due::Dead;
        }
        if now_ms < self.ping_at_ms() {
            return Due::Nothing;
        }
        // Count the ping as sent, so that pings do not pile up for a peer that is not reading.
        self.sent_at_ms = now_ms;
        Due::Ping
    }
}
