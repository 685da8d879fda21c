//! The connections that must not publish.

use std::collections::BTreeMap;

use tanda_model::{ConnId, Event, Limit, Lsn};

use crate::leader::context::Cx;

/// The limits that block each connection. A connection resumes when the last one is released.
#[derive(Debug, Default)]
pub(crate) struct Blocked {
    conns: BTreeMap<ConnId, Vec<Limit>>,
}

impl Blocked {
    /// Blocks a [`tanda_model::PublishBatch::blockable`] connection. Its peer is told the first
    /// reason.
    pub(crate) fn block(
        &mut self,
        cx: &mut Cx<'_>,
        conn: ConnId,
        limit: Limit,
        reason: impl FnOnce() -> String,
    ) {
        let limits = self.conns.entry(conn).or_default();
        if limits.is_empty() {
            cx.emit(conn, Lsn::ZERO, Event::Blocked(Some(reason())));
        }
        if !limits.contains(&limit) {
            limits.push(limit);
        }
    }

    /// Releases the limits that have ended. Visits every blocked connection.
    pub(crate) fn release(&mut self, cx: &mut Cx<'_>, has_ended: impl Fn(Limit) -> bool) {
        self.conns.retain(|conn, limits| {
            limits.retain(|limit| !has_ended(*limit));
            if limits.is_empty() {
                cx.emit(*conn, Lsn::ZERO, Event::Blocked(None));
            }
            !limits.is_empty()
        });
    }

    pub(crate) fn has(&self, conn: ConnId) -> bool {
        self.conns.contains_key(&conn)
    }

    pub(crate) fn on_disconnect(&mut self, conn: ConnId) {
        self.conns.remove(&conn);
    }
}
