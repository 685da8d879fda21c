//! Starts and stops a broker.

mod cluster_node;
mod listeners;
mod recovery;
mod setup;
pub(crate) mod sockets;
mod start_error;

use std::{future::pending, io, net::SocketAddr, path::Path, pin::Pin, sync::Arc, time::Duration};

use tanda_runtime::{
    client::LocalClient,
    clock::{Clock, ClockWatcher, anchor_file},
    cluster::{self, ClusterFile, rebuild},
    config::{Config, ConfiguredSecret},
    credentials::node_key::NodeKey,
    host::{alarms, open_files, platform, temp_dir::TempDir},
    listen::startup_gate::StartupGate,
    login::{
        keys,
        oauth::TokenVerifier,
        users::{self, Authenticator, Rules},
    },
    settings::Host,
    shard::{Shard, Threads},
    startup::{RecoveredShard, RunningShard},
    storage::{
        data_dir::{DataDir, DataDirError},
        disk::RealDisk,
    },
};
use tanda_wal::Disk as _;
use tokio::{
    sync::{mpsc, watch},
    task::JoinSet,
    time::timeout,
};

use crate::{
    RunError, freed_memory,
    notify::Notifier,
    tls::{Certificates, TlsFiles},
};
use cluster_node::ClusterNode;
use listeners::{ListenerDeps, Listeners};
use recovery::Recovery;
use setup::Setup;
use sockets::Sockets;
pub use start_error::StartError;

/// Time for the shard to finish and sync at shutdown, once the connections have closed.
const SYNC_GRACE: Duration = Duration::from_secs(3);

/// A running broker.
#[derive(Debug)]
pub struct Server {
    shard: Shard,
    threads: Threads,
    /// `None` on a single node.
    cluster: Option<ClusterNode>,
    stop: watch::Sender<bool>,
    accept_loops: JoinSet<()>,
    /// Background tasks that run until shutdown.
    helpers: JoinSet<()>,
    /// In a cluster, the task that writes what the configuration specifies.
    setup: JoinSet<Result<(), StartError>>,
    clock_watcher: Arc<ClockWatcher>,
    certificates: Option<Arc<Certificates>>,
    addresses: Vec<(&'static str, SocketAddr)>,
    /// Released after everything that uses it.
    data_dir: DataDir,
    /// The data directory of an ephemeral broker; removed last.
    temporary: Option<TempDir>,
}

/// The settings and sockets that the listeners still need once the shard runs.
struct Startup {
    config: Arc<Config>,
    clock: Clock,
    sockets: Sockets,
    node_key: NodeKey,
    bootstrap_secret: Option<ConfiguredSecret>,
    tokens: Option<TokenVerifier>,
    http_connections_max: u32,
    cluster_file: Option<ClusterFile>,
}

impl Server {
    /// Recovers the data directory and opens the listeners. Requires a tokio runtime.
    ///
    /// A node of a cluster does not wait for a quorum: it holds new connections until it can serve
    /// them, and [`Server::failure`] reports later errors.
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
        cluster::upgrade::wait_for_earlier_nodes(&config, |it| notifier.waiting(it)).await;
        let start = || Self::start_shard(Config::clone(&config), notifier);
        let (mut server, startup) = match start() {
            Err(StartError::Open { source, .. })
                if source.is_damage()
                    && rebuild::begin(&config, &source.to_string())
                        .map_err(StartError::DataDir)? =>
            {
                start()?
            }
            started => started?,
        };
        let setup = server.listen(startup).map_err(StartError::DataDir)?;
        match server.shard.cluster() {
            None => setup.run().await?,
            // With no other node to wait for, a failed setup is a failed start.
            Some(view) if config.cluster_listen.is_none() => setup.run_in_cluster(view).await?,
            Some(view) => drop(server.setup.spawn(setup.run_in_cluster(view))),
        }
        Ok(server)
    }

