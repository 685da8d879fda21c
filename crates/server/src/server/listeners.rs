//! Starts the accept loops of the clients' listeners.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use tanda_management::http;
use tanda_model::VhostId;
use tanda_runtime::login::audit::Audit;
use tanda_runtime::{
    client::LocalClient,
    clock::{Clock, ClockWatcher},
    config::Config,
    credentials::node_key::NodeKey,
    listen::{
        AcceptLoop, ListenerConfig, Proxies, TlsConfig, WhenFull,
        connection_limit::ConnectionLimit, startup_gate::StartupGate, stop_requested,
    },
    login::users::Authenticator,
    settings,
    shard::{NodeMonitor, Shard},
    storage::disk::RealDisk,
};
use tanda_session::amaquet::{AmaquetConfig, Dialect};
use tanda_wire::firemq::frame::MAX_FRAME_BEFORE_WELCOME;
use tokio::{sync::watch, task::JoinSet};

use super::sockets::{self, BoundSocket, SocketPair, Sockets};
use crate::{
    protocols::{
        self, FireEndpoint, MessageLimits, Protocol, ProtocolService, SessionConfigs,
        SharedContext, Upgrades,
    },
    tls::CertificateUsers,
};

/// Time for connections to finish at shutdown.
const GRACE: Duration = Duration::from_secs(6);

/// The state that listeners need besides their sockets.
pub(super) struct ListenerDeps {
    pub(super) config: Arc<Config>,
    pub(super) clock: Clock,
    pub(super) clock_watcher: Arc<ClockWatcher>,
    pub(super) shard: Shard,
    pub(super) client: LocalClient,
    pub(super) authenticator: Arc<Authenticator>,
    pub(super) node_key: Arc<NodeKey>,
    pub(super) disk: Arc<RealDisk>,
    pub(super) tls: Option<watch::Receiver<TlsConfig>>,
    pub(super) addresses: Vec<(&'static str, SocketAddr)>,
    pub(super) http_connections_max: u32,
    pub(super) gate: StartupGate,
    pub(super) stop: watch::Receiver<bool>,
}

pub(super) struct Listeners<'a> {
    pub(super) deps: &'a ListenerDeps,
    pub(super) accept_loops: &'a mut JoinSet<()>,
    pub(super) helpers: &'a mut JoinSet<()>,
}

/// What the messaging protocols share.
#[derive(Clone)]
struct Messaging {
    context: SharedContext,
    limit: Arc<ConnectionLimit>,
}

