//! A minimal AMQP client.

use std::{
    io::{Read, Write},
    net::TcpStream,
};

use tanda_wire::amqp::{
    FrameType, LongStr, Method, Properties, ShortStr, Split, Table, TableWriter, Value, basic,
    channel, connection, encode, queue, split_frame,
};

use crate::support::{TestServer, dial};

const FRAME_MAX: u32 = 131_072;

pub(crate) struct Client {
    pub(crate) socket: TcpStream,
    input: Vec<u8>,
}

pub(crate) fn short(text: &str) -> ShortStr<'_> {
    ShortStr::clip(text)
}

impl Client {
    /// Logs in to `/` with the user's name as the password, and opens channel 1.
    pub(crate) fn open(server: &TestServer, user: &str) -> Self {
        let mut client = Self::log_in(server, user, user);
        client.expect("OpenOk");
        client.ask(1, channel::Open {}, "OpenOk");
        client
    }

    /// Sends the handshake up to `connection.open`, without reading its reply.
    pub(crate) fn log_in(server: &TestServer, user: &str, password: &str) -> Self {
        let (socket, input) = (dial(server.address("amqp")), Vec::new());
        let mut client = Self { socket, input };
        client.socket.write_all(b"AMQP\0\0\x09\x01").unwrap();
        client.expect("Start");
        let mut properties = Vec::new();
        TableWriter::new(&mut properties).value(short("connection_name"), &Value::text("billing"));
        let response = format!("\0{user}\0{password}");
        let start_ok = connection::StartOk {
            client_properties: Table::new(&properties).unwrap(),
            mechanism: short("PLAIN"),
            response: LongStr::clip(&response),
            locale: short("en_US"),
        };
        client.ask(0, start_ok, "Tune");
        let tune_ok = connection::TuneOk {
            channel_max: 100,
            frame_max: FRAME_MAX,
            heartbeat: 0,
        };
        client.say(0, tune_ok);
        let virtual_host = short("/");
        client.say(0, connection::Open { virtual_host });
        client
    }

    pub(crate) fn say<'a>(&mut self, channel: u16, method: impl Into<Method<'a>>) {
        let mut out = Vec::new();
        encode::write_any_method(&mut out, channel, &method.into());
        self.socket.write_all(&out).unwrap();
    }

    pub(crate) fn ask<'a>(&mut self, channel: u16, method: impl Into<Method<'a>>, reply: &str) {
        self.say(channel, method);
        self.expect(reply);
    }

    /// Reads the next method, which must contain `what` when printed.
    pub(crate) fn expect(&mut self, what: &str) -> String {
        loop {
            if let Split::Frame(frame) = split_frame(&self.input, FRAME_MAX).unwrap() {
                let is_method = frame.frame_type == FrameType::Method;
                let text = is_method.then(|| format!("{:?}", Method::decode(frame.payload)));
                self.input.drain(..frame.consumed());
                let Some(text) = text else { continue };
                assert!(text.contains(what), "{text} is not {what}");
                return text;
            }
            let mut buffer = [0; 4096];
            let count = self.socket.read(&mut buffer).unwrap();
            assert!(count > 0, "closed before {what}");
            self.input.extend(&buffer[..count]);
        }
    }

    /// Declares the queue `jobs` and publishes to it.
    pub(crate) fn fill(&mut self, count: usize, body: &[u8]) {
        let declare = queue::Declare {
            queue: short("jobs"),
            durable: true,
            ..queue::Declare::default()
        };
        self.ask(1, declare, "DeclareOk");
        let publish = basic::Publish {
            routing_key: short("jobs"),
            ..basic::Publish::default()
        };
        let (mut out, properties) = (Vec::new(), Properties::decode(&[0, 0]).unwrap());
        encode::write_content(&mut out, 1, &publish, properties, body, FRAME_MAX);
        self.socket.write_all(&out.repeat(count)).unwrap();
        self.ask(1, declare, "DeclareOk");
    }

    /// Consumes from `jobs` under the tag `worker`.
    pub(crate) fn consume(&mut self, prefetch_count: u16) {
        let qos = basic::Qos {
            prefetch_count,
            ..basic::Qos::default()
        };
        self.ask(1, qos, "QosOk");
        let consume = basic::Consume {
            queue: short("jobs"),
            consumer_tag: short("worker"),
            ..basic::Consume::default()
        };
        self.ask(1, consume, "ConsumeOk");
    }
}
