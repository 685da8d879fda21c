//! The processes of one broker, on new directories.

mod certificate;
mod daemon;
mod launcher;
mod version;

use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use self::certificate::Certificate;
pub(super) use self::daemon::output_of;
use self::daemon::{Daemon, free_addr};
use self::launcher::Launcher;
pub(super) use self::version::version;
use super::broker::Broker;
use super::client::Endpoint;
use super::disk;
use crate::cluster::{self, Cluster};
use crate::delays::Delays;
use crate::error::BenchError;
use crate::lab::Lab;
use crate::process::Process;
use crate::server::Server;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Deployment {
    Single,
    Tls,
    Cluster,
    /// A cluster whose clients use TLS.
    TlsCluster,
    /// A cluster with delayed links and syncs.
    Cloud,
}

/// Dropping it kills the processes and removes their data.
pub(super) struct Servers {
    broker: Broker,
    nodes: Vec<Node>,
    /// Killed nodes. Removing their data would disturb the measurement of a failover.
    killed: Vec<Node>,
    epmd: Option<Daemon>,
    certificate: Option<Certificate>,
    delays: Option<Delays>,
    pub(super) dir: PathBuf,
}

enum Node {
    Tanda(Server),
    Other(Daemon),
}

impl Node {
    /// Returns the node's directory, unless it is within that of all servers.
    fn kill(&mut self) -> Option<&Path> {
        match self {
            Self::Tanda(it) => it.kill(),
            Self::Other(it) => {
                it.kill();
                None
            }
        }
    }
}

impl Servers {
    pub(super) fn start(
        lab: &Lab,
        broker: Broker,
        deployment: Deployment,
    ) -> Result<Self, BenchError> {
        let dir = lab.fresh_dir("peer");
        let dir = fs::create_dir_all(&dir).and_then(|()| dir.canonicalize());
        let dir = dir.map_err(BenchError::io("creating a data directory"))?;
        let mut it = Self {
            broker,
            nodes: Vec::new(),
            killed: Vec::new(),
            epmd: None,
            certificate: matches!(deployment, Deployment::Tls | Deployment::TlsCluster)
                .then(Certificate::create),
            delays: None,
            dir,
        };
        if deployment == Deployment::Cloud {
            it.delays = Some(Delays::new(&it.dir, free_addr)?);
        }
        let launcher = Launcher {
            dir: &it.dir,
            nodes: match deployment {
                Deployment::Single | Deployment::Tls => 1,
                Deployment::Cluster | Deployment::TlsCluster | Deployment::Cloud => cluster::NODES,
            },
            delays: it.delays.as_ref(),
            tls: it.certificate.as_ref(),
        };
        it.nodes = match broker {
            Broker::Tanda => start_tanda(lab, &launcher)?,
            Broker::RabbitQuorum | Broker::RabbitClassic => {
                let epmd = it.epmd.insert(launcher.epmd()?).addr;
                start_each(launcher.nodes, |index| launcher.rabbit(index, epmd))?
            }
            Broker::Nats | Broker::NatsFsync => {
                let routes = (0..launcher.nodes).map(|_| free_addr());
                let routes = routes.collect::<Result<Vec<_>, _>>()?;
                let sync = if broker.syncs() {
                    "sync_interval: always"
                } else {
                    ""
                };
                start_each(launcher.nodes, |index| launcher.nats(index, &routes, sync))?
            }
            Broker::Redis => start_each(1, |_| launcher.redis())?,
        };
        Ok(it)
    }

    pub(super) const fn count(&self) -> usize {
        self.nodes.len()
    }

    /// The listener for queues on the first node.
    pub(super) fn endpoint(&self) -> Result<Endpoint, BenchError> {
        self.endpoint_of(0)
    }

