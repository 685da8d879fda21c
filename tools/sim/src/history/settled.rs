//! Records Fila settlements and their outcomes.

use tanda_model::Millis;

use super::message::{ExtendSend, Sending, SettleSend};
use super::queue::earlier;
use super::{Held, History, main_of};

/// The outcome of a settlement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Settled {
    Ack,
    /// A nack with its retry delay in milliseconds.
    Nack(Option<u64>),
    /// The length of an extension in milliseconds, and the new end of the lease.
    Extended(u64, Millis),
    /// An ack or nack that had no effect.
    RefusedSettle,
    /// An extension of this length that had no effect.
    RefusedExtension(u64),
}

/// The kind of a forbidden settlement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Forbidden {
    Ack,
    Nack,
    Extension(u64),
}

impl History {
    /// Records that an ack or nack was sent.
    pub(crate) fn on_settle_sent(&mut self, now: Millis, held: &Held, is_ack: bool) {
        if is_ack {
            self.note_ack_sent(held);
        }
        let Some(message) = self.messages.get_mut(&held.id) else {
            return;
        };
        if is_ack {
            message.ack_sent = earlier(message.ack_sent, now);
            message.acks += 1;
        }
        message.settles.push(SettleSend {
            sent_at: now,
            is_main: !main_of(&held.queue).1,
            redrives: message
                .holdings
                .iter()
                .map(|h| h.redrives)
                .max()
                .unwrap_or(0),
            answered_at: None,
        });
    }

    /// Records that a sent nack asks for a postponement.
    pub(crate) fn on_postponement_sent(&mut self, held: &Held, is_cooldown: bool) {
        self.counts.postponements += 1;
        self.cooled_queues
            .extend(is_cooldown.then(|| held.queue.clone()));
        if let Some(message) = self.messages.get_mut(&held.id) {
            message.postponements += 1;
        }
    }

    /// Records that an extension was sent.
    pub(crate) fn on_extend_sent(&mut self, now: Millis, held: &Held, by_ms: u64) {
        if let Some(message) = self.messages.get_mut(&held.id) {
            message.extensions.push(ExtendSend {
                sent_at: now,
                is_main: !main_of(&held.queue).1,
                by_ms,
                answer: None,
            });
        }
    }

    /// Records the response to a settlement sent at `sent_at`.
    pub(crate) fn on_settled(
        &mut self,
        now: Millis,
        sent_at: Millis,
        held: &Held,
        settled: Settled,
    ) {
        if settled == Settled::Ack {
            self.note_acked(held);
        }
        let Some(message) = self.messages.get_mut(&held.id) else {
            return;
        };
        let sent = Sending {
            at: sent_at,
            is_main: !main_of(&held.queue).1,
        };
        match settled {
            Settled::Ack => {
                self.counts.acked += 1;
                message.ack_ok = earlier(message.ack_ok, now);
                message.answer_settle(now, sent);
            }
            Settled::Nack(retry_after_ms) => {
                self.counts.nacked += 1;
                if let (Some(settle), Some(ms)) = (message.answer_settle(now, sent), retry_after_ms)
                    && sent.is_main
                {
                    message.retry_floor = Some((now, sent_at.after_ms(ms), settle.redrives));
                }
            }
            Settled::Extended(by_ms, ends_at) => {
                message.answer_extension(sent, by_ms, Some(ends_at))
            }
            Settled::RefusedSettle => message.refuse_settle(sent),
            Settled::RefusedExtension(by_ms) => message.answer_extension(sent, by_ms, None),
        }
    }

    /// Records that a settlement sent at `sent_at` was forbidden and had no effect.
    pub(crate) fn on_settle_forbidden(
        &mut self,
        now: Millis,
        sent_at: Millis,
        held: Held,
        kind: Forbidden,
    ) {
        self.counts.forbidden += 1;
        let settled = match kind {
            Forbidden::Extension(by_ms) => Settled::RefusedExtension(by_ms),
            Forbidden::Ack | Forbidden::Nack => Settled::RefusedSettle,
        };
        self.on_settled(now, sent_at, &held, settled);
        if kind == Forbidden::Ack
            && let Some(message) = self.messages.get_mut(&held.id)
        {
            message.forget_ack();
        }
        // Another consumer may settle the message.
        self.pool.push(held);
    }

    /// Records that the message's holder has lost its API key.
    pub(crate) fn on_orphaned(&mut self, id: u128) {
        if let Some(message) = self.messages.get_mut(&id) {
            message.is_orphan = true;
        }
    }
}
