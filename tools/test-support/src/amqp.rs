//! A minimal AMQP client that sends given methods and returns the replies as text.

use std::{
    io::{ErrorKind, Write},
    net::TcpStream,
};

use bytes::BytesMut;
use tanda_amqp_client::{FRAME_MAX, Frame, Handshake, Login};
use tanda_wire::amqp::{
    ContentHeader, Method, Properties, Property, PropertyValues, ShortStr, TableWriter, Value,
    basic, channel, encode, exchange, queue,
};

use crate::{TestServer, socket::try_dial};

#[derive(Debug)]
pub struct AmqpPeer {
    pub socket: TcpStream,
    input: BytesMut,
}

/// A delivered message, whose body is text.
#[derive(Debug)]
pub struct Delivered {
    pub tag: u64,
    pub is_redelivered: bool,
    pub reply_to: Option<String>,
    pub body: String,
}

/// The fields of a message that AMQP and FireMQ have in common.
#[derive(Debug, PartialEq, Eq)]
pub struct Message {
    pub exchange: String,
    pub key: String,
    pub content_type: String,
    pub body: Vec<u8>,
}

pub fn short(text: &str) -> ShortStr<'_> {
    ShortStr::new(text.as_bytes()).unwrap()
}

impl AmqpPeer {
    /// Logs in and opens the virtual host `/`. The error is the broker's close reason.
    pub fn open(addr: &str, user: &str, password: &str) -> Result<Self, String> {
        Self::open_in(addr, user, password, "/")
    }

    /// Logs in as guest.
    pub fn of(server: &TestServer) -> Self {
        Self::open(&server.address("amqp").to_string(), "guest", "guest").unwrap()
    }

    /// Like `open`, for another virtual host.
    pub fn open_in(addr: &str, user: &str, password: &str, vhost: &str) -> Result<Self, String> {
        let mut properties = Vec::new();
        TableWriter::new(&mut properties).table(short("capabilities"), |table| {
            table.value(short("authentication_failure_close"), &Value::Bool(true));
        });
        Self::open_with(addr, user, password, vhost, &properties)
    }

    /// Like `open_in`, with an encoded table of client properties.
    pub fn open_with(
        addr: &str,
        user: &str,
        password: &str,
        vhost: &str,
        properties: &[u8],
    ) -> Result<Self, String> {
        let mut peer = Self {
            socket: try_dial(addr).map_err(|error| error.to_string())?,
            input: BytesMut::new(),
        };
        peer.write(b"AMQP\0\0\x09\x01");
        peer.try_expect("Start(")?;
        let login = Login {
            user,
            password,
            vhost,
            properties,
            channel_max: 100,
            ..Login::GUEST
        };
        let mut output = Vec::new();
        let mut handshake = Handshake::start(login, &mut output);
        loop {
            peer.write(&std::mem::take(&mut output));
            let frame = peer.frame()?;
            match handshake.on_method(&frame.payload, &mut output) {
                Ok(true) => return Ok(peer),
                Ok(false) => {}
                Err(_) => return Err(text_of(&frame)),
            }
        }
    }

