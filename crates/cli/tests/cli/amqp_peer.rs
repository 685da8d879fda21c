//! A minimal AMQP client that sends given methods and returns the replies as text.

use std::{
    io::{ErrorKind, Read, Write},
    net::TcpStream,
    time::Duration,
};

use tanda_wire::amqp::{
    ContentHeader, LongStr, Method, Properties, Property, ShortStr, Split, Table, TableWriter,
    Value, basic, channel, connection, encode, queue, split_frame,
};

const FRAME_MAX: u32 = 131_072;

pub(crate) struct AmqpPeer {
    socket: TcpStream,
    input: Vec<u8>,
}

/// A delivered message, whose body is text.
#[derive(Debug)]
pub(crate) struct Delivered {
    pub(crate) tag: u64,
    pub(crate) is_redelivered: bool,
    pub(crate) reply_to: Option<String>,
    pub(crate) body: String,
}

pub(crate) fn short(text: &str) -> ShortStr<'_> {
    ShortStr::new(text.as_bytes()).unwrap()
}

impl AmqpPeer {
    /// Logs in and opens the virtual host `/`. The error is the broker's close reason.
    pub(crate) fn open(addr: &str, user: &str, password: &str) -> Result<Self, String> {
        Self::open_in(addr, user, password, "/")
    }

    /// Like `open`, for another virtual host.
    pub(crate) fn open_in(
        addr: &str,
        user: &str,
        password: &str,
        vhost: &str,
    ) -> Result<Self, String> {
        let mut peer = Self {
            socket: TcpStream::connect(addr).map_err(|error| error.to_string())?,
            input: Vec::new(),
        };
        let timeout = Some(Duration::from_secs(60));
        peer.socket.set_read_timeout(timeout).unwrap();
        peer.write(b"AMQP\0\0\x09\x01");
        peer.try_expect("Start(")?;
        let mut properties = Vec::new();
        TableWriter::new(&mut properties).table(short("capabilities"), |table| {
            table.value(short("authentication_failure_close"), &Value::Bool(true));
        });
        let response = format!("\0{user}\0{password}");
        peer.say(
            0,
            connection::StartOk {
                client_properties: Table::new(&properties).unwrap(),
                mechanism: short("PLAIN"),
                response: LongStr::new(response.as_bytes()).unwrap(),
                locale: short("en_US"),
            },
        );
        peer.try_expect("Tune(")?;
        peer.say(
            0,
            connection::TuneOk {
                channel_max: 2047,
                frame_max: FRAME_MAX,
                heartbeat: 0,
            },
        );
        peer.say(
            0,
            connection::Open {
                virtual_host: short(vhost),
            },
        );
        peer.try_expect("OpenOk")?;
        peer.open_channel()?;
        Ok(peer)
    }

    fn open_channel(&mut self) -> Result<(), String> {
        self.say(1, channel::Open {});
        self.try_expect("OpenOk")
    }

    pub(crate) fn say<'a>(&mut self, channel: u16, method: impl Into<Method<'a>>) {
        let mut out = Vec::new();
        encode::write_any_method(&mut out, channel, &method.into());
        self.write(&out);
    }

    /// Publishes a persistent message to a queue.
    pub(crate) fn publish(&mut self, queue: &str, body: &str, reply_to: Option<&str>) {
        let method = basic::Publish {
            routing_key: short(queue),
            ..basic::Publish::default()
        };
        self.publish_all(&method, [body], reply_to);
    }

    /// Publishes persistent messages with one write.
    pub(crate) fn publish_all(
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
    pub(crate) fn confirm(&mut self) -> Result<basic::Ack, String> {
        let frame = self.frame()?;
        let Ok(Method::Basic(basic::Method::Ack(ack))) = Method::decode(&frame.1) else {
            return Err(text_of(&frame));
        };
        Ok(ack)
    }

    /// Whether a part of the next frame has been read.
    pub(crate) fn has_input(&self) -> bool {
        !self.input.is_empty()
    }

    /// The next read reports a closed connection.
    fn write(&mut self, bytes: &[u8]) {
        drop(self.socket.write_all(bytes));
    }

    /// The next method as text; `gone` if the connection has closed.
    pub(crate) fn next(&mut self) -> String {
        self.frame()
            .map_or_else(|gone| gone, |frame| text_of(&frame))
    }

    /// The next delivery, or else the method that came in its place.
    pub(crate) fn delivery(&mut self) -> Result<Delivered, String> {
        let frame = self.frame()?;
        let Ok(Method::Basic(basic::Method::Deliver(deliver))) = Method::decode(&frame.1) else {
            return Err(text_of(&frame));
        };
        let (_, header) = self.frame()?;
        let reply_to = ContentHeader::decode(&header)
            .unwrap()
            .properties
            .reply_to();
        Ok(Delivered {
            tag: deliver.delivery_tag,
            is_redelivered: deliver.redelivered,
            reply_to: reply_to.map(|name| name.to_str().unwrap().to_owned()),
            body: String::from_utf8(self.frame()?.1).unwrap(),
        })
    }

    /// The channel and payload of the next frame.
    fn frame(&mut self) -> Result<(u16, Vec<u8>), String> {
        loop {
            if let Split::Frame(frame) = split_frame(&self.input, FRAME_MAX).unwrap() {
                let (found, consumed) = ((frame.channel, frame.payload.to_vec()), frame.consumed());
                self.input.drain(..consumed);
                return Ok(found);
            }
            let mut buffer = [0; 4096];
            match self.socket.read(&mut buffer) {
                Ok(0) => return Err("gone".to_owned()),
                Ok(count) => self.input.extend_from_slice(&buffer[..count]),
                Err(error) if error.kind() == ErrorKind::ConnectionReset => {
                    return Err("gone".to_owned());
                }
                Err(error) => panic!("{error}"),
            }
        }
    }

    /// Fails with the next method, unless it contains `what`.
    pub(crate) fn try_expect(&mut self, what: &str) -> Result<(), String> {
        let next = self.next();
        if next.contains(what) {
            Ok(())
        } else {
            Err(next)
        }
    }

    /// Starts a consumer on channel 1.
    pub(crate) fn consume(&mut self, queue: &str, no_ack: bool) -> Result<(), String> {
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

    pub(crate) fn ack(&mut self, delivery: &Delivered) {
        self.say(
            1,
            basic::Ack {
                delivery_tag: delivery.tag,
                multiple: false,
            },
        );
    }

    pub(crate) fn expect(&mut self, what: &str) {
        let next = self.next();
        assert!(next.contains(what), "{next} is not {what}");
    }

    /// Declares a queue. On failure, reopens the channel and returns its close reason.
    pub(crate) fn declare(&mut self, name: &str) -> Result<(), String> {
        self.say(
            1,
            queue::Declare {
                queue: short(name),
                ..queue::Declare::default()
            },
        );
        let answer = self.next();
        if answer.contains("DeclareOk") {
            return Ok(());
        }
        self.say(1, channel::CloseOk {});
        self.open_channel().unwrap();
        Err(answer)
    }
}

fn text_of((channel, payload): &(u16, Vec<u8>)) -> String {
    format!("{channel} {:?}", Method::decode(payload).unwrap())
}
