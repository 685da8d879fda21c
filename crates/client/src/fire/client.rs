//! The FireMQ client and its builder.

use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use tanda_wire::firemq::url::USER_DEFAULT;
use tanda_wire::firemq::{ReplyCode, Url};

use super::consume::Subscribe;
use super::core::{Answer, ConnectionConfig};
use super::delivery::{Delivery, Origin};
use super::error::{ConnectError, Rejection, RequestError};
use super::hosts::Hosts;
use super::message::{Message, Published, Unroutable};
use super::shell::job::{Call, Job, Outgoing, PublishJob};
use super::shell::protocol::FireMq;
use super::shell::web_socket::WebDial;
use super::topology::{Binding, DeclaredQueue, Exchange, Queue};
use crate::driver::connector::Servers;
use crate::driver::dial::{Dial, TcpDial, TlsDial};
use crate::driver::nodes::{Nodes, SYSTEM_RESOLVER};
use crate::driver::{Handle, Response, TaskConfig, start};
use crate::log::Log;
use crate::message::whole_ms;
use crate::policy::ReconnectPolicy;
use crate::state::{ConnectionState, StateListener};
use crate::tls::Tls;
use crate::token::TokenCache;

/// Default limit on unconfirmed publishes.
const PUBLISHES_MAX: usize = 1_024;

/// A connection to a broker, shared by all clones, subscriptions and deliveries.
///
/// One task on the current tokio runtime drives the connection. It closes on
/// [`close`](Self::close), or when all of these are dropped, after in-flight requests complete.
#[derive(Debug, Clone)]
pub struct FireClient {
    handle: Arc<Handle<FireMq>>,
}

impl FireClient {
    /// Connects to a URL with the default settings.
    ///
    /// The URL is `fire://user:password@host:port/vhost`, or `fires://` for TLS, with
    /// percent-encoded parts. User and password default to `guest`, the virtual host to `/`, and
    /// the port to 5673 (5674 for TLS). For WebSocket, use
    /// `ws://user:password@host:15672/fire?vhost=name`, or `wss://` and port 15671. For a cluster,
    /// list several hosts, as in `fire://a:5673,b:5673/vhost`.
    ///
    /// # Errors
    /// Fails if the URL is invalid, or the server is unreachable or rejects the connection. The
    /// initial connection is not retried; only a lost one is.
    pub async fn connect(url: impl Into<String>) -> Result<Self, ConnectError> {
        Self::builder(url).connect().await
    }

    /// Returns a builder for custom settings.
    pub fn builder(url: impl Into<String>) -> FireClientBuilder {
        FireClientBuilder::new(url.into())
    }

    /// Creates an exchange, or checks that it exists with the same settings.
    ///
    /// # Errors
    /// 406 if it exists with different settings, 403 without permission.
    pub async fn declare_exchange(&self, exchange: Exchange) -> Result<(), RequestError> {
        let fallback = exchange.fallback().map(Call::DeclareExchange);
        let call = Call::DeclareExchange(exchange);
        self.declare(call, fallback).await.map(drop)
    }

    /// The server does not say which setting differs, so the client tries the transient form.
    async fn declare(&self, call: Call, fallback: Option<Call>) -> Result<Answer, RequestError> {
        let differs = |error: &RequestError| error.code() == Some(ReplyCode::PreconditionFailed);
        match (self.call(call).await, fallback) {
            (Err(first), Some(fallback)) if differs(&first) => {
                let result = self.call(fallback).await;
                result.map_err(|second| if differs(&second) { first } else { second })
            }
            (result, _) => result,
        }
    }

    /// Checks that an exchange exists.
    ///
    /// # Errors
    /// 404 if it does not.
    pub async fn check_exchange(&self, name: impl Into<String>) -> Result<(), RequestError> {
        self.call(Call::CheckExchange(name.into())).await.map(drop)
    }

    /// Deletes an exchange and its bindings.
    ///
    /// # Errors
    /// 530 for a built-in exchange.
    pub async fn delete_exchange(&self, name: impl Into<String>) -> Result<(), RequestError> {
        let name = name.into();
        let if_unused = false;
        self.call(Call::DeleteExchange { name, if_unused })
            .await
            .map(drop)
    }

    /// Deletes an exchange if it has no bindings.
    ///
    /// # Errors
    /// 406 if it has bindings.
    pub async fn delete_unused_exchange(
        &self,
        name: impl Into<String>,
    ) -> Result<(), RequestError> {
        let name = name.into();
        let if_unused = true;
        self.call(Call::DeleteExchange { name, if_unused })
            .await
            .map(drop)
    }