    fn start_shard(mut config: Config, notifier: &Notifier) -> Result<(Self, Startup), StartError> {
        // Do the steps that fail fast first: an address in use should not wait for recovery.
        let files = TlsFiles::of(&config);
        let certificates = files.map(Certificates::load).transpose();
        let certificates = certificates.map_err(StartError::Tls)?;
        let bootstrap_secret = keys::bootstrap_secret(&config).map_err(StartError::Bootstrap)?;
        let cluster_secrets = cluster::secrets::read(&config).map_err(StartError::Limits)?;
        let tokens = TokenVerifier::load(&config).map_err(StartError::Limits)?;
        let mut sockets = Sockets::bind(&config)?;
        let addresses = sockets.addresses();
        let temporary = config.ephemeral.then(|| use_temp_dir(&mut config));
        let (data_dir, cluster_file) = open_data_dir(&config).map_err(StartError::DataDir)?;
        let node_key = data_dir.node_key().map_err(StartError::DataDir)?;
        let host = Host {
            memory_bytes: platform::memory_bytes(),
            open_files_max: open_files::limit(),
            layout: data_dir.layout().map_err(StartError::DataDir)?,
        };
        let fitted = host.fit(&mut config, &mut |warning| tracing::warn!("{warning}"));
        let http_connections_max = fitted.map_err(StartError::Limits)?;
        let recovery = Recovery {
            config: &config,
            data_dir: &data_dir,
            segment_bytes: host.layout.segment_bytes,
            notifier,
        };
        let anchor = anchor_file::read(&config.data_dir).map_err(StartError::DataDir)?;
        let clock = Clock::start(ClockWatcher::resume(&config, anchor));
        let listener = sockets.cluster.take().zip(cluster_secrets);
        let (running, cluster) = if listener.is_some() || config.shards > 1 {
            let (running, cluster) = ClusterNode::start(
                &recovery,
                clock,
                listener,
                &addresses,
                cluster_file.as_ref(),
            )?;
            (running, Some(cluster))
        } else {
            (start_single_node(&recovery, &clock)?, None)
        };
        let server = Self {
            shard: running.shard,
            threads: running.threads,
            cluster,
            stop: watch::Sender::new(false),
            accept_loops: JoinSet::new(),
            helpers: JoinSet::new(),
            setup: JoinSet::new(),
            clock_watcher: Arc::new(ClockWatcher::start(running.clock.clone(), &config, anchor)),
            certificates,
            addresses,
            data_dir,
            temporary,
        };
        let startup = Startup {
            config: Arc::new(config),
            clock: running.clock,
            sockets,
            node_key,
            bootstrap_secret,
            tokens,
            http_connections_max,
            cluster_file,
        };
        Ok((server, startup))
    }

    /// Starts the helpers and the listeners, which serve clients once the returned setup has run.
    fn listen(&mut self, startup: Startup) -> Result<Setup, DataDirError> {
        let Startup { config, clock, .. } = startup;
        self.spawn_helpers(&config, startup.cluster_file);
        let disk = self.watch_disk(&config)?;
        let client = LocalClient::connect(&self.shard, clock.clone());
        self.spawn_helper(client.clone().serve());
        let (rehash, hashes) = mpsc::channel(users::REHASHES_MAX);
        self.spawn_helper(users::write_hashes(hashes, client.clone()));
        let (principals, rules) = (self.shard.principals(), Rules::of(&config));
        let mut authenticator = Authenticator::new(principals, clock.clone(), rules, rehash);
        authenticator.tokens = startup.tokens.map(Arc::new);
        if let Some(tokens) = authenticator.tokens.clone() {
            self.spawn_helper(tokens.fetch_keys());
        }
        let deps = ListenerDeps {
            config,
            clock,
            clock_watcher: Arc::clone(&self.clock_watcher),
            shard: self.shard.clone(),
            client,
            authenticator: Arc::new(authenticator),
            node_key: Arc::new(startup.node_key),
            disk,
            tls: self.certificates.as_deref().map(Certificates::current),
            addresses: self.addresses.clone(),
            http_connections_max: startup.http_connections_max,
            gate: StartupGate::default(),
            stop: self.stop.subscribe(),
        };
        let mut listeners = Listeners {
            deps: &deps,
            accept_loops: &mut self.accept_loops,
            helpers: &mut self.helpers,
        };
        listeners.open(startup.sockets);
        Ok(Setup::new(deps, startup.bootstrap_secret))
    }