impl Listeners<'_> {
    pub(super) fn open(&mut self, sockets: Sockets) {
        let deps = self.deps;
        let config = &*deps.config;
        let messaging = Messaging {
            context: deps.shared_context(),
            limit: ConnectionLimit::new(settings::count(config.limits_connections_max)),
        };
        deps.shard
            .quotas()
            .set_connections_max(messaging.limit.max());
        let [fila, amqp, firemq, amaquet, native, http] = sockets.clients;
        let advertised = fila
            .iter()
            .flatten()
            .next()
            .map_or(config.fila, |it| it.addr);
        self.listen_all(fila, &messaging, |addr| deps.fila(addr));
        let certificate_users = CertificateUsers::new(config, deps.shard.principals());
        self.listen_all(amqp, &messaging, |_| {
            any_vhost(protocols::Amqp {
                config: Arc::new(settings::amqp(config)),
                certificate_users: certificate_users.clone(),
            })
        });
        let fire = Arc::new(settings::fire(config));
        let new_fire = || protocols::Fire {
            config: Arc::clone(&fire),
            certificate_users: certificate_users.clone(),
        };
        self.listen_all(firemq, &messaging, |_| any_vhost(new_fire()));
        let (new_fila, context) = (deps.fila(advertised), messaging.context.clone());
        let upgrades = Upgrades {
            fire: Arc::new(context.service(new_fire())),
            fila: Arc::new(move |vhost| context.service(new_fila(vhost))),
            amaquet: Arc::new(self.open_amaquet(amaquet, native, &messaging)),
            gate: deps.gate.clone(),
            connection_limit: Arc::clone(&messaging.limit),
        };
        let over_web = (!config.no_firemq_ws).then(|| FireEndpoint {
            // Each WebSocket message is one FireMQ frame.
            limits: MessageLimits {
                unauthenticated_bytes_max: settings::count(MAX_FRAME_BEFORE_WELCOME),
                bytes_max: settings::usize_of(config.limits_firemq_max_frame),
            },
            hosts: config.http_hosts.clone(),
            origins: config.firemq_ws_origins.clone(),
            config: fire,
            context: messaging.context.clone(),
            connection_limit: Arc::clone(&messaging.limit),
        });
        self.open_http(http, &messaging, over_web, upgrades);
    }

    /// Both dialects count against the same limits. Returns a service of Tanda's dialect.
    fn open_amaquet(
        &mut self,
        own: SocketPair,
        native: SocketPair,
        messaging: &Messaging,
    ) -> ProtocolService<protocols::Amaquet> {
        let deps = self.deps;
        let facts = Arc::new(protocols::ServerStatistics::new(
            deps.clock.clone(),
            &messaging.limit,
        ));
        let shared = Arc::default();
        let mut patient = messaging.clone();
        patient.context.frame_timeout = settings::amaquet_frame_timeout(&deps.config);
        let mut open = |sockets, dialect, node: Arc<NodeKey>| {
            let configs =
                SessionConfigs::new(&deps.authenticator, |authentication| AmaquetConfig {
                    dialect,
                    vhost: deps.config.amaquet_vhost.clone(),
                    authentication,
                    limits: settings::amaquet_limits(&deps.config, dialect),
                    shared: Arc::clone(&shared),
                    node: Arc::clone(&node) as _,
                    facts: Arc::clone(&facts) as _,
                });
            let configs = Arc::new(configs);
            self.listen_all(sockets, &patient, |_| {
                let configs = Arc::clone(&configs);
                any_vhost(protocols::Amaquet { configs })
            });
            configs
        };
        open(
            native,
            Dialect::Published,
            Arc::new(deps.node_key.for_published_dialect()),
        );
        let configs = open(own, Dialect::Tanda, Arc::clone(&deps.node_key));
        patient.context.service(protocols::Amaquet { configs })
    }

    /// HTTP accepts at once, for health checks, and holds other requests itself.
    fn open_http(
        &mut self,
        sockets: SocketPair,
        messaging: &Messaging,
        fire: Option<FireEndpoint>,
        upgrades: Upgrades,
    ) {
        let count = sockets.iter().flatten().count();
        // A node of a cluster answers the other nodes even without an HTTP listener.
        if count == 0 && self.deps.config.cluster_listen.is_none() {
            return;
        }
        // A listener evicts only its own connections, so each has its own share of the limit.
        let share = settings::count(self.deps.http_connections_max) / count.max(1);
        let limits: Vec<_> = (0..count).map(|_| ConnectionLimit::new(share)).collect();
        let deps = self.deps.api_deps(messaging, limits.clone());
        let fire = fire.map(|it| Box::new(it) as _);
        let service = Arc::new(http::HttpService::start(
            deps,
            fire,
            Box::new(upgrades),
            self.helpers,
        ));
        for (socket, limit) in sockets.into_iter().flatten().zip(limits) {
            let config = ListenerConfig {
                limit_option: "the limit of HTTP connections",
                when_full: WhenFull::Wait,
                ..self.deps.listener(&socket, limit)
            };
            let accepting = AcceptLoop::new(config, Arc::clone(&service), socket.listener)
                .with_keepalive(self.deps.config.limits_tcp_keepalive);
            self.accept_loops
                .spawn(accepting.run(self.deps.stop.clone(), GRACE));
        }
    }

    /// Starts one protocol's listeners, with and without TLS. Until the gate opens, connections
    /// wait in the accept backlog.
    fn listen_all<P: Protocol, F: FnOnce(VhostId) -> P + Send + 'static>(
        &mut self,
        sockets: SocketPair,
        messaging: &Messaging,
        protocol: impl Fn(SocketAddr) -> F,
    ) {
        for socket in sockets.into_iter().flatten() {
            let Messaging { context, limit } = messaging.clone();
            let config = self.deps.listener(&socket, limit);
            let (gate, mut stop) = (self.deps.gate.clone(), self.deps.stop.clone());
            let protocol = protocol(socket.addr);
            let keepalive = self.deps.config.limits_tcp_keepalive;
            self.accept_loops.spawn(async move {
                let fila_vhost = tokio::select! {
                    vhost = gate.fila_vhost() => vhost,
                    () = stop_requested(&mut stop) => return,
                };
                let service = Arc::new(context.service(protocol(fila_vhost)));
                let accepting =
                    AcceptLoop::new(config, service, socket.listener).with_keepalive(keepalive);
                accepting.run(stop, GRACE).await;
            });
        }
    }
}

