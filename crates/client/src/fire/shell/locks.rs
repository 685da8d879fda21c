//! The queues that the client's previous connection may still lock.

use std::collections::BTreeSet;

use crate::fire::error::Rejection;

const RETRY_MS: u64 = 500;
/// The time in which a broker with default settings notices a dead connection without heartbeats.
const KEEPALIVE_MS: u64 = 90_000;
/// Covers an election and a cluster's grace period.
const MARGIN_MS: u64 = 15_000;

/// Queues have the application's names.
#[derive(Debug, Default)]
pub(super) struct Locks {
    /// How long the previous connection can keep a lock.
    wait_ms: u64,
    first_refusal_ms: Option<u64>,
    /// The queues that were locked in this pass of the recovery.
    locked: BTreeSet<String>,
    /// The queues of this pass; `None` in the first, which restores all.
    retried: Option<BTreeSet<String>>,
    /// The queues that have had their one further pass after a 404.
    vanished: BTreeSet<String>,
    pub(super) retry_at_ms: Option<u64>,
}

impl Locks {
    /// Takes the state of the lost connection. The broker ignores a paused client's heartbeats.
    pub(super) fn new(heartbeat_ms: u64, was_paused: bool) -> Self {
        let mut notice_ms = heartbeat_ms.saturating_mul(2);
        if heartbeat_ms == 0 || was_paused {
            notice_ms = notice_ms.max(KEEPALIVE_MS);
        }
        Self {
            wait_ms: notice_ms.saturating_add(MARGIN_MS),
            ..Self::default()
        }
    }

    /// Leaves a queue to the next pass. After the wait, explains the refusal and returns false.
    pub(super) fn defer(&mut self, now_ms: u64, queue: &str, refusal: &mut Rejection) -> bool {
        if now_ms - *self.first_refusal_ms.get_or_insert(now_ms) < self.wait_ms {
            self.locked.insert(queue.to_owned());
            return true;
        }
        refusal.message = format!(
            "{}; it was still locked {} s after the reconnect, so another client holds it: stop \
             that client, or use another queue",
            refusal.message,
            self.wait_ms / 1_000
        );
        false
    }

    /// Leaves a queue to the next pass, but only once. The previous connection may have ended
    /// during this pass, and taken an auto-delete queue or exchange with it.
    pub(super) fn defer_vanished(&mut self, queue: &str) -> bool {
        if self.vanished.insert(queue.to_owned()) {
            self.locked.insert(queue.to_owned());
        }
        self.locked.contains(queue)
    }

    /// Whether this pass restores the queue.
    pub(super) fn includes(&self, queue: &str) -> bool {
        !self.locked.contains(queue) && self.retried.as_ref().is_none_or(|it| it.contains(queue))
    }

    pub(super) const fn is_retrying(&self) -> bool {
        self.retried.is_some()
    }

    /// Whether every queue of this retry is still locked.
    pub(super) fn is_unchanged(&self) -> bool {
        self.retried.as_ref() == Some(&self.locked)
    }

    /// Ends a pass, and returns whether another follows.
    pub(super) fn schedule_retry(&mut self, now_ms: u64) -> bool {
        self.retry_at_ms = (!self.locked.is_empty()).then_some(now_ms + RETRY_MS);
        self.retried = Some(std::mem::take(&mut self.locked));
        self.retry_at_ms.is_some()
    }
}
