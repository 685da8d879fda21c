//! Dead peer detection (`Keepalive`): when to ping and when to time out.

/// Keepalive timing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct KeepaliveConfig {
    /// Idle time before the peer is pinged, in milliseconds.
    pub ping_idle_ms: u64,
    /// Time after a ping before the connection is considered dead, in milliseconds.
    pub pong_timeout_ms: u64,
}

impl Default for KeepaliveConfig {
    fn default() -> Self {
        Self {
            ping_idle_ms: 15_000,
            pong_timeout_ms: 30_000,
        }
    }
}

/// The action due when the timer fires.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Due {
    Nothing,
    Ping,
    /// The peer did not respond; close the connection.
    Dead,
}

/// Tracks the idle time of a connection. Any byte resets it, because on a slow link the pong may be
/// queued behind a long delivery.
#[derive(Debug)]
pub(super) struct Keepalive {
    config: KeepaliveConfig,
    heard_at_ms: u64,
    pinged_at_ms: Option<u64>,
}

impl Keepalive {
    pub(super) const fn new(config: KeepaliveConfig, now_ms: u64) -> Self {
        Self {
            config,
            heard_at_ms: now_ms,
            pinged_at_ms: None,
        }
    }

    pub(super) const fn on_heard(&mut self, now_ms: u64) {
        self.heard_at_ms = now_ms;
        self.pinged_at_ms = None;
    }

    pub(super) const fn deadline_ms(&self) -> u64 {
        match self.pinged_at_ms {
            None => self.heard_at_ms.saturating_add(self.config.ping_idle_ms),
            Some(pinged_at_ms) => pinged_at_ms.saturating_add(self.config.pong_timeout_ms),
        }
    }

    pub(super) const fn on_timer(&mut self, now_ms: u64) -> Due {
        if now_ms < self.deadline_ms() {
            return Due::Nothing;
        }
        if self.pinged_at_ms.is_some() {
            return Due::Dead;
        }
        self.pinged_at_ms = Some(now_ms);
        Due::Ping
    }
}
