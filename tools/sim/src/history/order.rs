//! A logical clock that orders client events within one millisecond.

use super::{Held, History};

/// The logical ticks of a message's events.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Order {
    /// The publish was confirmed.
    pub(crate) confirmed: Option<u64>,
    /// The first ack was sent.
    pub(crate) ack_sent: Option<u64>,
    /// An ack was confirmed.
    pub(crate) ack_ok: Option<u64>,
}

impl History {
    /// Advances the logical clock.
    pub(crate) const fn tick(&mut self) -> u64 {
        self.ticks += 1;
        self.ticks
    }

    pub(super) fn note_confirmed(&mut self, id: u128) {
        let tick = self.tick();
        if let Some(message) = self.messages.get_mut(&id) {
            message.order.confirmed.get_or_insert(tick);
        }
    }

    pub(super) fn note_ack_sent(&mut self, held: &Held) {
        let tick = self.tick();
        if let Some(message) = self.messages.get_mut(&held.id) {
            message.order.ack_sent.get_or_insert(tick);
        }
    }

    pub(super) fn note_acked(&mut self, held: &Held) {
        let tick = self.tick();
        if let Some(message) = self.messages.get_mut(&held.id) {
            message.order.ack_ok.get_or_insert(tick);
        }
    }
}
