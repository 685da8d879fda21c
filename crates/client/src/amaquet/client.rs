//! The Amaquet client and its builder.

use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use super::command::Command;
use super::core::{ConnectionConfig, Hello, Login};
use super::error::{ConnectError, RequestError};
use super::reply::Reply;
use super::shell::protocol::{Amaquet, CallJob, Control, Job};
use super::shell::subscriber::Topic;
use super::subscription::Subscription;
use super::watch::ConnectionWatch;
use crate::driver::connector::Servers;
use crate::driver::dial::{Dial, TlsDial};
use crate::driver::nodes::{Nodes, SYSTEM_RESOLVER};
use crate::driver::{Handle, LossError, Response, TaskConfig, start};
use crate::log::Log;
use crate::message::whole_ms;
use crate::policy::ReconnectPolicy;
use crate::tls::Tls;
use crate::token::TokenCache;

/// Default limit on commands in flight; matches the server's default.
const COMMANDS_MAX: usize = 256;
/// Default subscription buffer size, in events.
const BUFFER_DEFAULT: u32 = 256;
/// Maximum subscription buffer size, in events.
const BUFFER_MAX: u32 = 65_536;

/// A connection to a broker, shared by all clones and subscriptions.
///
/// One task on the current tokio runtime drives the connection. It closes on
/// [`close`](Self::close), or when all clones and subscriptions are dropped, after in-flight
/// requests complete.
#[derive(Debug, Clone)]
pub struct AmaquetClient {
    handle: Arc<Handle<Amaquet>>,
}

impl AmaquetClient {
    /// Connects to `host:port` with the default settings.
    ///
    /// # Errors
    /// Fails if the server is unreachable, rejects the connection or requires an API key. The
    /// initial connection is not retried; only a lost one is.
    pub async fn connect(address: impl Into<String>) -> Result<Self, ConnectError> {
        Self::builder().address(address).connect().await
    }

    /// Returns a builder for custom settings.
    pub fn builder() -> AmaquetClientBuilder {
        AmaquetClientBuilder::default()
    }

    /// Returns the server information from the handshake.
    #[must_use]
    pub fn server(&self) -> Option<Hello> {
        Some(self.handle.shared.greeting().as_ref()?.0.clone())
    }

    /// Returns the authenticated identity, or `None` if no API key was sent.
    #[must_use]
    pub fn login(&self) -> Option<Login> {
        self.handle.shared.greeting().as_ref()?.1.clone()
    }

    /// Returns a watcher for disconnects and reconnects.
    #[must_use]
    pub fn watch(&self) -> ConnectionWatch {
        ConnectionWatch::new(self.handle.shared.state.subscribe())
    }

    /// Runs a command and waits for its result. Dropping the future cancels the command.
    ///
    /// # Errors
    /// Fails if the command is rejected or its outcome is unknown; see [`RequestError`].
    pub async fn run(&self, command: Command) -> Result<Reply, RequestError> {
        self.start(command).await?.await
    }

    /// Starts a command without waiting for its result. Waits only if too many commands are in
    /// flight.
    ///
    /// # Errors
    /// Fails if the client is closed.
    pub async fn start(&self, command: Command) -> Result<Running, RequestError> {
        let is_repeatable = command.only_reads();
        let payload = command.into_payload();
        let permit = self.handle.window_permit(payload.len()).await;
        let (reply, result) = Response::channel();
        let request_id = self.handle.shared.next_request_id();
        self.handle.submit(Job::Call(Box::new(CallJob {
            request_id,
            payload,
            reply,
            is_repeatable,
            was_sent: false,
            _permit: permit,
        })))?;
        Ok(Running {
            handle: Arc::clone(&self.handle),
            request_id,
            result: Some(result),
        })
    }

    /// Subscribes to a channel or a channel pattern (`*` matches one word, `#` any number),
    /// buffering up to 256 events. Creates the key if it does not exist.
    ///
    /// # Errors
    /// `WRONG_TYPE` if the key is an exchange other than a topic exchange, `FORBIDDEN` without
    /// permission.
    pub async fn subscribe(
        &self,
        key: impl Into<String>,
        channel: impl Into<String>,
    ) -> Result<Subscription, RequestError> {
        self.subscribe_with(key, channel, BUFFER_DEFAULT).await
    }

    /// Subscribes with a buffer of `buffer` events (clamped to 1..=65536) on both the server and
    /// the client.
    ///
    /// # Errors
    /// Same as [`subscribe`](Self::subscribe).
    pub async fn subscribe_with(
        &self,
        key: impl Into<String>,
        channel: impl Into<String>,
        buffer: u32,
    ) -> Result<Subscription, RequestError> {
        let (key, channel) = (key.into(), channel.into());
        let buffer = buffer.clamp(1, BUFFER_MAX) as usize;
        Subscription::open(&self.handle, Topic { key, channel }, buffer).await
    }

