//! The in-process client, for callers without a session: HTTP requests, logins and definitions.
//!
//! Admin and key-value requests share one connection. Each publish and each consumer has its own,
//! because publishes that wait for a slow script would fill the shared one. The caller checks the
//! permissions.

mod connection;
mod consumer;
mod throttle_queues;

use std::{collections::HashMap, sync::Arc, time::Duration};

use parking_lot::Mutex;
use tanda_model::{
    AdminCall, AdminReply, AdminRequest, ClusterView, Event, KvError, KvInput, KvReply, KvRequest,
    Outcome, PublishBatch, PublishResult, QueueEvent, QueueRequest, Reasons, ReplyTo, Request,
    Subject,
};
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore, oneshot, watch},
    time::{sleep, timeout},
};

use self::connection::LocalConnection;
pub use self::{consumer::LocalConsumer, throttle_queues::ThrottleQueues};
use crate::{clock::Clock, shard::Shard};

/// Maximum number of requests in flight. Others wait, in order of arrival.
const REQUESTS_MAX: usize = 64;
/// The further requests in flight for all [`LocalClient::bulk`] clients together.
pub const BULK_REQUESTS_MAX: usize = 64;
/// How long a request waits for its turn.
const TURN_TIMEOUT: Duration = Duration::from_secs(10);
/// Reply timeout. Replies wait for the disk like any other.
const REPLY_TIMEOUT: Duration = Duration::from_secs(10);
/// A confirm also waits for the scripts of the target queues.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(30);
/// The pause before a request is repeated.
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// Why the engine did not answer a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClientError {
    /// The shard is overloaded.
    Busy,
    /// The broker is shutting down or unresponsive.
    Stopped,
    /// The log failed.
    StorageFailed,
    /// The cluster could not answer.
    Unavailable(Outcome),
}

/// Why a publish has no result.
#[derive(Debug)]
pub enum PublishFailure {
    /// The publisher has reached the rate limit that the text describes.
    RateLimited(String),
    /// The engine did not answer.
    Client(ClientError),
}

/// A client of the broker in the same process. Cheap to clone.
#[derive(Clone, Debug)]
pub struct LocalClient {
    shard: Shard,
    clock: Clock,
    connection: Arc<LocalConnection>,
    pending: Arc<Mutex<Pending>>,
    permits: Arc<Semaphore>,
    bulk_permits: Arc<Semaphore>,
    is_retrying: bool,
}

#[derive(Debug, Default)]
struct Pending {
    next_token: u32,
    requests: u64,
    /// A request keeps its permit until it is answered, even if its caller has left.
    answers: HashMap<u32, (oneshot::Sender<Event>, OwnedSemaphorePermit)>,
}

impl LocalClient {
    /// Connects to the shard. `serve` must be running for replies to arrive.
    pub fn connect(shard: &Shard, clock: Clock) -> Self {
        Self {
            shard: shard.clone(),
            clock,
            connection: Arc::new(LocalConnection::open(shard, 0)),
            pending: Arc::default(),
            permits: Arc::new(Semaphore::new(REQUESTS_MAX)),
            bulk_permits: Arc::new(Semaphore::new(BULK_REQUESTS_MAX)),
            is_retrying: false,
        }
    }

    /// A client whose `ask` repeats a request until it is answered. The request may take effect
    /// more than once.
    pub fn retrying(&self) -> Self {
        Self {
            is_retrying: true,
            ..self.clone()
        }
    }

    /// A client for sending many requests together, without delaying those of other callers.
    pub fn bulk(&self) -> Self {
        Self {
            permits: Arc::clone(&self.bulk_permits),
            ..self.clone()
        }
    }

    /// The cluster version in force. A single node always has the newest.
    pub fn cluster_version(&self) -> u16 {
        let view = self.shard.cluster();
        view.map_or(tanda_model::CLUSTER_VERSION, |it| it.borrow().version)
    }

    /// Watches this node's view of its cluster; `None` on a single node with one shard.
    pub fn cluster(&self) -> Option<watch::Receiver<Arc<ClusterView>>> {
        self.shard.cluster()
    }

    /// The admin and key-value requests that this client and its clones have sent.
    pub fn requests(&self) -> u64 {
        self.pending.lock().requests
    }

