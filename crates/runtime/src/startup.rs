//! Recovers a node from its log, and starts its shard.
//!
//! `Node` and `Member` are generic, so every crate that opens or drops one compiles that code
//! again. This module's interface hides both types, so that `tanda-server` does not.

use std::{fmt, io, sync::Arc};

use tanda_cluster::{Member, MemberConfig, OpenError, Packet};
use tanda_node::{Node, NodeConfig, RecoveryProgress};

use crate::{
    clock::Clock,
    cluster::group_dirs::GroupDirs,
    config::Config,
    settings,
    shard::{Shard, Threads},
    storage::disk::RealDisk,
};

/// Takes the packets for other nodes. It must not block.
pub type PacketSender = Arc<dyn Fn(Packet) + Send + Sync>;

/// A shard that has recovered its state, and has no threads yet.
pub struct RecoveredShard {
    clock: Clock,
    start: Box<Start>,
}

/// Owns the node or member. As a trait object, it keeps their drop code in this crate.
type Start = dyn FnOnce(Clock, Option<PacketSender>) -> io::Result<(Shard, Threads)>;

/// A shard whose threads have started.
#[derive(Debug)]
pub struct RunningShard {
    /// The handle for requests.
    pub shard: Shard,
    /// The threads to join at shutdown.
    pub threads: Threads,
    /// The shard's clock, which recovery may have advanced.
    pub clock: Clock,
}

impl RecoveredShard {
    /// Recovers a single node with one shard.
    ///
    /// # Errors
    /// If the log cannot be recovered.
    #[inline(never)]
    pub fn open_node(
        config: &Config,
        disk: Arc<RealDisk>,
        node_config: NodeConfig,
        clock: &Clock,
        progress: &mut dyn FnMut(RecoveryProgress),
    ) -> Result<Self, OpenError> {
        let mut node = Node::open_with_progress(disk, node_config, || clock.now(), progress)?;
        let clock = clock.restarted(node.clock_floor());
        node.on_preparing();
        let limits = settings::inbox(config);
        let scripts = settings::scripts(config);
        Ok(Self {
            clock,
            start: Box::new(move |clock, _| Shard::start(node, clock, limits, scripts)),
        })
    }

    /// Recovers this node's member of the meta group.
    ///
    /// # Errors
    /// If the log cannot be recovered, or the node may not take part in the cluster.
    #[inline(never)]
    pub fn open_member(
        config: &Config,
        disk: Arc<RealDisk>,
        member_config: MemberConfig,
        clock: Clock,
        progress: &mut dyn FnMut(RecoveryProgress),
    ) -> Result<Self, OpenError> {
        let groups = GroupDirs::new(&config.data_dir, member_config.clone());
        let member = Member::open(disk, member_config, clock.now(), progress)?;
        let limits = settings::inbox(config);
        let scripts = settings::scripts(config);
        Ok(Self {
            clock,
            start: Box::new(move |clock, send| {
                let send = send.unwrap_or_else(|| Arc::new(drop));
                Shard::start_member(member, groups, send, clock, limits, scripts)
            }),
        })
    }

    /// Starts the threads. `send` is `None` on a node without a cluster listener.
    ///
    /// # Errors
    /// If a thread cannot be spawned.
    pub fn start(self, send: Option<PacketSender>) -> io::Result<RunningShard> {
        let Self { clock, start } = self;
        let (shard, threads) = start(clock.clone(), send)?;
        Ok(RunningShard {
            shard,
            threads,
            clock,
        })
    }
}

impl fmt::Debug for RecoveredShard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RecoveredShard").finish_non_exhaustive()
    }
}
