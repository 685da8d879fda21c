//! Sent messages by tag, and the known state of each message ID.

use std::collections::BTreeSet;

use tanda_model::Millis;

use super::{Order, Right};

/// A message that was sent one or more times. Its tag is its index in the history.
#[derive(Clone, Debug, Default)]
pub(crate) struct Sent {
    pub(crate) queue: String,
    /// Headers and payload in wire encoding.
    pub(crate) content: Vec<u8>,
    pub(crate) headers: Vec<(String, String)>,
    pub(crate) payload: Vec<u8>,
    pub(crate) fairness_key: Option<String>,
    pub(crate) weight: Option<u32>,
    pub(crate) delay_ms: Option<u64>,
    pub(crate) idempotency_key: Option<String>,
    pub(crate) group: Option<String>,
    /// Whether the queue deduplicates the message.
    pub(crate) is_deduplicated: bool,
    /// The sequence number of the first send.
    pub(crate) first_sent: u64,
    /// The connection, if the message was sent only once.
    pub(crate) only_conn: Option<u64>,
    /// Sends awaiting a response.
    pub(crate) open: u32,
    /// Sends that will never get a response.
    pub(crate) unknown: u32,
    /// The IDs observed for the message.
    pub(crate) ids: BTreeSet<u128>,
    /// The right to produce, per send.
    pub(crate) rights: Vec<Right>,
}

/// One lease, from the consumer's view.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Holding {
    pub(crate) leased_at: Millis,
    /// The expiry stated in the delivery.
    pub(crate) expires_at: Millis,
    /// When a crash may have lost the lease of a fast queue.
    pub(crate) forgotten_at: Option<Millis>,
    pub(crate) redrives: u32,
    /// From the queue itself, not from its dead-letter queue.
    pub(crate) is_main: bool,
}

/// An ack or nack that may have ended a lease.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SettleSend {
    pub(crate) sent_at: Millis,
    /// To the queue itself, not to its dead-letter queue.
    pub(crate) is_main: bool,
    /// The message's redrive count at that time.
    pub(crate) redrives: u32,
    pub(crate) answered_at: Option<Millis>,
}

/// When a settlement was sent, and whether to the main queue.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Sending {
    pub(crate) at: Millis,
    pub(crate) is_main: bool,
}

impl SettleSend {
    fn is_open(&self, sent: Sending) -> bool {
        (self.sent_at, self.is_main) == (sent.at, sent.is_main) && self.answered_at.is_none()
    }
}

/// An extension that may have moved the end of a lease.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ExtendSend {
    pub(crate) sent_at: Millis,
    /// To the queue itself, not to its dead-letter queue.
    pub(crate) is_main: bool,
    pub(crate) by_ms: u64,
    /// The new lease expiry from the response.
    pub(crate) answer: Option<Millis>,
}

impl ExtendSend {
    /// When the broker applied the extension, derived from the response.
    fn applied_at(&self) -> Option<Millis> {
        self.answer
            .map(|end| Millis(end.0.saturating_sub(self.by_ms)))
    }
}

/// What is known of a message id.
#[derive(Clone, Debug)]
pub(crate) struct MessageFacts {
    pub(crate) tag: usize,
    /// The ID was confirmed, as a new message or as the original of a duplicate.
    pub(crate) is_confirmed: bool,
    /// The ID was confirmed as a new message.
    pub(crate) is_known_new: bool,
    /// When the first ack was sent.
    pub(crate) ack_sent: Option<Millis>,
    /// Acks that were sent and not forbidden.
    pub(crate) acks: u32,
    /// The holder's API key is no longer valid.
    pub(crate) is_orphan: bool,
    /// When an ack was confirmed.
    pub(crate) ack_ok: Option<Millis>,
    /// The redrive count and attempt number of each delivery.
    pub(crate) attempts: BTreeSet<(u32, u32)>,
    /// The sent postponements that no repeated attempt number has used up.
    pub(crate) postponements: u32,
    pub(crate) holdings: Vec<Holding>,
    /// Excludes rejected settlements.
    pub(crate) settles: Vec<SettleSend>,
    /// Excludes rejected extensions.
    pub(crate) extensions: Vec<ExtendSend>,
    /// A nack's `retry_after`: a lease after `.0` with `.2` redrives must not begin before `.1`.
    pub(crate) retry_floor: Option<(Millis, Millis, u32)>,
    pub(crate) order: Order,
    /// The message was delivered during the final drain.
    pub(crate) was_drained: bool,
}

