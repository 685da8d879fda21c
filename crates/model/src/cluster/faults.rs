//! The faults of links and nodes that a cluster notices.

use serde::{Deserialize, Serialize};

use crate::NodeId;

/// What a node's links have observed about one address. They report it about once a second.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LinkReport {
    /// The last look-up of the name failed or timed out.
    pub is_name_unresolved: bool,
    /// Another node answered the last attempt to connect.
    pub is_wrong_peer: bool,
    /// The TCP segments with data that were sent since the previous report.
    pub segments_sent: u32,
    /// The number of those segments that repeated a lost one.
    pub segments_lost: u32,
}

/// One direction of the link between two nodes that has a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct FaultyLink {
    /// The node that dials and sends.
    pub from: NodeId,
    /// The node that should receive.
    pub to: NodeId,
    /// The most specific cause that is known.
    pub fault: LinkFault,
}

/// What is wrong with a [`FaultyLink`]. The more specific causes come first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum LinkFault {
    /// Another node answers at the recipient's address.
    WrongPeer,
    /// The recipient's name does not resolve. The link may still work at its last IP address.
    Dns,
    /// No packet arrives, although the packets of the other direction do.
    Blocked,
    /// Only small packets arrive.
    LargePackets,
    /// The network loses several percent of the packets.
    Loss,
}

/// Why a node leads only if no better node can.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Unfitness {
    /// The node's worst fault, or its last one if it is recovering.
    pub fault: NodeFault,
    /// The fault has ended, and the node waits before it leads again.
    pub is_recovering: bool,
}

/// A fault that makes a node a poor leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum NodeFault {
    /// The disk is full or has stalled.
    StalledDisk,
    /// The node's syncs take much longer than those of a majority.
    SlowDisk,
    /// Most of the node's links lose large packets.
    LargePackets,
    /// Most of the node's links lose packets.
    Loss,
    /// The node has repeatedly lost contact with the others.
    Flapping,
    /// The node led a group, and could not commit.
    CannotCommit,
    /// The node led a group, and got no policy lease.
    NoPolicyLease,
}
