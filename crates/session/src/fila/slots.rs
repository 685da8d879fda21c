//! Pending requests and live subscriptions.
//!
//! Fila lets a client reuse a request ID before its reply, so the ID cannot be the engine token. A
//! token names a slot and its generation, so a late event never reaches the slot's next user.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use tanda_model::NodeId;
use tanda_wire::fila::ErrorCode;

use super::merged::MergedFrame;
use super::on_keys::KeysCall;
use std::sync::Arc;
use tanda_model::GroupId;

/// The request or subscription behind a token.
#[derive(Debug)]
pub(super) struct PendingRequest {
    pub(super) request_id: u32,
    pub(super) kind: RequestKind,
    /// A subscription's queue, recorded if its permission can be revoked.
    queue: Option<Box<str>>,
    /// The size of an `Enqueue`.
    published_bytes: usize,
    /// The queues of an `Enqueue` that this node forwards.
    pub(super) forwarded: Vec<(Arc<str>, GroupId)>,
    /// The later frames that share this one's request.
    pub(super) merged: Vec<MergedFrame>,
}

#[derive(Debug)]
pub(super) enum RequestKind {
    /// `Enqueue`.
    Publish,
    /// `Ack`.
    Ack,
    /// `Nack`.
    Nack,
    /// `ExtendLease`.
    Extend,
    /// `Consume`, not answered yet.
    Subscribing,
    /// `Consume`, cancelled before its reply, which must still be sent.
    Cancelled,
    /// `Consume`, forbidden before its reply, which will be this error.
    Denied(ErrorCode),
    /// A live subscription.
    Subscribed,
    /// An admin request whose reply identifies it.
    Admin,
    /// `GetRoutes` with its frame body. The engine replies with its queue list.
    Routes(Bytes),
    /// `MoveQueueLeader` with its target, which first checks that the queue exists.
    MoveLeader(NodeId),
    /// `GetClusterStatus`.
    ClusterStatus,
    /// An API key request that needs extra state for its reply.
    Keys(KeysCall),
}

impl RequestKind {
    const fn is_waiting(&self) -> bool {
        !matches!(self, Self::Subscribed)
    }

    const fn is_admin(&self) -> bool {
        matches!(
            self,
            Self::Admin
                | Self::Routes(_)
                | Self::MoveLeader(_)
                | Self::ClusterStatus
                | Self::Keys(_)
        )
    }
}

#[derive(Debug, Default)]
struct Slot {
    /// The slot's generation. It wraps too slowly for a late event to match.
    generation: u16,
    entry: Option<PendingRequest>,
}

#[derive(Debug, Default)]
pub(crate) struct Slots {
    slots: Vec<Slot>,
    free: Vec<u16>,
    /// Tokens of live and pending subscriptions, by request ID.
    subscriptions: BTreeMap<u32, u32>,
    waiting: usize,
    admin_waiting: usize,
    published_bytes: usize,
}

impl Slots {
    /// The token of requests whose reply is ignored; no slot has it.
    pub(super) const NO_ANSWER: u32 = u32::MAX;

    /// Entries that await an engine reply.
    pub(super) const fn waiting(&self) -> usize {
        self.waiting
    }

    /// Admin entries that await an engine reply.
    pub(super) const fn admin_waiting(&self) -> usize {
        self.admin_waiting
    }

    /// The size of the `Enqueue` requests that await an engine reply.
    pub(super) const fn published_bytes(&self) -> usize {
        self.published_bytes
    }

    /// Records the size of the `Enqueue` that was just inserted.
    pub(super) fn note_published(&mut self, token: u32, bytes: usize) {
        let slot = self.slots.get_mut(index_of(token));
        if let Some(entry) = slot.and_then(|slot| slot.entry.as_mut()) {
            entry.published_bytes = bytes;
            self.published_bytes += bytes;
        }
    }

