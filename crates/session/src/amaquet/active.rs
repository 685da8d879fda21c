//! In-flight commands, indexed by engine token and by request id.
//!
//! One command may block for minutes while a million others complete. A token therefore names a
//! reusable slot and its generation, so a late event never reaches the slot's next command.

use std::collections::BTreeMap;

use tanda_model::Permission;

use super::claims::{BudgetShare, Reserved};
use super::command::Call;
use crate::pending::{CONSUMER_BIT, LARGE_READS_MAX};

const SLOTS_MAX: usize = 65_000;

/// An in-flight command.
#[derive(Debug)]
pub(super) struct PendingCommand {
    pub(super) request_id: u64,
    /// How to handle the engine's reply.
    pub(super) call: Call,
    /// Set for blocking commands.
    pub(super) wait: Option<Wait>,
    /// Why the wait was cancelled, if it was.
    pub(super) stopped: Option<CancelReason>,
    /// The command's permit and payload reservation, released on drop.
    pub(super) claims: (BudgetShare, Reserved),
}

/// The target of a blocking command.
#[derive(Debug)]
pub(super) struct Wait {
    /// The key or queue.
    pub(super) name: Box<str>,
    /// The permission that the caller needs on it.
    pub(super) permission: Permission,
}

/// Why a blocking command was cancelled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CancelReason {
    /// The client cancelled it.
    Cancelled,
    /// The caller lost the permission.
    Forbidden,
    /// The caller's API key was revoked or expired.
    KeyLost,
    Closing,
}

#[derive(Debug, Default)]
struct Slot {
    /// The slot's generation. It wraps too slowly for a late event to match.
    generation: u16,
    entry: Option<PendingCommand>,
}

#[derive(Debug, Default)]
pub(crate) struct PendingCommands {
    slots: Vec<Slot>,
    free: Vec<u16>,
    by_id: BTreeMap<u64, u32>,
    large_reads: usize,
    held_bytes: usize,
}

impl PendingCommands {
    pub(super) fn len(&self) -> usize {
        self.by_id.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.by_id.is_empty()
    }

    pub(super) fn has_capacity(&self) -> bool {
        !self.free.is_empty() || self.slots.len() < SLOTS_MAX
    }

    pub(super) const fn held_bytes(&self) -> usize {
        self.held_bytes
    }

    /// Whether another large read may start.
    pub(super) const fn may_read(&self) -> bool {
        self.large_reads < LARGE_READS_MAX
    }

    pub(super) fn token_of(&self, request_id: u64) -> Option<u32> {
        self.by_id.get(&request_id).copied()
    }

    /// Allocates a slot and returns its token; `None` when full.
    pub(super) fn insert(&mut self, entry: PendingCommand) -> Option<u32> {
        let index = match self.free.pop() {
            Some(index) => index,
            None if self.slots.len() < SLOTS_MAX => {
                let index = u16::try_from(self.slots.len()).ok()?;
                self.slots.push(Slot::default());
                index
            }
            None => return None,
        };
        let slot = self.slots.get_mut(usize::from(index))?;
        let token = (u32::from(slot.generation) << 16 | u32::from(index)) & !CONSUMER_BIT;
        self.by_id.insert(entry.request_id, token);
        self.large_reads += usize::from(entry.call.is_large_read());
        self.held_bytes += entry.call.held_bytes();
        slot.entry = Some(entry);
        Some(token)
    }

    pub(super) fn entry(&mut self, token: u32) -> Option<&mut PendingCommand> {
        let slot = self.slot(token)?;
        slot.entry.as_mut()
    }

    pub(super) fn call(&self, token: u32) -> Option<&Call> {
        let slot = self.slots.get(self.index_of(token)?)?;
        slot.entry.as_ref().map(|it| &it.call)
    }

    pub(super) fn remove(&mut self, token: u32) -> Option<PendingCommand> {
        let slot = self.slot(token)?;
        let entry = slot.entry.take()?;
        slot.generation = slot.generation.wrapping_add(1);
        let (_, index) = split(token);
        self.free.push(index);
        self.large_reads -= usize::from(entry.call.is_large_read());
        self.held_bytes -= entry.call.held_bytes();
        self.by_id.remove(&entry.request_id);
        Some(entry)
    }

    /// Tokens of the uncancelled blocking commands that match `stops`, in request id order.
    pub(super) fn waiting(&self, mut stops: impl FnMut(&Wait) -> bool) -> Vec<u32> {
        let mut tokens = Vec::new();
        for token in self.by_id.values() {
            let (_, index) = split(*token);
            let entry = self.slots.get(usize::from(index));
            let entry = entry.and_then(|slot| slot.entry.as_ref());
            if let Some(entry) = entry
                && entry.stopped.is_none()
                && entry.wait.as_ref().is_some_and(&mut stops)
            {
                tokens.push(*token);
            }
        }
        tokens
    }

    fn slot(&mut self, token: u32) -> Option<&mut Slot> {
        let index = self.index_of(token)?;
        self.slots.get_mut(index)
    }

    fn index_of(&self, token: u32) -> Option<usize> {
        let (generation, index) = split(token);
        let slot = self.slots.get(usize::from(index))?;
        // The highest bit marks subscription tokens.
        let is_same =
            token & CONSUMER_BIT == 0 && (slot.generation ^ generation) & (u16::MAX >> 1) == 0;
        is_same.then_some(usize::from(index))
    }

    /// Panics if the counters are inconsistent.
    pub(super) fn assert_invariants(&self) {
        let used = self.slots.iter().filter(|slot| slot.entry.is_some());
        assert_eq!(used.count(), self.by_id.len(), "slots by id");
        let all = self.by_id.len() + self.free.len();
        assert_eq!(all, self.slots.len(), "slots used or free");
    }
}

/// Splits a token into generation and slot index.
const fn split(token: u32) -> (u16, u16) {
    let [a, b, c, d] = token.to_be_bytes();
    (u16::from_be_bytes([a, b]), u16::from_be_bytes([c, d]))
}
