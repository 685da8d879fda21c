//! Sends admin requests to the shard over one shared connection, for callers that have none of
//! their own: HTTP requests, logins and definitions.

use std::{
    collections::HashMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use tanda_engine::{
    AdminCall, AdminReply, AdminRequest, ConnId, ConnLimits, ConnRequest, Event, KvError, KvInput,
    KvReply, KvRequest, Outcome, ReplyTo, Request,
};
use tokio::{
    sync::oneshot,
    time::{sleep, timeout},
};

use crate::clock::Clock;
use crate::shard::{Mailbox, Shard};

/// Maximum number of requests in flight.
const REQUESTS_MAX: usize = 64;
/// Reply timeout. Replies wait for the disk like any other.
const REPLY_TIMEOUT: Duration = Duration::from_secs(10);
/// The pause before a request is repeated.
const RETRY_PAUSE: Duration = Duration::from_millis(100);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AdminError {
    /// The shard is overloaded.
    Busy,
    /// The broker is shutting down or unresponsive.
    Stopped,
    /// The log failed.
    StorageFailed,
    /// The cluster could not answer.
    Unavailable(Outcome),
}

/// A handle for admin requests. Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct AdminHandle {
    shard: Shard,
    conn: ConnId,
    pending: Arc<Mutex<Pending>>,
    is_retrying: bool,
}

#[derive(Debug, Default)]
struct Pending {
    next_token: u32,
    answers: HashMap<u32, oneshot::Sender<Event>>,
}

impl AdminHandle {
    /// Connects to the shard. `serve` must be running for replies to arrive.
    pub(crate) fn connect(shard: &Shard) -> (Self, Arc<Mailbox>) {
        let conn = shard.new_conn();
        let mailbox = Arc::new(Mailbox::default());
        shard.open(conn, Arc::clone(&mailbox));
        let limits = ConnLimits {
            outbound_bytes_max: 0,
            subscriptions_max: 0,
        };
        shard.try_send(&mut vec![Request::Conn(conn, ConnRequest::Connect(limits))]);
        let admin = Self {
            shard: shard.clone(),
            conn,
            pending: Arc::default(),
            is_retrying: false,
        };
        (admin, mailbox)
    }

    /// A handle whose `ask` repeats a request until it is answered. The request may take effect
    /// more than once.
    pub(crate) fn retrying(&self) -> Self {
        Self {
            is_retrying: true,
            ..self.clone()
        }
    }

    /// The cluster version in force. A single node always has the newest.
    pub(crate) fn cluster_version(&self) -> u16 {
        let view = self.shard.cluster();
        view.map_or(tanda_engine::CLUSTER_VERSION, |it| it.borrow().version)
    }

    /// False on a single node with one shard.
    pub(crate) fn has_groups(&self) -> bool {
        self.shard.cluster().is_some()
    }

    /// Routes replies to their callers. Never returns.
    pub(crate) async fn serve(self, mailbox: Arc<Mailbox>, clock: Clock) {
        let mut events = Vec::new();
        loop {
            mailbox.arrived().await;
            mailbox.take(&mut events);
            let mut pending = self.pending();
            for mut event in events.drain(..) {
                event.convert_to_wall_time(clock.engine_wall_offset());
                self.notify_connections(&event);
                let answer = token_of(&event).and_then(|token| pending.answers.remove(&token));
                if let Some(answer) = answer {
                    // The caller may have timed out.
                    drop(answer.send(event));
                }
            }
        }
    }

    /// Notifies connections of a deleted virtual host, even if the caller has timed out.
    fn notify_connections(&self, event: &Event) {
        if let Event::Admin { reply, .. } = event
            && let AdminReply::VhostDeleted(Ok(id)) = **reply
        {
            self.shard.mark_vhost_deleted(id);
        }
    }

    /// Sends a request and waits for the reply.
    pub(crate) async fn ask<C: AdminCall>(&self, call: C) -> Result<C::Reply, AdminError> {
        let request = call.into_request();
        let event = if self.is_retrying {
            Box::pin(self.repeat(request)).await?
        } else {
            self.send(|reply| Request::Admin { reply, request }).await?
        };
        let Event::Admin { reply, .. } = event else {
            return Err(AdminError::Stopped);
        };
        reply_to::<C>(*reply)
    }

    /// Runs a key-value command that does not block.
    pub(crate) async fn run_kv(
        &self,
        request: KvRequest,
    ) -> Result<Result<KvReply, KvError>, AdminError> {
        let command = KvInput::Command(request);
        let event = self.send(|reply| Request::Kv(reply, command)).await?;
        let Event::Kv { result, .. } = event else {
            return Err(AdminError::Stopped);
        };
        Ok(result)
    }

    async fn repeat(&self, request: AdminRequest) -> Result<Event, AdminError> {
        loop {
            let request = request.clone();
            match self.send(|reply| Request::Admin { reply, request }).await {
                Err(AdminError::Busy | AdminError::Stopped | AdminError::Unavailable(_)) => {
                    sleep(RETRY_PAUSE).await;
                }
                outcome @ (Ok(_) | Err(AdminError::StorageFailed)) => return outcome,
            }
        }
    }

    async fn send(&self, request: impl FnOnce(ReplyTo) -> Request) -> Result<Event, AdminError> {
        let (answer, receiver) = oneshot::channel();
        let token = self.register(answer).ok_or(AdminError::Busy)?;
        let reply = ReplyTo {
            conn: self.conn,
            token,
        };
        let mut requests = vec![request(reply)];
        self.shard.try_send(&mut requests);
        if !requests.is_empty() {
            self.pending().answers.remove(&token);
            return Err(AdminError::Busy);
        }
        match timeout(REPLY_TIMEOUT, receiver).await {
            Ok(Ok(Event::StorageFailed { .. })) => Err(AdminError::StorageFailed),
            Ok(Ok(Event::Unavailable { outcome, .. })) => Err(AdminError::Unavailable(outcome)),
            Ok(Ok(event)) => Ok(event),
            Ok(Err(_)) | Err(_) => {
                self.pending().answers.remove(&token);
                Err(AdminError::Stopped)
            }
        }
    }

    fn register(&self, answer: oneshot::Sender<Event>) -> Option<u32> {
        let mut pending = self.pending();
        if pending.answers.len() >= REQUESTS_MAX {
            return None;
        }
        let token = pending.next_token;
        pending.next_token = token.wrapping_add(1);
        pending.answers.insert(token, answer);
        Some(token)
    }

    fn pending(&self) -> MutexGuard<'_, Pending> {
        self.pending.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Unwraps the engine's reply to a `C`.
pub(crate) fn reply_to<C: AdminCall>(reply: AdminReply) -> Result<C::Reply, AdminError> {
    C::from_reply(reply).ok_or_else(|| {
        let request = std::any::type_name::<C>();
        tracing::error!(
            request,
            "bug: the engine's reply does not match the request"
        );
        AdminError::Stopped
    })
}

const fn token_of(event: &Event) -> Option<u32> {
    match event {
        Event::Admin { token, .. }
        | Event::Kv { token, .. }
        | Event::StorageFailed { token }
        | Event::Unavailable { token, .. } => Some(*token),
        Event::Queue(..) | Event::Watch(..) | Event::Blocked(_) => None,
    }
}