    /// Allocates a slot and returns its token; `None` when all 65,535 are in use.
    pub(super) fn insert(&mut self, request_id: u32, kind: RequestKind) -> Option<u32> {
        let index = match self.free.pop() {
            Some(index) => index,
            None => {
                let index = u16::try_from(self.slots.len()).ok();
                let index = index.filter(|index| *index < u16::MAX)?;
                self.slots.push(Slot::default());
                index
            }
        };
        let slot = self.slots.get_mut(usize::from(index))?;
        self.waiting += usize::from(kind.is_waiting());
        self.admin_waiting += usize::from(kind.is_admin());
        let subscribing = matches!(kind, RequestKind::Subscribing);
        slot.entry = Some(PendingRequest {
            request_id,
            kind,
            queue: None,
            published_bytes: 0,
            forwarded: Vec::new(),
            merged: Vec::new(),
        });
        let token = u32::from(slot.generation) << 16 | u32::from(index);
        if subscribing {
            self.subscriptions.insert(request_id, token);
        }
        Some(token)
    }

    /// A token's entry, unless the slot was reused.
    pub(super) fn entry(&self, token: u32) -> Option<&PendingRequest> {
        let slot = self.slots.get(index_of(token))?;
        slot.entry
            .as_ref()
            .filter(|_| slot.generation == generation_of(token))
    }

    pub(super) fn remove(&mut self, token: u32) -> Option<PendingRequest> {
        let slot = self.slots.get_mut(index_of(token))?;
        if slot.generation != generation_of(token) {
            return None;
        }
        let entry = slot.entry.take()?;
        slot.generation = slot.generation.wrapping_add(1);
        self.free.push(low_half(token));
        self.waiting -= usize::from(entry.kind.is_waiting());
        self.admin_waiting -= usize::from(entry.kind.is_admin());
        self.published_bytes -= entry.published_bytes;
        if self.subscriptions.get(&entry.request_id) == Some(&token) {
            self.subscriptions.remove(&entry.request_id);
        }
        Some(entry)
    }

    /// Marks a subscription as accepted and returns its request ID.
    pub(super) fn on_subscribed(&mut self, token: u32) -> Option<u32> {
        let slot = self.slots.get_mut(index_of(token))?;
        let entry = slot
            .entry
            .as_mut()
            .filter(|_| slot.generation == generation_of(token))?;
        if !matches!(entry.kind, RequestKind::Subscribing) {
            // It was cancelled in the meantime, so this reply completes it.
            return self.remove(token).map(|entry| entry.request_id);
        }
        entry.kind = RequestKind::Subscribed;
        self.waiting -= 1;
        Some(entry.request_id)
    }

    /// The token of a live or pending subscription.
    pub(super) fn subscription(&self, request_id: u32) -> Option<u32> {
        self.subscriptions.get(&request_id).copied()
    }

    /// Whether the engine has accepted the subscription of this request ID.
    pub(super) fn is_live(&self, request_id: u32) -> bool {
        let entry = self.subscription(request_id).and_then(|it| self.entry(it));
        entry.is_some_and(|entry| !entry.kind.is_waiting())
    }

    /// Cancels a subscription and returns its token.
    pub(super) fn cancel(&mut self, request_id: u32) -> Option<u32> {
        let token = self.subscriptions.remove(&request_id)?;
        let entry = self.slots.get_mut(index_of(token))?.entry.as_mut()?;
        if matches!(entry.kind, RequestKind::Subscribing) {
            entry.kind = RequestKind::Cancelled;
        } else {
            self.remove(token);
        }
        Some(token)
    }

    pub(super) fn set_queue(&mut self, token: u32, queue: &str) {
        if let Some(entry) = self.entry_mut(token) {
            entry.queue = Some(queue.into());
        }
    }

    pub(super) fn set_forwarded(&mut self, token: u32, queues: Vec<(Arc<str>, GroupId)>) {
        if let Some(entry) = self.entry_mut(token) {
            entry.forwarded = queues;
        }
    }

    /// The queue of a live or pending subscription, if recorded.
    pub(super) fn queue_of(&self, request_id: u32) -> Option<&str> {
        self.entry(self.subscription(request_id)?)?.queue.as_deref()
    }

