//! Frames and connections for the [test harness](crate::test_peer).

mod alarms;
mod channels;
mod confirms;
mod consumers;
mod deliveries;
mod handshake;
mod headers;
mod hostile;
mod lease_guard;
mod lifecycle;
mod permissions;
mod publishes;
mod repeats;
mod replies;
mod reply_order;
mod settlements;
mod status;
mod topology;
mod transactions;
mod unavailable;

use std::sync::Arc;

use tanda_model::{
    DeliveryBatch, Form, QueueEvent, QueueId, QueueRequest, Request, SettleBatch, SubRequest,
};
use tanda_wire::amqp::{
    FrameType, LongStr, Method, Properties, PropertyValues, ShortStr, Split, Table, TableWriter,
    Value, basic, channel, connection, encode, split_frame,
};

use super::{AmqpConfig, AmqpSession};
use crate::Session;
use crate::login::Identity;
use crate::test_peer::{CONN, guest};
use crate::test_replies::{
    START, VHOST, declared, deliveries_of, envelope, id, stored, topology_error,
};

type Peer = crate::test_peer::Peer<super::Amqp>;

fn frame<'a>(channel: u16, method: impl Into<Method<'a>>) -> Vec<u8> {
    let mut out = Vec::new();
    encode::write_any_method(&mut out, channel, &method.into());
    out
}

fn raw_frame(frame_type: u8, channel: u16, payload: &[u8]) -> Vec<u8> {
    let mut out = vec![frame_type];
    out.extend_from_slice(&channel.to_be_bytes());
    out.extend_from_slice(&u32::try_from(payload.len()).unwrap().to_be_bytes());
    out.extend_from_slice(payload);
    out.push(0xCE);
    out
}

fn short(text: &str) -> ShortStr<'_> {
    ShortStr::new(text.as_bytes()).unwrap()
}

/// Renders output, one line per frame.
fn shown(bytes: &[u8]) -> Vec<String> {
    let mut lines = Vec::new();
    let mut rest = bytes;
    while !rest.is_empty() {
        let Ok(Split::Frame(frame)) = split_frame(rest, u32::MAX) else {
            panic!("no whole frame: {:?}", rest.escape_ascii().to_string())
        };
        let channel = frame.channel;
        lines.push(match frame.frame_type {
            FrameType::Method => line(channel, Method::decode(frame.payload).unwrap()),
            FrameType::Header => header_line(channel, frame.payload),
            FrameType::Body => format!("{channel} body {}", frame.payload.escape_ascii()),
            FrameType::Heartbeat => format!("{channel} heartbeat"),
        });
        rest = &rest[frame.consumed()..];
    }
    lines
}

fn line<'a>(channel: u16, method: impl Into<Method<'a>>) -> String {
    format!("{channel} {:?}", method.into())
}

fn header_line(channel: u16, payload: &[u8]) -> String {
    let header = tanda_wire::amqp::ContentHeader::decode(payload).unwrap();
    let size = header.body_size;
    let raw = header.properties.raw().escape_ascii();
    format!("{channel} header {size} {raw}")
}

fn channel_close(channel: u16, code: u16, text: &str, method: (u16, u16)) -> String {
    let (class_id, method_id) = method;
    let close = channel::Close {
        reply_code: code,
        reply_text: short(text),
        class_id,
        method_id,
    };
    line(channel, close)
}

fn connection_close(code: u16, text: &str, method: (u16, u16)) -> String {
    let (class_id, method_id) = method;
    let close = connection::Close {
        reply_code: code,
        reply_text: short(text),
        class_id,
        method_id,
    };
    line(0, close)
}

