//! The `server.info` command.

use tanda_model::AdminReply;

use super::active::PendingCommand;
use super::link::Link;
use super::outbound::CallOrigin;

impl Link {
    pub(super) fn reply_info(&mut self, entry: &PendingCommand, reply: &AdminReply) {
        let AdminReply::VhostCounts(counts) = reply else {
            return self.reply_unexpected(entry);
        };
        let asked = CallOrigin::command(entry.request_id);
        let facts = std::sync::Arc::clone(&self.config.facts);
        let (connections, memory_bytes) = match self.protocol.is_bound() {
            true => (0, 0),
            false => (facts.connections(), facts.memory_bytes()),
        };
        self.reply_object(asked, |out| {
            out.key("version").str(facts.version());
            out.key("uptime_ms").u64(facts.uptime_ms());
            out.key("keys").u64(counts.keys);
            out.key("connections").u64(connections);
            out.key("memory_bytes").u64(memory_bytes);
            out.key("queues").u64(counts.queues);
        });
    }
}
