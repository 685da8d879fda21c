//! Engine replies shared by the AMQP and FireMQ sessions.

use tanda_model::{AdminReply, DeclaredQueue, SubscribeError, TopologyCode, TopologyError};

/// The result of a topology request.
pub(crate) enum Answer {
    Done,
    Queue(DeclaredQueue),
    /// The number of messages removed.
    Count(u64),
}

impl Answer {
    /// `None` if the reply is not a topology result.
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "most replies belong to other protocols"
    )]
    pub(crate) fn of(reply: AdminReply) -> Option<Result<Self, TopologyError>> {
        Some(match reply {
            AdminReply::ExchangeDeclared(result)
            | AdminReply::ExchangeDeleted(result)
            | AdminReply::Bound(result)
            | AdminReply::Unbound(result) => result.map(|()| Self::Done),
            AdminReply::QueueDeclared(result) => result.map(Self::Queue),
            AdminReply::QueueRemoved(result) | AdminReply::QueuePurged(result) => {
                result.map(Self::Count)
            }
            _ => return None,
        })
    }
}

/// Converts a subscribe error. `consumers` is the protocol's word for them.
pub(crate) fn subscribe_refusal(
    error: SubscribeError,
    queue: &str,
    vhost: &str,
    consumers: &str,
) -> TopologyError {
    let (code, text) = match error {
        SubscribeError::QueueNotFound => (
            TopologyCode::NotFound,
            format!("no queue '{queue}' in vhost '{vhost}'"),
        ),
        SubscribeError::TokenInUse => (TopologyCode::Internal, "token in use".to_owned()),
        // Only Fila asks for a subscription on the leader.
        SubscribeError::NotLeader(_) => (
            TopologyCode::Internal,
            "the queue has another leader".to_owned(),
        ),
        SubscribeError::TooMany { max } => (
            TopologyCode::NotAllowed,
            format!("reached maximum ({max}) of {consumers} per connection"),
        ),
        SubscribeError::InvalidThrottle { name, problem } => (
            TopologyCode::PreconditionFailed,
            format!("invalid arg 'x-throttles': '{name}': {problem}"),
        ),
        SubscribeError::ThrottleConflict { name } => (
            TopologyCode::PreconditionFailed,
            format!("inequivalent throttle '{name}': others declare it with another key or unit"),
        ),
        SubscribeError::ResourceLocked(text) => (TopologyCode::ResourceLocked, text),
        SubscribeError::AccessRefused(text) => (TopologyCode::AccessRefused, text),
    };
    TopologyError { code, text }
}
