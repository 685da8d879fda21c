//! A raw Fila client.

pub mod api_keys;
pub mod frames;

use std::{
    io::{Read, Write},
    net::{SocketAddr, TcpStream},
};

use crate::{dial, socket::read_header};

pub const HANDSHAKE: u8 = 0x01;
pub const HANDSHAKE_OK: u8 = 0x02;
pub const PING: u8 = 0x03;
pub const PONG: u8 = 0x04;
pub const DISCONNECT: u8 = 0x05;
pub const ENQUEUE: u8 = 0x10;
pub const ENQUEUE_RESULT: u8 = 0x11;
pub const CONSUME: u8 = 0x12;
pub const CONSUME_OK: u8 = 0x13;
pub const DELIVERY: u8 = 0x14;
pub const ACK: u8 = 0x17;
pub const ACK_RESULT: u8 = 0x18;
pub const CREATE_QUEUE: u8 = 0xFD;
pub const CREATE_QUEUE_RESULT: u8 = 0xFC;
pub const ERROR: u8 = 0xFE;

pub const INVALID_FRAME: u8 = 0x0E;

/// A received frame.
#[derive(Debug)]
pub struct Frame {
    pub opcode: u8,
    pub flags: u8,
    pub id: u32,
    pub body: Vec<u8>,
}

/// A raw Fila connection.
pub struct Peer<S = TcpStream> {
    pub stream: S,
}

impl Peer {
    pub fn dial(addr: SocketAddr) -> Self {
        Self { stream: dial(addr) }
    }
}

impl<S: Read + Write> Peer<S> {
    /// `None` if the server refuses or closes the connection.
    pub fn handshake(mut self) -> Option<Self> {
        let request = frame(HANDSHAKE, 0, &api_keys::handshake(None));
        self.stream.write_all(&request).ok()?;
        let answer = self.try_receive()?;
        (answer.opcode == HANDSHAKE_OK).then_some(self)
    }

    /// Asserts that the server answers a ping.
    pub fn ping(&mut self) {
        self.send(PING, 5, &[]);
        let answer = self.receive();
        assert_eq!((answer.opcode, answer.id), (PONG, 5));
    }

    pub fn send(&mut self, opcode: u8, id: u32, body: &[u8]) {
        self.stream.write_all(&frame(opcode, id, body)).unwrap();
    }

    /// The next frame; panics when the connection ends.
    pub fn receive(&mut self) -> Frame {
        self.try_receive().unwrap()
    }

    /// The next frame; `None` when the connection ended.
    pub fn try_receive(&mut self) -> Option<Frame> {
        let length = read_header(&mut self.stream)?;
        let mut rest = vec![0; u32::from_be_bytes(length) as usize];
        self.stream.read_exact(&mut rest).unwrap();
        Some(Frame {
            opcode: rest[0],
            flags: rest[1],
            id: u32::from_be_bytes(rest[2..6].try_into().unwrap()),
            body: rest.split_off(6),
        })
    }

    /// The next frame that is not a keepalive.
    pub fn answer(&mut self) -> Frame {
        loop {
            let frame = self.receive();
            if frame.opcode != PING {
                return frame;
            }
        }
    }

    /// Waits until the server has closed the connection.
    pub fn wait_closed(&mut self) {
        while self.try_receive().is_some() {}
    }

    pub fn create_queue(&mut self, name: &str) {
        self.send(CREATE_QUEUE, 1, &create_queue(name));
        let answer = self.answer();
        assert_eq!((answer.opcode, answer.body[0]), (CREATE_QUEUE_RESULT, 0));
    }

    /// Stores one message and returns its id.
    pub fn enqueue(&mut self, queue: &str, payload: &[u8]) -> [u8; 16] {
        self.send(ENQUEUE, 2, &enqueue(queue, &[payload]));
        let answer = self.answer();
        assert_eq!((answer.opcode, answer.body[4]), (ENQUEUE_RESULT, 0));
        answer.body[5..21].try_into().unwrap()
    }

    /// Subscribes with unlimited credit under this request ID.
    pub fn consume(&mut self, queue: &str, id: u32) {
        let mut body = string(queue);
        body.extend([0; 6]);
        self.send(CONSUME, id, &body);
        let answer = self.answer();
        assert_eq!(answer.opcode, CONSUME_OK, "{answer:?}");
    }

    pub fn ack(&mut self, queue: &str, message: [u8; 16]) {
        let mut body = 1_u32.to_be_bytes().to_vec();
        body.extend(string(queue));
        body.extend(message);
        self.send(ACK, 3, &body);
        let answer = self.answer();
        assert_eq!((answer.opcode, answer.body[4]), (ACK_RESULT, 0));
    }
}

pub fn frame(opcode: u8, id: u32, body: &[u8]) -> Vec<u8> {
    let length = u32::try_from(body.len() + 6).unwrap();
    let mut bytes = length.to_be_bytes().to_vec();
    bytes.extend([opcode, 0]);
    bytes.extend(id.to_be_bytes());
    bytes.extend(body);
    bytes
}

pub fn string(text: &str) -> Vec<u8> {
    let mut bytes = u16::try_from(text.len()).unwrap().to_be_bytes().to_vec();
    bytes.extend(text.as_bytes());
    bytes
}

/// The body of a `CreateQueue` with every default.
pub fn create_queue(name: &str) -> Vec<u8> {
    let mut body = string(name);
    // Scripts 2, visibility 8, ordering 1 + 2 + 1, deduplication 2 + 8, script failures 1 + 4,
    // retries 4 + 1 + 8 + 8, durability 1 + 8, throttles or tags 2.
    body.extend([0; 61]);
    body
}

/// The body of an `Enqueue` of messages without headers and options.
pub fn enqueue(queue: &str, payloads: &[&[u8]]) -> Vec<u8> {
    let mut body = u32::try_from(payloads.len())
        .unwrap()
        .to_be_bytes()
        .to_vec();
    for payload in payloads {
        body.extend(string(queue));
        body.extend([0; 2]);
        body.extend(u32::try_from(payload.len()).unwrap().to_be_bytes());
        body.extend(*payload);
        body.extend([0; 4]);
    }
    body
}

/// Ids and payloads of a `Delivery`.
pub fn deliveries(frame: &Frame) -> Vec<([u8; 16], Vec<u8>)> {
    assert_eq!(frame.opcode, DELIVERY, "{frame:?}");
    let body = &frame.body;
    let u16_at = |at: usize| usize::from(u16::from_be_bytes([body[at], body[at + 1]]));
    let u32_at = |at: usize| u32::from_be_bytes(body[at..at + 4].try_into().unwrap()) as usize;
    let mut at = 4;
    let mut found = Vec::new();
    for _ in 0..u32_at(0) {
        let id = body[at..at + 16].try_into().unwrap();
        at += 16;
        at += 2 + u16_at(at);
        let headers = u16_at(at);
        at += 2;
        for _ in 0..2 * headers {
            at += 2 + u16_at(at);
        }
        let len = u32_at(at);
        at += 4;
        found.push((id, body[at..at + len].to_vec()));
        at += len;
        at += 2 + u16_at(at);
        // Weight, attempts, redrives, and three timestamps.
        at += 3 * 4 + 3 * 8;
    }
    found
}
