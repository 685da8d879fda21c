//! Takes a message from its lane, and decides whether it gets a lease.

use tanda_model::{LeaseMode, Millis};

use crate::leader::consumers::turn::{PassScratch, Recipient};
use crate::leader::context::Cx;
use crate::leader::queue::Queue;
use crate::leader::queue::lanes::picks::Taken;
use crate::leader::queue::leases::{Holder, Lease};
use crate::leader::queue::tenants::trial::Trial;
use crate::state::queue::entries::{Entry, Flags};

/// Takes the next message for a consumer, with the end of its lease.
///
/// A no-ack message is leased too if the node or the session may withhold it, so that it can be
/// requeued. The session ends that lease when it has written the message.
///
/// A job of a cancelled job batch goes to `pass.cancelled` instead.
#[inline]
pub(super) fn take_for(
    cx: &mut Cx<'_>,
    queue: &mut Queue,
    recipient: Recipient,
    trial: Option<Trial>,
    pass: &mut PassScratch,
) -> (Millis, Taken) {
    let expires_at = match recipient.lease {
        LeaseMode::Timed => cx.now.after_ms(
            recipient
                .lease_ms
                .unwrap_or_else(|| queue.settings().lease_ms),
        ),
        LeaseMode::Connection | LeaseMode::NoAck => Millis::NEVER,
    };
    let taken = match trial {
        Some(it) => Taken::Message(it.take(queue)),
        None => queue.take_next(recipient.frame_limit),
    };
    let Taken::Message(slot) = taken else {
        return (expires_at, taken);
    };
    if queue
        .job_batches
        .as_ref()
        .is_some_and(|it| it.is_cancelled(slot))
    {
        pass.cancelled.push(slot);
        return (expires_at, taken);
    }
    let mut holder = recipient.holder;
    if recipient.lease == LeaseMode::NoAck {
        let entry = queue.entries.at(slot);
        let may_be_withheld = queue.throttled.is_any()
            || recipient
                .frame_limit
                .may_be_exceeded(entry.flags.form(), entry.len)
            || !is_in_memory(cx, entry, pass);
        // A get that comes from no session has no consumer that could end a lease.
        if !may_be_withheld || recipient.number == 0 {
            return (expires_at, taken);
        }
        holder = Holder::NO_ACK;
    }
    queue.lease(Lease {
        slot,
        consumer: recipient.number,
        holder,
        since: cx.now,
        expires_at,
    });
    (expires_at, taken)
}

#[inline]
fn is_in_memory(cx: &mut Cx<'_>, entry: &Entry, pass: &mut PassScratch) -> bool {
    let at = entry.at.0;
    if entry.flags.has(Flags::TRANSIENT)
        || pass.cached.contains(&at) && u64::from(entry.len) <= pass.cached.end - at
    {
        return true;
    }
    let Some(range) = cx.journal.cached_range(entry.at, entry.len) else {
        return false;
    };
    pass.cached = range;
    true
}
