//! The AMQP queues on a copy of the disk hold what was confirmed at one point in time: the crash,
//! or a time between a backup's request and its readiness.
//!
//! Source: `docs/operations/recovery.md`, backups.

use std::collections::BTreeSet;

use crate::failure::{Check, Violation, ensure};
use crate::history::amqp::{Amqp, CopyId, Outcome, origin_of, tag_of};
use crate::world::Emptied;

use super::topology;

pub(crate) const NAME: &str = "a copy of AMQP queues is one moment";

/// The copy must hold every message that existed both at `asked` and `now`, and only messages that
/// may have existed.
pub(crate) fn when_opened(asked: &Amqp, now: &Amqp, emptied: &Emptied) -> Check {
    topology::when_restored(asked, now, &emptied.found)?;
    let mut taken: BTreeSet<CopyId> = BTreeSet::new();
    for (queue, messages) in &emptied.taken {
        for message in messages {
            let tag = tag_of(&message.body).ok_or_else(|| Violation {
                invariant: NAME,
                detail: format!("{queue:?} held a message that was never published"),
            })?;
            let id = (tag, origin_of(queue).to_owned());
            may_exist(asked, now, &id, &message.body)?;
            ensure(!taken.contains(&id), NAME, || {
                format!("message {tag} was in {queue:?} and in another queue")
            })?;
            taken.insert(id);
        }
    }
    for (tag, sent) in asked.sent.iter().enumerate() {
        for queue in &sent.may {
            let id = (tag, queue.clone());
            if !now.outlives(&id) || taken.contains(&id) {
                continue;
            }
            let existed = asked.must_exist(tag, queue)?;
            let is_lost = existed && now.must_exist(tag, queue)?;
            ensure(!is_lost, NAME, || {
                format!(
                    "message {tag} was {:?} and is not in {queue:?}: {:?}",
                    sent.outcome,
                    now.copies.get(&id)
                )
            })?;
        }
    }
    Ok(())
}

fn may_exist(asked: &Amqp, now: &Amqp, id: &CopyId, body: &[u8]) -> Check {
    let (tag, queue) = id;
    let sent = now.published(*tag)?;
    ensure(body == sent.body, NAME, || {
        format!("the body of message {tag} has changed")
    })?;
    let is_nowhere = sent.is_returned || sent.outcome == Outcome::RolledBack;
    ensure(sent.may.contains(queue) && !is_nowhere, NAME, || {
        format!("message {tag} was in {queue:?}, to which it was never routed: {sent:?}")
    })?;
    let is_replicated = now.is_replicated && now.queue(queue)?.draw.durable;
    ensure(now.outlives(id) || is_replicated, NAME, || {
        format!("message {tag} in {queue:?} is transient, and was on disk")
    })?;
    let copy = asked.copies.get(id);
    ensure(copy.is_none_or(|it| !it.is_gone_for_good), NAME, || {
        format!("message {tag} was in {queue:?}, and its acknowledgement was committed")
    })
}
