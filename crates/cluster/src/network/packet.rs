//! The packets between members: an envelope in postcard's encoding, then any records.

use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use tanda_consensus::{Message, Position, ReadId};
use tanda_forward::{Downstream, Upstream};
use tanda_model::{NodeId, NodeInfo, RemainingGraces};

use crate::fitness::FitnessReport;
use crate::groups::{Handoff, HandoffBody};
use crate::leases::routes::{RouteNotice, RouteRevision};
use crate::membership::configuration::ClusterConfiguration;
use crate::network::peers::Status;
use crate::network::timings::TimingReport;
use tanda_model::GroupId;

/// The version of the link protocol. Links reject a peer with another version, so adjacent releases
/// must share it. A new kind of packet requires a new [`CLUSTER_VERSION`](crate::CLUSTER_VERSION)
/// instead.
pub const PROTOCOL_VERSION: u16 = 1;

/// A class of packets with its own connection, so that one class never waits for another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum TrafficClass {
    /// Heartbeats, votes and membership.
    Control,
    /// Log entries.
    Replication,
    /// Clients' requests and their responses.
    Forwarding,
    /// Snapshots, and the probes of links.
    Snapshot,
}

impl TrafficClass {
    /// All traffic classes.
    pub const ALL: [Self; 4] = [
        Self::Control,
        Self::Replication,
        Self::Forwarding,
        Self::Snapshot,
    ];

    /// The size of the largest packet.
    #[must_use]
    pub const fn packet_bytes_max(self) -> usize {
        match self {
            Self::Control | Self::Forwarding => 1 << 20,
            Self::Replication | Self::Snapshot => tanda_wal::RECORD_BYTES_MAX + (4 << 20),
        }
    }
}

/// Bytes for another node. They may be lost, repeated or reordered.
#[derive(Clone, Debug)]
pub struct Packet {
    /// The recipient's address.
    pub to: Arc<str>,
    /// Selects the connection.
    pub class: TrafficClass,
    /// What to pass to the recipient's [`Member::on_packet`](crate::Member::on_packet).
    pub bytes: Bytes,
}

impl Packet {
    /// The group of the member that an incoming packet is for.
    pub fn group_of(bytes: &[u8]) -> GroupId {
        GroupId(bytes.first().copied().unwrap_or(0))
    }

    /// Whether a packet tests the direct link to its recipient, so that no relay may carry it.
    pub fn tests_link(class: TrafficClass, bytes: &Bytes) -> bool {
        matches!(class, TrafficClass::Control | TrafficClass::Snapshot)
            && Self::group_of(bytes).is_meta()
            && Envelope::decode(bytes)
                .is_some_and(|it| matches!(it.0.body, Body::Heard(_) | Body::LinkProbe))
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Envelope {
    /// The group of the recipient. It is the first byte.
    pub(crate) group: GroupId,
    /// This field, `from` and `to` are 0 if the sender does not know them.
    pub(crate) cluster_id: u128,
    pub(crate) from: NodeId,
    pub(crate) to: NodeId,
    pub(crate) body: Body,
}

#[derive(Serialize, Deserialize)]
pub(crate) enum Body {
    /// The entries of an append follow the envelope.
    Raft(Message),
    Status(Box<Status>),
    /// For a gateway. The envelope has the meta group's cluster and node IDs, even for a data
    /// group.
    Upstream(Upstream),
    /// From the gateway of this group, for the member of the meta group.
    Downstream(GroupId, Downstream),
    Transfer(Transfer),
    /// A node without a cluster asks to join.
    Join(Box<Applicant>),
    /// The answer to `Join` from a node that has no cluster either.
    NoCluster(Box<Applicant>),
    /// The answer to `Join` until the applicant is admitted, with the leader's address.
    NotYet(Option<String>),
    Welcome(ClusterConfiguration),
    /// The recipient is no longer a member.
    Removed,
    /// The node at this address belongs to another cluster.
    OtherCluster(String),
    /// The digest of the leader's tables when it got this request for a lease.
    Digest(ReadId, u64),
    /// The cluster runs this version, which the applicant does not support.
    OtherVersion(u16),
    /// The nodes whose `Heard` packets reach the sender directly.
    Heard(Vec<NodeId>),
    /// The term and remaining grace periods that a leader sends to its successor before a handover.
    Graces(u32, RemainingGraces),
    /// From the meta leader, with the request for a lease that it answers.
    Routes(Option<ReadId>, RouteNotice),
    /// Acknowledges a `Routes` that answered no request.
    RoutesSeen(RouteRevision),
    Timings(TimingReport),
    /// With the milliseconds for which the sender has reached a majority.
    Fitness(FitnessReport, u64),
    /// Padding follows the envelope.
    LinkProbe,
}

/// A node without a cluster.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Applicant {
    pub(crate) instance: u128,
    pub(crate) info: NodeInfo,
    pub(crate) may_found: bool,
    pub(crate) has_data: bool,
    /// The address to which `Join` was sent, as it is written in that sender's settings.
    pub(crate) dialled: String,
}

/// A step of a snapshot transfer, which the receiver identifies with a random number.
#[derive(Serialize, Deserialize)]
pub(crate) enum Transfer {
    Fetch {
        id: u64,
        number: u64,
    },
    /// The records follow the envelope.
    Part {
        id: u64,
        number: u64,
        head: PartHead,
    },
    /// The leader does not know the transfer, or cannot read its snapshot.
    Failed {
        id: u64,
    },
}

#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct PartHead {
    pub(crate) position: Position,
    pub(crate) stable_from: u64,
    pub(crate) configuration: Bytes,
    pub(crate) lens: Vec<u32>,
    pub(crate) is_last: bool,
}

