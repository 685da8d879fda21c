//! One in-process connection to the shard.

use std::{sync::Arc, time::Duration};

use tanda_model::{
    ConnId, ConnLimits, ConnRequest, Event, QueueEvent, QueueRequest, Reasons, ReplyTo, Request,
};
use tokio::time::timeout;

use super::ClientError;
use crate::shard::{Mailbox, Shard};

/// Dropping the connection requeues the messages that it holds.
#[derive(Debug)]
pub(super) struct LocalConnection {
    shard: Shard,
    conn: ConnId,
    mailbox: Arc<Mailbox>,
}

impl LocalConnection {
    pub(super) fn open(shard: &Shard, outbound_bytes_max: u64) -> Self {
        let (shard, conn, mailbox) = (shard.clone(), shard.new_conn(), Arc::default());
        shard.open(conn, Arc::clone(&mailbox));
        let limits = ConnLimits {
            outbound_bytes_max,
            subscriptions_max: 0,
        };
        // The inbox admits this request even when it is full.
        shard.try_send(&mut vec![Request::Conn(conn, ConnRequest::Connect(limits))]);
        Self {
            shard,
            conn,
            mailbox,
        }
    }

    /// Sends the only request in flight, and waits for its reply and the reasons that precede it.
    /// After an error, the connection must be dropped.
    pub(super) async fn ask(
        &self,
        request: QueueRequest,
        wait_max: Duration,
    ) -> Result<(QueueEvent, Reasons), ClientError> {
        self.send(0, |reply| Request::Queue(reply, request))?;
        let mut reasons = Reasons::default();
        while let Ok(events) = timeout(wait_max, self.receive()).await {
            for event in events {
                let Event::Queue(_, event) = check(event)? else {
                    return Err(ClientError::Stopped);
                };
                let QueueEvent::Reasons(texts) = event else {
                    return Ok((event, reasons));
                };
                reasons = texts;
            }
        }
        Err(ClientError::Stopped)
    }

    pub(super) fn send(
        &self,
        token: u32,
        request: impl FnOnce(ReplyTo) -> Request,
    ) -> Result<(), ClientError> {
        let conn = self.conn;
        let mut requests = vec![request(ReplyTo { conn, token })];
        self.shard.try_send(&mut requests);
        requests.is_empty().ok_or(ClientError::Busy)
    }

    /// Only one task may wait at a time.
    pub(super) async fn receive(&self) -> Vec<Event> {
        self.mailbox.arrived().await;
        let mut events = Vec::new();
        self.mailbox.take(&mut events);
        events
    }
}

impl Drop for LocalConnection {
    fn drop(&mut self) {
        let request = Request::Conn(self.conn, ConnRequest::Disconnect);
        self.shard.try_send(&mut vec![request]);
    }
}

/// Converts an event that reports a failed request to an error.
pub(super) fn check(event: Event) -> Result<Event, ClientError> {
    if let Event::Unavailable { outcome, .. } = event {
        Err(ClientError::Unavailable(outcome))
    } else if let Event::StorageFailed { .. } = event {
        Err(ClientError::StorageFailed)
    } else {
        Ok(event)
    }
}
