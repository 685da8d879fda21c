//! A *letter* in its source: a message that is out of the schedule, on its way to other queues.

use tanda_model::dead_letter::relay::Outcome;

use crate::leader::queue::Queue;
use crate::leader::x_death::death::Reason;
use crate::state::queue::entries::Slot;

#[derive(Clone, Copy, Debug)]
pub(crate) struct Waiter {
    pub(crate) slot: Slot,
    pub(crate) lane: u32,
    pub(crate) kind: LetterKind,
    pub(crate) state: WaiterState,
    /// Counts against `x-max-length-bytes`.
    pub(crate) body_bytes: u64,
    /// The log says that the message is a letter, so a restart does not redeliver it.
    pub(crate) is_recorded: bool,
    /// An attempt without an answer may still store the letter in another group.
    pub(crate) is_in_doubt: bool,
    /// An attempt has found the letter's targets.
    pub(crate) was_routed: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LetterKind {
    DeadLetter(Reason),
    /// A publish that `reject-publish-dlx` has rejected. It was never confirmed, so this leader
    /// does not keep it for an exchange's missing route or full target.
    RejectedPublish,
    Redrive,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WaiterState {
    New,
    /// An earlier leader or a redrive has left the letter without an outcome.
    Resumed,
    /// The letter waits for a target that does not answer.
    Unanswered,
    /// The letter has no route, or a target has no room for it.
    Refused,
}

impl LetterKind {
    /// `None` for a redrive.
    pub(crate) const fn reason(self) -> Option<Reason> {
        match self {
            Self::DeadLetter(reason) => Some(reason),
            Self::RejectedPublish => Some(Reason::MaxLength),
            Self::Redrive => None,
        }
    }
}

impl Waiter {
    /// A new letter for this message.
    pub(crate) fn new(queue: &Queue, slot: Slot, kind: LetterKind) -> Self {
        Self {
            slot,
            kind,
            lane: queue.entries.at(slot).lane,
            state: WaiterState::New,
            body_bytes: queue.limits().body_bytes(slot),
            is_recorded: false,
            is_in_doubt: false,
            was_routed: false,
        }
    }

    pub(crate) const fn is_tried(&self) -> bool {
        matches!(self.state, WaiterState::Unanswered | WaiterState::Refused)
    }

    /// A purge takes the backlog that expired or overflowed and cannot leave, but nothing that a
    /// consumer has rejected.
    pub(crate) fn is_purgeable(&self) -> bool {
        self.state == WaiterState::Refused
            && matches!(
                self.kind.reason(),
                Some(Reason::Expired | Reason::MaxLength)
            )
    }

    /// The letter after an attempt that left it waiting.
    pub(super) fn after(self, outcome: &Outcome) -> Self {
        Self {
            state: if outcome.is_in_doubt {
                WaiterState::Unanswered
            } else {
                WaiterState::Refused
            },
            is_in_doubt: outcome.is_in_doubt,
            ..self
        }
    }
}