/// For a protocol whose settings do not depend on Fila's virtual host.
fn any_vhost<P>(protocol: P) -> impl FnOnce(VhostId) -> P {
    |_| protocol
}

impl ListenerDeps {
    fn fila(&self, addr: SocketAddr) -> impl Fn(VhostId) -> protocols::Fila + use<> {
        let (config, authenticator) = (Arc::clone(&self.config), Arc::clone(&self.authenticator));
        move |vhost| {
            let session = |mode| settings::session(&config, addr.to_string(), mode, vhost);
            let configs = SessionConfigs::new(&authenticator, session);
            protocols::Fila { configs }
        }
    }

    fn shared_context(&self) -> SharedContext {
        SharedContext {
            shard: self.shard.clone(),
            client: self.client.clone(),
            has_broker_wide_throttles: self.config.throttles_broker_wide,
            clock: self.clock.clone(),
            frame_timeout: self.config.limits_frame_timeout,
            memory: protocols::ConnectionMemory::new(
                settings::usize_of(self.config.limits_connections_memory),
                settings::usize_of(self.config.memory_limit),
                self.shard.connection_bytes(),
            ),
            authenticator: Arc::clone(&self.authenticator),
            audit: Arc::new(Audit::new(self.clock.clone(), self.config.memory_limit.0)),
            registry: Arc::default(),
        }
    }

    fn api_deps(&self, messaging: &Messaging, limits: Vec<Arc<ConnectionLimit>>) -> http::ApiDeps {
        let listeners = self.addresses.iter().filter(|it| it.0 != sockets::CLUSTER);
        let listeners = listeners.map(|&(name, addr)| http::Listener { name, addr });
        http::ApiDeps {
            clock_watcher: Arc::clone(&self.clock_watcher),
            authenticator: Arc::clone(&self.authenticator),
            node: NodeMonitor::new(self.shard.clone(), Arc::clone(&self.disk)),
            rpc: self.shard.rpc().cloned(),
            client: self.client.clone(),
            clock: self.clock.clone(),
            config: Arc::clone(&self.config),
            audit: Arc::clone(&messaging.context.audit),
            registry: Arc::clone(&messaging.context.registry),
            messaging_limit: Arc::clone(&messaging.limit),
            gate: self.gate.clone(),
            http_limits: limits,
            listeners: listeners.collect(),
            stop: self.stop.clone(),
            tls: self.tls.clone(),
        }
    }

    /// The settings of a messaging listener.
    fn listener(
        &self,
        socket: &BoundSocket,
        connection_limit: Arc<ConnectionLimit>,
    ) -> ListenerConfig {
        ListenerConfig {
            name: socket.name,
            connection_limit,
            limit_option: "limits.connections_max",
            when_full: WhenFull::Refuse,
            tls: self.tls.clone().filter(|_| socket.tls),
            proxies: Proxies::of(&self.config, socket.name),
            handshake_timeout: self.config.limits_handshake_timeout,
        }
    }
}