fn table(entries: &[(&str, Value<'_>)]) -> Vec<u8> {
    let mut out = Vec::new();
    let mut writer = TableWriter::new(&mut out);
    for (key, value) in entries {
        writer.value(short(key), value);
    }
    out
}

/// The capabilities of most clients.
fn client_properties() -> Vec<u8> {
    let mut out = Vec::new();
    let mut writer = TableWriter::new(&mut out);
    writer.table(short("capabilities"), |table| {
        for name in [
            "authentication_failure_close",
            "consumer_cancel_notify",
            "connection.blocked",
        ] {
            table.value(short(name), &Value::Bool(true));
        }
    });
    out
}

fn start_ok<'a>(properties: &'a [u8], response: &'a [u8]) -> connection::StartOk<'a> {
    connection::StartOk {
        client_properties: Table::new(properties).unwrap(),
        mechanism: short("PLAIN"),
        response: LongStr::new(response).unwrap(),
        locale: short("en_US"),
    }
}

const TUNE_OK: connection::TuneOk = connection::TuneOk {
    channel_max: 2047,
    frame_max: 131_072,
    heartbeat: 60,
};

fn message(
    channel: u16,
    publish: basic::Publish<'_>,
    properties: &PropertyValues<'_>,
    body: &[u8],
) -> Vec<u8> {
    let mut raw = Vec::new();
    properties.encode(&mut raw);
    let properties = Properties::decode(&raw).unwrap();
    let mut out = Vec::new();
    encode::write_content(&mut out, channel, &publish, properties, body, 131_072);
    out
}

/// A message to the default exchange.
fn plain(channel: u16, key: &str, body: &[u8]) -> Vec<u8> {
    let publish = basic::Publish {
        routing_key: short(key),
        ..basic::Publish::default()
    };
    message(channel, publish, &PropertyValues::default(), body)
}

fn basic_ack(delivery_tag: u64, multiple: bool) -> basic::Ack {
    basic::Ack {
        delivery_tag,
        multiple,
    }
}

impl Peer {
    /// A newly accepted connection.
    fn accepted(config: AmqpConfig) -> Self {
        Self::with_certificate(config, None)
    }

    fn with_certificate(config: AmqpConfig, certificate: Option<&str>) -> Self {
        let certificate = certificate.map(str::to_owned);
        let session = AmqpSession::new(CONN, Arc::new(config), certificate, START);
        Self::of(session)
    }

    /// A connection whose login is being checked.
    fn logging_in(config: AmqpConfig, properties: &[u8]) -> Self {
        let mut peer = Self::accepted(config);
        peer.send(b"AMQP\0\0\x09\x01");
        assert_eq!(peer.lines().len(), 1);
        peer.send(&frame(0, start_ok(properties, b"\0guest\0guest")));
        assert!(peer.session.take_login().is_some());
        peer
    }

    /// An open connection of a client with these properties.
    fn open_as(config: AmqpConfig, properties: &[u8], identity: Arc<dyn Identity>) -> Self {
        let mut peer = Self::logging_in(config, properties);
        peer.session.on_login(peer.now, Ok(identity));
        assert_eq!(peer.lines().len(), 1);
        peer.finish_opening(TUNE_OK);
        peer
    }

    /// An open connection with these negotiated limits.
    fn tuned(tune_ok: connection::TuneOk) -> Self {
        let mut peer = Self::logging_in(AmqpConfig::default(), &client_properties());
        peer.session.on_login(peer.now, Ok(guest()));
        assert_eq!(peer.lines().len(), 1);
        peer.finish_opening(tune_ok);
        peer
    }

    fn finish_opening(&mut self, tune_ok: connection::TuneOk) {
        self.send(&frame(0, tune_ok));
        let open = connection::Open {
            virtual_host: short("/"),
        };
        self.send(&frame(0, open));
        self.enter();
        assert_eq!(self.lines(), [line(0, connection::OpenOk {})]);
    }

    fn open_with(config: AmqpConfig) -> Self {
        Self::open_as(config, &client_properties(), guest())
    }

    /// An open connection with channel 1.
    fn open() -> Self {
        let mut peer = Self::open_with(AmqpConfig::default());
        peer.open_channel(1);
        peer
    }

    fn open_channel(&mut self, number: u16) {
        self.say(number, channel::Open {});
        assert_eq!(self.lines(), [line(number, channel::OpenOk {})]);
    }

    fn say<'a>(&mut self, channel: u16, method: impl Into<Method<'a>>) {
        self.send(&frame(channel, method));
    }

    /// Takes the only request, which must be a settlement.
    fn settled(&mut self) -> (u32, SettleBatch) {
        let mut requests = self.requests();
        // Ignore the accompanying credit grants.
        requests.retain(|request| !matches!(request, Request::Sub(_, SubRequest::Grant(_))));
        let [Request::Queue(reply, QueueRequest::Settle(batch))] = &requests[..] else {
            panic!("{requests:?}")
        };
        (reply.token, batch.clone())
    }

    /// Drains the output as one line per frame.
    fn lines(&mut self) -> Vec<String> {
        shown(&self.bytes())
    }

    /// Expects `channel.close` and confirms it.
    fn expect_channel_close(&mut self, number: u16, code: u16, text: &str, method: (u16, u16)) {
        assert_eq!(self.lines(), [channel_close(number, code, text, method)]);
        assert!(!self.session.is_closing());
        self.say(number, channel::CloseOk {});
        self.open_channel(number);
    }

    /// Expects `connection.close` and confirms it.
    fn expect_connection_close(&mut self, code: u16, text: &str, method: (u16, u16)) {
        assert_eq!(self.lines(), [connection_close(code, text, method)]);
        assert!(!self.session.is_closing());
        self.say(0, connection::CloseOk {});
        assert!(self.session.is_closing());
        assert_eq!(self.bytes(), b"");
    }

    /// Starts a consumer and returns its token.
    fn consume(&mut self, number: u16, consume: basic::Consume<'_>) -> u32 {
        self.say(number, consume);
        let (token, _) = self.subscribe_request();
        self.queue_event(token, QueueEvent::Subscribed(5, QueueId(1)));
        let consume_ok = basic::ConsumeOk {
            consumer_tag: consume.consumer_tag,
        };
        assert_eq!(self.lines(), [line(number, consume_ok)]);
        token
    }

    /// A consumer "c" of queue "q" on channel 1.
    fn consume_q(&mut self) -> u32 {
        let consume = basic::Consume {
            queue: short("q"),
            consumer_tag: short("c"),
            ..basic::Consume::default()
        };
        self.consume(1, consume)
    }

    /// Delivers messages with ids from 1 and discards the output.
    fn deliver(&mut self, token: u32, count: u64) {
        let batch = deliveries(1, count);
        self.queue_event(token, QueueEvent::Delivery(batch));
        self.bytes();
    }

    fn confirm_select(&mut self, number: u16) {
        self.say(number, tanda_wire::amqp::confirm::Select { no_wait: false });
        let select_ok = tanda_wire::amqp::confirm::SelectOk {};
        assert_eq!(self.lines(), [line(number, select_ok)]);
    }
}

/// Deliveries of AMQP messages with ids from `first` on.
fn deliveries(first: u64, count: u64) -> DeliveryBatch {
    let contents: Vec<Vec<u8>> = (0..count)
        .map(|_| envelope("ex", "key", &[0, 0], b"body"))
        .collect();
    deliveries_of(first, Form::Amqp, &contents)
}
