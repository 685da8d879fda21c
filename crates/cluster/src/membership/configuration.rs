//! The members of a cluster, as its log stores them (docs/development/formats/replication.md).

use crate::groups::GroupPlan;
use std::collections::BTreeMap;
use tanda_model::GroupId;

use serde::{Deserialize, Serialize};
use tanda_consensus::Members;
use tanda_model::{CLUSTER_VERSION_MIN, Membership, NodeId, NodeInfo};

/// The maximum number of nodes in a cluster.
pub(crate) const NODES_MAX: usize = 16;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ClusterConfiguration {
    /// The first field, so that a release can refuse a configuration that it cannot decode.
    pub(crate) version: u16,
    pub(crate) cluster_id: u128,
    /// IDs are never reused, so a lower ID that is not in `nodes` belongs to a removed node.
    pub(crate) next_id: u64,
    pub(crate) nodes: BTreeMap<NodeId, ConfiguredNode>,
    /// In the meta group, the data groups from number 1 on.
    pub(crate) groups: Vec<GroupPlan>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ConfiguredNode {
    /// The ID of the node's log.
    pub(crate) instance: u128,
    pub(crate) info: NodeInfo,
    pub(crate) membership: Membership,
    pub(crate) is_draining: bool,
    /// The node is removed once no data group has a replica on it.
    pub(crate) is_retiring: bool,
}

impl ClusterConfiguration {
    /// Decodes the log's applied configuration. Fails if the node `info` does not support its
    /// version.
    pub(crate) fn of(entries: &tanda_node::Entries, info: &NodeInfo) -> Result<Self, String> {
        let (index, bytes) = entries.configuration();
        Self::version_of(bytes).map_or(Ok(()), |it| check_version(info, it))?;
        Self::decode(bytes)
            .ok_or_else(|| format!("the list of members in entry {index} is invalid"))
    }

    pub(crate) fn of_founder(instance: u128, info: NodeInfo) -> Self {
        let mut configuration = Self {
            version: info.version,
            cluster_id: instance.max(1),
            next_id: 1,
            nodes: BTreeMap::new(),
            groups: Vec::new(),
        };
        configuration.add(instance, info, Membership::Voter);
        configuration
    }

    pub(crate) fn with_version(&self, version: u16) -> Self {
        Self {
            version,
            ..self.clone()
        }
    }

    /// The configuration at the oldest version at which an engine runs; `None` if it has that.
    pub(crate) fn raised(&self) -> Option<Self> {
        (self.version < CLUSTER_VERSION_MIN).then(|| self.with_version(CLUSTER_VERSION_MIN))
    }

    pub(crate) fn add(&mut self, instance: u128, info: NodeInfo, membership: Membership) {
        let node = ConfiguredNode {
            instance,
            info,
            membership,
            is_draining: false,
            is_retiring: false,
        };
        self.nodes.insert(NodeId(self.next_id), node);
        self.next_id += 1;
    }

    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        postcard::from_bytes(bytes).ok().filter(Self::is_valid)
    }

    /// The cluster version of an encoded configuration.
    pub(crate) fn version_of(bytes: &[u8]) -> Option<u16> {
        Some(postcard::take_from_bytes(bytes).ok()?.0)
    }

    pub(crate) fn is_valid(&self) -> bool {
        let has_valid_ids = self
            .nodes
            .keys()
            .all(|id| (1..self.next_id).contains(&id.0));
        let is_bounded = self.nodes.len() <= NODES_MAX
            && self.groups.len() < GroupId::COUNT_MAX
            && self.next_id < u64::from(u32::MAX);
        has_valid_ids && is_bounded && self.voters().next().is_some()
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        // Encoding this type into a vector cannot fail.
        postcard::to_vec(self).unwrap_or_default()
    }

    pub(crate) fn id_of(&self, instance: u128) -> Option<NodeId> {
        let found = self
            .nodes
            .iter()
            .find(|(_, node)| node.instance == instance);
        found.map(|(id, _)| *id)
    }

    pub(crate) fn was_removed(&self, id: NodeId) -> bool {
        (1..self.next_id).contains(&id.0) && !self.nodes.contains_key(&id)
    }

    pub(crate) fn is_draining(&self, id: NodeId) -> bool {
        self.nodes
            .get(&id)
            .is_some_and(|node| node.is_draining || node.is_retiring)
    }

    pub(crate) fn plans(&self) -> impl Iterator<Item = (GroupId, &GroupPlan)> {
        (1..=u8::MAX).map(GroupId).zip(&self.groups)
    }

    /// A member's ID in the meta group.
    pub(crate) fn host_of(&self, id: NodeId) -> NodeId {
        let host = self.nodes.get(&id).map(|it| it.info.host);
        host.filter(|it| *it != NodeId(0)).unwrap_or(id)
    }

    /// Whether a condition holds for a majority of the voters.
    pub(crate) fn has_majority(&self, holds: impl Fn(NodeId) -> bool) -> bool {
        2 * self.voters().filter(|id| holds(*id)).count() > self.voters().count()
    }

    pub(crate) fn voters(&self) -> impl Iterator<Item = NodeId> {
        self.with(Membership::Voter)
    }

    /// In a data group, the voter on the node whose ID in the meta group is `host`.
    pub(crate) fn voter_on(&self, host: NodeId) -> Option<NodeId> {
        self.voters()
            .find(|id| self.nodes.get(id).is_some_and(|it| it.info.host == host))
    }

    /// The target number of voters. It is the highest setting of any node, so that one
    /// misconfigured node cannot lower it.
    pub(crate) fn replication(&self) -> usize {
        let settings = self.nodes.values().map(|it| it.info.replication as usize);
        settings.max().unwrap_or(1)
    }

    pub(crate) fn with(&self, membership: Membership) -> impl Iterator<Item = NodeId> {
        let nodes = self
            .nodes
            .iter()
            .filter(move |(_, node)| node.membership == membership);
        nodes.map(|(id, _)| *id)
    }

    pub(crate) fn members(&self) -> Members {
        Members {
            voters: self.voters().map(|id| id.0).collect(),
            learners: self.with(Membership::Learner).map(|id| id.0).collect(),
        }
    }
}

/// Checks that this node supports the cluster version `version`.
pub(crate) fn check_version(own: &NodeInfo, version: u16) -> Result<(), String> {
    if own.supports(version) {
        return Ok(());
    }
    Err(format!(
        "the cluster runs version {version}, and this node's release {} is for version {}; \
         upgrade this node to the release of the others",
        own.release, own.version
    ))
}

/// Whether another node's details are safe to store, log and send on.
pub(crate) fn is_valid_info(info: &NodeInfo) -> bool {
    let listeners = info
        .listeners
        .iter()
        .flat_map(|(name, address)| [name, address]);
    let mut texts = listeners.chain([&info.address, &info.zone, &info.release]);
    info.listeners.len() <= 16 && texts.all(|it| is_plain(it))
}

/// Whether a string from another node is safe to log or to use as an address.
pub(crate) fn is_plain(text: &str) -> bool {
    text.len() <= 300 && !text.contains(char::is_control)
}
