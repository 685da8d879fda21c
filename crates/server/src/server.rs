//! Starts and stops a broker.

mod recovery;
pub(crate) mod sockets;
mod start_error;

use std::{net::SocketAddr, path::Path, sync::Arc, time::Duration};

use tanda_engine::VhostId;
use tanda_node::Node;
use tanda_session::fila::Authentication;
use tanda_wal::Disk as _;
use tokio::{
    sync::{mpsc, watch},
    task::JoinSet,
    time::timeout,
};

use crate::{
    admin_handle::AdminHandle,
    alarms,
    clock::Clock,
    config::{Config, ConfiguredSecret},
    connection_limit::ConnectionLimit,
    data_dir::{DataDir, DataDirError},
    definitions,
    disk::RealDisk,
    freed_memory,
    host::Host,
    http,
    keys::{self, BootstrapError},
    listen::{self, AcceptLoop, Service},
    node_key::NodeKey,
    notify::Notifier,
    open_files, platform, protocols, settings,
    shard::{Shard, Threads},
    temp_dir::TempDir,
    tls::{Certificates, TlsFiles},
    users::{self, Authenticator},
};
use recovery::recover;
use sockets::{Socket, SocketPair, Sockets};
pub use start_error::StartError;

/// Time for connections to finish at shutdown.
const GRACE: Duration = Duration::from_secs(6);
/// Further time for the shard to finish and sync.
const SYNC_GRACE: Duration = Duration::from_secs(3);

/// A running broker.
#[derive(Debug)]
pub struct Server {
    shard: Shard,
    threads: Threads,
    stop: watch::Sender<bool>,
    accept_loops: JoinSet<()>,
    /// Background tasks that run until shutdown.
    helpers: JoinSet<()>,
    certificates: Option<Arc<Certificates>>,
    addresses: Vec<(&'static str, SocketAddr)>,
    http_connections_max: u32,
    /// Released after everything that uses it.
    data_dir: DataDir,
    /// The data directory of an ephemeral broker; removed last.
    temporary: Option<TempDir>,
}

/// The connection limit of a listener.
#[derive(Clone)]
struct NamedLimit {
    counter: Arc<ConnectionLimit>,
    /// How the server log names the limit.
    option: &'static str,
}

impl NamedLimit {
    const fn new(counter: Arc<ConnectionLimit>, option: &'static str) -> Self {
        Self { counter, option }
    }
}

impl Server {
    /// Recovers the data directory and opens the listeners. Requires a tokio runtime.
    ///
    /// # Errors
    /// See [`StartError`].
    pub async fn start(config: Arc<Config>) -> Result<Self, StartError> {
        Self::start_with_notifier(config, &Notifier::default()).await
    }