    fn spawn_helpers(&mut self, config: &Config, cluster_file: Option<ClusterFile>) {
        if let Some(certificates) = self.certificates.clone() {
            let watching = certificates.watch(config.tls_reload_interval);
            self.spawn_helper(watching);
        }
        let broadcaster = self.shard.broadcaster().clone();
        let calling = broadcaster.run(self.shard.clone(), self.stop.subscribe());
        self.spawn_helper(calling);
        self.spawn_helper(self.shard.clone().gather());
        self.spawn_helper(freed_memory::release_periodically());
        self.spawn_helper(Arc::clone(&self.clock_watcher).run(self.shard.cluster()));
        if let Some(view) = self.shard.cluster() {
            self.spawn_helper(cluster::log_changes(view.clone()));
            self.spawn_helper(rebuild::follow(config.data_dir.clone(), cluster_file, view));
        }
    }

    /// Boxes the task, because tokio compiles its task code once for each type of future.
    fn spawn_helper(&mut self, task: impl Future<Output = ()> + Send + 'static) {
        let task: Pin<Box<dyn Future<Output = ()> + Send>> = Box::pin(task);
        self.helpers.spawn(task);
    }

    fn watch_disk(&mut self, config: &Config) -> Result<Arc<RealDisk>, DataDirError> {
        let disk = Arc::new(self.data_dir.shard()?);
        let watched = Arc::clone(&disk);
        let free = move || watched.free_bytes();
        let alarms = self.shard.alarms().clone();
        let least = config.disk_alarm.0;
        let watching = alarms::watch_disk(free, least, alarms::DISK_EVERY, alarms);
        self.spawn_helper(watching);
        Ok(disk)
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

    /// Completes if this node can no longer take part in its cluster, for example because it was
    /// removed. Call [`Server::stop`] then. Never completes on a single node.
    pub async fn failure(&mut self) -> RunError {
        let Some(cluster) = &self.cluster else {
            return pending().await;
        };
        tokio::select! {
            Some(Ok(Err(error))) = self.setup.join_next() => RunError::Start(error),
            reason = cluster.stopped() => RunError::Io {
                action: "take part in the cluster",
                source: io::Error::other(reason),
            },
        }
    }

    /// The damage to this node's data that caused [`Server::failure`], if that was the cause.
    pub(crate) fn fatal_damage(&self) -> Option<String> {
        self.cluster.as_ref()?.fatal_damage()
    }

    /// Stops accepting, lets connections finish their work in progress, and syncs everything to
    /// disk. Takes at most about nine seconds, and the leader of a cluster first takes up to three
    /// more to hand over. Returns false on a timeout, in which case only unconfirmed data may be
    /// lost.
    pub async fn stop(mut self) -> bool {
        self.setup.shutdown().await;
        if let Some(cluster) = &self.cluster {
            cluster.leave().await;
        }
        self.stop.send_replace(true);
        while self.accept_loops.join_next().await.is_some() {}
        self.helpers.shutdown().await;
        self.shard.stop();
        let (threads, clock_watcher) = (self.threads, self.clock_watcher);
        let joined = tokio::task::spawn_blocking(move || {
            threads.join();
            clock_watcher.stop();
        });
        let finished = timeout(SYNC_GRACE, joined).await.is_ok();
        if let Some(cluster) = self.cluster {
            cluster.close().await;
        }
        drop(self.data_dir);
        drop(self.temporary);
        finished
    }
}

fn start_single_node(recovery: &Recovery<'_>, clock: &Clock) -> Result<RunningShard, StartError> {
    let recovered = recovery.run(|disk, settings, progress| {
        RecoveredShard::open_node(recovery.config, disk, settings, clock, progress)
    })?;
    recovered.start(None).map_err(StartError::Thread)
}

/// Also returns the cluster to which a node's directory has belonged.
fn open_data_dir(config: &Config) -> Result<(DataDir, Option<ClusterFile>), DataDirError> {
    let data_dir = DataDir::open(&config.data_dir)?;
    if let Some(nested) = tanda_runtime::storage::misplaced::nested_data_dir(&config.data_dir) {
        tracing::warn!(
            path = %nested.display(),
            "the broker does not serve the data in this subdirectory; if it is a restored backup, \
             pass it as --data-dir"
        );
    }
    if config.cluster_listen.is_none() {
        cluster_node::check_alone(config)?;
        return Ok((data_dir, None));
    }
    Ok((
        data_dir.renew_if_empty()?,
        ClusterFile::read(&config.data_dir)?,
    ))
}

fn use_temp_dir(config: &mut Config) -> TempDir {
    let directory = TempDir::random();
    directory.path().clone_into(&mut config.data_dir);
    tracing::info!(data_dir = %config.data_dir.display(), "ephemeral: all data is removed at exit");
    directory
}
