//! A connection's registration with the shard.

use std::sync::Arc;

use tanda_model::{ConnId, ConnRequest, Request};
use tanda_runtime::shard::{Mailbox, Shard};

/// Tracks whether the shard knows a connection, and disconnects it if the task panics or is
/// dropped.
pub(super) struct Registration {
    shard: Shard,
    conn: ConnId,
    known: bool,
}

impl Registration {
    pub(super) fn new(shard: &Shard, conn: ConnId) -> Self {
        Self {
            shard: shard.clone(),
            conn,
            known: false,
        }
    }

    /// Call before sending a request. Returns true for the first one, after registering the mailbox
    /// with the shard.
    pub(super) fn note(&mut self, request: &Request, mailbox: &Arc<Mailbox>) -> bool {
        let connects = matches!(request, Request::Conn(_, ConnRequest::Connect(_)));
        if connects {
            self.shard.open(self.conn, Arc::clone(mailbox));
            self.known = true;
        } else if matches!(request, Request::Conn(_, ConnRequest::Disconnect)) {
            self.known = false;
        }
        connects
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        if self.known {
            let conn = self.conn;
            self.shard
                .try_send(&mut vec![Request::Conn(conn, ConnRequest::Disconnect)]);
        }
    }
}
