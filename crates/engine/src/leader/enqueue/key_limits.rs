//! `max-length-per-key`: a limit on the messages of each fairness key of a queue.

use std::collections::BTreeMap;

use tanda_model::{FullKey, Limit, PublishError, QueueId};

use crate::leader::queue::Queue;
use crate::leader::queue::incoming::Incoming;
use crate::state::queues::Queues;

/// The most of a key that an error quotes; an AMQP reply text has 255 bytes.
const QUOTED_BYTES_MAX: usize = 100;

/// Enforces the limits, and remembers the lane of each queue's last refusal.
#[derive(Debug, Default)]
pub(crate) struct KeyLimits {
    last_refused: BTreeMap<QueueId, u32>,
}

/// The messages that a step is about to add to each key.
#[derive(Debug, Default)]
pub(crate) struct PlannedKeys(BTreeMap<(QueueId, String), u64>);

impl KeyLimits {
    /// Fails if the message's key, with its `planned` messages, is at the limit. Otherwise adds
    /// the message to `planned`.
    #[inline(always)]
    pub(crate) fn check(
        &mut self,
        queue: &Queue,
        new: &Incoming<'_>,
        planned: Option<&mut PlannedKeys>,
    ) -> Result<(), PublishError> {
        let max = queue.settings().max_key_messages;
        max.map_or(Ok(()), |max| self.check_key(queue, new, planned, max))
    }

    fn check_key(
        &mut self,
        queue: &Queue,
        new: &Incoming<'_>,
        planned: Option<&mut PlannedKeys>,
        max: u64,
    ) -> Result<(), PublishError> {
        let (id, key) = (queue.identity().id, new.fairness_key_in(queue));
        let (held, lane) = queue.keys.held_by(&key);
        let held = held + new.reservations_in(queue).map_or(0, |it| it.count_of(&key));
        let mut none = 0;
        let coming = planned.map_or(&mut none, |it| {
            it.0.entry((id, key.to_string())).or_default()
        });
        if held + *coming >= max
            && held + *coming - queue.pending_dead_letters.leaving_with_key(queue, &key) >= max
        {
            self.last_refused.insert(id, lane);
            return Err(PublishError::Limited(Limit::KeyLength(id, lane)));
        }
        *coming += 1;
        Ok(())
    }

    pub(crate) fn on_queue_deleted(&mut self, id: QueueId) {
        self.last_refused.remove(&id);
    }

    /// The key of the queue's last refusal, if it is still at the limit.
    pub(crate) fn full_key(&self, queue: &Queue) -> Option<FullKey> {
        let lane = self.last_refused.get(&queue.identity().id)?;
        key_of(queue, *lane).filter(|it| it.messages >= it.max)
    }

    /// The text for [`Limit::KeyLength`]. It does not name the queue, which the publisher may not
    /// be allowed to see.
    pub(crate) fn describe(queues: &Queues<Queue>, id: QueueId, lane: u32) -> String {
        let queue = queues.index_of(id).map(|index| queues.at(index));
        let Some(FullKey { key, messages, max }) = queue.and_then(|it| key_of(it, lane)) else {
            let max = queue
                .and_then(|it| it.settings().max_key_messages)
                .unwrap_or(0);
            return format!(
                "the request has more messages of one fairness key than the queue's \
                 max-length-per-key ({max}); send fewer at once"
            );
        };
        format!(
            "the queue's max-length-per-key ({max}) is reached for fairness key '{key}', with \
             {messages} stored; consume messages or raise the limit"
        )
    }
}

fn key_of(queue: &Queue, lane: u32) -> Option<FullKey> {
    let name = &queue.keys.get(lane).filter(|it| it.held > 0)?.name;
    let quoted = name.get(..name.floor_char_boundary(QUOTED_BYTES_MAX))?;
    Some(FullKey {
        key: quoted.to_owned(),
        messages: queue.keys.held_by(name).0,
        max: queue.settings().max_key_messages?,
    })
}
