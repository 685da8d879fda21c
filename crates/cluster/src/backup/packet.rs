//! The packets with which a node reads a data group's backup from another node. The runtime handles
//! them, and does not pass them to a member.

use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use tanda_model::{GroupId, NodeId};

use crate::{BackupPhase, Packet, TrafficClass};

/// The first byte of a backup packet. A member's packets start with a lower group number.
const TAG: u8 = u8::MAX;

/// One step of reading a backup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupPacket {
    /// The ID of the sender's cluster.
    pub cluster_id: u128,
    /// The sender.
    pub from: NodeId,
    /// A random number with which the reader identifies the transfer.
    pub id: u128,
    /// The request or the answer.
    pub step: BackupStep,
}

/// The body of a [`BackupPacket`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum BackupStep {
    /// Asks for the part with this number. Part 0 is empty, and is sent once the backup is taken.
    Fetch(GroupId, u64),
    /// A keepalive: the reader still needs the backup.
    Keep,
    /// The reader no longer needs the backup.
    Close,
    /// The part is not ready yet.
    Pending,
    /// The records of the part with this number. An empty part after part 0 is the last.
    Part(u64, Vec<Bytes>),
    /// The backup cannot be taken or read, for this reason.
    Failed(String),
    /// Asks for a phase. Part 0 answers the last one.
    Begin(GroupId, BackupPhase),
    /// One of the other phases is complete.
    Complete(BackupPhase),
}

impl BackupPacket {
    /// `None` for any other packet.
    #[must_use]
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        postcard::from_bytes(bytes.strip_prefix(&[TAG])?).ok()
    }

    /// The packet for the node at this address.
    #[must_use]
    pub fn encode(&self, to: Arc<str>) -> Packet {
        let class = match self.step {
            BackupStep::Part(..) => TrafficClass::Snapshot,
            BackupStep::Fetch(..)
            | BackupStep::Begin(..)
            | BackupStep::Complete(_)
            | BackupStep::Keep
            | BackupStep::Close
            | BackupStep::Pending
            | BackupStep::Failed(_) => TrafficClass::Control,
        };
        let mut bytes = vec![TAG];
        // Encoding this type into a vector cannot fail.
        drop(postcard::to_extend(self, &mut bytes));
        Packet {
            to,
            class,
            bytes: bytes.into(),
        }
    }
}