    pub(crate) async fn start_with_notifier(
        config: Arc<Config>,
        notifier: &Notifier,
    ) -> Result<Self, StartError> {
        // Do the steps that fail fast first: an address in use should not wait for recovery.
        let files = TlsFiles::of(&config);
        let certificates = files.map(Certificates::load).transpose();
        let certificates = certificates.map_err(StartError::Tls)?;
        let secret = keys::bootstrap_secret(&config).map_err(StartError::Bootstrap)?;
        let sockets = Sockets::bind(&config)?;
        let mut config = Arc::unwrap_or_clone(config);
        let temporary = config.ephemeral.then(|| use_temp_dir(&mut config));
        let data_dir = DataDir::open(&config.data_dir).map_err(StartError::DataDir)?;
        let node_key = data_dir.node_key().map_err(StartError::DataDir)?;
        let host = Host {
            memory_bytes: platform::memory_bytes(),
            open_files_max: open_files::limit(),
            layout: data_dir.layout().map_err(StartError::DataDir)?,
        };
        let fitted = host.fit(&mut config, &mut |warning| tracing::warn!("{warning}"));
        let http_connections_max = fitted.map_err(StartError::Limits)?;
        let mut node = recover(&config, &data_dir, host.layout.segment_bytes, notifier)?;
        let authentication = prepare_logins(&mut node, &mut config, secret.as_ref());
        let authentication = authentication.map_err(StartError::Bootstrap)?;
        let config = Arc::new(config);
        let clock = Clock::start(node.clock_floor());
        node.on_preparing();
        let limits = settings::inbox(&config);
        let scripts = settings::scripts(&config);
        let shard = Shard::start(node, clock, limits, scripts);
        let (shard, threads) = shard.map_err(StartError::Thread)?;
        let (stop, _) = watch::channel(false);
        let mut server = Self {
            shard,
            threads,
            stop,
            accept_loops: JoinSet::new(),
            helpers: JoinSet::new(),
            certificates,
            addresses: Vec::new(),
            http_connections_max,
            data_dir,
            temporary,
        };
        server.spawn_helpers(&config);
        let disk = server.watch_disk(&config).map_err(StartError::DataDir)?;
        let (admin, mailbox) = AdminHandle::connect(&server.shard);
        server.helpers.spawn(admin.clone().serve(mailbox));
        let rules = settings::logins(&config, authentication);
        let (rehash, hashes) = mpsc::channel(users::REHASHES_MAX);
        server
            .helpers
            .spawn(users::write_hashes(hashes, admin.clone()));
        let principals = server.shard.principals();
        let authenticator = Authenticator::new(principals, clock, rules, rehash);
        let fila_vhost = definitions::ensure_vhost(&config.fila_vhost, &admin).await;
        let fila_vhost = fila_vhost.map_err(StartError::FilaVhost)?;
        load_objects(&config, &admin, &authenticator).await?;
        let deps = ListenerDeps {
            fila_vhost,
            clock,
            authentication,
            authenticator: Arc::new(authenticator),
            admin,
            node_key: Arc::new(node_key),
            disk,
        };
        server.shard.note_serving();
        server.open(Arc::clone(&config), deps, sockets);
        server.warn_of_open_listeners(&config, authentication);
        Ok(server)
    }

    fn warn_of_open_listeners(&self, config: &Config, authentication: Authentication) {
        let users = Arc::clone(&self.shard.principals().borrow().users);
        let listeners = self.addresses.iter().map(|(name, _)| *name);
        let warning = users::open_listeners_warning(config, authentication, &users, listeners);
        if let Some(warning) = warning {
            tracing::warn!("{warning}");
        }
    }

    fn spawn_helpers(&mut self, config: &Config) {
        if let Some(certificates) = self.certificates.clone() {
            let watching = certificates.watch(config.tls_reload_interval);
            self.helpers.spawn(watching);
        }
        let broadcaster = self.shard.broadcaster().clone();
        let calling = broadcaster.run(self.shard.clone(), self.stop.subscribe());
        self.helpers.spawn(calling);
        self.helpers.spawn(self.shard.clone().gather());
        self.helpers.spawn(freed_memory::release_periodically());
    }

    fn watch_disk(&mut self, config: &Config) -> Result<Arc<RealDisk>, DataDirError> {
        let disk = Arc::new(self.data_dir.shard()?);
        let watched = Arc::clone(&disk);
        let free = move || watched.free_bytes();
        let alarms = self.shard.alarms().clone();
        let least = config.disk_alarm.0;
        let watching = alarms::watch_disk(free, least, alarms::DISK_EVERY, alarms);
        self.helpers.spawn(watching);
        Ok(disk)
    }

