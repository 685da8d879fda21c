//! The settings of a cluster's members, generated from the seed.

use tanda_cluster::MemberConfig;
use tanda_node::NodeConfig;

use crate::random::Random;

/// More than any run writes.
const WHOLE_LOG_BYTES: u64 = 64 << 20;

/// The options of one member's command line.
#[derive(Clone, Copy, Debug)]
pub(crate) struct MemberSettings {
    pub(crate) hosts: usize,
    pub(crate) replication: u32,
    /// Data groups per node.
    pub(crate) shards: u8,
    zones: usize,
    replace_after_ms: u64,
    /// The host has lost its data to damage.
    pub(crate) has_belonged: bool,
    /// The host creates the cluster.
    pub(crate) is_founder: bool,
    /// The founder also names its peers, so it waits for all of them.
    pub(crate) founder_asks: bool,
    log_retention_bytes: u64,
    transfer_bytes_per_second: u64,
}

/// The cluster address of a host. Its Fila listener has the same.
pub(crate) fn address_of(host: usize) -> String {
    format!("h:{host}")
}

pub(crate) fn host_of(address: &str) -> Option<usize> {
    address.strip_prefix("h:")?.parse().ok()
}

impl MemberSettings {
    pub(crate) fn draw(seed: u64, shards: Option<u8>) -> Self {
        let mut random = Random::stream(seed, "members");
        let (hosts, replication) = match random.below(16) {
            0 => (7, 5),
            1 | 2 => (5, 5),
            3 | 4 => (5, 3),
            5 | 6 => (4, 3),
            _ => (3, 3),
        };
        let drawn = match Random::stream(seed, "shards").below(8) {
            2 | 3 if hosts == 3 => 2,
            _ => 1,
        };
        Self {
            hosts,
            replication,
            shards: shards.unwrap_or(drawn),
            zones: 1 + random.index(3),
            replace_after_ms: *random.pick(&[3_000, 30_000]).unwrap_or(&0),
            has_belonged: false,
            is_founder: false,
            founder_asks: random.one_in(2),
            // Mostly so small that a node needs a snapshot after a short outage.
            log_retention_bytes: *random
                .pick(&[4 << 10, 16 << 10, WHOLE_LOG_BYTES])
                .unwrap_or(&0),
            transfer_bytes_per_second: *random.pick(&[256 << 10, 64 << 20]).unwrap_or(&0),
        }
    }

    /// Whether no member that runs can fall so far behind that it needs a snapshot.
    pub(crate) const fn keeps_whole_log(&self) -> bool {
        self.log_retention_bytes == WHOLE_LOG_BYTES
    }

    pub(super) fn config(&self, host: usize, node: NodeConfig, seed: u64) -> MemberConfig {
        let mut config = MemberConfig::new(node, address_of(host));
        config.info.listeners = vec![("fila".to_owned(), address_of(host))];
        config.info.zone = (host % self.zones).to_string();
        config.info.replication = self.replication;
        config.info.shards = self.shards;
        config.has_belonged = self.has_belonged;
        config.init = self.is_founder;
        if !self.is_founder || self.founder_asks || self.has_belonged {
            let peers = (0..self.hosts).filter(|it| *it != host);
            config.join = peers.map(address_of).collect();
        }
        config.seed = seed;
        config.replace_after_ms = self.replace_after_ms;
        config.log_retention_bytes = self.log_retention_bytes;
        config.transfer_bytes_per_second = self.transfer_bytes_per_second;
        config
    }
}
