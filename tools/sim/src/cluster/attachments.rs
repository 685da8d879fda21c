//! Tracks how long connections have been cut off from the leader.

use std::collections::BTreeMap;

use tanda_model::{ConnRequest, Millis, Request};

use crate::invariants::commit_first::CONN_BITS;

/// How long a leader keeps the messages and queues of a connection that is not attached to it.
pub(crate) const GRACE_MS: u64 = 5_000;

#[derive(Default)]
pub(crate) struct Attachments {
    /// The engine's ID of each attached connection.
    attached: BTreeMap<u64, u64>,
    detached_since: BTreeMap<u64, Millis>,
    /// The end of the newest grace.
    pub(crate) detached_until: Millis,
}

impl Attachments {
    pub(crate) fn on_new_leader(&mut self, now: Millis) {
        self.detached_until = now.after_ms(GRACE_MS);
        for conn in core::mem::take(&mut self.attached).into_keys() {
            self.detached_since.insert(conn, now);
        }
    }

    /// Since when the connection of a request has been detached, if it is.
    pub(crate) fn detached_since(&self, request: &Request) -> Option<Millis> {
        self.detached_since
            .get(&(request.conn()?.0 & CONN_BITS))
            .copied()
    }

    /// Follows a request to the newest leader's engine.
    pub(crate) fn on_request(&mut self, now: Millis, request: &Request) {
        let Request::Conn(id, request) = request else {
            return;
        };
        let conn = id.0 & CONN_BITS;
        if matches!(request, ConnRequest::Detach) {
            self.detached_until = now.after_ms(GRACE_MS);
        }
        if matches!(request, ConnRequest::Attach(_)) {
            // A second attachment detaches the first.
            if self.attached.insert(conn, id.0).is_some() {
                self.detached_until = now.after_ms(GRACE_MS);
            }
            self.detached_since.remove(&conn);
        } else if matches!(request, ConnRequest::Detach | ConnRequest::Disconnect)
            && self.attached.get(&conn) == Some(&id.0)
        {
            self.attached.remove(&conn);
            self.detached_since.insert(conn, now);
        }
    }

    /// Takes a connection whose grace may have ended. It may be closed.
    pub(crate) fn take_expired(&mut self, now: Millis) -> Option<u64> {
        let has_expired = |_: &u64, since: &mut Millis| since.after_ms(GRACE_MS) <= now;
        let mut expired = self.detached_since.extract_if(.., has_expired);
        expired.next().map(|(conn, _)| conn)
    }
}
