//! Detects dead peers: pings after idle time, and closes if no pong follows.

use tanda_model::Millis;

use super::SessionConfig;

/// The keepalive action that is due.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Due {
    Nothing,
    /// Send a ping with this request ID.
    Ping(u32),
    /// The pong timed out.
    Dead,
}

#[derive(Clone, Copy, Debug)]
struct Ping {
    id: u32,
    sent_at: Millis,
}

#[derive(Debug)]
pub(super) struct Keepalive {
    received_at: Millis,
    ping: Option<Ping>,
    last_id: u32,
    /// The socket is not being read, so a pong could not arrive.
    is_paused: bool,
}

/// Marks server-originated request IDs.
const SERVER_ID_BIT: u32 = 1 << 31;

impl Keepalive {
    pub(super) const fn new(now: Millis) -> Self {
        Self {
            received_at: now,
            ping: None,
            last_id: SERVER_ID_BIT,
            is_paused: false,
        }
    }

    /// The next server-originated request ID.
    pub(super) const fn next_id(&mut self) -> u32 {
        self.last_id = if self.last_id == u32::MAX {
            SERVER_ID_BIT + 1
        } else {
            self.last_id + 1
        };
        self.last_id
    }

    /// Records received bytes.
    pub(super) const fn on_received(&mut self, now: Millis) {
        self.received_at = now;
    }

    /// Handles a pong, ignoring those for other pings.
    pub(super) fn on_pong(&mut self, id: u32) {
        if self.ping.is_some_and(|ping| ping.id == id) {
            self.ping = None;
        }
    }

    /// Pauses the timer while the socket is not read, and restarts it afterwards.
    pub(super) fn on_reading(&mut self, now: Millis, reading: bool) {
        if self.is_paused && reading {
            self.received_at = now;
            if let Some(ping) = &mut self.ping {
                ping.sent_at = now;
            }
        }
        self.is_paused = !reading;
    }

    /// When to call [`Keepalive::due`].
    pub(super) fn deadline(&self, config: &SessionConfig) -> Option<Millis> {
        if self.is_paused {
            return None;
        }
        Some(match self.ping {
            Some(ping) => ping.sent_at.after_ms(config.pong_timeout_ms),
            None => self.received_at.after_ms(config.ping_idle_ms),
        })
    }

    /// The action due at `now`. A returned ping is recorded as sent.
    pub(super) fn due(&mut self, now: Millis, config: &SessionConfig) -> Due {
        if self.deadline(config).is_none_or(|at| at > now) {
            return Due::Nothing;
        }
        if self.ping.is_some() {
            return Due::Dead;
        }
        let id = self.next_id();
        self.ping = Some(Ping { id, sent_at: now });
        Due::Ping(id)
    }
}