    pub(super) fn endpoint_of(&self, node: usize) -> Result<Endpoint, BenchError> {
        let tls = self.certificate.as_ref().map(|it| it.connector.clone());
        let addr = self.addr_of(node, if tls.is_some() { "amqp tls" } else { "amqp" })?;
        Ok(Endpoint {
            broker: self.broker,
            addr,
            tls,
        })
    }

    /// The first node's only listener, or Tanda's of that name.
    pub(super) fn addr(&self, listener: &str) -> Result<SocketAddr, BenchError> {
        self.addr_of(0, listener)
    }

    fn addr_of(&self, node: usize, listener: &str) -> Result<SocketAddr, BenchError> {
        match self.nodes.get(node) {
            Some(Node::Tanda(it)) => it.endpoint(listener),
            Some(Node::Other(it)) => Ok(it.addr),
            None => Err(BenchError::Server(format!("node {node} is not running"))),
        }
    }

    /// The process of the first node.
    pub(super) fn process(&self) -> Option<Process> {
        self.processes().next()?
    }

    pub(super) fn processes(&self) -> impl Iterator<Item = Option<Process>> {
        self.nodes.iter().map(|node| match node {
            Node::Tanda(it) => it.process,
            Node::Other(it) => Some(it.process()),
        })
    }

    /// Moves a node to the first position.
    pub(super) fn select(&mut self, index: usize) {
        self.nodes.rotate_left(index);
    }

    /// Sends SIGKILL to the first node. The next one takes its position.
    pub(super) fn kill_first(&mut self) {
        let mut node = self.nodes.remove(0);
        node.kill();
        self.killed.push(node);
    }

    /// Sends SIGKILL to all nodes, and removes their files from the page cache.
    pub(super) fn kill_and_evict(&mut self) -> Result<(), BenchError> {
        let mut dirs = self
            .nodes
            .iter_mut()
            .map(|it| it.kill().unwrap_or(&self.dir));
        dirs.try_for_each(disk::evict)
            .map_err(BenchError::io("evicting a broker's files"))
    }

    /// Loads a shared library into Tanda's first node at its next restart.
    pub(super) fn preload(&mut self, library: &Path) {
        if let Some(Node::Tanda(it)) = self.nodes.first_mut() {
            it.preload(library);
        }
    }

    pub(super) fn kill_and_restart(&mut self) -> Result<(), BenchError> {
        self.nodes.iter_mut().try_for_each(|node| match node {
            Node::Tanda(it) => it.kill_and_restart(),
            Node::Other(it) => it.kill_and_restart(),
        })
    }
}

impl Drop for Servers {
    fn drop(&mut self) {
        self.nodes.clear();
        drop(fs::remove_dir_all(&self.dir));
    }
}

fn start_each(
    count: usize,
    spawn: impl Fn(usize) -> Result<Daemon, BenchError>,
) -> Result<Vec<Node>, BenchError> {
    let start = |index| {
        let mut daemon = spawn(index)?;
        daemon.await_listener().map(|()| Node::Other(daemon))
    };
    (0..count).map(start).collect()
}

fn start_tanda(lab: &Lab, launcher: &Launcher<'_>) -> Result<Vec<Node>, BenchError> {
    let mut options = Vec::new();
    if let Some(it) = launcher.tls {
        let listeners = ["fila", "amqp", "firemq", "amaquet", "http"];
        options.extend(listeners.map(|name| format!("--{name}-tls=127.0.0.1:0")));
        options.push(format!("--tls-certificate={}", it.chain_path));
        options.push(format!("--tls-key={}", it.key_path));
    }
    if launcher.nodes > 1 {
        let Cluster { leader, followers } = match launcher.delays {
            Some(delays) => Cluster::start_delayed(lab, delays)?,
            None => Cluster::start(lab, &Vec::from_iter(options.iter().map(String::as_str)))?,
        };
        return Ok([leader]
            .into_iter()
            .chain(followers)
            .map(Node::Tanda)
            .collect());
    }
    Ok(vec![Node::Tanda(lab.server_with(&options)?)])
}
