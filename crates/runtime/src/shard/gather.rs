//! Batches cheap requests before waking the shard (ADR-0008).
//!
//! A key-value command or a single message is less work than waking a thread, and far less than a
//! commit, so it does not wake the shard. One task does that when the shard is idle and the sockets
//! have no more input. There is no timer: a single request is sent after one poll of the sockets.

use std::{future::poll_fn, task::Poll};

use tanda_model::{KvInput, QueueRequest, Request};

use super::inbox::Inbox;

/// This many cheap requests wake the shard immediately.
const GATHERED_MAX: usize = 32;

/// Like [`Inbox::try_send`], but leaves the wakeup for cheap requests to [`run`].
pub(super) fn try_send<O, Q>(inbox: &Inbox<O, Q>, requests: &mut Vec<Request>) {
    if requests.iter().all(is_cheap) {
        inbox.try_send_quietly(requests, GATHERED_MAX);
    } else {
        inbox.try_send(requests);
    }
}

/// Wakes the shard for cheap requests. Never returns.
pub(super) async fn run<O, Q>(inbox: &Inbox<O, Q>) {
    loop {
        inbox.wake_requested().await;
        behind_ready_tasks().await;
        // Each iteration finds more requests or is the last, so there are fewer than
        // `GATHERED_MAX`.
        loop {
            let before = inbox.gathered();
            // Returns after the runtime has polled all sockets, but before the woken tasks have
            // run.
            tokio::task::yield_now().await;
            behind_ready_tasks().await;
            if inbox.gathered() <= before {
                break;
            }
        }
        inbox.wake_shard();
    }
}

/// Whether this is a key-value command or a single message.
fn is_cheap(request: &Request) -> bool {
    if let Request::Queue(_, QueueRequest::Publish(batch)) = request {
        return batch.items.len() == 1;
    }
    matches!(request, Request::Kv(_, KvInput::Command(_)))
}

/// Yields to the back of the runtime's run queue.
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
