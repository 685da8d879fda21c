//! The messages that a redrive sends to queues of other groups. Each stays in its queue, out of
//! every list, until its destination has answered.

use tanda_model::call::{Address, Fate, Letter, Message};
use tanda_model::ids::QueueIndex;

use super::transfer::Transfer;
use crate::leader::context::Cx;
use crate::leader::dead_letter::departures::{BATCH_BYTES, BATCH_LETTERS};
use crate::leader::queue::Queue;
use crate::leader::store::QueueStore;
use crate::manage::browse::{Load, Skip};
use crate::manage::messages::EventKind;
use crate::state::queue::entries::Slot;
use crate::{DeadLetterProblem, DepartureReason, MessageId};

#[derive(Debug, Default)]
pub(super) struct Relayed {
    letters: Vec<Letter>,
    /// The slot, unless this is a dry run; the destination; and the size of the payload.
    held: Vec<(Option<Slot>, String, u64)>,
    bytes: usize,
}

/// What a message adds to its destination, or why it stays; `None` if that is not known.
type Outcome = Result<Load, Option<Skip>>;

impl Relayed {
    pub(super) const fn len(&self) -> u64 {
        self.held.len() as u64
    }

    pub(super) const fn is_full(&self) -> bool {
        self.held.len() >= BATCH_LETTERS || self.bytes >= BATCH_BYTES
    }

    pub(super) fn push(
        &mut self,
        queue: &mut Queue,
        (slot, id): (Option<Slot>, MessageId),
        transfer: Transfer,
        (name, payload_bytes): (String, u64),
    ) {
        let mut message = Message::default();
        if let Some(slot) = slot {
            queue.set_dead_lettering(slot);
            queue.pending_dead_letters.relayed += 1;
            message = transfer.into_message(id, queue.identity().id);
        }
        self.bytes += message.content.len();
        self.letters.push(Letter {
            vhost: queue.identity().vhost,
            message,
            address: Address::Queue {
                name: name.clone(),
                is_dry_run: slot.is_none(),
            },
        });
        self.held.push((slot, name, payload_bytes));
    }

    pub(super) fn take_letters(&mut self) -> Option<Vec<Letter>> {
        self.bytes = 0;
        (!self.letters.is_empty()).then(|| core::mem::take(&mut self.letters))
    }

    /// Removes the messages that have arrived, and returns the others to their places.
    pub(super) fn finish(
        &mut self,
        store: &mut QueueStore,
        cx: &mut Cx<'_>,
        from: QueueIndex,
        fates: impl Iterator<Item = Fate>,
    ) -> Vec<(String, Outcome)> {
        let (queue, mut gone) = (store.state.queues.at_mut(from), Vec::new());
        let outcomes = self
            .held
            .drain(..)
            .zip(fates)
            .map(|((slot, name, bytes), fate)| {
                if let Some(slot) = slot {
                    queue.pending_dead_letters.relayed -= 1;
                    match fate {
                        Fate::Stored => gone.push(slot),
                        Fate::Failed(_) | Fate::Unknown => {
                            queue.requeue(slot, queue.due(slot).filter(|at| *at > cx.now))
                        }
                    }
                }
                let outcome = match fate {
                    Fate::Stored => Ok(Load { messages: 1, bytes }),
                    Fate::Failed(DeadLetterProblem::NoRoute) => Err(Some(Skip::Missing)),
                    Fate::Failed(DeadLetterProblem::Refused) => Err(Some(Skip::Full)),
                    Fate::Failed(_) => Err(Some(Skip::Refused)),
                    Fate::Unknown => Err(None),
                };
                (name, outcome)
            });
        let outcomes = outcomes.collect();
        store.history(from).record(&gone, EventKind::Redriven);
        store
            .messages()
            .remove_all(cx, from, &gone, DepartureReason::Redriven);
        store.touch(from);
        outcomes
    }
}
