//! Matches replies to their requests.

use tanda_model::{
    Event, KvInput, QueueEvent, QueueRequest, Request, SubRequest, WatchEvent, WatchRequest,
};

/// The kind of a request that has a reply. Tokens of different kinds are independent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum RequestKind {
    Publish,
    Settle,
    Transaction,
    Get,
    Subscribe,
    Watch,
    Kv,
    Admin,
}

impl RequestKind {
    pub(crate) const fn of_request(request: &Request) -> Option<Self> {
        Some(match request {
            Request::Queue(_, QueueRequest::Publish(_)) => Self::Publish,
            Request::Queue(_, QueueRequest::Settle(_)) => Self::Settle,
            Request::Queue(_, QueueRequest::Transaction(..)) => Self::Transaction,
            Request::Queue(_, QueueRequest::Get(_)) => Self::Get,
            Request::Sub(_, SubRequest::Subscribe(_) | SubRequest::Resume(..)) => Self::Subscribe,
            Request::Watch(_, WatchRequest::Start(_)) => Self::Watch,
            Request::Kv(_, KvInput::Command(_)) => Self::Kv,
            Request::Admin { .. } => Self::Admin,
            Request::Conn(..)
            | Request::Sub(..)
            | Request::Watch(..)
            | Request::Kv(..)
            | Request::ScriptDone { .. } => return None,
        })
    }

    /// The token of a reply, and the first and last kind of request that it may answer.
    pub(crate) fn answered_by(event: &Event) -> Option<(u32, Self, Self)> {
        let (token, kind) = match event {
            Event::Queue(token, event) => (token, Self::of_reply(event)?),
            Event::Watch(token, WatchEvent::Started(_)) => (token, Self::Watch),
            Event::Kv { token, .. } => (token, Self::Kv),
            Event::Admin { token, .. } => (token, Self::Admin),
            Event::StorageFailed { token } | Event::Unavailable { token, .. } => {
                return Some((*token, Self::Publish, Self::Admin));
            }
            Event::Watch(..) | Event::Blocked(_) => return None,
        };
        Some((*token, kind, kind))
    }

    /// Whether requests of this kind must keep their order when they are refused and resent.
    pub(crate) const fn is_ordered(self) -> bool {
        matches!(self, Self::Publish | Self::Transaction | Self::Settle)
    }

    pub(crate) const fn may_change_routes(self) -> bool {
        matches!(self, Self::Admin | Self::Watch)
    }

    const fn of_reply(event: &QueueEvent) -> Option<Self> {
        Some(match event {
            QueueEvent::Published(_) => Self::Publish,
            QueueEvent::Settled(_) => Self::Settle,
            QueueEvent::Committed(..) => Self::Transaction,
            QueueEvent::Got(_) => Self::Get,
            QueueEvent::Subscribed(..) | QueueEvent::SubscribeFailed(_) => Self::Subscribe,
            QueueEvent::Reasons(_)
            | QueueEvent::Routed(_)
            | QueueEvent::Placed(_)
            | QueueEvent::Left(_)
            | QueueEvent::Delivery(_)
            | QueueEvent::Cancelled(_)
            | QueueEvent::SubscriptionEnded(_) => {
                return None;
            }
        })
    }
}
