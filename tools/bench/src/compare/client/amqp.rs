//! AMQP 0-9-1, for Tanda and RabbitMQ.

use std::collections::BTreeSet;

use bytes::{Buf, Bytes};
use tanda_amqp_client::{CHANNEL, Error, FRAME_MAX, Frame, Handshake, Login, decode_reply};
use tanda_wire::amqp::frame::PROTOCOL_HEADER;
use tanda_wire::amqp::{
    Arguments, FrameType, Method, Properties, Property, ShortStr, Split, Table, TableWriter, Value,
    basic, confirm, encode, queue, split_frame,
};

use super::{
    CORRELATION_ID, Client, Endpoint, Event, Headers, MESSAGE_ID, Message, Socket, Topology, body,
    stamp_of,
};
use crate::compare::broker::Broker;
use crate::error::BenchError;
use crate::flood::amqp::decode_unless_nack;

const REPLY_QUEUE: &str = "replies";

pub(crate) struct Amqp {
    socket: Socket,
    broker: Broker,
    topology: Topology,
    /// The exchange, and the routing keys that messages take in turn.
    route: (&'static str, Vec<String>),
    confirms: Confirms,
    /// The tag of the delivery whose body comes next.
    delivery_tag: u64,
    acknowledges: bool,
    /// Reused buffers.
    headers: Vec<u8>,
    body: Vec<u8>,
    properties: Vec<u8>,
}

impl Amqp {
    /// Declares an exclusive queue and binds it, and waits for each reply.
    pub(crate) async fn declare_exclusive(&mut self, name: &str) -> Result<(), BenchError> {
        let declare = queue::Declare {
            durable: false,
            exclusive: true,
            ..declaration(name)
        };
        self.call(&declare).await?;
        self.bind(name, "amq.direct", name).await
    }

    async fn bind(&mut self, queue: &str, exchange: &str, key: &str) -> Result<(), BenchError> {
        let bind = queue::Bind {
            queue: ShortStr::clip(queue),
            exchange: ShortStr::clip(exchange),
            routing_key: ShortStr::clip(key),
            ..queue::Bind::default()
        };
        self.call(&bind).await.map(drop)
    }

    async fn subscribe(&mut self, queue: &str) -> Result<(), BenchError> {
        let consume = basic::Consume {
            queue: ShortStr::clip(queue),
            consumer_tag: ShortStr::clip("c"),
            no_ack: !self.acknowledges,
            ..basic::Consume::default()
        };
        self.call(&consume).await.map(drop)
    }

    async fn call<'a>(&mut self, method: &impl Arguments<'a>) -> Result<Bytes, BenchError> {
        encode::write_method(&mut self.socket.output, CHANNEL, method);
        self.next_method().await
    }

    async fn next_method(&mut self) -> Result<Bytes, BenchError> {
        loop {
            if let Some(frame) = Frame::take(&mut self.socket.input, FRAME_MAX)? {
                decode_unless_nack(&frame.payload)?;
                return Ok(frame.payload);
            }
            self.socket.exchange().await?;
        }
    }

    fn encode_properties(&mut self, message: &Message) {
        self.headers.clear();
        let mut table = TableWriter::new(&mut self.headers);
        message.visit_headers(|name, value| {
            // AMQP has properties for these two.
            if name != MESSAGE_ID && name != CORRELATION_ID {
                table.value(ShortStr::clip(name), &Value::text(ascii(value)));
            }
        });
        if let Some(key) = message.idempotency_key() {
            table.value(
                ShortStr::clip("x-idempotency-key"),
                &Value::text(ascii(&key)),
            );
        }
        if let Some(delay) = message.delay_ms() {
            table.value(ShortStr::clip("x-delay"), &Value::text(&delay.to_string()));
        }
        let ids = [message.id(0), message.id(1)];
        let all = [
            Property::DeliveryMode(1 + u8::from(self.topology != Topology::Transient)),
            Property::Headers(Table::new(&self.headers).unwrap_or_default()),
            Property::MessageId(ShortStr::clip(ascii(&ids[0]))),
            Property::CorrelationId(ShortStr::clip(ascii(&ids[1]))),
        ];
        let set = match message.headers {
            Headers::None => &all[..1],
            Headers::Tenant(_) | Headers::Job(_) => &all[..2],
            Headers::Unique => &all,
        };
        self.properties.clear();
        Properties::default().edited(&mut self.properties, set, &[]);
    }
}

