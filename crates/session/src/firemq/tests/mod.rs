//! Frames and connections for the [test harness](crate::test_peer).
//!
//! Output is rendered field by field as encoded, so that omitted fields are visible.

mod deliveries;
mod ends;
mod flow;
mod frames;
mod handshake;
mod heartbeats;
mod hostile;
mod permissions;
mod publishes;
mod reserved;
mod settlements;
mod subscriptions;
mod topology;
mod unavailable;

use std::sync::Arc;

use tanda_model::{
    AdminRequest, ConnRequest, DeliveryBatch, Form, QueueEvent, QueueId, QueueRequest, Request,
    SettleBatch, SubRequest,
};
use tanda_wire::firemq::consume::{Ack, Subscribe};
use tanda_wire::firemq::frame::{Framing, Split, split_frame, write_head};
use tanda_wire::firemq::publish::Publish;
use tanda_wire::firemq::session::{Auth, Hello};
use tanda_wire::firemq::writer::MapWriter;
use tanda_wire::firemq::{Header, Props, RawMap, Value};
use tanda_wire::mapping::FireMessage;

use super::{FireConfig, FireSession};
use crate::Session;
use crate::login::Identity;
use crate::test_peer::{CONN, guest};
use crate::test_replies::{
    START, VHOST, declared, deliveries_of, envelope, id, stored, topology_error,
};

/// The expected `welcome`.
const WELCOME: &str = concat!(
    "welcome ver=1 server={name=firemq version=",
    env!("CARGO_PKG_VERSION"),
    "} conn_id=9 heartbeat=30 max_frame=16777216 ",
    "caps=[confirms credit mandatory exchange-bindings dead-letter ttl]"
);

type Peer = crate::test_peer::Peer<super::Fire>;

fn frame_with<'a>(header: &impl Header<'a>, payload: &[u8]) -> Vec<u8> {
    let mut out = Vec::new();
    write_head(&mut out, Framing::Stream, header, payload.len(), u32::MAX).unwrap();
    out.extend_from_slice(payload);
    out
}

fn frame<'a>(header: &impl Header<'a>) -> Vec<u8> {
    frame_with(header, b"")
}

fn raw_frame(op: u8, header: &[u8], payload: &[u8]) -> Vec<u8> {
    let len = u32::try_from(5 + header.len() + payload.len()).unwrap();
    let mut out = len.to_be_bytes().to_vec();
    out.push(op);
    out.extend_from_slice(&u32::try_from(header.len()).unwrap().to_be_bytes());
    out.extend_from_slice(header);
    out.extend_from_slice(payload);
    out
}

fn map(entries: &[(&str, Value<'_>)]) -> Vec<u8> {
    let mut out = Vec::new();
    let mut writer = MapWriter::begin(&mut out);
    for (key, value) in entries {
        writer.entry(key, value);
    }
    writer.finish();
    out
}

/// Renders output, one line per frame.
fn shown(bytes: &[u8]) -> Vec<String> {
    let mut lines = Vec::new();
    let mut rest = bytes;
    while !rest.is_empty() {
        let Ok(Split::Frame(frame)) = split_frame(rest, u32::MAX) else {
            panic!("no whole frame: {:?}", rest.escape_ascii().to_string())
        };
        let mut line = frame.op.name().to_owned();
        for (key, value) in RawMap::decode(frame.header).unwrap() {
            line.push_str(&format!(" {}={}", text(&key), text(&value)));
        }
        if !frame.payload.is_empty() {
            line.push_str(&format!(" | {}", frame.payload.escape_ascii()));
        }
        lines.push(line);
        rest = &rest[frame.consumed..];
    }
    lines
}

fn text(value: &Value<'_>) -> String {
    match value {
        Value::Nil => "nil".to_owned(),
        Value::Bool(value) => value.to_string(),
        Value::Uint(value) => value.to_string(),
        Value::Int(value) => value.to_string(),
        Value::F32(value) => format!("{value:?}f"),
        Value::F64(value) => format!("{value:?}"),
        Value::Str(value) => (*value).to_owned(),
        Value::Bin(value) => format!("<{}>", value.escape_ascii()),
        Value::Array(items) => {
            let items: Vec<String> = items.iter().map(|item| text(&item)).collect();
            format!("[{}]", items.join(" "))
        }
        Value::Map(entries) => {
            let entries = entries.iter();
            let entries = entries.map(|(key, value)| format!("{}={}", text(&key), text(&value)));
            format!("{{{}}}", entries.collect::<Vec<_>>().join(" "))
        }
        Value::Ext { kind, data } => format!("ext({kind} {})", data.escape_ascii()),
    }
}

/// `hello` of an ordinary client.
fn hello() -> Hello<'static> {
    Hello {
        ver: 1,
        auth: Auth {
            mech: "plain",
            user: "guest",
            pass: "guest",
        },
        heartbeat: 30,
        ..Hello::default()
    }
}

/// A message to the default exchange.
fn publish(seq: u64, key: &str) -> Publish<'_> {
    Publish {
        seq,
        key,
        ..Publish::default()
    }
}

