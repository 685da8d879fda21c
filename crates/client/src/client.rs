//! The Fila client and its builder.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use tanda_wire::fila::DEFAULT_PORT;
use tanda_wire::fila::control::NamePing;

use crate::admin::Admin;
use crate::consumer::Consumer;
use crate::default_name::default_name;
use crate::driver::connector::Servers;
use crate::driver::dial::{Dial, TcpDial, TlsDial};
use crate::driver::listed_hosts::ListedHosts;
use crate::driver::nodes::{Nodes, Resolver, SYSTEM_RESOLVER};
use crate::driver::{Handle, TaskConfig, start, start_in_background};
use crate::error::ConnectError;
use crate::fila::core::KeepaliveConfig;
use crate::fila::shell::client_state::ClientState;
use crate::fila::shell::connection::Settings;
use crate::fila::shell::protocol::Fila;
use crate::fila::shell::retry::Failover;
use crate::fila::shell::route_hints::RouteHints;
use crate::fila::shell::siblings::{Role, Siblings};
use crate::log::Log;
use crate::message::{HeaderNames, whole_ms};
use crate::policy::{OverloadRetry, ReconnectPolicy};
use crate::producer::Producer;
use crate::state::{ConnectionState, StateListener};
use crate::tls::Tls;
use crate::token::TokenCache;
use crate::trace::Tracer;

/// Default time for which a request is retried while a cluster has no leader.
const FAILOVER_WAIT_MS: u64 = 10_000;

/// A connection to a broker, shared by all handles created from it.
///
/// One task on the current tokio runtime drives the connection. It closes on
/// [`close`](Self::close), or when the client and all its handles, subscriptions and deliveries are
/// dropped, after in-flight requests complete.
#[derive(Debug, Clone)]
pub struct Client {
    handle: Arc<Handle<Fila>>,
}

impl Client {
    /// Connects to `host:port` with the default settings.
    ///
    /// # Errors
    /// Fails if the server is unreachable or rejects the connection. The initial connection is not
    /// retried; only a lost one is.
    pub async fn connect(address: impl Into<String>) -> Result<Self, ConnectError> {
        Self::builder().address(address).connect().await
    }

    /// Returns a builder for custom settings.
    pub fn builder() -> ClientBuilder {
        ClientBuilder::default()
    }

    /// Returns a handle for sending messages.
    #[must_use]
    pub fn producer(&self) -> Producer {
        Producer::new(Arc::clone(&self.handle))
    }

    /// Returns a handle for receiving messages.
    #[must_use]
    pub fn consumer(&self) -> Consumer {
        Consumer::new(Arc::clone(&self.handle))
    }

    /// Returns a handle for managing queues, configuration, API keys and the cluster.
    #[must_use]
    pub fn admin(&self) -> Admin {
        Admin::new(Arc::clone(&self.handle))
    }

    /// Closes the client and all its handles: rejects new requests, waits up to 5 s for in-flight
    /// ones, ends subscriptions, then closes the connection.
    pub async fn close(self) {
        self.handle.close().await;
    }
}

/// The settings of a [`Client`].
#[derive(Debug, Clone)]
#[must_use = "call connect() to create the client"]
pub struct ClientBuilder {
    address: String,
    pub(crate) tls: Option<Tls>,
    pub(crate) config: TaskConfig<Settings>,
    overload: OverloadRetry,
    failover_wait_ms: u64,
    name: String,
    header_names: HeaderNames,
    tracer: Tracer,
}

impl Default for ClientBuilder {
    fn default() -> Self {
        Self {
            address: format!("127.0.0.1:{DEFAULT_PORT}"),
            tls: None,
            config: TaskConfig::default(),
            overload: OverloadRetry::default(),
            failover_wait_ms: FAILOVER_WAIT_MS,
            name: default_name(),
            header_names: HeaderNames::default(),
            tracer: Tracer::default(),
        }
    }
}

impl ClientBuilder {
    /// Sets the server's `host:port`; `127.0.0.1:5555` by default. For a cluster, list several
    /// nodes with commas between them; the client uses the first that is ready.
    pub fn address(mut self, address: impl Into<String>) -> Self {
        self.address = address.into();
        self
    }

    /// Sets the API key, required if the server has authentication enabled.
    pub fn api_key(mut self, api_key: impl Into<String>) -> Self {
        self.config.connection.core.api_key = Some(api_key.into());
        self
    }