    /// Sets the error for a cancelled subscription that awaits its reply. Returns false if no reply
    /// is pending.
    pub(super) fn deny(&mut self, token: u32, code: ErrorCode) -> bool {
        let cancelled = self
            .entry_mut(token)
            .filter(|entry| matches!(entry.kind, RequestKind::Cancelled));
        let Some(entry) = cancelled else {
            return false;
        };
        entry.kind = RequestKind::Denied(code);
        true
    }

    pub(super) fn entry_mut(&mut self, token: u32) -> Option<&mut PendingRequest> {
        let slot = self.slots.get_mut(index_of(token))?;
        slot.entry
            .as_mut()
            .filter(|_| slot.generation == generation_of(token))
    }

    /// All tokens in use. A merged frame follows the request that contains it.
    pub(super) fn tokens(&self) -> Vec<u32> {
        let used = (0_u32..).zip(&self.slots).filter_map(|(index, slot)| {
            let token = u32::from(slot.generation) << 16 | index;
            Some((slot.entry.as_ref()?.merged.is_empty(), token))
        });
        let ordered = BTreeSet::from_iter(used);
        ordered.into_iter().map(|(_, token)| token).collect()
    }

    /// The request IDs of all live and pending subscriptions.
    pub(super) fn subscribed_ids(&self) -> Vec<u32> {
        self.subscriptions.keys().copied().collect()
    }

    /// Panics if the counters, free list or subscriptions disagree with the slots.
    pub(super) fn assert_invariants(&self) {
        let entries = || self.slots.iter().filter_map(|slot| slot.entry.as_ref());
        let waiting = entries().filter(|entry| entry.kind.is_waiting()).count();
        assert_eq!(waiting, self.waiting, "entries that wait");
        let admin = entries().filter(|entry| entry.kind.is_admin()).count();
        assert_eq!(admin, self.admin_waiting, "admin entries that wait");
        assert_eq!(
            entries().count() + self.free.len(),
            self.slots.len(),
            "slots used or free"
        );
        for (request_id, token) in &self.subscriptions {
            let entry = self.entry(*token);
            let id = entry.map(|entry| entry.request_id);
            assert_eq!(id, Some(*request_id), "subscription of token {token}");
        }
    }
}

const fn index_of(token: u32) -> usize {
    low_half(token) as usize
}

const fn low_half(token: u32) -> u16 {
    let [_, _, high, low] = token.to_be_bytes();
    u16::from_be_bytes([high, low])
}

const fn generation_of(token: u32) -> u16 {
    let [high, low, _, _] = token.to_be_bytes();
    u16::from_be_bytes([high, low])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stale_token_finds_nothing() {
        let mut slots = Slots::default();
        let old = slots.insert(7, RequestKind::Subscribing).unwrap();
        assert_eq!(slots.on_subscribed(old), Some(7));
        assert_eq!(slots.cancel(7), Some(old));
        let new = slots.insert(7, RequestKind::Subscribing).unwrap();
        assert_ne!(old, new);
        assert!(slots.entry(old).is_none());
        assert!(slots.remove(old).is_none());
        assert_eq!(slots.subscription(7), Some(new));
        assert_eq!(slots.waiting(), 1);
    }

    #[test]
    fn a_subscription_cancelled_before_its_answer_is_still_owed_one() {
        let mut slots = Slots::default();
        let token = slots.insert(7, RequestKind::Subscribing).unwrap();
        slots.cancel(7).unwrap();
        assert_eq!(slots.subscription(7), None);
        assert_eq!(slots.waiting(), 1);
        assert_eq!(slots.on_subscribed(token), Some(7));
        assert_eq!(slots.waiting(), 0);
        assert!(slots.entry(token).is_none());
    }

    #[test]
    fn slots_run_out_instead_of_tokens_repeating() {
        let mut slots = Slots::default();
        for id in 0..u32::from(u16::MAX) {
            let token = slots.insert(id, RequestKind::Admin).unwrap();
            assert_ne!(token, Slots::NO_ANSWER);
        }
        assert_eq!(slots.insert(1, RequestKind::Publish), None);
        assert_eq!(slots.admin_waiting(), 65_535);
        slots.remove(3).unwrap();
        assert!(slots.insert(1, RequestKind::Publish).is_some());
        assert_eq!(slots.waiting(), 65_535);
    }
}