    /// Creates a queue, or checks that it exists with the same settings.
    ///
    /// # Errors
    /// 406 if it exists with different settings, 405 if it is exclusive to another connection, 403
    /// without permission.
    pub async fn declare_queue(&self, queue: Queue) -> Result<DeclaredQueue, RequestError> {
        let asked = queue.name().to_owned();
        let fallback = queue.fallback().map(Call::DeclareQueue);
        let mut declared = declared(self.declare(Call::DeclareQueue(queue), fallback).await?);
        if declared.name.is_empty() {
            declared.name = asked;
        }
        Ok(declared)
    }

    /// Returns a queue's current name, ready message count and consumer count.
    ///
    /// # Errors
    /// 404 if the queue does not exist.
    pub async fn check_queue(
        &self,
        name: impl Into<String>,
    ) -> Result<DeclaredQueue, RequestError> {
        let call = Call::CheckQueue(name.into());
        Ok(declared(self.call(call).await?))
    }

    /// Deletes a queue and returns the number of messages deleted.
    ///
    /// # Errors
    /// 405 if it is exclusive to another connection.
    pub async fn delete_queue(&self, name: impl Into<String>) -> Result<u64, RequestError> {
        let call = Call::DeleteQueue {
            name: name.into(),
            if_unused: false,
            if_empty: false,
        };
        Ok(declared(self.call(call).await?).messages)
    }

    /// Deletes a queue if it has no consumers and no messages.
    ///
    /// # Errors
    /// 406 if it has either.
    pub async fn delete_idle_queue(&self, name: impl Into<String>) -> Result<(), RequestError> {
        let call = Call::DeleteQueue {
            name: name.into(),
            if_unused: true,
            if_empty: true,
        };
        self.call(call).await.map(drop)
    }

    /// Removes all ready messages from a queue and returns their number.
    ///
    /// # Errors
    /// 404 if the queue does not exist.
    pub async fn purge_queue(&self, name: impl Into<String>) -> Result<u64, RequestError> {
        let call = Call::Purge(name.into());
        Ok(declared(self.call(call).await?).messages)
    }

    /// Adds a binding. Adding an existing binding succeeds.
    ///
    /// # Errors
    /// 404 if the source or destination does not exist.
    pub async fn bind(&self, binding: Binding) -> Result<(), RequestError> {
        self.call(Call::Bind(binding)).await.map(drop)
    }

    /// Removes the binding that equals `binding`.
    ///
    /// # Errors
    /// 404 if the source or destination does not exist.
    pub async fn unbind(&self, binding: Binding) -> Result<(), RequestError> {
        self.call(Call::Unbind(binding)).await.map(drop)
    }

    /// Publishes a message and waits for its confirm.
    ///
    /// # Errors
    /// Fails if the message is rejected or its outcome is unknown; see [`RequestError`].
    pub async fn publish(&self, message: Message) -> Result<Published, RequestError> {
        self.submit(message).await?.await
    }

    /// Publishes a message without waiting for its confirm. Waits only if too many publishes are in
    /// flight. Messages are sent in submission order, even if the [`Confirm`] is dropped.
    ///
    /// # Errors
    /// Fails if the client is closed.
    pub async fn submit(&self, mut message: Message) -> Result<Confirm, RequestError> {
        if message.exchange.is_empty() {
            message.if_unroutable.get_or_insert(Unroutable::Fail);
        }
        let message = Outgoing::new(message);
        let permit = self.handle.window_permit(message.size()).await;
        let (reply, result) = Response::channel();
        self.handle.submit(Job::Publish(Box::new(PublishJob {
            message,
            reply: Some(reply),
            was_sent: false,
            _permit: permit,
        })))?;
        Ok(Confirm { result })
    }

    /// Publishes a message without requesting a confirm. Waits only if too much data is in flight.
    /// Rejections are reported by [`complaint`](Self::take_async_error).
    ///
    /// # Errors
    /// Fails if the message is mandatory.
    pub async fn post(&self, message: Message) -> Result<(), RequestError> {
        if message.if_unroutable == Some(Unroutable::Return) {
            return Err(RequestError::MandatoryUnconfirmed);
        }
        let message = Outgoing::new(message);
        let permit = self.handle.permit(message.size()).await;
        self.handle.submit(Job::Publish(Box::new(PublishJob {
            message,
            reply: None,
            was_sent: false,
            _permit: permit,
        })))
    }

    /// Starts building a subscription to a queue. Call [`open`](Subscribe::open) to subscribe.
    pub fn subscribe(&self, queue: impl Into<Arc<str>>) -> Subscribe {
        Subscribe::new(Arc::clone(&self.handle), queue.into())
    }

