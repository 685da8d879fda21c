//! Calls between the engines of different groups. Their nodes carry them without reading them.
//!
//! A call leaves only after the caller's records are committed, and may be lost. Repeating one does
//! no harm.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::{
    DeadLetterProblem, DeadLetterReason, Form, GroupId, KeyPart, MessageId, Millis, ParameterKey,
    QueueId, RemainingGraces, Subject, ThrottleSpec, VhostId,
};

/// A request from one engine to another.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Call(pub CallKind);

/// The result of a [`Call`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Return(pub ReturnKind);

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum CallKind {
    /// From the meta group. A group refuses an epoch below the highest that it has seen.
    Order { epoch: u64, order: Order },
    /// From the meta group: messages for the group's queues.
    Arrive(Vec<Arrival>),
    /// To the meta group: this queue was deleted.
    Deleted(QueueId),
    /// To the meta group: messages that leave a queue.
    Relay(Vec<Letter>),
    /// To the meta group.
    Tokens(TokenRequest),
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Order {
    Share(Box<Shared>),
    /// Asks for the use of quotas, and for the ids of all queues if `with_queues`.
    Survey {
        limits: Vec<ByteLimit>,
        with_queues: bool,
    },
    /// Asks whether the group has a queue.
    Check(QueueId),
    /// Creates a queue from its record, unless it exists.
    Create(Bytes),
    /// Freezes a queue unless it has more than `messages_max`, and reads a part of it.
    Export {
        queue: QueueId,
        from: ExportCursor,
        messages_max: u64,
    },
    /// Adds a part to a frozen queue. The first part replaces any earlier copy.
    Import(MoveChunk),
    /// Serves a frozen queue.
    Activate {
        queue: QueueId,
        since: u64,
    },
    /// Deletes a queue if it is frozen.
    Drop(QueueId),
    /// Gives a frozen queue the graces that it resumes when it is activated.
    KeepGraces(RemainingGraces),
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum ReturnKind {
    Done,
    /// The group cannot do that now.
    Busy,
    /// The group lacks the queue.
    Missing,
    TooLarge,
    /// The group has seen this later epoch.
    Fenced(u64),
    Surveyed(Survey),
    Exported(MoveChunk),
    /// One for each letter or arrival.
    Relayed(Vec<Fate>),
    /// One for each ask. The flag says that the grantor lacks the group's declarations.
    Granted(Vec<Grant>, bool),
    /// The last part of a queue that waits for detached consumers.
    ExportedWithGraces(MoveChunk, RemainingGraces),
}

/// The part of the catalog that data groups need.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Shared {
    pub vhosts: Vec<(VhostId, String)>,
    /// Policies and the metadata of virtual hosts.
    pub parameters: Vec<(ParameterKey, Bytes)>,
    /// The entries that have changed. None is ever deleted.
    pub config: Vec<(String, String)>,
    pub limits: Vec<ByteLimit>,
    /// The throttles that other groups declare, with their keys.
    pub throttles: Vec<(String, Vec<KeyPart>)>,
}

/// A quota on stored bytes, and what the other groups use of it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ByteLimit {
    pub subject: Subject,
    pub max: u64,
    pub elsewhere: u64,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Survey {
    pub stored_bytes: Vec<(Subject, u64)>,
    /// Each queue, in order, and whether it is frozen.
    pub queues: Option<Vec<(QueueId, bool)>>,
    pub next_id: u32,
}

/// A position in a frozen queue.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExportCursor {
    /// 0 is the queue, 1 its dead-letter queue, and 2 the deduplication keys.
    pub section: u8,
    pub slot: u32,
}

/// Some records of a frozen queue. The first part begins with the queue's own record.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct MoveChunk {
    pub queue: QueueId,
    pub records: Vec<Bytes>,
    /// The time of the engine that read the part.
    pub read_at: Millis,
    pub next: Option<ExportCursor>,
}