    /// Routes replies to their callers. Never returns.
    pub async fn serve(self) {
        loop {
            let events = self.connection.receive().await;
            let mut pending = self.pending.lock();
            for mut event in events {
                event.convert_to_wall_time(self.clock.engine_wall_offset());
                self.notify_connections(&event);
                let answer = token_of(&event).and_then(|token| pending.answers.remove(&token));
                if let Some((answer, _permit)) = answer {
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
    ///
    /// # Errors
    /// If the engine does not answer.
    pub async fn ask<C: AdminCall>(&self, call: C) -> Result<C::Reply, ClientError> {
        reply_to::<C>(self.ask_untyped(call.into_request()).await?)
    }

    /// Runs a key-value command that does not block.
    ///
    /// # Errors
    /// If the engine does not answer.
    pub async fn run_kv(
        &self,
        request: KvRequest,
    ) -> Result<Result<KvReply, KvError>, ClientError> {
        let command = KvInput::Command(request);
        let event = self.send(|reply| Request::Kv(reply, command)).await?;
        let Event::Kv { result, .. } = event else {
            return Err(ClientError::Stopped);
        };
        Ok(result)
    }

    /// Publishes one message within the rate limits of `subjects`, and waits for its confirm.
    ///
    /// # Errors
    /// After [`ClientError::Stopped`], the broker may still store the message.
    pub async fn publish(
        &self,
        message: PublishBatch,
        subjects: &[Subject],
    ) -> Result<(PublishResult, Reasons), PublishFailure> {
        let allowance = self.shard.quotas().take(subjects, self.clock.now(), 1);
        if let Some(refusal) = allowance.refusal {
            return Err(PublishFailure::RateLimited(refusal.error.to_string()));
        }
        let connection = LocalConnection::open(&self.shard, 0);
        let reply = connection.ask(QueueRequest::Publish(message), CONFIRM_TIMEOUT);
        let (event, reasons) = reply.await.map_err(PublishFailure::Client)?;
        if let QueueEvent::Published(results) = event
            && let Some(result) = results.first()
        {
            return Ok((*result, reasons));
        }
        Err(PublishFailure::Client(ClientError::Stopped))
    }

    /// Opens a consumer.
    pub fn consumer(&self) -> LocalConsumer {
        LocalConsumer {
            connection: LocalConnection::open(&self.shard, u64::MAX),
            held: Vec::new(),
        }
    }

    pub(crate) const fn shard(&self) -> &Shard {
        &self.shard
    }

    /// Like [`Self::ask`], without a timeout, for work whose duration has no bound.
    ///
    /// # Errors
    /// If the engine stops, or the cluster cannot answer.
    pub async fn ask_without_timeout<C: AdminCall>(
        &self,
        call: C,
    ) -> Result<C::Reply, ClientError> {
        let request = call.into_request();
        let sent = self.send_within(Duration::MAX, |reply| Request::Admin { reply, request });
        let Event::Admin { reply, .. } = sent.await? else {
            return Err(ClientError::Stopped);
        };
        reply_to::<C>(*reply)
    }

    /// Like [`Self::ask`], for a request that the engine holds until something happens. It does not
    /// count as a request in flight, so the caller must limit their number.
    ///
    /// # Errors
    /// If the engine does not answer.
    pub async fn ask_slowly<C: AdminCall>(&self, call: C) -> Result<C::Reply, ClientError> {
        let own = Self {
            permits: Arc::new(Semaphore::new(1)),
            ..self.clone()
        };
        own.ask(call).await
    }

    /// Not generic, so that it is compiled once for all calls.
    async fn ask_untyped(&self, mut request: AdminRequest) -> Result<AdminReply, ClientError> {
        loop {
            let retry = self.is_retrying.then(|| Box::new(request.clone()));
            let outcome = self.send(|reply| Request::Admin { reply, request }).await;
            request = match (outcome, retry) {
                (Ok(Event::Admin { reply, .. }), _) => return Ok(*reply),
                (Ok(_), _) => return Err(ClientError::Stopped),
                (Err(error @ ClientError::StorageFailed), _) | (Err(error), None) => {
                    return Err(error);
                }
                (Err(_), Some(retry)) => *retry,
            };
            sleep(RETRY_PAUSE).await;
        }
    }

    async fn send(&self, request: impl FnOnce(ReplyTo) -> Request) -> Result<Event, ClientError> {
        self.send_within(REPLY_TIMEOUT, request).await
    }

    async fn send_within(
        &self,
        limit: Duration,
        request: impl FnOnce(ReplyTo) -> Request,
    ) -> Result<Event, ClientError> {
        let (answer, receiver) = oneshot::channel();
        let permit = timeout(TURN_TIMEOUT, Arc::clone(&self.permits).acquire_owned()).await;
        let permit = permit.ok().and_then(Result::ok).ok_or(ClientError::Busy)?;
        let token = self.register(answer, permit);
        let error = match self.connection.send(token, request) {
            Ok(()) => match timeout(limit, receiver).await {
                Ok(Ok(event)) => return connection::check(event),
                Ok(Err(_)) | Err(_) => ClientError::Stopped,
            },
            Err(error) => error,
        };
        self.pending.lock().answers.remove(&token);
        Err(error)
    }

    fn register(&self, answer: oneshot::Sender<Event>, permit: OwnedSemaphorePermit) -> u32 {
        let mut pending = self.pending.lock();
        let token = pending.next_token;
        pending.next_token = token.wrapping_add(1);
        pending.requests += 1;
        pending.answers.insert(token, (answer, permit));
        token
    }
}

/// Unwraps the engine's reply to a `C`.
///
/// # Errors
/// If it is the reply to another request, which is a bug.
pub fn reply_to<C: AdminCall>(reply: AdminReply) -> Result<C::Reply, ClientError> {
    C::from_reply(reply).ok_or_else(|| {
        let request = std::any::type_name::<C>();
        tracing::error!(
            request,
            "bug: the engine's reply does not match the request"
        );
        ClientError::Stopped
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