impl Client for Amqp {
    async fn connect(endpoint: &Endpoint, topology: Topology) -> Result<Self, BenchError> {
        let mut amqp = Self {
            socket: Socket::connect(endpoint).await?,
            broker: endpoint.broker,
            topology,
            route: match topology {
                Topology::Queue | Topology::Jobs | Topology::Transient => {
                    ("", vec!["q0".to_owned()])
                }
                Topology::Fanout(_) => ("amq.fanout", vec![String::new()]),
                Topology::Topic(queues) => (
                    "amq.topic",
                    (0..queues).map(|it| format!("jobs.{it}.new")).collect(),
                ),
            },
            confirms: Confirms::default(),
            delivery_tag: 0,
            acknowledges: false,
            headers: Vec::new(),
            body: Vec::new(),
            properties: Vec::new(),
        };
        amqp.socket.output.extend(PROTOCOL_HEADER);
        amqp.next_method().await?;
        let mut handshake = Handshake::start(Login::GUEST, &mut amqp.socket.output);
        while !handshake.on_method(&amqp.next_method().await?, &mut amqp.socket.output)? {}
        Ok(amqp)
    }

    /// Both brokers replicate a queue to three nodes, and the first node leads its first queue.
    async fn declare(&mut self, _replicas: usize) -> Result<usize, BenchError> {
        let mut arguments = Vec::new();
        if self.broker == Broker::RabbitQuorum {
            let kind = Value::text("quorum");
            TableWriter::new(&mut arguments).value(ShortStr::clip("x-queue-type"), &kind);
        }
        for queue in 0..self.topology.queues() {
            let name = format!("q{queue}");
            let declare = queue::Declare {
                arguments: Table::new(&arguments).unwrap_or_default(),
                ..declaration(&name)
            };
            self.call(&declare).await?;
            if !self.route.0.is_empty() {
                self.bind(&name, self.route.0, &format!("jobs.{queue}.*"))
                    .await?;
            }
        }
        Ok(0)
    }

    async fn delete(&mut self, queue: u64) -> Result<(), BenchError> {
        let name = format!("q{queue}");
        let delete = queue::Delete {
            queue: ShortStr::clip(&name),
            ..queue::Delete::default()
        };
        self.call(&delete).await.map(drop)
    }

    async fn depth(&mut self, queue: u64) -> Result<u64, BenchError> {
        let name = format!("q{queue}");
        let declare = queue::Declare {
            passive: true,
            ..declaration(&name)
        };
        let reply = self.call(&declare).await?;
        let found: queue::DeclareOk<'_> = decode_reply(&reply)?;
        Ok(found.message_count.into())
    }

    async fn consume(&mut self, queue: u64, prefetch: u16) -> Result<(), BenchError> {
        let qos = basic::Qos {
            prefetch_count: prefetch,
            ..basic::Qos::default()
        };
        self.call(&qos).await?;
        self.acknowledges = true;
        self.subscribe(&format!("q{queue}")).await
    }

    async fn consume_replies(&mut self) -> Result<(), BenchError> {
        self.declare_exclusive(REPLY_QUEUE).await?;
        self.subscribe(REPLY_QUEUE).await
    }

    fn publish(&mut self, message: Message) {
        let is_first = self.properties.is_empty();
        if is_first {
            let select = confirm::Select { no_wait: true };
            encode::write_method(&mut self.socket.output, CHANNEL, &select);
        }
        if is_first || !matches!(message.headers, Headers::None) {
            self.encode_properties(&message);
        }
        let (exchange, keys) = &self.route;
        let index = usize::try_from(message.number).unwrap_or_default() % keys.len();
        let publish = publication(exchange, keys.get(index).map_or("", String::as_str));
        let properties = Properties::decode(&self.properties).unwrap_or_default();
        let (out, body) = (&mut self.socket.output, message.body(&mut self.body));
        encode::write_content(out, CHANNEL, &publish, properties, body, FRAME_MAX);
    }

