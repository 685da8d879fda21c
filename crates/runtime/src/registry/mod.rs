//! The open connections of all messaging protocols, for operators.
//!
//! Each connection publishes its status to its [`Entry`], and readers never wait for its task. A
//! stalled connection therefore cannot delay a list.

mod entry;
mod presence;

use std::{collections::BTreeMap, sync::Arc};

use parking_lot::Mutex;
use tanda_model::ConnId;
use tanda_session::status::Summary;

pub use self::{
    entry::{ChannelMeters, Entry, Snapshot, Transport},
    presence::Presence,
};

/// The connections that have completed their handshake and are not closing.
#[derive(Debug, Default)]
pub struct Registry {
    entries: Mutex<BTreeMap<ConnId, Arc<Entry>>>,
    totals: Mutex<Totals>,
}

/// Current numbers, and counters since startup.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Totals {
    /// Open connections.
    pub connections: u64,
    /// Connections that a resource alarm blocks.
    pub blocked: u64,
    /// Open channels.
    pub channels: u64,
    /// Connections opened since startup.
    pub connections_opened: u64,
    /// Connections closed since startup.
    pub connections_closed: u64,
    /// Channels opened since startup.
    pub channels_opened: u64,
    /// Channels closed since startup.
    pub channels_closed: u64,
}

impl Registry {
    /// `None` if the connection is not open on this node.
    pub fn find(&self, conn: ConnId) -> Option<Arc<Entry>> {
        self.entries.lock().get(&conn).cloned()
    }

    /// The oldest first.
    pub fn entries(&self) -> Vec<Arc<Entry>> {
        self.entries.lock().values().cloned().collect()
    }

    /// The sums over this node's connections.
    pub fn totals(&self) -> Totals {
        *self.totals.lock()
    }

    /// Removes a connection and asks its task to close it.
    pub fn force_close(&self, entry: &Entry, reason: &str) {
        self.remove(entry.conn);
        entry.request_close(reason);
    }

    fn insert(&self, entry: Arc<Entry>) {
        self.entries.lock().insert(entry.conn, entry);
    }

    fn remove(&self, conn: ConnId) {
        self.entries.lock().remove(&conn);
    }

    /// Counts a change of a connection's summary, where `None` is not open.
    fn count(&self, before: Option<Summary>, after: Option<Summary>) {
        let mut totals = self.totals.lock();
        totals.connections_opened += u64::from(before.is_none());
        totals.connections_closed += u64::from(after.is_none());
        totals.connections = totals.connections_opened - totals.connections_closed;
        let before = before.unwrap_or_default();
        let after = after.unwrap_or_else(|| Summary {
            channels_opened: before.channels_opened,
            ..Summary::default()
        });
        totals.blocked += u64::from(after.is_blocked);
        totals.blocked -= u64::from(before.is_blocked);
        totals.channels += u64::from(after.channels);
        totals.channels -= u64::from(before.channels);
        let opened = after.channels_opened.wrapping_sub(before.channels_opened);
        totals.channels_opened += u64::from(opened);
        totals.channels_closed = totals.channels_opened - totals.channels;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn totals_follow_a_connection_from_open_to_close() {
        let registry = Registry::default();
        let open = Some(Summary::default());
        let busy = Some(Summary {
            is_blocked: true,
            channels: 2,
            channels_opened: 5,
            revision: 0,
        });
        registry.count(None, open);
        registry.count(open, busy);
        let expected = Totals {
            connections: 1,
            blocked: 1,
            channels: 2,
            connections_opened: 1,
            connections_closed: 0,
            channels_opened: 5,
            channels_closed: 3,
        };
        assert_eq!(registry.totals(), expected);
        registry.count(busy, None);
        let expected = Totals {
            connections_opened: 1,
            connections_closed: 1,
            channels_opened: 5,
            channels_closed: 5,
            ..Totals::default()
        };
        assert_eq!(registry.totals(), expected);
    }
}
