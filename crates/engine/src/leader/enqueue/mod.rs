//! Adds messages to queues, for publishers, dead letters and redrives alike.

pub(crate) mod admission;
mod blocked;
mod due;
mod growth;
pub(crate) mod import;
mod job_batch;
pub(crate) mod key_limits;
mod key_weight;
pub(crate) mod message_ids;
pub(crate) mod open_record;
mod replacements;
pub(crate) mod restore;
mod tracking;
pub(crate) mod writer;

use std::collections::VecDeque;

use tanda_model::{Form, QueueId};

use self::blocked::Blocked;
use self::key_limits::KeyLimits;
use self::message_ids::MessageIds;
use self::open_record::OpenRecord;
use self::replacements::Replacements;

/// A rejected publish awaiting dead-lettering.
#[derive(Debug)]
pub(crate) struct RefusedMessage {
    pub(crate) queue: QueueId,
    pub(crate) form: Form,
    pub(crate) content: bytes::Bytes,
    pub(crate) transient: bool,
    pub(crate) priority: u8,
    pub(crate) weight: u32,
    pub(crate) key: Box<str>,
}

/// The state of accepting and storing new messages.
pub(crate) struct Inbound {
    pub(crate) open: OpenRecord,
    pub(crate) ids: MessageIds,
    pub(crate) key_limits: KeyLimits,
    pub(crate) blocked: Blocked,
    pub(crate) replacements: Replacements,
    pub(crate) refused: VecDeque<RefusedMessage>,
}

impl Inbound {
    pub(crate) fn new(ids: MessageIds) -> Self {
        Self {
            open: OpenRecord::default(),
            ids,
            key_limits: KeyLimits::default(),
            blocked: Blocked::default(),
            replacements: Replacements::default(),
            refused: VecDeque::new(),
        }
    }

    pub(crate) fn has_refused(&self, queue: QueueId) -> bool {
        self.refused.iter().any(|it| it.queue == queue)
    }
}