    fn reply(&mut self, stamp: u64) {
        let (out, publish) = (&mut self.socket.output, publication("", REPLY_QUEUE));
        let transient = Properties::default();
        encode::write_content(out, CHANNEL, &publish, transient, &body(stamp), FRAME_MAX);
    }

    fn next_event_with(
        &mut self,
        succeeds: impl Fn(u64) -> bool,
    ) -> Result<Option<Event>, BenchError> {
        let mut event = None;
        while event.is_none()
            && let Split::Frame(frame) =
                split_frame(&self.socket.input, FRAME_MAX).map_err(Error::Frame)?
        {
            if frame.frame_type == FrameType::Body {
                let stamp = stamp_of(frame.payload)?;
                if !succeeds(stamp) {
                    let reject = basic::Reject {
                        delivery_tag: self.delivery_tag,
                        requeue: true,
                    };
                    encode::write_method(&mut self.socket.output, CHANNEL, &reject);
                } else if self.acknowledges {
                    let ack = basic::Ack {
                        delivery_tag: self.delivery_tag,
                        multiple: false,
                    };
                    encode::write_method(&mut self.socket.output, CHANNEL, &ack);
                }
                event = Some(Event::Delivered { stamp });
            } else if frame.frame_type == FrameType::Method {
                let method = decode_unless_nack(frame.payload)?;
                if let Method::Basic(basic::Method::Deliver(it)) = method {
                    self.delivery_tag = it.delivery_tag;
                } else if let Method::Basic(basic::Method::Ack(it)) = method {
                    event = Some(Event::Confirmed(self.confirms.count(it)));
                }
            }
            let length = frame.consumed();
            self.socket.input.advance(length);
        }
        Ok(event)
    }

    fn socket(&mut self) -> &mut Socket {
        &mut self.socket
    }
}

/// Counts confirms, which arrive out of order if messages go to several queues.
#[derive(Default)]
struct Confirms {
    /// All tags up to this one are confirmed.
    contiguous: u64,
    later: BTreeSet<u64>,
}

impl Confirms {
    /// Returns how many messages `ack` is the first to confirm.
    fn count(&mut self, ack: basic::Ack) -> u64 {
        let before = self.total();
        if ack.multiple || ack.delivery_tag == self.contiguous + 1 {
            self.contiguous = self.contiguous.max(ack.delivery_tag);
        } else {
            self.later.insert(ack.delivery_tag);
        }
        while let Some(&tag) = self.later.first().filter(|it| **it <= self.contiguous + 1) {
            self.later.remove(&tag);
            self.contiguous = self.contiguous.max(tag);
        }
        self.total() - before
    }

    fn total(&self) -> u64 {
        self.contiguous + self.later.len() as u64
    }
}

fn declaration(name: &str) -> queue::Declare<'_> {
    queue::Declare {
        queue: ShortStr::clip(name),
        durable: true,
        ..queue::Declare::default()
    }
}

fn publication<'a>(exchange: &'a str, routing_key: &'a str) -> basic::Publish<'a> {
    basic::Publish {
        exchange: ShortStr::clip(exchange),
        routing_key: ShortStr::clip(routing_key),
        mandatory: false,
        immediate: false,
    }
}

fn ascii(bytes: &[u8]) -> &str {
    str::from_utf8(bytes).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_message_is_counted_once_in_any_order() {
        let mut confirms = Confirms::default();
        let acks = [
            (3, false),
            (6, false),
            (1, false),
            (4, true),
            (5, false),
            (6, true),
            (9, true),
        ];
        let count = |(delivery_tag, multiple)| {
            confirms.count(basic::Ack {
                delivery_tag,
                multiple,
            })
        };
        assert_eq!(acks.map(count), [1, 1, 1, 2, 1, 0, 3]);
    }
}
