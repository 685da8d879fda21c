//! What a connection does when its cluster node has no lease.
//!
//! Without a lease, the node cannot know whether the client's credentials were revoked, or whether
//! its messages have gone to other consumers.

use std::ops::Range;

use tanda_model::{Millis, QueueRequest, Request, SubRequest, WatchRequest};

use crate::Session;

/// How long a client waits for the lease to return. With the 3 s of the lease, this is longer
/// than several elections.
const WAIT_MS: u64 = 7_000;
pub(crate) const NODE_UNAVAILABLE: &str =
    "this node has lost contact with its cluster; connect to another node";

/// Keeps a connection from sending deliveries after the end of its node's lease, and closes the
/// connection if the lease does not return, so that its client moves to another node.
#[derive(Debug, Default)]
pub struct LeaseGuard {
    is_consumer: bool,
    /// The last value passed to [`Session::refuse_handshakes`].
    is_refusing: bool,
    /// Since when the session has had unsent deliveries at every check.
    unsent_since: Option<Millis>,
    /// Since when this connection has waited for a lease.
    waiting_since: Option<Millis>,
}

impl LeaseGuard {
    /// Follows a request of the session.
    pub const fn on_request(&mut self, request: &Request) {
        self.is_consumer |= matches!(
            request,
            Request::Sub(_, SubRequest::Subscribe(_) | SubRequest::Resume(..))
                | Request::Watch(_, WatchRequest::Start(_))
                | Request::Queue(_, QueueRequest::Get(_))
        );
    }

    /// Call it before and after each write, when the node's state changes, and at
    /// [`Self::deadline`]. The session's credentials must be at least as new as `lease`. If it
    /// returns false, the driver must close the connection without writing.
    #[must_use]
    pub fn check(&mut self, now: Millis, lease: &Range<Millis>, session: &mut dyn Session) -> bool {
        let has_ended = lease.end <= now;
        let waiting_since = self.waiting_since.unwrap_or(now).max(lease.start);
        self.waiting_since = (has_ended && !session.is_administrative()).then_some(waiting_since);
        if self.deadline().is_some_and(|at| at <= now) {
            self.waiting_since = None;
            session.on_node_unavailable(now);
        }
        // A node that has had no lease yet may be about to finish its first election.
        let is_refusing = has_ended && !lease.is_empty() && lease.end.after_ms(WAIT_MS) <= now;
        if core::mem::replace(&mut self.is_refusing, is_refusing) != is_refusing {
            session.refuse_handshakes(is_refusing);
        }
        let since = self.unsent_since.take().unwrap_or(now);
        if !session.has_unsent_deliveries() {
            return true;
        }
        if has_ended || since < lease.start {
            return session.withdraw_deliveries();
        }
        self.unsent_since = Some(since);
        true
    }

    /// Call it when a cluster node has begun to shut down. It limits the wait for a
    /// consumer, whose messages other nodes could deliver: some clients never confirm a close.
    pub fn on_closing(&mut self, now: Millis, session: &mut dyn Session) {
        self.waiting_since = None;
        if core::mem::take(&mut self.is_consumer) {
            // A closing session sends no second reason.
            session.on_forced_close(now, "");
        }
    }

    /// When the connection closes unless the lease returns.
    #[must_use]
    pub fn deadline(&self) -> Option<Millis> {
        self.waiting_since.map(|at| at.after_ms(WAIT_MS))
    }
}
