//! Stores one message in several queues within an atomic step: checks all targets first, then
//! stores.
//!
//! A queue with an `on_enqueue` script cannot decide synchronously, so it stores the message
//! unclassified for the script to process next.

use tanda_model::ids::QueueIndex;

use super::key_limits::PlannedKeys;
use super::writer::SharedBody;
use crate::leader::context::Cx;
use crate::leader::queue::incoming::{Incoming, MessageKeys, NewParked};
use crate::leader::quota::PlannedBytes;
use crate::{Engine, MessageId, PublishError};

/// A queue that accepts a message.
#[derive(Debug)]
pub(crate) struct Target {
    pub(crate) index: QueueIndex,
    pub(crate) keys: MessageKeys,
    parked: Option<NewParked>,
}

/// What the messages of a step add that were checked but are not stored yet.
#[derive(Debug, Default)]
pub(crate) struct Planned {
    pub(crate) keys: PlannedKeys,
    pub(crate) bytes: PlannedBytes,
}

/// The result of storing a message in its targets.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Placed {
    /// The id in the first queue that stored the message.
    pub(crate) stored: Option<MessageId>,
    /// The earlier message with the same deduplication key.
    pub(crate) duplicate: Option<MessageId>,
}

impl Engine {
    /// Checks that a queue accepts a message, which must then be stored in the same step.
    pub(crate) fn target(
        &mut self,
        cx: &Cx<'_>,
        index: QueueIndex,
        new: &Incoming<'_>,
        planned: &mut Planned,
    ) -> Result<Target, PublishError> {
        if self.space.is_full {
            return Err(PublishError::Storage);
        }
        self.target_despite_shortage(cx, index, new, planned)
    }

    /// Like [`Self::target`], for a move that needs no extra space.
    pub(crate) fn target_despite_shortage(
        &mut self,
        cx: &Cx<'_>,
        index: QueueIndex,
        new: &Incoming<'_>,
        planned: &mut Planned,
    ) -> Result<Target, PublishError> {
        let (keys, parked) = if self.state.queues.at(index).holds_publishes() {
            let (keys, parked) = self.intake(index).keys_before_script(new)?;
            (keys, Some(parked))
        } else {
            (self.intake(index).message_keys(new)?, None)
        };
        if self.remembered(cx, index, keys.dedup).is_none() {
            self.intake(index).check_capacity(new)?;
            let (queue, bytes) = (self.state.queues.at_mut(index), new.stored_bytes());
            self.key_limits.check(queue, new, Some(&mut planned.keys))?;
            self.quotas
                .check_bytes(queue, bytes, Some(&mut planned.bytes))?;
        }
        Ok(Target {
            index,
            keys,
            parked,
        })
    }

    /// Stores a message with a shared body in checked targets. Call within an atomic step.
    pub(crate) fn put_in_all(
        &mut self,
        cx: &mut Cx<'_>,
        new: &Incoming<'_>,
        targets: Vec<Target>,
    ) -> Placed {
        let mut placed = Placed::default();
        let mut body = SharedBody::for_queues(targets.len());
        for target in targets {
            let Target {
                index,
                keys,
                parked,
            } = target;
            if let Some(id) = self.remembered(cx, index, keys.dedup) {
                placed.duplicate = placed.duplicate.or(Some(id));
                continue;
            }
            let new = Incoming {
                parked,
                ..new.clone()
            };
            let id = self.store_shared(cx, index, &keys, &new, &mut body);
            placed.stored = placed.stored.or(Some(id));
        }
        placed
    }
}