impl Envelope {
    /// The envelope and the bytes after it.
    pub(crate) fn decode(bytes: &Bytes) -> Option<(Self, Bytes)> {
        let (envelope, rest) = postcard::take_from_bytes(bytes).ok()?;
        Some((envelope, bytes.slice_ref(rest)))
    }
}

/// Splits the bytes after an envelope; `None` unless the lengths cover them exactly.
pub(crate) fn split(mut bytes: Bytes, lens: impl Iterator<Item = u32>) -> Option<Vec<Bytes>> {
    let records =
        lens.map(|len| (len as usize <= bytes.len()).then(|| bytes.split_to(len as usize)));
    records.collect::<Option<_>>().filter(|_| bytes.is_empty())
}

/// A member's outgoing packets, handoffs and notices for the operator.
#[derive(Default)]
pub(crate) struct Outbox {
    pub(crate) group: GroupId,
    pub(crate) cluster_id: u128,
    pub(crate) from: NodeId,
    pub(crate) packets: Vec<Packet>,
    pub(crate) handoffs: Vec<Handoff>,
    pub(crate) notices: Vec<String>,
    /// The latest notices, which are not repeated.
    noted: Vec<String>,
}

impl Outbox {
    const NOTED_MAX: usize = 16;

    /// Sends a packet to the node with this ID at this address.
    pub(crate) fn send(&mut self, to: (NodeId, Arc<str>), body: Body, records: &[Bytes]) {
        self.send_to_group(self.group, to, body, records);
    }

    pub(crate) fn send_to_group(
        &mut self,
        group: GroupId,
        to: (NodeId, Arc<str>),
        body: Body,
        records: &[Bytes],
    ) {
        let envelope = Envelope {
            group,
            cluster_id: self.cluster_id,
            from: self.from,
            to: to.0,
            body,
        };
        self.send_envelope(to.1, &envelope, records);
    }

    pub(crate) fn hand_to_meta(&mut self, body: HandoffBody) {
        self.handoffs.push(Handoff {
            to: GroupId::META,
            body,
        });
    }

    pub(crate) fn send_envelope(&mut self, to: Arc<str>, envelope: &Envelope, records: &[Bytes]) {
        let class = match &envelope.body {
            Body::Raft(Message {
                body: tanda_consensus::Body::Append { .. },
                ..
            }) => TrafficClass::Replication,
            Body::Upstream(_) | Body::Downstream(..) => TrafficClass::Forwarding,
            Body::Transfer(Transfer::Part { .. }) | Body::LinkProbe => TrafficClass::Snapshot,
            Body::Raft(_)
            | Body::Status(_)
            | Body::Transfer(_)
            | Body::Join(_)
            | Body::NoCluster(_)
            | Body::NotYet(_)
            | Body::Welcome(_)
            | Body::Removed
            | Body::Digest(..)
            | Body::OtherVersion(_)
            | Body::Heard(_)
            | Body::Graces(..)
            | Body::Routes(..)
            | Body::RoutesSeen(_)
            | Body::Timings(_)
            | Body::Fitness(..)
            | Body::OtherCluster(_) => TrafficClass::Control,
        };

        let head_bytes = postcard::serialized_size(envelope).unwrap_or(0);
        let capacity = head_bytes + records.iter().map(Bytes::len).sum::<usize>();
        let mut bytes = Vec::with_capacity(capacity);
        match postcard::to_extend(envelope, &mut bytes) {
            Ok(()) => {
                records
                    .iter()
                    .for_each(|record| bytes.extend_from_slice(record));
                self.packets.push(Packet {
                    to,
                    class,
                    bytes: bytes.into(),
                });
            }
            Err(error) => self.note(format!("bug: a packet cannot be encoded: {error}")),
        }
    }

    /// Sends a packet to whichever node has this address.
    pub(crate) fn send_to_address(&mut self, address: &str, body: Body) {
        self.send((NodeId(0), address.into()), body, &[]);
    }

    pub(crate) fn note(&mut self, notice: String) {
        if self.noted.contains(&notice) || self.notices.len() >= Self::NOTED_MAX {
            return;
        }
        self.noted.truncate(Self::NOTED_MAX - 1);
        self.noted.insert(0, notice.clone());
        self.notices.push(notice);
    }
}
