//! Engine replies for the tests of the AMQP and FireMQ sessions.

use bytes::Bytes;
use tanda_model::{
    AdminReply, AdminRequest, DeclaredQueue, DeliveryBatch, DeliveryItem, Event, Form, Limit,
    MessageId, Millis, PublishError, PublishResult, QueueEvent, QueueId, Reasons, Request,
    TopologyCode, TopologyError, VhostId,
};

use crate::test_random::Random;

pub(crate) const START: Millis = Millis(1_000_000);
pub(crate) const VHOST: VhostId = VhostId(3);

pub(crate) fn topology_error<T>(code: TopologyCode, text: &str) -> Result<T, TopologyError> {
    Err(TopologyError {
        code,
        text: text.to_owned(),
    })
}

pub(crate) fn id(number: u64) -> MessageId {
    MessageId(1_500 << 80 | u128::from(number))
}

/// A message in its stored form.
pub(crate) fn envelope(exchange: &str, key: &str, properties: &[u8], body: &[u8]) -> Vec<u8> {
    let mut out = Vec::new();
    for name in [exchange, key] {
        out.push(u8::try_from(name.len()).unwrap());
        out.extend_from_slice(name.as_bytes());
    }
    for part in [properties, body] {
        out.extend_from_slice(&u32::try_from(part.len()).unwrap().to_be_bytes());
        out.extend_from_slice(part);
    }
    out
}

/// Deliveries of contents in a form, with ids from `first` on.
pub(crate) fn deliveries_of(first: u64, form: Form, contents: &[Vec<u8>]) -> DeliveryBatch {
    let mut batch = DeliveryBatch {
        consumer: 5,
        queue: "q".into(),
        queue_id: QueueId(7),
        leased_at: START,
        lease_expires_at: Millis(u64::MAX),
        ..DeliveryBatch::default()
    };
    let mut chunk = Vec::new();
    for (number, content) in (first..).zip(contents) {
        batch.items.push(DeliveryItem {
            id: id(number),
            form,
            at: DeliveryItem::RESOLVED,
            len: u32::try_from(content.len()).unwrap(),
            start: u32::try_from(chunk.len()).unwrap(),
            deliveries: 1,
            attempts: 1,
            ..DeliveryItem::default()
        });
        chunk.extend_from_slice(content);
    }
    batch.chunks.push(Bytes::from(chunk));
    batch
}

pub(crate) fn stored(token: u32, count: usize) -> Event {
    Event::Queue(
        token,
        QueueEvent::Published(vec![PublishResult::Stored(id(1)); count]),
    )
}

pub(crate) fn declared(name: &str, messages: u64, consumers: u32) -> AdminReply {
    let name = name.to_owned();
    AdminReply::QueueDeclared(Ok(DeclaredQueue {
        name,
        messages,
        delayed: 0,
        consumers,
    }))
}

/// The queue "q" with five messages, of which three are delayed.
pub(crate) fn declared_with_delays() -> AdminReply {
    AdminReply::QueueDeclared(Ok(DeclaredQueue {
        name: "q".to_owned(),
        messages: 5,
        delayed: 3,
        consumers: 0,
    }))
}

#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "sessions of this protocol ask no more"
)]
pub(crate) fn plain_reply(request: &AdminRequest) -> AdminReply {
    let name = |name: &str| DeclaredQueue {
        name: if name.is_empty() { "amq.gen-1" } else { name }.to_owned(),
        messages: 3,
        delayed: 0,
        consumers: 0,
    };
    match request {
        AdminRequest::OpenVhost { .. } => AdminReply::Vhost(Ok(VHOST)),
        AdminRequest::DeclareExchange(_) => AdminReply::ExchangeDeclared(Ok(())),
        AdminRequest::DeclareQueue(it) => AdminReply::QueueDeclared(Ok(name(&it.name))),
        AdminRequest::Bind(_) => AdminReply::Bound(Ok(())),
        AdminRequest::Purge { .. } => AdminReply::QueuePurged(Ok(2)),
        AdminRequest::RemoveQueue { .. } | AdminRequest::RemoveOwnQueues => {
            AdminReply::QueueRemoved(Ok(2))
        }
        AdminRequest::DeleteExchange { .. } => AdminReply::ExchangeDeleted(Ok(())),
        AdminRequest::Unbind(_) => AdminReply::Unbound(Ok(())),
        _ => panic!("{request:?}"),
    }
}

pub(crate) fn any_results(random: &mut Random) -> Vec<PublishResult> {
    let count = random.below(4);
    let any = |random: &mut Random| match random.below(8) {
        0 => PublishResult::Unroutable,
        1 => PublishResult::Refused(PublishError::QueueFull),
        2 => PublishResult::Refused(PublishError::ExchangeNotFound),
        _ => PublishResult::Stored(id(1)),
    };
    (0..count).map(|_| any(random)).collect()
}

pub(crate) fn token_of(request: &Request) -> Option<u32> {
    match request {
        Request::Queue(reply, _) | Request::Admin { reply, .. } => Some(reply.token),
        Request::Sub(sub, _) => Some(sub.token),
        Request::Conn(..) | Request::Kv(..) | Request::Watch(..) | Request::ScriptDone { .. } => {
            None
        }
    }
}

/// A body that deliveries share. It is text with characters of several bytes and with escapes.
pub(crate) fn large_body() -> Vec<u8> {
    let line = format!("{}é\"\n\u{1}", "x".repeat(997));
    line.repeat(1_100).into_bytes()
}

/// The events for a message that a limit refused.
pub(crate) fn limited(token: u32, text: &str) -> [Event; 2] {
    let limit = Limit::QueueMemory(QueueId(1));
    let mut reasons = Reasons::default();
    reasons.add_limit(limit, || text.to_owned());
    let results = vec![PublishResult::Refused(PublishError::Limited(limit))];
    [QueueEvent::Reasons(reasons), QueueEvent::Published(results)].map(|it| Event::Queue(token, it))
}
