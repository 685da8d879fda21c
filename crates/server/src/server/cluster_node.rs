//! A node's part in a cluster: starts its member, connects it to the other nodes, and hands over
//! the leadership at shutdown.

use std::{
    future::pending,
    net::{IpAddr, Ipv4Addr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use tanda_cluster::{CLUSTER_VERSION, MemberConfig};
use tanda_model::{ClusterView, GroupId, GroupView, NodeId, NodeInfo, OwnState};
use tanda_node::NodeConfig;
use tanda_runtime::{
    clock::Clock,
    cluster::{
        ClusterFile, group_dirs,
        link::{LinkSettings, Links},
    },
    config::{Config, ConfiguredSecret},
    host::random,
    settings,
    shard::Shard,
    startup::{PacketSender, RecoveredShard, RunningShard},
    storage::data_dir::DataDirError,
};
use tokio::{
    sync::watch,
    time::{sleep, timeout},
};

use super::{
    StartError,
    recovery::Recovery,
    sockets::{self, BoundSocket},
};

/// How long a leader that shuts down waits for its successor.
const HANDOVER_TIMEOUT: Duration = Duration::from_secs(3);

/// How long a removed node keeps its listeners, so that it can confirm its removal.
const REMOVED_GRACE: Duration = Duration::from_secs(1);

/// The address in the cluster configuration of a node without a cluster listener.
const NO_LISTENER: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 0);

#[derive(Debug)]
pub(super) struct ClusterNode {
    shard: Shard,
    /// `None` on a single node with several shards, which is the only member of its cluster.
    links: Option<Links>,
}

impl ClusterNode {
    /// Recovers the member and starts its shard. `addresses` are those of all listeners.
    pub(super) fn start(
        recovery: &Recovery<'_>,
        clock: Clock,
        listener: Option<(BoundSocket, Vec<ConfiguredSecret>)>,
        addresses: &[(&'static str, SocketAddr)],
        cluster_file: Option<&ClusterFile>,
    ) -> Result<(RunningShard, Self), StartError> {
        let config = recovery.config;
        let info = node_info(config, listener.as_ref().map(|it| it.0.addr), addresses);
        let address = info.address.clone();
        group_dirs::sweep(&config.data_dir).map_err(StartError::DataDir)?;
        let stored_groups = group_dirs::stored(&config.data_dir).map_err(StartError::DataDir)?;
        let recovered = recovery.run(|disk, node, progress| {
            let settings = MemberConfig {
                stored_groups,
                ..member_config(config, node, info, cluster_file)
            };
            RecoveredShard::open_member(config, disk, settings, clock, progress)
        })?;
        let (socket, secrets) = listener.unzip();
        let links = secrets.map(|it| Links::start(LinkSettings::new(it)));
        let links = links.transpose().map_err(StartError::Thread)?;
        let send = links
            .as_ref()
            .map(|it| Arc::new(it.sender()) as PacketSender);
        let running = recovered.start(send).map_err(StartError::Thread)?;
        let shard = running.shard.clone();
        if let Some((links, socket)) = links.as_ref().zip(socket) {
            let listening = links.listen(socket.listener, address, shard.clone());
            listening.map_err(|source| StartError::Bind {
                door: sockets::CLUSTER,
                addr: socket.addr,
                source,
            })?;
        }
        Ok((running, Self { shard, links }))
    }

    /// Waits until the member has stopped taking part, and returns why.
    pub(super) async fn stopped(&self) -> String {
        let is_stopped = |view: &ClusterView| matches!(view.own_state, OwnState::Stopped(_));
        let view = self.wait_for(is_stopped).await;
        if view.is_removed && view.has_caught_up && view.damage.is_none() {
            sleep(REMOVED_GRACE).await;
        }
        match &view.own_state {
            OwnState::Stopped(reason) => reason.clone(),
            OwnState::Joining(_) | OwnState::CatchingUp | OwnState::Stale | OwnState::Current => {
                String::new()
            }
        }
    }

    /// The damage because of which the member has stopped, if it has.
    pub(super) fn fatal_damage(&self) -> Option<String> {
        let view = Arc::clone(&self.shard.cluster()?.borrow());
        let has_stopped = matches!(view.own_state, OwnState::Stopped(_));
        view.damage.clone().filter(|_| has_stopped)
    }

    /// Stops campaigning. The node also hands over each group that another voter can lead.
    pub(super) async fn leave(&self) {
        let view = self.wait_for(|_| true).await;
        self.shard.leave();
        if view.own_state != OwnState::Current || !view.has_quorum() {
            return;
        }
        let own_id = view.own_id;
        let has_successor = |group: &&GroupView| {
            let others = group
                .replicas
                .iter()
                .filter(|it| it.is_up && Some(it.node) != own_id);
            others.count() > 0
        };
        let meta = (view.voters().count() > 1).then_some(GroupId::META);
        let groups = view
            .groups
            .iter()
            .filter(has_successor)
            .map(|it| it.id)
            .chain(meta);
        let led: Vec<_> = groups.filter(|it| view.leader_of(*it) == own_id).collect();
        let succeeded = self.wait_for(|view| {
            led.iter()
                .all(|it| view.leader_of(*it).is_some_and(|id| Some(id) != own_id))
        });
        if timeout(HANDOVER_TIMEOUT, succeeded).await.is_err() {
            tracing::warn!("no other node took over the leadership in time; stopping anyway");
        }
    }

    /// Closes the links. Call it once the shard has ended.
    pub(super) async fn close(self) {
        if let Some(links) = self.links {
            links.close().await;
        }
    }

    async fn wait_for(&self, holds: impl Fn(&ClusterView) -> bool) -> Arc<ClusterView> {
        let mut view: Option<watch::Receiver<_>> = self.shard.cluster();
        if let Some(view) = &mut view
            && let Ok(view) = view.wait_for(|it| holds(it)).await
        {
            return Arc::clone(&view);
        }
        pending().await
    }
}

fn member_config(
    config: &Config,
    node: NodeConfig,
    info: NodeInfo,
    cluster_file: Option<&ClusterFile>,
) -> MemberConfig {
    let mut join = config.cluster_peers(&info.address);
    if let Some(cluster_file) = cluster_file.filter(|_| join.is_empty()) {
        join.clone_from(&cluster_file.peers);
    }
    let [seed, ..] = random::seed();
    let is_alone = config.cluster_listen.is_none();
    let node = share_caches(node, &info);
    MemberConfig {
        init: config.cluster_init || is_alone,
        has_belonged: cluster_file.is_some() && !is_alone,
        implied_version: is_alone.then_some(CLUSTER_VERSION),
        join,
        seed,
        replace_after_ms: settings::ms(config.cluster_replace_after),
        info,
        log_retention_bytes: config.cluster_log_retention.0,
        transfer_bytes_per_second: config.cluster_snapshot_rate.0,
        backlog_bytes_max: settings::inbox(config).backlog_bytes_max(node.memory_limit_bytes),
        ..MemberConfig::new(node, String::new())
    }
}

/// Divides the caches among the members that a node usually has.
fn share_caches(mut node: NodeConfig, info: &NodeInfo) -> NodeConfig {
    let members = 1 + u32::from(info.shards) * info.replication;
    let count = members as usize;
    node.log.cache_bytes /= count;
    node.log.read_cache_bytes /= count;
    node.log.window_cache_bytes /= count;
    // Only leaders keep contents for their consumers.
    node.engine.hot_bytes /= usize::from(info.shards).max(1);
    // A bucket is in the meta group and in the data groups that use it.
    node.engine.limits.throttle_bytes_max /= 1 + usize::from(info.shards);
    node
}

fn node_info(
    config: &Config,
    bound: Option<SocketAddr>,
    addresses: &[(&str, SocketAddr)],
) -> NodeInfo {
    let own = config.cluster_address(bound.unwrap_or(NO_LISTENER));
    let for_clients = |&(name, addr): &(&str, SocketAddr)| {
        let address = if name.starts_with("fila") && !config.advertised_addr.is_empty() {
            config.advertised_addr.clone()
        } else if name.starts_with("http") && !config.advertised_http_addr.is_empty() {
            config.advertised_http_addr.clone()
        } else if addr.ip().is_unspecified() {
            format!("{}:{}", own.host, addr.port())
        } else {
            addr.to_string()
        };
        (name.to_owned(), address)
    };
    // The default listener is on loopback, so its address is wrong on every other machine.
    let is_default = |name| name == sockets::AMAQUET_NATIVE && config.amaquet_native.is_none();
    let listeners = (addresses.iter()).filter(|it| it.0 != sockets::CLUSTER && !is_default(it.0));
    NodeInfo {
        address: format!("{}:{}", own.host, own.port),
        listeners: listeners.map(for_clients).collect(),
        zone: config.cluster_zone.clone(),
        replication: bound.map_or(1, |_| config.cluster_replication),
        shards: u8::try_from(config.shards).unwrap_or(u8::MAX),
        host: NodeId::default(),
        release: env!("CARGO_PKG_VERSION").to_owned(),
        version: CLUSTER_VERSION,
    }
}

/// Checks that a broker without a cluster listener can use its data directory.
pub(super) fn check_alone(config: &Config) -> Result<(), DataDirError> {
    let groups = group_dirs::stored(&config.data_dir)?.len();
    let has_peers =
        || Ok(ClusterFile::read(&config.data_dir)?.is_some_and(|it| !it.peers.is_empty()));
    let problem = if config.shards == 1 && groups <= 1 {
        // Recovery refuses the log of a cluster.
        return Ok(());
    } else if has_peers()? {
        "it belongs to a cluster of several nodes; pass --cluster-listen".to_owned()
    } else if groups > config.shards as usize {
        format!(
            "it has {groups} shards, and shards = {}; set shards to at least {groups}, \
             or restore a backup into a new directory",
            config.shards
        )
    } else {
        return Ok(());
    };
    Err(DataDirError::Identity {
        path: config.data_dir.clone(),
        problem,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use tanda_runtime::config::{Sources, load};

    #[test]
    fn clients_get_the_advertised_host_for_a_wildcard_listener() {
        let mut config = load(&Sources::default()).unwrap().config;
        config.cluster_advertise = "node-1".to_owned();
        let addresses = [
            ("fila", "[::]:1"),
            ("amqp", "10.0.0.1:2"),
            ("cluster", "0.0.0.0:3"),
            ("amaquet-native", "127.0.0.1:5"),
            ("http", "0.0.0.0:6"),
        ];
        let addresses = addresses.map(|(name, addr)| (name, addr.parse().unwrap()));
        let info = node_info(&config, Some(addresses[2].1), &addresses);
        assert_eq!(info.address, "node-1:3");
        let found = ["fila", "amqp", "cluster"].map(|name| info.listener(name));
        assert_eq!(found, [Some("node-1:1"), Some("10.0.0.1:2"), None]);
        assert_eq!(info.listener("amaquet-native"), None);
        assert_eq!(info.listener("http"), Some("node-1:6"));
        config.advertised_http_addr = "public:7".to_owned();
        config.amaquet_native = Some(addresses[3].1);
        config.advertised_addr = "public:4".to_owned();
        let info = node_info(&config, Some(addresses[2].1), &addresses);
        assert_eq!(info.listener("fila"), Some("public:4"));
        assert_eq!(info.listener("http"), Some("public:7"));
        assert_eq!(info.listener("amaquet-native"), Some("127.0.0.1:5"));
    }
}