    /// Logs in with access tokens (JWTs) instead of an API key, and renews them without a
    /// reconnect. The client calls `callback` again when half of a token's remaining lifetime has
    /// passed. If the callback fails or takes over 10 s, the previous token stays in use.
    pub fn token<F, E>(mut self, callback: impl Fn() -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = Result<String, E>> + Send,
        E: fmt::Display,
    {
        self.config.tokens = Some(TokenCache::new(callback));
        self
    }

    /// Names the client in connection lists, consumer tags and the histories of messages; by
    /// default `HOST:PID`. An empty name is none, and with more than 255 bytes, connecting fails.
    pub fn name(mut self, name: impl Into<String>) -> Self {
        self.name = name.into();
        self
    }

    /// Sets the header for [`Message::priority`](crate::Message::priority); `tanda-priority` by
    /// default.
    pub fn priority_header(mut self, name: impl Into<String>) -> Self {
        self.header_names.priority = name.into();
        self
    }

    /// Sets the header for [`Message::ttl`](crate::Message::ttl); `tanda-ttl-ms` by default.
    pub fn ttl_header(mut self, name: impl Into<String>) -> Self {
        self.header_names.ttl = name.into();
        self
    }

    /// Records a span `send QUEUE` for each message, and a span `process QUEUE` for each run of a
    /// worker's handler. The headers `traceparent` and `tracestate` connect them.
    ///
    /// A `send` span is a child of the message's own `traceparent`, which is kept, or else of the
    /// current context. It ends when the caller receives or drops the confirmation.
    #[cfg(feature = "opentelemetry")]
    pub fn tracer_provider<P>(mut self, provider: &P) -> Self
    where
        P: opentelemetry::trace::TracerProvider<Tracer: Send + Sync + 'static>,
        <P::Tracer as opentelemetry::trace::Tracer>::Span: Send + Sync,
    {
        let tracer = Box::new(provider.tracer("tanda"));
        self.tracer = Tracer::new(opentelemetry::global::BoxedTracer::new(tracer));
        self
    }

    /// Enables TLS. The address must be a TLS listener.
    pub fn tls(mut self, tls: Tls) -> Self {
        self.tls = Some(tls);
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
    /// A redrive, a drain and a move have no timeout.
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

    /// Calls `listener` when the client loses its connection, restores it, or closes. In a cluster,
    /// moves to a leader and the additional connections of subscriptions are not reported.
    /// The listener runs on the client's task, so it must not block. Its panic is logged.
    pub fn on_state_change(
        mut self,
        listener: impl Fn(ConnectionState) + Send + Sync + 'static,
    ) -> Self {
        self.config.listener = StateListener::new(listener);
        self
    }

    /// Passes log lines to `sink` instead of standard error; `|_| ()` discards them. The client
    /// logs outages and the failures of workers, each kind at most 10 times a minute.
    /// `sink` must not block. If it panics, the client continues.
    pub fn log(mut self, sink: impl Fn(&str) + Send + Sync + 'static) -> Self {
        self.config.log = Log::new(sink);
        self
    }

    /// Sets the retry policy for an overloaded server. A [`Producer`] can override it.
    pub const fn overload_retry(mut self, policy: OverloadRetry) -> Self {
        self.overload = policy;
        self
    }

    /// Sets how long a request is retried after a cluster has rejected it for lack of a leader, or
    /// has named another node; 10 s by default. Zero returns such rejections to the caller.
    pub fn failover_wait(mut self, wait: Duration) -> Self {
        self.failover_wait_ms = whole_ms(wait);
        self
    }

    /// Sets the idle time before the client pings the server (15 s by default) and the timeout for
    /// the pong (30 s). With a node of a cluster, the defaults are 2 s and 3 s.
    pub fn keepalive(mut self, idle: Duration, answer_timeout: Duration) -> Self {
        self.config.connection.core.keepalive = KeepaliveConfig {
            ping_idle_ms: whole_ms(idle),
            pong_timeout_ms: whole_ms(answer_timeout),
        };
        self
    }

    /// Limits the bytes buffered for partially received responses and deliveries; 256 MiB by
    /// default.
    pub const fn body_bytes_max(mut self, bytes: usize) -> Self {
        self.config.connection.core.reassembly.total_bytes_max = bytes;
        self
    }

    /// Connects over TCP, or over TLS if [`tls`](Self::tls) was set.
    ///
    /// # Errors
    /// Fails if a setting is invalid, or the server is unreachable, rejects the connection or fails
    /// certificate verification.
    pub async fn connect(mut self) -> Result<Client, ConnectError> {
        let Some(tls) = self.tls.take() else {
            return self.connect_to_nodes(SYSTEM_RESOLVER, |tcp| tcp).await;
        };
        let dial = move |tcp| TlsDial {
            tcp,
            tls: tls.clone(),
        };
        self.connect_to_nodes(SYSTEM_RESOLVER, dial).await
    }

    /// Connects over a custom transport, ignoring the address, TCP and TLS settings. Such a client
    /// cannot follow redirects.
    ///
    /// # Errors
    /// Fails if no stream can be opened or the server rejects the connection.
    pub async fn connect_through<D: Dial>(self, dial: D) -> Result<Client, ConnectError> {
        self.connect_to(Servers::One(dial), None).await
    }

    pub(crate) async fn connect_to_nodes<D: Dial>(
        self,
        resolver: Resolver,
        dial: impl Fn(TcpDial) -> D + Clone + Send + 'static,
    ) -> Result<Client, ConnectError> {
        let address = self.address.clone();
        self.connect_with_siblings(move |leader| {
            let addresses = leader.map_or_else(|| address.clone(), |it| format!("{it},{address}"));
            Servers::Cluster(Nodes::new(&addresses, resolver, dial.clone()))
        })
        .await
    }

    /// Connects through `any`, and moves to a queue's leader if it is one of the `hosts`.
    #[cfg_attr(
        not(feature = "management"),
        expect(dead_code, reason = "only named jobs have a URL")
    )]
    pub(crate) async fn connect_to_hosts<D: Dial + Clone>(
        mut self,
        any: D,
        hosts: Vec<(String, D)>,
    ) -> Result<Client, ConnectError> {
        self.config.connection.listed_hosts = hosts.iter().map(|it| it.0.clone()).collect();
        // A sibling starts at any host too, and then follows the hint that it gets there.
        self.connect_with_siblings(move |_| {
            Servers::Listed(ListedHosts::new(any.clone(), hosts.clone()))
        })
        .await
    }