    /// Fetches one message, which must be settled. Returns `None` if no message is ready.
    ///
    /// # Errors
    /// 404 if the queue does not exist.
    pub async fn get(&self, queue: impl Into<String>) -> Result<Option<Delivery>, RequestError> {
        self.take(queue.into(), false).await
    }

    /// Fetches one message with automatic acknowledgement. Returns `None` if no message is ready.
    ///
    /// # Errors
    /// 404 if the queue does not exist. If the outcome is unknown, a message may be lost.
    pub async fn get_no_ack(
        &self,
        queue: impl Into<String>,
    ) -> Result<Option<Delivery>, RequestError> {
        self.take(queue.into(), true).await
    }

    /// Maps a queue's original name to its current name on the server. The two differ only for a
    /// server-named queue after a reconnect. Use the current name in `reply_to`.
    #[must_use]
    pub fn current_queue_name(&self, name: &str) -> String {
        self.handle.shared.current_name(name)
    }

    /// Takes the most recent server error that is not tied to a request: from a publish without a
    /// confirm, a settlement, or a redeclaration after a reconnect.
    #[must_use]
    pub fn take_async_error(&self) -> Option<Rejection> {
        self.handle.shared.take_async_error()
    }

    /// An alias of [`Self::take_async_error`].
    #[must_use]
    pub fn complaint(&self) -> Option<Rejection> {
        self.take_async_error()
    }

    /// Closes the client and all its clones: rejects new requests, waits up to 5 s for in-flight
    /// ones, ends subscriptions, then closes the connection.
    pub async fn close(self) {
        self.handle.close().await;
    }

    async fn call(&self, call: Call) -> Result<Answer, RequestError> {
        Ok(call.send(&self.handle).await?.answer)
    }

    async fn take(&self, queue: String, no_ack: bool) -> Result<Option<Delivery>, RequestError> {
        let replied = Call::Get { queue, no_ack }.send(&self.handle).await?;
        match replied.answer {
            Answer::Got { received, .. } => Ok(Some(Delivery::new(
                Origin::Get(Arc::clone(&self.handle)),
                no_ack,
                replied.generation,
                received,
            ))),
            // The task has checked that the reply matches the request.
            Answer::Empty | Answer::Done { .. } => Ok(None),
        }
    }
}

fn declared(answer: Answer) -> DeclaredQueue {
    match answer {
        Answer::Done {
            name,
            messages,
            consumers,
        } => DeclaredQueue {
            name,
            messages,
            consumers,
        },
        // The task has checked that the reply matches the request.
        Answer::Empty | Answer::Got { .. } => DeclaredQueue {
            name: String::new(),
            messages: 0,
            consumers: 0,
        },
    }
}

/// A future that resolves when the server confirms, returns or rejects a message.
#[derive(Debug)]
#[must_use = "await it to learn whether the message was accepted"]
pub struct Confirm {
    result: Response<Published, RequestError>,
}

impl Future for Confirm {
    type Output = Result<Published, RequestError>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        Pin::new(&mut self.result).poll(cx)
    }
}

/// The settings of a [`FireClient`].
#[derive(Debug, Clone)]
#[must_use = "call connect() to create the client"]
pub struct FireClientBuilder {
    url: Secret,
    tls: Option<Tls>,
    config: TaskConfig<ConnectionConfig>,
    publishes_max: usize,
}

/// A URL, which may hold a password.
#[derive(Clone)]
struct Secret(String);

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a URL")
    }
}

impl FireClientBuilder {
    fn new(url: String) -> Self {
        Self {
            url: Secret(url),
            tls: None,
            config: TaskConfig::default(),
            publishes_max: PUBLISHES_MAX,
        }
    }

    /// Sets the TLS configuration for `fires://` and `wss://` URLs. By default the server is
    /// verified against the system's CAs.
    pub fn tls(mut self, tls: Tls) -> Self {
        self.tls = Some(tls);
        self
    }

