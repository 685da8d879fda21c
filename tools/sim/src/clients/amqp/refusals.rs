//! Handles rejected requests on ephemeral queues, and what a clean close implies for them.

use super::link::BrokerMessage;
use super::{AmqpClient, Call, Cx};
use crate::failure::Violation;
use crate::history::amqp::{Change, Protocol};
use crate::invariants::amqp::lives;

/// After this time the broker confirms a close even if its cleanup is unfinished.
const CLOSE_MS_MAX: u64 = 10_000;

impl Call {
    /// The queue that the request refers to.
    const fn queue(&self) -> Option<&String> {
        match self {
            Self::Change(Change::Queue(name) | Change::Delete(name))
            | Self::Look(name)
            | Self::Consume(_, name)
            | Self::Get(name) => Some(name),
            Self::Change(Change::Bind(binding) | Change::Unbind(binding)) => Some(&binding.queue),
            Self::Change(Change::Exchange(_))
            | Self::Name(_)
            | Self::Select
            | Self::Qos
            | Self::Cancel(_)
            | Self::Recover
            | Self::Purge
            | Self::Barrier(_)
            | Self::Commit(..)
            | Self::Rollback(..) => None,
        }
    }
}

impl AmqpClient {
    /// Whether a rejection of the pending request would close the channel before the client
    /// notices.
    pub(super) fn is_at_risk(&self, cx: &Cx<'_>) -> bool {
        let queues = &cx.history.amqp.queues;
        let name = self.channel.call.as_ref().and_then(Call::queue);
        let queue = name.and_then(|name| queues.get(name));
        self.protocol == Protocol::Amqp && queue.is_some_and(|queue| queue.draw.is_ephemeral())
    }

    /// Marks the held deliveries as possibly requeued, or clears the mark.
    pub(super) fn on_risk(&self, cx: &mut Cx<'_>, is_unsure: bool) {
        for id in self.channel.held.values() {
            cx.history.amqp.on_unsure(id, self.conn, is_unsure);
        }
    }

    /// Handles a rejection because an ephemeral queue is gone or locked. Returns `false` for any
    /// other error.
    pub(super) fn was_refused(&mut self, code: u16, cx: &mut Cx<'_>) -> Result<bool, Violation> {
        let is_of_life = code == lives::NOT_FOUND || code == lives::RESOURCE_LOCKED;
        let name = self.channel.call.as_ref().and_then(Call::queue);
        let amqp = &mut cx.history.amqp;
        let targets_ephemeral = |name: &&String| {
            let queue = amqp.queues.get(*name);
            queue.is_some_and(|queue| queue.draw.is_ephemeral())
        };
        let Some(name) = name
            .filter(targets_ephemeral)
            .filter(|_| is_of_life)
            .cloned()
        else {
            return Ok(false);
        };
        let has_consumer = self.channel.consumers.values().any(|it| *it == name);
        let asked = self.channel.asked;
        match self.channel.call.take() {
            Some(Call::Change(change)) => amqp.on_change_refused(&change),
            Some(Call::Consume(tag, _)) => {
                amqp.on_not_consuming(&name, &tag, self.conn);
                self.channel.credit.remove(&tag);
            }
            _ => {}
        }
        amqp.on_refused(&name, code, asked, has_consumer)?;
        Ok(true)
    }

    /// Handles a message that arrives after the client's close.
    pub(super) fn on_message_after_close(&mut self, said: &BrokerMessage, cx: &mut Cx<'_>) {
        if !matches!(said, BrokerMessage::Goodbye | BrokerMessage::Closed(..)) {
            return;
        }
        // A close by the broker does not confirm the client's close.
        let left = self
            .left
            .take()
            .filter(|_| matches!(said, BrokerMessage::Goodbye));
        if let Some(asked) = left
            && !cx.history.amqp.disturbed.contains(&self.conn)
            && cx.now < asked.at.after_ms(CLOSE_MS_MAX)
        {
            cx.history.amqp.on_clean_close(asked);
        }
    }
}