impl MessageFacts {
    pub(crate) const fn new(tag: usize) -> Self {
        Self {
            tag,
            is_confirmed: false,
            is_known_new: false,
            ack_sent: None,
            acks: 0,
            is_orphan: false,
            ack_ok: None,
            attempts: BTreeSet::new(),
            postponements: 0,
            holdings: Vec::new(),
            settles: Vec::new(),
            extensions: Vec::new(),
            retry_floor: None,
            order: Order {
                confirmed: None,
                ack_sent: None,
                ack_ok: None,
            },
            was_drained: false,
        }
    }

    /// The earliest time at which a lease may have ended. The next message of its group must not be
    /// leased before.
    pub(crate) fn released_min(&self, holding: &Holding) -> Millis {
        let from = holding.leased_at;
        let settles = self.settles.iter();
        let settled = settles
            .filter(|settle| settle.is_main == holding.is_main)
            .filter(|settle| settle.answered_at.is_none_or(|at| at >= from))
            .map(|settle| settle.sent_at.max(from))
            .min();
        let end = self.ends_min(holding);
        let end = holding.forgotten_at.map_or(end, |at| at.min(end));
        settled.map_or(end, |at| at.min(end))
    }

    /// Records that a settlement took effect.
    pub(crate) fn answer_settle(&mut self, now: Millis, sent: Sending) -> Option<SettleSend> {
        let settle = self
            .settles
            .iter_mut()
            .find(|settle| settle.is_open(sent))?;
        settle.answered_at = Some(now);
        Some(*settle)
    }

    /// Records that a settlement had no effect.
    pub(crate) fn refuse_settle(&mut self, sent: Sending) {
        if let Some(index) = self.settles.iter().position(|settle| settle.is_open(sent)) {
            self.settles.remove(index);
        }
    }

    /// Records that a sent ack had no effect.
    pub(crate) fn forget_ack(&mut self) {
        self.acks = self.acks.saturating_sub(1);
        if self.acks == 0 {
            self.ack_sent = None;
            self.order.ack_sent = None;
        }
    }

    /// Records the new lease expiry of an extension, or `None` if it had no effect. Extensions of
    /// one millisecond may be answered in any order, so their lengths identify them.
    pub(crate) fn answer_extension(&mut self, sent: Sending, by_ms: u64, end: Option<Millis>) {
        let open = |it: &ExtendSend| {
            (it.sent_at, it.is_main, it.by_ms) == (sent.at, sent.is_main, by_ms)
                && it.answer.is_none()
        };
        let Some(index) = self.extensions.iter().position(open) else {
            return;
        };
        match (end, self.extensions.get_mut(index)) {
            (Some(end), Some(extend)) => extend.answer = Some(end),
            (None, _) | (_, None) => {
                self.extensions.remove(index);
            }
        }
    }

    fn ends_min(&self, holding: &Holding) -> Millis {
        let from = holding.leased_at;
        let applies = |extend: &&ExtendSend| {
            // A confirmed extension was applied at a known time.
            let is_later = extend.applied_at().is_none_or(|at| at >= from);
            extend.is_main == holding.is_main && is_later
        };
        let mut extensions = self.extensions.iter().filter(applies);
        // An extension applied in the millisecond in which this lease began may belong to an
        // earlier lease that was returned unseen.
        let is_of_this = |at: Millis| at > from && at < holding.expires_at;
        if let (Some(only), None) = (extensions.next(), extensions.next())
            && only.applied_at().is_some_and(is_of_this)
            && let Some(end) = only.answer
        {
            return end;
        }
        let ends = self.extensions.iter().filter(applies).map(|extend| {
            let earliest = extend.sent_at.max(from).after_ms(extend.by_ms);
            extend.answer.unwrap_or(earliest)
        });
        ends.min()
            .map_or(holding.expires_at, |end| end.min(holding.expires_at))
    }
}

/// When a message with this id was stored.
pub(crate) fn enqueued_at(id: u128) -> Millis {
    Millis(u64::try_from(id >> 80).unwrap_or(u64::MAX))
}
