//! Slight requests reach the shard together (ADR-0008).
//!
//! A command on a key is less work than waking a thread, and far less than a commit. So it does not
//! wake the shard. One task does, when the shard has nothing else to do and the sockets have
//! nothing more to give. Nothing waits for a time: a request that comes alone goes after one look
//! at the sockets.

use std::{future::poll_fn, task::Poll};

use tanda_engine::{PublishTarget, Request};

use super::inbox::Inbox;

/// So many slight requests wake the shard at once.
const GATHERED_MAX: usize = 32;

/// Sends requests as [`Inbox::try_send`] does; slight ones are left to [`run`].
pub(super) fn try_send<O, Q>(inbox: &Inbox<O, Q>, requests: &mut Vec<Request>) {
    if requests.iter().all(is_slight) {
        inbox.try_send_quietly(requests, GATHERED_MAX);
    } else {
        inbox.try_send(requests);
    }
}

/// Wakes the shard for slight requests. Never ends.
pub(super) async fn run<O, Q>(inbox: &Inbox<O, Q>) {
    loop {
        inbox.ring_is_owed().await;
        behind_ready_tasks().await;
        // Each look finds more or is the last, so there are fewer than `GATHERED_MAX`.
        loop {
            let before = inbox.gathered();
            // Returns after a poll of all sockets, but before the tasks which that woke.
            tokio::task::yield_now().await;
            behind_ready_tasks().await;
            if inbox.gathered() <= before {
                break;
            }
        }
        inbox.ring();
    }
}

/// A command on a key, or a message of pub/sub.
fn is_slight(request: &Request) -> bool {
    if let Request::Publish { batch, .. } = request {
        return matches!(batch.items.as_slice(), [item] if item.target == PublishTarget::Topic);
    }
    matches!(request, Request::Keys { .. })
}

/// Goes to the back of the runtime's queue.
async fn behind_ready_tasks() {
    let mut has_waited = false;
    poll_fn(|cx| {
        if std::mem::replace(&mut has_waited, true) {
            return Poll::Ready(());
        }
        cx.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}
