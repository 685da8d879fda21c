//! Connections without a session, like those of the in-process client.

use tanda_model::{ConnId, ConnLimits, ConnRequest, Request};

use super::{CHANNEL_MAX, Host};

impl Host {
    /// `None` if the process is down.
    pub(crate) fn connect_local(&mut self) -> Option<ConnId> {
        self.process.as_ref()?;
        self.next_conn += 1;
        let conn = ConnId(self.next_conn);
        let limits = ConnLimits {
            outbound_bytes_max: u64::MAX,
            subscriptions_max: u32::MAX,
        };
        self.local_mail.insert(conn.0, Vec::new());
        self.channel
            .push_back(Request::Conn(conn, ConnRequest::Connect(limits)));
        Some(conn)
    }

    pub(crate) fn disconnect_local(&mut self, conn: ConnId) {
        if self.local_mail.remove(&conn.0).is_some() {
            self.channel
                .push_back(Request::Conn(conn, ConnRequest::Disconnect));
        }
    }

    /// Local connections leave half of the channel to the sessions.
    pub(crate) fn accepts_local_requests(&self) -> bool {
        self.paused_until.is_none() && self.channel.len() < CHANNEL_MAX / 2
    }
}