    pub fn say<'a>(&mut self, channel: u16, method: impl Into<Method<'a>>) {
        let mut out = Vec::new();
        encode::write_any_method(&mut out, channel, &method.into());
        self.write(&out);
    }

    /// Publishes a persistent message to a queue.
    pub fn publish(&mut self, queue: &str, body: &str, reply_to: Option<&str>) {
        let method = basic::Publish {
            routing_key: short(queue),
            ..basic::Publish::default()
        };
        self.publish_all(&method, [body], reply_to);
    }

    /// Publishes persistent messages with one write.
    pub fn publish_all(
        &mut self,
        method: &basic::Publish<'_>,
        bodies: impl IntoIterator<Item = impl AsRef<[u8]>>,
        reply_to: Option<&str>,
    ) {
        let mut set = vec![Property::DeliveryMode(2)];
        set.extend(reply_to.map(|name| Property::ReplyTo(short(name))));
        let (mut properties, mut out) = (Vec::new(), Vec::new());
        Properties::default().edited(&mut properties, &set, &[]);
        let properties = Properties::decode(&properties).unwrap();
        for body in bodies {
            encode::write_content(&mut out, 1, method, properties, body.as_ref(), FRAME_MAX);
        }
        self.write(&out);
    }

    /// The next publisher confirm, or else the method that came in its place.
    pub fn confirm(&mut self) -> Result<basic::Ack, String> {
        let frame = self.frame()?;
        let Ok(Method::Basic(basic::Method::Ack(ack))) = Method::decode(&frame.payload) else {
            return Err(text_of(&frame));
        };
        Ok(ack)
    }

    /// Whether a part of the next frame has been read.
    pub fn has_input(&self) -> bool {
        !self.input.is_empty()
    }

    /// The next read reports a closed connection.
    fn write(&mut self, bytes: &[u8]) {
        drop(self.socket.write_all(bytes));
    }

    /// The next method as text; `gone` if the connection has closed.
    pub fn next_method(&mut self) -> String {
        self.frame()
            .map_or_else(|gone| gone, |frame| text_of(&frame))
    }

    /// The next delivery, or else the method that came in its place.
    pub fn delivery(&mut self) -> Result<Delivered, String> {
        let frame = self.frame()?;
        let Ok(Method::Basic(basic::Method::Deliver(deliver))) = Method::decode(&frame.payload)
        else {
            return Err(text_of(&frame));
        };
        let header = self.frame()?.payload;
        let reply_to = ContentHeader::decode(&header)
            .unwrap()
            .properties
            .reply_to();
        Ok(Delivered {
            tag: deliver.delivery_tag,
            is_redelivered: deliver.redelivered,
            reply_to: reply_to.map(|name| name.to_str().unwrap().to_owned()),
            body: String::from_utf8(self.frame()?.payload.to_vec()).unwrap(),
        })
    }

    fn frame(&mut self) -> Result<Frame, String> {
        Frame::read(&mut self.socket, &mut self.input).map_err(|error| {
            let closed = [ErrorKind::UnexpectedEof, ErrorKind::ConnectionReset];
            assert!(closed.contains(&error.kind()), "{error}");
            "gone".to_owned()
        })
    }

    /// Fails with the next method, unless it contains `what`.
    pub fn try_expect(&mut self, what: &str) -> Result<(), String> {
        let next = self.next_method();
        if next.contains(what) {
            Ok(())
        } else {
            Err(next)
        }
    }

    /// Starts a consumer on channel 1.
    pub fn consume(&mut self, queue: &str, no_ack: bool) -> Result<(), String> {
        let (queue, default) = (short(queue), basic::Consume::default());
        self.say(
            1,
            basic::Consume {
                queue,
                no_ack,
                ..default
            },
        );
        self.try_expect("ConsumeOk")
    }

    pub fn ack(&mut self, delivery: &Delivered) {
        self.say(
            1,
            basic::Ack {
                delivery_tag: delivery.tag,
                multiple: false,
            },
        );
    }

    /// Returns the next method, which must contain `what`.
    #[track_caller]
    pub fn expect(&mut self, what: &str) -> String {
        let next = self.next_method();
        assert!(next.contains(what), "{next} is not {what}");
        next
    }

    /// Sends a method, whose reply must contain `reply`.
    #[track_caller]
    pub fn ask<'a>(&mut self, channel: u16, method: impl Into<Method<'a>>, reply: &str) {
        self.say(channel, method);
        self.expect(reply);
    }

    /// Declares a durable queue, publishes transient messages to it, and waits until it has them.
    pub fn fill(&mut self, name: &str, count: usize, body: &[u8]) {
        let declare = queue::Declare {
            queue: short(name),
            durable: true,
            ..queue::Declare::default()
        };
        self.ask(1, declare, "DeclareOk");
        for _ in 0..count {
            self.publish_with("", name, PropertyValues::default(), body);
        }
        self.ask(1, declare, "DeclareOk");
    }

    pub fn declare_exchange(&mut self, name: &str, kind: &str) {
        let declare = exchange::Declare {
            exchange: short(name),
            exchange_type: short(kind),
            durable: true,
            ..exchange::Declare::default()
        };
        self.ask(1, declare, "DeclareOk");
    }

    /// Declares a queue and binds it to an exchange.
    pub fn bind(&mut self, name: &str, exchange: &str, key: &str) {
        self.fill(name, 0, b"");
        let bind = queue::Bind {
            queue: short(name),
            exchange: short(exchange),
            routing_key: short(key),
            ..queue::Bind::default()
        };
        self.ask(1, bind, "BindOk");
    }

    pub fn publish_with(
        &mut self,
        exchange: &str,
        key: &str,
        values: PropertyValues<'_>,
        body: &[u8],
    ) {
        let mut raw = Vec::new();
        values.encode(&mut raw);
        let properties = Properties::decode(&raw).unwrap();
        let publish = basic::Publish {
            exchange: short(exchange),
            routing_key: short(key),
            ..basic::Publish::default()
        };
        let mut out = Vec::new();
        encode::write_content(&mut out, 1, &publish, properties, body, FRAME_MAX);
        self.write(&out);
    }

    /// Gets a message, which must be available.
    pub fn get(&mut self, name: &str) -> Message {
        let get = basic::Get {
            queue: short(name),
            no_ack: true,
        };
        self.say(1, get);
        let payload = self.frame().unwrap().payload;
        let Method::Basic(basic::Method::GetOk(got)) = Method::decode(&payload).unwrap() else {
            panic!("{payload:?}")
        };
        let (exchange, key) = (got.exchange.to_string(), got.routing_key.to_string());
        let payload = self.frame().unwrap().payload;
        let header = ContentHeader::decode(&payload).unwrap();
        let content_type = header.properties.values().content_type;
        let content_type = content_type.map(|it| it.to_string()).unwrap_or_default();
        let body = self.frame().unwrap().payload.to_vec();
        Message {
            exchange,
            key,
            content_type,
            body,
        }
    }

    /// Declares a queue. On failure, reopens the channel and returns its close reason.
    pub fn declare(&mut self, name: &str) -> Result<(), String> {
        self.say(
            1,
            queue::Declare {
                queue: short(name),
                ..queue::Declare::default()
            },
        );
        let answer = self.next_method();
        if answer.contains("DeclareOk") {
            return Ok(());
        }
        self.say(1, channel::CloseOk {});
        self.ask(1, channel::Open {}, "OpenOk");
        Err(answer)
    }
}

fn text_of(frame: &Frame) -> String {
    let method = Method::decode(&frame.payload).unwrap();
    format!("{} {method:?}", frame.channel)
}
