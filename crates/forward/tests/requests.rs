//! Builds requests, and describes events in a few words.

use tanda_model::{
    AddedPart, AdminReply, AdminRequest, ConnRequest, Content, Datum, DatumForm, DeclareQueue,
    DeliveryBatch, DeliveryItem, Event, Form, GetSpec, KvInput, KvOp, KvReply, KvRequest, KvWrite,
    LeaseMode, ListSide, PublishBatch, PublishItem, PublishTarget, QueueEvent, QueueRequest,
    ReplyTo, Request, SettleBatch, SettleItem, SettleQueue, Settlement, Span, SubId, SubRequest,
    SubscribeSpec, Take, VhostId, WatchEvent,
};

use crate::cluster::{Client, Cluster};

pub(crate) fn queue(name: &str) -> DeclareQueue {
    DeclareQueue {
        name: name.to_owned(),
        ..DeclareQueue::default()
    }
}

pub(crate) fn consumer(queue: &str, credit: Option<u32>) -> SubscribeSpec {
    SubscribeSpec {
        queue: queue.to_owned(),
        credit,
        lease: LeaseMode::Connection,
        ..SubscribeSpec::default()
    }
}

/// A transient AMQP message. The default exchange routes it to the queue that `key` names.
pub(crate) fn message(exchange: &str, key: &str, payload: &str) -> PublishBatch {
    let mut data = Vec::new();
    for name in [exchange, key] {
        data.push(u8::try_from(name.len()).unwrap());
        data.extend_from_slice(name.as_bytes());
    }
    for part in [&[0, 0], payload.as_bytes()] {
        data.extend_from_slice(&u32::try_from(part.len()).unwrap().to_be_bytes());
        data.extend_from_slice(part);
    }
    let len = u32::try_from(data.len()).unwrap();
    PublishBatch {
        data: data.into(),
        items: vec![PublishItem {
            target: PublishTarget::Route,
            content: Span { start: 0, len },
            form: Form::Amqp,
            transient: true,
            ..PublishItem::default()
        }],
        ..PublishBatch::default()
    }
}

pub(crate) fn held(batch: &DeliveryBatch, item: &DeliveryItem, how: Settlement) -> SettleItem {
    SettleItem {
        queue: SettleQueue::Held {
            queue: batch.queue_id,
            holder: batch.holder(),
        },
        id: item.id,
        settlement: how,
    }
}

pub(crate) fn push(item: &str) -> KvOp {
    let part = AddedPart::Items {
        values: vec![Datum {
            tag: None,
            form: DatumForm::Text,
            bytes: item.as_bytes().into(),
        }],
        side: ListSide::Back,
    };
    KvOp::Write {
        key: "list".into(),
        write: KvWrite::Add { part, ttl_ms: None },
    }
}

pub(crate) fn pop(wait_ms: u64) -> KvOp {
    KvOp::Pop {
        key: "list".into(),
        side: ListSide::Front,
        wait_ms,
    }
}

impl Client {
    pub(crate) const fn reply(self, token: u32) -> ReplyTo {
        let conn = self.conn;
        ReplyTo { conn, token }
    }

    pub(crate) const fn sub(self, token: u32) -> SubId {
        let conn = self.conn;
        SubId { conn, token }
    }

    pub(crate) const fn admin(self, token: u32, request: AdminRequest) -> Request {
        let reply = self.reply(token);
        Request::Admin { reply, request }
    }

    pub(crate) fn declare(self, token: u32, declare: DeclareQueue) -> Request {
        self.admin(token, AdminRequest::DeclareQueue(Box::new(declare)))
    }

    pub(crate) const fn publish(self, token: u32, batch: PublishBatch) -> Request {
        Request::Queue(self.reply(token), QueueRequest::Publish(batch))
    }

    pub(crate) const fn subscribe(self, token: u32, spec: SubscribeSpec) -> Request {
        Request::Sub(self.sub(token), SubRequest::Subscribe(spec))
    }

    pub(crate) fn settle(self, token: u32, items: Vec<SettleItem>) -> Request {
        let batch = SettleBatch {
            items,
            ..SettleBatch::default()
        };
        Request::Queue(self.reply(token), QueueRequest::Settle(batch))
    }