/// A message that leaves its queue.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Letter {
    pub vhost: VhostId,
    pub message: Message,
    pub address: Address,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Address {
    /// A dead letter. Its content is as the source queue has it.
    Exchange {
        reason: DeadLetterReason,
        source: String,
        exchange: String,
        routing_key: Option<String>,
        at_least_once: bool,
    },
    /// A redriven message. A dry run only checks that the queue exists.
    Queue { name: String, is_dry_run: bool },
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Message {
    /// Its id and its queue at the source, by which a target recognizes a repetition.
    pub id: MessageId,
    pub source: QueueId,
    pub form: Form,
    pub content: Bytes,
    pub attributes: Bytes,
    pub key: String,
    pub weight: u32,
    pub priority: u8,

    pub delay_ms: u64,
    pub ttl_ms: Option<u64>,
}

/// A message for some queues of one group.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Arrival {
    pub message: Message,
    /// Each queue, and whether the message has been in it before.
    pub queues: Vec<(QueueId, bool)>,
    pub is_redrive: bool,
}

/// What became of a letter. Of the fates in several groups, the highest counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Fate {
    Stored,
    /// At least one queue did not get the message.
    Failed(DeadLetterProblem),
    /// The letter must be sent again.
    Unknown,
}

/// A data group's exchange with the grantor of throttle tokens.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct TokenRequest {
    pub group: GroupId,
    /// All throttles that the group's queues have, if the grantor may not know them.
    pub declared: Option<Vec<ThrottleSpec>>,
    /// Grants that have ended: the id, and the tokens used.
    pub reports: Vec<(u64, u32)>,
    pub asks: Vec<Ask>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Ask {
    pub name: String,
    pub key: Vec<KeyPart>,
    pub shared: bool,
    pub values: Bytes,
    pub tokens: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Grant {
    Tokens { id: u64, count: u32 },
    Wait { ms: u64 },
}

/// The memory of one entry of a list, besides its contents.
const ENTRY_BYTES: usize = 128;

impl Call {
    pub fn weight_bytes(&self) -> usize {
        let of = |it: &Message| ENTRY_BYTES + it.content.len();
        match &self.0 {
            CallKind::Order { order, .. } => match order {
                Order::Share(it) => it.weight_bytes(),
                Order::Import(part) => part.bytes(),
                Order::KeepGraces(it) => it.weight_bytes(),
                Order::Create(record) => record.len(),
                Order::Survey { limits, .. } => limits.len() * ENTRY_BYTES,
                Order::Check(_)
                | Order::Export { .. }
                | Order::Activate { .. }
                | Order::Drop(_) => 0,
            },
            CallKind::Arrive(all) => all.iter().map(|it| of(&it.message)).sum(),
            CallKind::Relay(all) => all.iter().map(|it| of(&it.message)).sum(),
            CallKind::Tokens(it) => it.asks.len() * ENTRY_BYTES,
            CallKind::Deleted(_) => 0,
        }
    }

    /// When the source read the part of a moving queue that this call carries.
    pub const fn part_read_at(&self) -> Option<Millis> {
        if let CallKind::Order {
            order: Order::Import(part),
            ..
        } = &self.0
        {
            Some(part.read_at)
        } else {
            None
        }
    }

    /// Whether only an engine that still leads may send this call.
    pub const fn needs_leadership(&self) -> bool {
        matches!(&self.0, CallKind::Order { order, .. } if !matches!(order, Order::Survey { .. }))
    }
}

impl Return {
    /// Whether only an engine that still leads may send this result. The meta group verifies what
    /// a survey reports.
    pub const fn needs_leadership(&self) -> bool {
        !matches!(self.0, ReturnKind::Surveyed(_))
    }

    pub fn weight_bytes(&self) -> usize {
        if let ReturnKind::Exported(part) = &self.0 {
            part.bytes()
        } else if let ReturnKind::ExportedWithGraces(part, graces) = &self.0 {
            part.bytes() + graces.weight_bytes()
        } else {
            0
        }
    }
}

impl Shared {
    fn weight_bytes(&self) -> usize {
        let parameters = self.parameters.iter().map(|(_, value)| value.len());
        let config = self.config.iter().map(|(_, value)| value.len());
        let values = parameters.chain(config).map(|len| len + ENTRY_BYTES);
        self.vhosts.len() * ENTRY_BYTES + values.sum::<usize>()
    }
}

impl MoveChunk {
    pub fn bytes(&self) -> usize {
        self.records.iter().map(Bytes::len).sum()
    }
}
