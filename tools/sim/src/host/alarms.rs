//! Resource alarms for FireMQ sessions, and memory restrictions for all.
//!
//! A session learns of an alarm when it next runs, as connection tasks do in the server. Runs with
//! only AMQP clients have no alarms.

use tanda_model::Millis;

use super::Host;
use super::Replica;

impl Host {
    /// The alarm reason reported to peers.
    fn shortage(&self) -> Option<&'static str> {
        let node = self.node()?;
        match (node.memory_short(), node.storage_full()) {
            (true, true) => Some("memory & disk"),
            (true, false) => Some("memory"),
            (false, true) => Some("disk"),
            (false, false) => None,
        }
    }

    /// Leaves no free memory for the shares during a quarter of the passes, so that all but the
    /// smallest users are restricted.
    pub(super) fn squeeze_memory(&mut self) {
        self.passes = self.passes.map(|it| it + 1);
        let is_squeezed = self.passes.is_some_and(|it| it / 64 % 4 == 3);
        let bytes = u64::from(is_squeezed) * self.config.memory_limit_bytes;
        if let Some(node) = self.node_mut() {
            node.reserve_memory(bytes);
        }
        for member in self.replicas.values_mut().filter_map(Replica::member_mut) {
            if let Some(node) = member.node_mut() {
                node.reserve_memory(bytes);
            }
        }
    }

    /// Notifies a session if the alarm has changed.
    pub(super) fn sync_alarm(&mut self, number: u64, now: Millis) {
        let reason = self.shortage();
        let Some(conn) = self.conns.get_mut(&number) else {
            return;
        };
        if !conn.hears_alarms || conn.alarm == reason {
            return;
        }
        conn.alarm = reason;
        conn.session.on_alarm(now, reason);
        conn.decode_rest(now);
        self.pump(number);
    }
}
