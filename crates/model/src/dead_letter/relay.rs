//! Batches of dead letters and redriven messages, and what becomes of each (ADR 26).

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::{DeadLetterProblem, Millis, QueueId};

/// Letters of one source queue, or their arrivals in one group.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct LetterBatch<T> {
    /// Always true: the encoding between nodes has an optional stamp.
    has_stamp: bool,
    /// Lets a target refuse a batch that a later one has overtaken.
    pub stamp: LetterBatchStamp,
    /// What earlier letters of the source wait for. These letters must not overtake them.
    pub blocked: BTreeSet<Obstacle>,
    /// The letters or arrivals.
    pub items: Vec<T>,
    /// One for each item.
    pub options: Vec<LetterOptions>,
}

impl<T> LetterBatch<T> {
    /// An empty batch.
    pub const fn new(stamp: LetterBatchStamp, blocked: BTreeSet<Obstacle>) -> Self {
        Self {
            has_stamp: true,
            stamp,
            blocked,
            items: Vec::new(),
            options: Vec::new(),
        }
    }

    /// Adds an item.
    pub fn push(&mut self, item: T, options: LetterOptions) {
        self.items.push(item);
        self.options.push(options);
    }
}

/// Orders the batches of one source queue, across its leaders and moves.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct LetterBatchStamp {
    /// The [stamp](crate::Located::as_of) of the queue's last move; `u64::MAX` once it is deleted.
    pub moved: u64,
    /// The index of the next entry in the log of the queue's group.
    pub log_index: u64,
    /// The time of that group's leader.
    pub sent_at: Millis,
}

/// A state of the routes, as one leader of the meta group counts them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RouteVersion {
    /// Identifies the leader.
    pub epoch: u64,
    /// The number of changes under that leader.
    pub changes: u64,
}

/// How the targets treat one letter.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LetterOptions {
    /// The letter's position in its source.
    pub position: u64,
    /// The source keeps the letter for a target that refuses it.
    pub waits_for_room: bool,
    /// Topic watches have already seen the letter.
    pub was_routed: bool,
    /// An earlier attempt got no answer, so the targets must refuse it if it still arrives.
    pub is_in_doubt: bool,
}

/// What a letter waits for. Letters with the same obstacle are retried in order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Obstacle {
    /// A target that is full or unavailable.
    Queue(QueueId),
    /// A fairness key, by its hash, that has reached its limit in a target.
    Key(QueueId, u64),
    /// A cause that says nothing about other letters, such as a missing route.
    Other,
}

impl Obstacle {
    /// A full target, for the letters that return to it. They may pass the others, but not each
    /// other.
    pub const fn returns_to(queue: QueueId) -> Self {
        Self::Key(queue, 0)
    }

    /// The target, if there is one.
    pub const fn queue(self) -> Option<QueueId> {
        match self {
            Self::Queue(id) | Self::Key(id, _) => Some(id),
            Self::Other => None,
        }
    }
}

/// One reason to send a letter again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Wait {
    /// What the letter waits for.
    pub obstacle: Obstacle,
    /// The cause, for operators.
    pub problem: DeadLetterProblem,
}

/// The result of one attempt to send a letter.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outcome {
    /// At least one target has the letter.
    pub is_stored: bool,
    /// Some target has not answered, and may have the letter.
    pub is_in_doubt: bool,
    /// Why some or all targets will not get the letter.
    pub failure: Option<DeadLetterProblem>,
    /// Empty if the source is done with the letter.
    pub waits: Vec<Wait>,
}

impl Outcome {
    /// The outcome of a letter that must be sent again.
    pub fn waiting(obstacle: Obstacle, problem: DeadLetterProblem) -> Self {
        Self {
            waits: vec![Wait { obstacle, problem }],
            ..Self::default()
        }
    }

    /// The outcome in a target that has not answered.
    pub fn unanswered(target: QueueId) -> Self {
        Self {
            is_in_doubt: true,
            ..Self::waiting(Obstacle::Queue(target), DeadLetterProblem::Storage)
        }
    }

    /// The outcome of a letter that reaches no target.
    pub fn failed(problem: DeadLetterProblem) -> Self {
        Self {
            failure: Some(problem),
            ..Self::default()
        }
    }

    /// Adds the outcome in further targets.
    pub fn merge(&mut self, other: Self) {
        self.is_stored |= other.is_stored;
        self.is_in_doubt |= other.is_in_doubt;
        self.failure = self.failure.or(other.failure);
        self.waits.extend(other.waits);
    }

    /// Whether the letter waits for space, or for a target that did not answer.
    pub fn waits_for_storage(&self) -> bool {
        (self.waits.iter()).any(|it| it.problem == DeadLetterProblem::Storage)
    }
}