    fn open(&mut self, config: Arc<Config>, deps: ListenerDeps, sockets: Sockets) {
        let (fila_vhost, clock) = (deps.fila_vhost, deps.clock);
        let (authentication, authenticator) = (deps.authentication, deps.authenticator);
        let commons = self.shared_context(&config, clock, &authenticator);
        let (audit, registry) = (Arc::clone(&commons.audit), Arc::clone(&commons.registry));
        let connections = ConnectionLimit::new(settings::count(config.limits_connections_max));
        let limit = NamedLimit::new(Arc::clone(&connections), "limits.connections_max");
        let [fila, amqp, firemq, amaquet, http] = sockets.by_protocol();
        let session = |addr| settings::session(&config, addr, authentication, fila_vhost);
        self.listen_all(&config, fila, &limit, &commons, |socket| protocols::Fila {
            config: Arc::new(session(socket.addr.to_string())),
        });
        let certificate_users = users::CertificateUsers::new(&config, self.shard.principals());
        self.listen_all(&config, amqp, &limit, &commons, |_| protocols::Amqp {
            config: Arc::new(settings::amqp(&config)),
            certificate_users: certificate_users.clone(),
        });
        let fire = Arc::new(settings::fire(&config));
        self.listen_all(&config, firemq, &limit, &commons, |_| protocols::Fire {
            config: Arc::clone(&fire),
            certificate_users: certificate_users.clone(),
        });
        let facts = Arc::new(protocols::Facts::new(clock, &connections));
        let session = settings::amaquet(&config, authentication, deps.node_key, facts);
        let session = Arc::new(session);
        let patient = commons.with_frame_timeout(settings::amaquet_frame_timeout(&config));
        self.listen_all(&config, amaquet, &limit, &patient, |_| protocols::Amaquet {
            config: Arc::clone(&session),
        });
        let over_web = (!config.no_firemq_ws).then(|| http::Fire {
            limits: settings::web_messages(&config),
            hosts: config.http_hosts.clone(),
            origins: config.firemq_ws_origins.clone(),
            config: fire,
            commons,
            connection_limit: Arc::clone(&connections),
        });
        let (shard, stop) = (self.shard.clone(), self.stop.subscribe());
        let certificates = self.certificates.clone();
        let api_state = |connection_limit, listeners| http::ApiState {
            browsing: http::Browsing::default(),
            principals: shard.principals(),
            authenticator,
            sessions: http::Sessions::default(),
            shard,
            admin: deps.admin,
            clock,
            config: Arc::clone(&config),
            authentication,
            audit,
            registry,
            fila: connections,
            fila_vhost,
            connections: connection_limit,
            listeners,
            stop,
            disk: deps.disk,
            certificates,
            census: http::Census::default(),
            history: Arc::default(),
        };
        self.open_http(&config, http, api_state, over_web);
    }

    fn shared_context(
        &self,
        config: &Config,
        clock: Clock,
        authenticator: &Arc<Authenticator>,
    ) -> protocols::SharedContext {
        protocols::SharedContext {
            shard: self.shard.clone(),
            clock,
            frame_timeout: config.limits_frame_timeout,
            memory: protocols::ConnectionMemory::new(
                settings::usize_of(config.limits_connections_memory),
                settings::usize_of(config.memory_limit),
                self.shard.connection_bytes(),
            ),
            authenticator: Arc::clone(authenticator),
            audit: Arc::default(),
            registry: Arc::default(),
        }
    }

    fn open_http(
        &mut self,
        config: &Config,
        sockets: SocketPair,
        api_state: impl FnOnce(Vec<Arc<ConnectionLimit>>, Vec<http::Listener>) -> http::ApiState,
        fire: Option<http::Fire>,
    ) {
        if sockets.iter().all(Option::is_none) {
            return;
        }
        // A listener evicts only its own connections, so each has its own share of the limit.
        let count = sockets.iter().flatten().count();
        let share = |_| ConnectionLimit::new(settings::count(self.http_connections_max) / count);
        let connection_limit: Vec<_> = (0..count).map(share).collect();
        let http = sockets.iter().flatten().map(|it| (it.name, it.addr));
        let all = self.addresses.iter().copied().chain(http);
        let listeners = all.map(|(name, addr)| http::Listener { name, addr });
        let state = api_state(connection_limit.clone(), listeners.collect());
        self.helpers.spawn(http::History::record(&state));
        let http = Arc::new(http::Server::new(state, fire));
        for (socket, connection_limit) in sockets.into_iter().flatten().zip(connection_limit) {
            let connection_limit =
                NamedLimit::new(connection_limit, "the limit of HTTP connections");
            self.listen(config, socket, connection_limit, Arc::clone(&http));
        }
    }

    /// Starts one protocol's listeners, with and without TLS.
    fn listen_all<P: protocols::Protocol>(
        &mut self,
        config: &Config,
        sockets: SocketPair,
        connection_limit: &NamedLimit,
        commons: &protocols::SharedContext,
        protocol: impl Fn(&Socket) -> P,
    ) {
        for socket in sockets.into_iter().flatten() {
            let service = Arc::new(commons.service(protocol(&socket)));
            self.listen(config, socket, connection_limit.clone(), service);
        }
    }

