//! The packets between a forwarder and a gateway, and the messages in them.

use serde::{Deserialize, Serialize};
use tanda_model::{AdminReply, ConnId, Event, KvReply, QueueEvent, Request, WatchEvent};

use crate::stream::{DataPacket, StreamMessage};

/// A packet from a [`crate::Forwarder`] to a [`crate::Gateway`]. It encodes to at most 257 KiB. A
/// packet for the forwarder's own node must be passed as a value, because encoding it fails.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Upstream {
    pub(crate) session: SessionId,
    pub(crate) body: UpstreamBody,
}

/// A packet from a [`crate::Gateway`] to a [`crate::Forwarder`], with the limits of an
/// [`Upstream`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Downstream {
    pub(crate) session: SessionId,
    pub(crate) body: DownstreamBody,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SessionId {
    pub(crate) term: u64,
    pub(crate) incarnation: u64,
    /// Grows with each session of the forwarder.
    pub(crate) number: u64,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum UpstreamBody {
    /// Requests the session. The gateway accepts it with its first data packet.
    Open {
        #[serde(skip)]
        is_local: bool,
    },
    Data(DataPacket<ForwarderMessage>),
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum DownstreamBody {
    /// The session has ended on the gateway.
    Reset,
    Data(DataPacket<GatewayMessage>),
}

/// A message in the data of an [`Upstream`].
#[derive(Clone, Debug, Serialize, Deserialize)]
#[expect(
    clippy::large_enum_variant,
    reason = "nearly all messages are requests"
)]
pub enum ForwarderMessage {
    /// A request for the engine.
    Request(Request),
    /// The forwarder has paused, and only blocking requests are unanswered.
    Quiet,
}

/// A message in the data of a [`Downstream`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum GatewayMessage {
    /// An event for a connection.
    Event(ConnId, Event),
    /// The forwarder must hold its requests for the next leader.
    Pause,
    /// The engine has stopped. No unanswered blocking request has taken effect.
    Closed,
    /// The reply to a declaration, with the count of delayed messages that its encoding lacks.
    Declared(ConnId, Event, u64),
}

impl GatewayMessage {
    pub(crate) fn of_event(conn: ConnId, mut event: Event) -> Self {
        match delayed_count(&mut event).copied() {
            None | Some(0) => Self::Event(conn, event),
            Some(delayed) => Self::Declared(conn, event, delayed),
        }
    }
}

/// The count of delayed messages, if the event answers a declaration.
pub(crate) fn delayed_count(event: &mut Event) -> Option<&mut u64> {
    if let Event::Admin { reply, .. } = event
        && let AdminReply::QueueDeclared(Ok(queue)) = &mut **reply
    {
        return Some(&mut queue.delayed);
    }
    None
}

impl StreamMessage for ForwarderMessage {
    fn weight_bytes(&self) -> usize {
        match self {
            Self::Request(request) => request.weight_bytes(),
            Self::Quiet => 1,
        }
    }
}

impl StreamMessage for GatewayMessage {
    fn weight_bytes(&self) -> usize {
        size_of::<Self>()
            + match self {
                Self::Event(_, event) | Self::Declared(_, event, _) => heap_bytes(event),
                Self::Pause | Self::Closed => 0,
            }
    }
}

/// An estimate of the memory that an event holds.
fn heap_bytes(event: &Event) -> usize {
    const ADMIN_REPLY_BYTES: usize = 4096;
    let of_budget = |bytes: u64| usize::try_from(bytes).unwrap_or(0);
    match event {
        Event::Queue(_, QueueEvent::Published(results) | QueueEvent::Committed(results, _)) => {
            size_of_val(results.as_slice())
        }
        Event::Queue(_, QueueEvent::Settled(results)) => size_of_val(results.as_slice()),
        Event::Queue(..) => {
            crate::event::batch_of(event).map_or(0, |it| of_budget(it.budget_bytes()))
        }
        Event::Kv { result, .. } => result.as_ref().map_or(0, KvReply::memory_bytes),
        Event::Watch(_, WatchEvent::Message(message)) => of_budget(message.budget_bytes()),
        Event::Admin { reply, .. } => {
            if let AdminReply::Manage(reply) = &**reply {
                reply.weight_bytes()
            } else if let AdminReply::Group(reply) = &**reply {
                reply.weight_bytes()
            } else {
                ADMIN_REPLY_BYTES
            }
        }
        Event::Watch(..)
        | Event::Blocked(_)
        | Event::StorageFailed { .. }
        | Event::Unavailable { .. } => 0,
    }
}
