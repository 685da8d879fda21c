//! The packets of a call. They travel in postcard, so variants may only be appended.

use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use tanda_cluster::{Packet, TrafficClass};
use tanda_model::NodeId;

/// The first byte, which is the number of no group.
const TAG: u8 = 254;

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct RpcPacket {
    pub(super) cluster_id: u128,
    pub(super) from: NodeId,
    /// The caller's random number for the call.
    pub(super) id: u128,
    pub(super) step: Step,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum Step {
    /// Starts the call, and asks for part 0 of the reply.
    Request(Request),
    /// Asks for the part with this number.
    Fetch(usize),
    /// The caller no longer needs the reply.
    Close,
    /// The reply is not ready yet.
    Pending,
    Part(ReplyChunk),
    Failed(String),
}

/// The request of a call.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Request {
    /// Selects the handler.
    pub method: String,
    /// The arguments, as JSON.
    pub body: Bytes,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct ReplyChunk {
    pub(super) number: usize,
    pub(super) is_last: bool,
    pub(super) bytes: Bytes,
}

impl RpcPacket {
    /// `None` for any other packet.
    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        postcard::from_bytes(bytes.strip_prefix(&[TAG])?).ok()
    }

    pub(super) fn encode(&self, to: Arc<str>) -> Packet {
        let mut bytes = vec![TAG];
        // Encoding into a vector fails only for types that this one does not have.
        drop(postcard::to_extend(self, &mut bytes));
        Packet {
            to,
            class: TrafficClass::Forwarding,
            bytes: bytes.into(),
        }
    }
}
