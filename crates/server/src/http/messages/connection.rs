//! A connection to the shard that lasts for one HTTP request.

use std::{sync::Arc, time::Duration};

use tanda_engine::{
    ConnId, ConnLimits, ConnRequest, Event, QueueEvent, QueueRequest, ReplyTo, Request,
};
use tokio::time::timeout;

use crate::{
    admin_handle::AdminError,
    shard::{Mailbox, Shard},
};

const REPLY_TIMEOUT: Duration = Duration::from_secs(10);

/// Dropping the connection requeues the messages that it holds.
pub(super) struct Connection {
    shard: Shard,
    conn: ConnId,
    mailbox: Arc<Mailbox>,
}

impl Connection {
    pub(super) fn open(shard: &Shard) -> Result<Self, AdminError> {
        let this = Self {
            shard: shard.clone(),
            conn: shard.new_conn(),
            mailbox: Arc::default(),
        };
        shard.open(this.conn, Arc::clone(&this.mailbox));
        let limits = ConnLimits {
            outbound_bytes_max: u64::MAX,
            subscriptions_max: 0,
        };
        this.send(Request::Conn(this.conn, ConnRequest::Connect(limits)))?;
        Ok(this)
    }

    /// Sends a request and waits for its reply. After an error, the connection must be dropped.
    pub(super) async fn ask(&self, request: QueueRequest) -> Result<QueueEvent, AdminError> {
        let reply = ReplyTo {
            conn: self.conn,
            token: 0,
        };
        self.send(Request::Queue(reply, request))?;
        let event = timeout(REPLY_TIMEOUT, self.next_event()).await;
        match event.map_err(|_elapsed| AdminError::Stopped)? {
            Event::Queue(_, event) => Ok(event),
            Event::StorageFailed { .. } => Err(AdminError::StorageFailed),
            Event::Unavailable { outcome, .. } => Err(AdminError::Unavailable(outcome)),
            Event::Admin { .. } | Event::Kv { .. } | Event::Watch(..) | Event::Blocked(_) => {
                Err(AdminError::Stopped)
            }
        }
    }

    async fn next_event(&self) -> Event {
        let mut events = Vec::new();
        loop {
            self.mailbox.arrived().await;
            self.mailbox.take(&mut events);
            if let Some(event) = events.pop() {
                return event;
            }
        }
    }

    fn send(&self, request: Request) -> Result<(), AdminError> {
        let mut requests = vec![request];
        self.shard.try_send(&mut requests);
        requests.is_empty().then_some(()).ok_or(AdminError::Busy)
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        let request = Request::Conn(self.conn, ConnRequest::Disconnect);
        self.shard.try_send(&mut vec![request]);
    }
}