    pub(crate) fn fetch(self, token: u32, queue: &str, take: Take) -> Request {
        let spec = GetSpec {
            queue: queue.to_owned(),
            take,
            ..GetSpec::default()
        };
        Request::Queue(self.reply(token), QueueRequest::Get(spec))
    }

    pub(crate) const fn kv(self, token: u32, op: KvOp) -> Request {
        let request = KvRequest {
            vhost: VhostId::DEFAULT,
            answer_bytes_max: 1 << 20,
            op,
        };
        Request::Kv(self.reply(token), KvInput::Command(request))
    }

    pub(crate) const fn disconnect(self) -> Request {
        Request::Conn(self.conn, ConnRequest::Disconnect)
    }
}

impl Cluster {
    /// Sends a request, and returns the connection's events after a few round trips.
    pub(crate) fn call(&mut self, client: Client, request: Request) -> Vec<Event> {
        self.send(client, request);
        self.settle();
        self.take_events(client)
    }

    /// Like [`Self::call`], with the events described.
    pub(crate) fn ask(&mut self, client: Client, request: Request) -> Vec<String> {
        self.call(client, request).iter().map(describe).collect()
    }

    pub(crate) fn seen(&mut self, client: Client) -> Vec<String> {
        self.take_events(client).iter().map(describe).collect()
    }

    pub(crate) fn fill(&mut self, queue: &str, payloads: &[&str]) {
        let client = self.connect(self.lead.as_ref().unwrap().node);
        for payload in payloads {
            let request = client.publish(1, message("", queue, payload));
            assert_eq!(self.ask(client, request), ["published"]);
        }
    }

    /// Declares a queue passively, from a new connection on the leader.
    pub(crate) fn probe(&mut self, name: &str) -> String {
        let client = self.connect(self.lead.as_ref().unwrap().node);
        let passive = DeclareQueue {
            passive: true,
            ..queue(name)
        };
        self.ask(client, client.declare(1, passive)).concat()
    }
}

pub(crate) const fn batch_of(event: &Event) -> Option<&DeliveryBatch> {
    match event {
        Event::Queue(_, QueueEvent::Delivery(batch)) => Some(batch),
        Event::Queue(_, QueueEvent::Got(Ok(got))) => got.batch.as_ref(),
        _ => None,
    }
}

pub(crate) fn payload(batch: &DeliveryBatch, item: &DeliveryItem) -> String {
    let payload = Content::new(item.form, batch.content(item)).payload();
    String::from_utf8(payload.unwrap().to_vec()).unwrap()
}

/// A delivery is its payloads, each with a `*` for every earlier delivery.
pub(crate) fn describe(event: &Event) -> String {
    if let Some(batch) = batch_of(event) {
        let stars = |it: &DeliveryItem| "*".repeat(it.deliveries as usize - 1);
        let items = batch.items.iter().map(|it| payload(batch, it) + &stars(it));
        return items.collect::<Vec<_>>().join(" ");
    }
    match event {
        Event::Queue(_, QueueEvent::Published(_)) => "published".to_owned(),
        Event::Queue(_, QueueEvent::Subscribed(..)) => "subscribed".to_owned(),
        Event::Queue(_, QueueEvent::SubscribeFailed(_)) => "refused".to_owned(),
        Event::Queue(_, QueueEvent::SubscriptionEnded(_)) => "ended".to_owned(),
        Event::Queue(_, QueueEvent::Got(_)) => "empty".to_owned(),
        Event::Queue(_, QueueEvent::Settled(results)) => {
            let ok = results.iter().filter(|it| it.is_ok()).count();
            format!("settled {ok} of {}", results.len())
        }
        Event::Watch(_, WatchEvent::Message(it)) => format!("watched {}", it.channel),
        Event::Watch(_, event) => format!("{event:?}"),
        Event::Kv { result, .. } => match result {
            Ok(KvReply::Taken { item, .. }) => String::from_utf8(item.bytes.to_vec()).unwrap(),
            other => format!("{other:?}"),
        },
        Event::Admin { reply, .. } => match &**reply {
            AdminReply::QueueDeclared(Ok(it)) => format!("{} ready", it.messages),
            AdminReply::QueueDeclared(Err(error)) => format!("{:?}", error.code),
            other => format!("{other:?}"),
        },
        Event::Unavailable { token, outcome } => format!("{token} {outcome:?}"),
        other => format!("{other:?}"),
    }
}