/// The frame of a message to the default exchange.
fn message(seq: u64, key: &str, body: &[u8]) -> Vec<u8> {
    frame_with(&publish(seq, key), body)
}

/// Compares by debug output, because admin requests are not `PartialEq`.
fn assert_asked(request: &AdminRequest, expected: &AdminRequest) {
    assert_eq!(format!("{request:?}"), format!("{expected:?}"));
}

fn ack(tag: u64, multiple: bool) -> Ack {
    Ack { tag, multiple }
}

impl Peer {
    /// A newly accepted connection.
    fn accepted(config: FireConfig) -> Self {
        Self::of(FireSession::new(CONN, Arc::new(config), true, None, START))
    }

    /// A connection that has sent its `hello`.
    fn greeted(config: FireConfig, hello: &Hello<'_>) -> Self {
        let mut peer = Self::accepted(config);
        peer.send(b"FMQ1");
        peer.say(hello);
        peer
    }

    /// An open connection with this identity; `welcome` is discarded.
    fn open_as(config: FireConfig, hello: &Hello<'_>, identity: Arc<dyn Identity>) -> Self {
        let mut peer = Self::greeted(config, hello);
        assert!(peer.session.take_login().is_some());
        peer.session.on_login(peer.now, Ok(identity));
        peer.enter();
        assert_eq!(peer.lines().len(), 1);
        peer
    }

    fn open_with(config: FireConfig) -> Self {
        Self::open_as(config, &hello(), guest())
    }

    fn open() -> Self {
        Self::open_with(FireConfig::default())
    }

    fn say<'a>(&mut self, header: &impl Header<'a>) {
        self.send(&frame(header));
    }

    /// Takes the only settlement request, ignoring credit updates.
    fn settled(&mut self) -> (u32, SettleBatch) {
        let mut requests = self.requests();
        requests.retain(|request| !matches!(request, Request::Conn(_, ConnRequest::Pool(..))));
        let [Request::Queue(reply, QueueRequest::Settle(batch))] = &requests[..] else {
            panic!("{requests:?}")
        };
        (reply.token, batch.clone())
    }

    /// Drains the output as one line per frame.
    fn lines(&mut self) -> Vec<String> {
        shown(&self.bytes())
    }

    /// Starts a subscription and returns its token.
    fn subscribe(&mut self, subscribe: &Subscribe<'_>) -> u32 {
        self.say(subscribe);
        let token = self.subscribing();
        self.queue_event(token, QueueEvent::Subscribed(5, QueueId(1)));
        assert_eq!(self.lines(), [format!("ok rid={}", subscribe.rid)]);
        token
    }

    /// The token of a subscription that is being started.
    fn subscribing(&mut self) -> u32 {
        let mut requests = self.requests();
        requests.retain(|request| !matches!(request, Request::Conn(_, ConnRequest::Pool(..))));
        let [Request::Sub(sub, SubRequest::Subscribe(_))] = &requests[..] else {
            panic!("{requests:?}")
        };
        sub.token
    }

    /// Subscription 1 to the queue "q".
    fn subscribe_q(&mut self) -> u32 {
        self.subscribe(&to_q(1))
    }

    /// Delivers messages with ids from 1 and discards the output.
    fn deliver(&mut self, token: u32, count: u64) {
        let batch = deliveries(1, count);
        self.queue_event(token, QueueEvent::Delivery(batch));
        self.bytes();
    }
}

/// A subscription to the queue "q".
fn to_q(sub: u64) -> Subscribe<'static> {
    Subscribe {
        rid: 77,
        sub,
        queue: "q",
        credit: 100,
        ..Subscribe::default()
    }
}

/// Properties in their stored form.
fn kept(persistent: bool, props: &[u8], headers: &[u8]) -> Vec<u8> {
    let message = FireMessage {
        persistent,
        props: Props::decode(props).unwrap(),
        headers: RawMap::decode(headers).unwrap(),
    };
    let mut out = Vec::new();
    message.encode(&mut out);
    out
}

/// Deliveries of FireMQ messages with ids from `first`.
fn deliveries(first: u64, count: u64) -> DeliveryBatch {
    let content = envelope("ex", "key", &kept(true, b"", b""), b"body");
    let count = usize::try_from(count).unwrap();
    deliveries_of(first, Form::Fire, &vec![content; count])
}