    /// Logs in with tokens instead of a password, and renews them. See
    /// [`ClientBuilder::token`](crate::ClientBuilder::token).
    pub fn token<F, E>(mut self, callback: impl Fn() -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = Result<String, E>> + Send,
        E: fmt::Display,
    {
        self.config.tokens = Some(TokenCache::new(callback));
        self
    }

    /// Sets the client name that the server displays.
    pub fn name(mut self, name: impl Into<String>) -> Self {
        self.config.connection.name = name.into();
        self
    }

    /// Sets the heartbeat interval; 20 s by default. The server may choose a shorter one. 0
    /// disables heartbeats, so only TCP keepalive and the request timeout detect a dead server.
    pub const fn heartbeat_s(mut self, seconds: u16) -> Self {
        self.config.connection.heartbeat_s = seconds;
        self
    }

    /// Sets the timeout for each address, including the handshake; 5 s by default.
    pub fn connect_timeout(mut self, timeout: Duration) -> Self {
        self.config.connect_timeout_ms = whole_ms(timeout);
        self
    }

    /// Sets how long a request may stay unanswered before the client treats the connection as lost;
    /// 60 s by default, and zero for no limit.
    ///
    /// The timeout applies neither to confirms nor while the server pauses publishers.
    pub fn request_timeout(mut self, timeout: Duration) -> Self {
        self.config.request_timeout_ms = whole_ms(timeout);
        self
    }

    /// Sets the idle time before TCP keepalive probes the server; 30 s by default, and zero for no
    /// probes. The connection is lost after twice that time without an answer.
    pub const fn tcp_keepalive(mut self, idle: Duration) -> Self {
        self.config.tcp_keepalive = idle;
        self
    }

    /// Sets the reconnect policy.
    pub const fn reconnect(mut self, policy: ReconnectPolicy) -> Self {
        self.config.reconnect = policy;
        self
    }

    /// Passes log lines to `sink` instead of standard error; `|_| ()` discards them. The client
    /// logs outages, each kind at most 10 times a minute.
    /// `sink` must not block.
    pub fn log(mut self, sink: impl Fn(&str) + Send + Sync + 'static) -> Self {
        self.config.log = Log::new(sink);
        self
    }

    /// Calls `listener` when the client loses its connection, restores it, or closes. The listener
    /// runs on the client's task, so it must not block.
    pub fn on_state_change(
        mut self,
        listener: impl Fn(ConnectionState) + Send + Sync + 'static,
    ) -> Self {
        self.config.listener = StateListener::new(listener);
        self
    }

    /// Sets the maximum number of unconfirmed publishes; 1,024 by default, 0 counts as 1.
    pub const fn publishes_max(mut self, publishes: usize) -> Self {
        self.publishes_max = publishes;
        self
    }

    /// Connects over TCP, TLS or WebSocket, depending on the URL.
    ///
    /// # Errors
    /// Fails if the URL is invalid, or the server is unreachable, rejects the connection or fails
    /// certificate verification.
    pub async fn connect(mut self) -> Result<FireClient, ConnectError> {
        let hosts = Hosts::parse(&self.url.0)?;
        if !hosts.url.scheme.is_tls() {
            return self.connect_framed(&hosts, |tcp| tcp).await;
        }
        let tls = match self.tls.take() {
            Some(tls) => tls,
            None => Tls::builder().build().map_err(ConnectError::Tls)?,
        };
        let dial = move |tcp| TlsDial {
            tcp,
            tls: tls.clone(),
        };
        self.connect_framed(&hosts, dial).await
    }

    /// Connects over a custom transport, using only the URL's user, password and virtual host.
    ///
    /// # Errors
    /// Fails if the URL is invalid, no stream can be opened, or the server rejects the connection.
    pub async fn connect_through<D: Dial>(self, dial: D) -> Result<FireClient, ConnectError> {
        let hosts = Hosts::parse(&self.url.0)?;
        self.connect_over(&hosts.url, Servers::One(dial)).await
    }

    async fn connect_framed<D: Dial>(
        self,
        Hosts { url, addresses }: &Hosts,
        below: impl Fn(TcpDial) -> D + Send + 'static,
    ) -> Result<FireClient, ConnectError> {
        if !url.scheme.is_websocket() {
            let nodes = Nodes::new(addresses, SYSTEM_RESOLVER, below);
            return self.connect_over(url, Servers::Cluster(nodes)).await;
        }
        let Url { scheme, target, .. } = url.clone();
        let nodes = Nodes::new(addresses, SYSTEM_RESOLVER, move |tcp| WebDial {
            url: format!("{}://{}{target}", scheme.name(), tcp.address),
            below: below(tcp),
        });
        self.connect_over(url, Servers::Cluster(nodes)).await
    }

    async fn connect_over<D: Dial>(
        self,
        url: &Url,
        servers: Servers<D>,
    ) -> Result<FireClient, ConnectError> {
        self.config.check().map_err(ConnectError::InvalidOption)?;
        let mut config = self.config;
        if config.tokens.is_some() && url.password != USER_DEFAULT {
            let problem = "the credentials are ambiguous: set a token or a password in the URL";
            return Err(ConnectError::InvalidOption(problem.to_owned()));
        }
        config.connection.vhost.clone_from(&url.vhost);
        config.connection.user.clone_from(&url.user);
        config.connection.password.clone_from(&url.password);
        let protocol = FireMq::default();
        let shared = Arc::clone(&protocol.shared);
        let commands = start(servers, config, protocol).await?;
        let handle = Handle::new(commands, shared, self.publishes_max);
        Ok(FireClient { handle })
    }
}