    fn listen<S: Service>(
        &mut self,
        config: &Config,
        socket: Socket,
        connection_limit: NamedLimit,
        service: Arc<S>,
    ) {
        let tls = self.certificates.clone().filter(|_| socket.tls);
        let listener_config = listen::ListenerConfig {
            name: socket.name,
            connection_limit: connection_limit.counter,
            limit_option: connection_limit.option,
            tls,
            handshake_timeout: config.limits_handshake_timeout,
        };
        let listening = AcceptLoop::new(listener_config, service, socket.listener);
        self.accept_loops
            .spawn(listening.run(self.stop.subscribe(), GRACE));
        self.addresses.push((socket.name, socket.addr));
    }

    /// Whether any listener uses TLS.
    #[must_use]
    pub const fn uses_tls(&self) -> bool {
        self.certificates.is_some()
    }

    /// Reloads the TLS files, if any, for new connections. The reload runs in the background and is
    /// logged. If a file is unusable, the previous certificate stays in use.
    pub fn reload_certificates(&self) {
        if let Some(certificates) = &self.certificates {
            certificates.reload();
        }
    }

    /// The name and address of each listener.
    #[must_use]
    pub fn addresses(&self) -> &[(&'static str, SocketAddr)] {
        &self.addresses
    }

    /// The data directory of an ephemeral broker.
    pub(crate) fn temp_dir(&self) -> Option<&Path> {
        self.temporary.as_ref().map(TempDir::path)
    }

    /// Stops accepting, lets connections finish their work in progress, and syncs everything to
    /// disk. Takes at most about nine seconds. Returns false on a timeout, in which case only
    /// unconfirmed data may be lost.
    pub async fn stop(mut self) -> bool {
        self.stop.send_replace(true);
        while self.accept_loops.join_next().await.is_some() {}
        self.helpers.shutdown().await;
        self.shard.stop();
        let threads = self.threads;
        let joined = tokio::task::spawn_blocking(move || threads.join());
        let finished = timeout(SYNC_GRACE, joined).await.is_ok();
        drop(self.data_dir);
        drop(self.temporary);
        finished
    }
}

fn use_temp_dir(config: &mut Config) -> TempDir {
    let directory = TempDir::new();
    directory.path().clone_into(&mut config.data_dir);
    tracing::info!(data_dir = %config.data_dir.display(), "ephemeral: all data is removed at exit");
    directory
}

/// Creates the first API key and user, and returns whether clients need credentials.
fn prepare_logins(
    node: &mut Node<RealDisk>,
    config: &mut Config,
    secret: Option<&ConfiguredSecret>,
) -> Result<Authentication, BootstrapError> {
    let authentication = keys::prepare(config, secret, node)?;
    if !users::seed(node, config.default_user.as_ref()) {
        return Err(BootstrapError::Storage);
    }
    users::apply_guest_rules(node, config);
    Ok(authentication)
}

/// Creates the users and definitions that the configuration specifies.
async fn load_objects(
    config: &Config,
    admin: &AdminHandle,
    authenticator: &Authenticator,
) -> Result<(), StartError> {
    let broker = definitions::Broker {
        admin,
        authenticator,
    };
    let made = definitions::ensure_users(&config.users, broker).await;
    made.map_err(StartError::Users)?;
    let Some(path) = &config.load_definitions else {
        return Ok(());
    };
    let loaded = definitions::load_file(path, broker).await;
    loaded.map_err(|problem| StartError::Definitions {
        path: path.clone(),
        problem,
    })
}

/// Returns once the broker has been asked to stop.
pub(crate) async fn is_set(stop: &mut watch::Receiver<bool>) {
    // An error means that the server was dropped, which also means stop.
    drop(stop.wait_for(|stop| *stop).await);
}

/// The state that listeners need besides their sockets.
struct ListenerDeps {
    fila_vhost: VhostId,
    clock: Clock,
    authentication: Authentication,
    authenticator: Arc<Authenticator>,
    admin: AdminHandle,
    node_key: Arc<NodeKey>,
    disk: Arc<RealDisk>,
}
