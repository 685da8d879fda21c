//! Dead peer detection (`Keepalive`): when to ping and when to time out.

/// The timing with a cluster's node, since another node can take the place of a silent one.
const CLUSTER: KeepaliveConfig = KeepaliveConfig {
    ping_idle_ms: 2_000,
    pong_timeout_ms: 3_000,
};
/// If the client has sent more than this since its ping, the ping may still be on its way.
const UPLOAD_BYTES: usize = 64 << 10;

/// Keepalive timing. With a node of a cluster, the default changes to 2 and 3 seconds.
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
    /// For how long after the peer was heard an upload may delay its pong.
    upload_ms: u64,
    sent_bytes: usize,
}

impl Keepalive {
    pub(super) const fn new(config: KeepaliveConfig, now_ms: u64) -> Self {
        Self {
            config,
            heard_at_ms: now_ms,
            pinged_at_ms: None,
            upload_ms: 0,
            sent_bytes: 0,
        }
    }

    /// The peer is a node of a cluster.
    pub(super) fn on_cluster(&mut self) {
        if self.config == KeepaliveConfig::default() {
            self.upload_ms = self.config.ping_idle_ms + self.config.pong_timeout_ms;
            self.config = CLUSTER;
        }
    }

    pub(super) const fn on_sent(&mut self, bytes: usize) {
        self.sent_bytes = self.sent_bytes.saturating_add(bytes);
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

    pub(super) const fn on_timer(&mut self, now_ms: u64, has_unsent: bool) -> Due {
        if now_ms < self.deadline_ms() {
            return Due::Nothing;
        }
        let sent_bytes = core::mem::replace(&mut self.sent_bytes, 0);
        let may_wait = now_ms < self.heard_at_ms.saturating_add(self.upload_ms);
        match self.pinged_at_ms.replace(now_ms) {
            None => Due::Ping,
            Some(_) if may_wait && (has_unsent || sent_bytes > UPLOAD_BYTES) => Due::Nothing,
            Some(at_ms) => {
                self.pinged_at_ms = Some(at_ms);
                Due::Dead
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn seconds_to_death(config: KeepaliveConfig, has_unsent: bool, sent_bytes: usize) -> u64 {
        let mut it = Keepalive::new(config, 0);
        it.on_cluster();
        let is_dead = |second: &u64| {
            it.on_sent(sent_bytes);
            it.on_timer(second * 1_000, has_unsent) == Due::Dead
        };
        (0..100).find(is_dead).unwrap()
    }

    #[test]
    fn a_silent_node_is_left_early_unless_an_upload_or_the_application_says_otherwise() {
        let default = KeepaliveConfig::default();
        assert_eq!(seconds_to_death(default, false, 100), 5);
        assert_eq!(seconds_to_death(default, true, 0), 47);
        assert_eq!(seconds_to_death(default, false, UPLOAD_BYTES), 47);
        let own = KeepaliveConfig {
            ping_idle_ms: 10_000,
            ..default
        };
        assert_eq!(seconds_to_death(own, true, 0), 40);
    }
}
