//! Keeps a connection's entry in the registry current.

use std::sync::Arc;

use tanda_model::{ConnId, Millis};
use tanda_session::{Session, status::Summary};

use super::{Entry, Registry, Snapshot, Transport, entry::advance};
use crate::shard::Mailbox;

/// How often an active connection publishes its counters. Publishing locks and allocates, so it
/// must not happen for every message.
const PUBLISH_EVERY_MS: u64 = 1_000;

/// Owned by the connection's task. The entry is listed while the session is open.
#[derive(Debug)]
pub struct Presence {
    registry: Arc<Registry>,
    /// `None` if the socket was disconnected before its addresses were read.
    entry: Option<Arc<Entry>>,
    /// The published summary; `None` while the connection is not listed.
    summary: Option<Summary>,
    /// The earliest time to publish the counters again.
    publish_at: Millis,
    /// The counters may have changed since they were published.
    is_stale: bool,
    /// See [`Snapshot::is_user`].
    pub is_user: bool,
    /// Bytes of the protocol that were read.
    pub received_bytes: u64,
    /// Bytes of the protocol that were written.
    pub sent_bytes: u64,
}

impl Presence {
    /// The connection is not listed until its handshake is complete.
    pub fn new(
        registry: &Arc<Registry>,
        conn: ConnId,
        transport: Option<Transport>,
        mailbox: &Arc<Mailbox>,
        now: Millis,
    ) -> Self {
        let entry = transport.map(|it| Entry::new(conn, it, now, Arc::clone(mailbox)));
        Self {
            registry: Arc::clone(registry),
            entry: entry.map(Arc::new),
            summary: None,
            publish_at: now,
            is_stale: false,
            is_user: false,
            received_bytes: 0,
            sent_bytes: 0,
        }
    }

    /// Publishes a change of the session's summary. Call it before writing, so that a client that
    /// has read a reply finds its effect in the API.
    #[inline]
    pub fn follow(&mut self, session: &impl Session, now: Millis) {
        let summary = session.summary();
        if summary == self.summary {
            return;
        }
        let before = self.replace_summary(summary);
        self.publish(session, now);
        if let (None, Some(entry)) = (before, &self.entry) {
            self.registry.insert(Arc::clone(entry));
        }
    }

    /// Publishes the counters if that is due. Call it after each round of work.
    #[inline]
    pub fn on_activity(&mut self, session: &impl Session, now: Millis) {
        self.is_stale = self.summary.is_some();
        if now >= self.publish_at {
            self.publish(session, now);
        }
    }

    /// When to call [`Self::on_activity`], even if nothing else happens.
    pub fn deadline(&self) -> Option<Millis> {
        self.is_stale.then_some(self.publish_at)
    }

    /// Why an operator closed the connection, if one did.
    pub fn close_reason(&self) -> Option<&str> {
        self.entry.as_ref()?.close_reason()
    }

    /// Unlists the connection.
    pub fn leave(&mut self) {
        if self.summary.is_some() {
            self.replace_summary(None);
        }
    }

    fn replace_summary(&mut self, summary: Option<Summary>) -> Option<Summary> {
        self.registry.count(self.summary, summary);
        if let (None, Some(entry)) = (summary, &self.entry) {
            self.registry.remove(entry.conn);
        }
        std::mem::replace(&mut self.summary, summary)
    }

    fn publish(&mut self, session: &impl Session, now: Millis) {
        let (Some(summary), Some(entry)) = (self.summary, &self.entry) else {
            self.is_stale = false;
            return;
        };
        let (before, status) = (entry.status(), session.status());
        let channels = status.channels.iter();
        entry.publish(Snapshot {
            channel_meters: channels.map(|it| before.advance_channel(now, it)).collect(),
            session: status,
            is_user: self.is_user,
            is_blocked: summary.is_blocked,
            received: advance(before.received, now, self.received_bytes),
            sent: advance(before.sent, now, self.sent_bytes),
        });
        self.publish_at = now.after_ms(PUBLISH_EVERY_MS);
        self.is_stale = false;
    }
}

impl Drop for Presence {
    fn drop(&mut self) {
        self.leave();
    }
}