    /// Closes the client and all its clones: rejects new requests, waits up to 5 s for in-flight
    /// ones, ends subscriptions, then closes the connection.
    pub async fn close(self) {
        self.handle.close().await;
    }
}

/// A future for the result of a running command. Dropping it cancels the command.
#[derive(Debug)]
#[must_use = "dropping it cancels the command"]
pub struct Running {
    handle: Arc<Handle<Amaquet>>,
    request_id: u64,
    result: Option<Response<Reply, RequestError>>,
}

impl Running {
    /// Asks the server to cancel the command. The future resolves to `CANCELLED`, or to the result
    /// if the command already completed.
    pub fn cancel(&self) {
        self.handle.control(Control::Cancel(self.request_id));
    }
}

impl Future for Running {
    type Output = Result<Reply, RequestError>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let Some(result) = &mut self.result else {
            return Poll::Ready(Err(RequestError::closed(true)));
        };
        let result = ready!(Pin::new(result).poll(cx));
        self.result = None;
        Poll::Ready(result)
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        if self.result.is_some() {
            self.cancel();
        }
    }
}

/// The settings of an [`AmaquetClient`].
#[derive(Debug, Clone)]
#[must_use = "call connect() to create the client"]
pub struct AmaquetClientBuilder {
    address: String,
    tls: Option<Tls>,
    config: TaskConfig<ConnectionConfig>,
    commands_max: usize,
}

impl Default for AmaquetClientBuilder {
    fn default() -> Self {
        Self {
            address: "127.0.0.1:7272".to_owned(),
            tls: None,
            config: TaskConfig::default(),
            commands_max: COMMANDS_MAX,
        }
    }
}

impl AmaquetClientBuilder {
    /// Sets the server's `host:port`; 127.0.0.1:7272 by default. For a cluster, list several nodes
    /// with commas between them; the client uses the first that is ready.
    pub fn address(mut self, address: impl Into<String>) -> Self {
        self.address = address.into();
        self
    }

    /// Encrypts the connection.
    pub fn tls(mut self, tls: Tls) -> Self {
        self.tls = Some(tls);
        self
    }

    /// Sets the API key. It is sent only after the server has proved its identity, and in plain
    /// text unless TLS is used.
    pub fn api_key(mut self, api_key: impl Into<String>) -> Self {
        self.config.connection.api_key = Some(api_key.into());
        self
    }

    /// Logs in with tokens instead of an API key, and renews them. See
    /// [`ClientBuilder::token`](crate::ClientBuilder::token).
    pub fn token<F, E>(mut self, callback: impl Fn() -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = Result<String, E>> + Send,
        E: fmt::Display,
    {
        self.config.tokens = Some(TokenCache::new(callback));
        self
    }

    /// Pins the node's public key ([`Hello::public_key`]). By default any key is accepted.
    /// The client passes over the nodes that have another key.
    pub const fn server_key(mut self, public_key: [u8; 32]) -> Self {
        self.config.connection.server_key = Some(public_key);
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
    /// A blocking command's own wait is added to the timeout.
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

    /// Sets the maximum number of commands in flight, including blocking ones; further commands
    /// wait in the client. Defaults to 256, the server's default limit. 0 counts as 1.
    pub const fn commands_max(mut self, commands: usize) -> Self {
        self.commands_max = commands;
        self
    }

    /// Connects over TCP, or over TLS if [`tls`](Self::tls) was set.
    ///
    /// # Errors
    /// Same as [`AmaquetClient::connect`], plus TLS failures.
    pub async fn connect(mut self) -> Result<AmaquetClient, ConnectError> {
        let Some(tls) = self.tls.take() else {
            let nodes = Nodes::new(&self.address, SYSTEM_RESOLVER, |tcp| tcp);
            return self.connect_to(Servers::Cluster(nodes)).await;
        };
        let dial = move |tcp| TlsDial {
            tcp,
            tls: tls.clone(),
        };
        let nodes = Nodes::new(&self.address, SYSTEM_RESOLVER, dial);
        self.connect_to(Servers::Cluster(nodes)).await
    }

    /// Connects over a custom transport.
    ///
    /// # Errors
    /// Fails if no stream can be opened or the server rejects the connection.
    pub async fn connect_through<D: Dial>(self, dial: D) -> Result<AmaquetClient, ConnectError> {
        self.connect_to(Servers::One(dial)).await
    }

    async fn connect_to<D: Dial>(self, servers: Servers<D>) -> Result<AmaquetClient, ConnectError> {
        self.config.check().map_err(ConnectError::InvalidOption)?;
        if self.config.tokens.is_some() && self.config.connection.api_key.is_some() {
            let problem = "the credentials are ambiguous: set an API key or a token";
            return Err(ConnectError::InvalidOption(problem.to_owned()));
        }
        let protocol = Amaquet::default();
        let shared = Arc::clone(&protocol.shared);
        let commands = start(servers, self.config, protocol).await?;
        let handle = Handle::new(commands, shared, self.commands_max);
        Ok(AmaquetClient { handle })
    }
}
