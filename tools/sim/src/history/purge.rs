//! Purges, which may remove messages without an ack.

use tanda_model::Millis;

use super::{History, enqueued_at, main_of};

/// A purge of a queue or its dead-letter queue.
#[derive(Clone, Debug)]
pub(crate) struct Purge {
    /// The name of the main queue.
    queue: String,
    sent_at: Millis,
    /// When the purge was known to have ended.
    ended_at: Option<Millis>,
}

impl History {
    /// Records that a purge was sent.
    pub(crate) fn on_purge_sent(&mut self, now: Millis, name: &str) {
        self.purges.push(Purge {
            queue: main_of(name).0.to_owned(),
            sent_at: now,
            ended_at: None,
        });
    }

    /// Records that the newest purge ended, by a response or a crash.
    pub(crate) fn on_purge_ended(&mut self, now: Millis) {
        if let Some(purge) = self.purges.last_mut() {
            purge.ended_at.get_or_insert(now);
        }
    }

    /// The earliest time at which a purge may have removed this message.
    pub(crate) fn purged_at_min(&self, id: u128) -> Option<Millis> {
        let message = self.messages.get(&id)?;
        let queue = &self.sent.get(message.tag)?.queue;
        let of_queue = self.purges.iter().filter(|purge| purge.queue == *queue);
        let came_at = enqueued_at(id);
        let later = of_queue.filter(|purge| purge.ended_at.is_none_or(|at| at >= came_at));
        later.map(|purge| purge.sent_at).min()
    }

    /// Whether the message was confirmed and nothing known may have removed it.
    pub(crate) fn must_exist(&self, id: u128) -> bool {
        self.messages.get(&id).is_some_and(|message| {
            message.is_confirmed && message.ack_sent.is_none() && self.purged_at_min(id).is_none()
        })
    }
}