    /// `servers` takes the address of a sibling's leader.
    async fn connect_with_siblings<D: Dial>(
        self,
        servers: impl Fn(Option<&str>) -> Servers<D> + Send + 'static,
    ) -> Result<Client, ConnectError> {
        let own = servers(None);
        let settings = self.clone();
        let siblings = Siblings::new(Box::new(move |leader, first| {
            let protocol = settings.protocol(true, Role::Sibling);
            let config = TaskConfig {
                listener: StateListener::default(),
                ..settings.config.clone()
            };
            start_in_background(servers(Some(leader)), config, protocol, first)
        }));
        self.connect_to(own, Some(siblings)).await
    }

    fn protocol(&self, follows_redirects: bool, role: Role) -> Fila {
        let reconnect = self.config.reconnect;
        let failover = Failover {
            wait_ms: self.failover_wait_ms,
            follows_redirects,
            keeps_subscriptions: reconnect.enabled && reconnect.attempts_max.is_none(),
        };
        Fila::new(
            self.overload,
            failover,
            role,
            RouteHints::new(self.config.connection.listed_hosts.clone()),
            self.name.clone(),
            self.config.log.clone(),
        )
    }

    fn check(&self) -> Result<(), String> {
        self.config.check()?;
        let (bytes, max) = (self.name.len(), NamePing::NAME_BYTES_MAX);
        if bytes > max {
            return Err(format!(
                "the connection name has {bytes} bytes: use at most {max}"
            ));
        }
        if self.config.tokens.is_some() && self.config.connection.core.api_key.is_some() {
            return Err("the credentials are ambiguous: set an API key or a token".to_owned());
        }
        let HeaderNames { priority, ttl } = &self.header_names;
        if priority.is_empty() || ttl.is_empty() || priority == ttl {
            return Err(format!(
                "the priority and TTL headers are {priority:?} and {ttl:?}: use two different \
                 names that are not empty"
            ));
        }
        Ok(())
    }

    async fn connect_to<D: Dial>(
        self,
        servers: Servers<D>,
        siblings: Option<Siblings>,
    ) -> Result<Client, ConnectError> {
        self.check().map_err(ConnectError::InvalidOption)?;
        let protocol = self.protocol(siblings.is_some(), Role::Main(siblings));
        let shared = ClientState {
            overload: self.overload,
            leases: Arc::default(),
            log: self.config.log.clone(),
            header_names: self.header_names,
            tracer: self.tracer,
        };
        let commands = start(servers, self.config, protocol).await?;
        let handle = Handle::new(commands, shared, usize::MAX);
        Ok(Client { handle })
    }
}
