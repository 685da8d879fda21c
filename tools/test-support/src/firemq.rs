//! A minimal FireMQ client that logs in as guest.

use std::{
    io::{Read, Write},
    net::{TcpStream, ToSocketAddrs},
};

use tanda_wire::firemq::{
    self, Header, Op, Props, RawMap,
    consume::{Deliver, Subscribe},
    frame::{Framing, write_head},
    publish::Publish,
    session::{Auth, Hello},
    topology::{Bind, DeclareQueue},
};

use crate::{TestServer, amqp::Message, dial};

/// The HTTP request that opens a WebSocket for FireMQ.
pub const UPGRADE: &str = "GET /fire HTTP/1.1\r\nHost: localhost\r\nConnection: Upgrade\r\n\
    Upgrade: websocket\r\nSec-WebSocket-Version: 13\r\n\
    Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n";

pub struct FirePeer {
    stream: TcpStream,
    input: Vec<u8>,
    last_rid: u64,
}

impl FirePeer {
    pub fn of(server: &TestServer) -> Self {
        Self::open_in(server.address("firemq"), "/")
    }

    pub fn open_in(addr: impl ToSocketAddrs, vhost: &str) -> Self {
        let mut stream = dial(addr);
        stream.write_all(b"FMQ1").unwrap();
        let mut peer = Self {
            stream,
            input: Vec::new(),
            last_rid: 0,
        };
        let auth = Auth {
            mech: "plain",
            user: "guest",
            pass: "guest",
        };
        let hello = Hello {
            ver: 1,
            vhost,
            auth,
            ..Hello::default()
        };
        peer.say(&hello, b"");
        assert_eq!(peer.frame().0, Op::Welcome);
        peer
    }

    fn say<'a>(&mut self, header: &impl Header<'a>, payload: &[u8]) {
        let mut out = Vec::new();
        write_head(&mut out, Framing::Stream, header, payload.len(), u32::MAX).unwrap();
        out.extend_from_slice(payload);
        self.stream.write_all(&out).unwrap();
    }

    /// The next frame's opcode, header and payload.
    pub fn frame(&mut self) -> (Op, Vec<u8>, Vec<u8>) {
        loop {
            let split = firemq::frame::split_frame(&self.input, u32::MAX).unwrap();
            if let firemq::frame::Split::Frame(frame) = split {
                let found = (frame.op, frame.header.to_vec(), frame.payload.to_vec());
                let consumed = frame.consumed;
                self.input.drain(..consumed);
                return found;
            }
            let mut buffer = [0; 4096];
            let count = self.stream.read(&mut buffer).unwrap();
            assert!(count > 0, "the connection ended");
            self.input.extend(&buffer[..count]);
        }
    }

    fn rid(&mut self) -> u64 {
        self.last_rid += 1;
        self.last_rid
    }

    /// Reads a `flow`, and returns whether it pauses the client.
    pub fn is_paused(&mut self) -> bool {
        let (op, header, _) = self.frame();
        assert_eq!(op, Op::Flow);
        firemq::session::Flow::decode(&header).unwrap().pause
    }

    fn expect_ok(&mut self) {
        let (op, header, _) = self.frame();
        assert_eq!(op, Op::Ok, "{}", header.escape_ascii());
    }

    pub fn publish(
        &mut self,
        exchange: &str,
        key: &str,
        properties: &firemq::Properties<'_>,
        headers: &[u8],
        body: &[u8],
    ) {
        let mut props = Vec::new();
        properties.encode(&mut props);
        let publish = Publish {
            exchange,
            key,
            props: Props::decode(&props).unwrap(),
            headers: RawMap::decode(headers).unwrap(),
            ..Publish::default()
        };
        self.say(&publish, body);
    }

    /// Subscribes to a queue bound to an exchange.
    pub fn subscribe(&mut self, name: &str, exchange: &str, key: &str) {
        let declare = DeclareQueue {
            rid: self.rid(),
            name,
            durable: true,
            ..DeclareQueue::default()
        };
        self.say(&declare, b"");
        self.expect_ok();
        let bind = Bind {
            rid: self.rid(),
            exchange,
            queue: name,
            key,
            ..Bind::default()
        };
        self.say(&bind, b"");
        self.expect_ok();
        let subscribe = Subscribe {
            rid: self.rid(),
            sub: 1,
            queue: name,
            credit: 100,
            no_ack: true,
            ..Subscribe::default()
        };
        self.say(&subscribe, b"");
        self.expect_ok();
    }

    /// The next message of the subscription.
    pub fn delivery(&mut self) -> Message {
        let (op, header, body) = self.frame();
        assert_eq!(op, Op::Deliver);
        let deliver = Deliver::decode(&header).unwrap();
        Message {
            exchange: deliver.exchange.to_owned(),
            key: deliver.key.to_owned(),
            content_type: deliver.props.fields().content_type.to_owned(),
            body,
        }
    }
}
