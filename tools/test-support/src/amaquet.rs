//! A raw Amaquet client, written from the specification.

use std::{
    collections::VecDeque,
    io::{Read, Write},
    net::{Shutdown, SocketAddr, TcpStream},
};

use serde_json::{Value, json};

use crate::{TestServer, dial, socket::read_header};

pub const COMMAND: u16 = 1;
pub const HELLO: u16 = 2;
pub const AUTH: u16 = 3;
pub const SUBSCRIBE: u16 = 4;
pub const UNSUBSCRIBE: u16 = 5;
pub const CANCEL: u16 = 6;

pub const RESPONSE: u8 = 2;
pub const EVENT: u8 = 3;

#[derive(Clone, Debug)]
pub struct Frame {
    pub kind: u8,
    pub opcode: u16,
    pub id: u64,
    pub payload: Value,
}

pub struct Peer<S = TcpStream> {
    pub stream: S,
    /// Frames received while waiting for another one.
    buffered: VecDeque<Frame>,
    last_id: u64,
}

/// Encodes a request.
pub fn request(opcode: u16, id: u64, payload: &[u8]) -> Vec<u8> {
    let mut bytes = header(opcode, id, u32::try_from(payload.len()).unwrap());
    bytes.extend(payload);
    bytes
}

/// Encodes a request header that declares `payload_bytes`.
pub fn header(opcode: u16, id: u64, payload_bytes: u32) -> Vec<u8> {
    let mut bytes = b"AMQT\x01\x01\0\0".to_vec();
    bytes.extend(opcode.to_be_bytes());
    bytes.extend([0, 0]);
    bytes.extend(id.to_be_bytes());
    bytes.extend(payload_bytes.to_be_bytes());
    bytes
}

/// Builds a command's payload from its name and arguments.
pub fn command(name: &str, mut arguments: Value) -> Value {
    arguments["command"] = json!(name);
    arguments
}

/// A `json` payload.
pub fn of_json(data: &Value) -> Value {
    json!({"type": "json", "data": data})
}

/// A `text` payload.
pub fn of_text(data: &str) -> Value {
    json!({"type": "text", "data": data})
}

/// The names of an object's fields, sorted.
pub fn fields(object: &Value) -> Vec<&str> {
    let mut names: Vec<&str> = object.as_object().unwrap().keys().map(|it| &**it).collect();
    names.sort_unstable();
    names
}

impl Frame {
    /// The result of a successful response.
    pub fn result(&self) -> &Value {
        assert_eq!(self.kind, RESPONSE, "{self:?}");
        assert_eq!(self.payload["ok"], true, "{self:?}");
        &self.payload["result"]
    }

    /// The code of an error response.
    pub fn code(&self) -> &str {
        assert_eq!(self.kind, RESPONSE, "{self:?}");
        assert_eq!(self.payload["ok"], false, "{self:?}");
        let error = &self.payload["error"];
        assert!(!error["message"].as_str().unwrap().is_empty(), "{self:?}");
        error["code"].as_str().unwrap()
    }
}

impl Peer {
    pub fn dial(addr: SocketAddr) -> Self {
        Self::over(dial(addr))
    }

    pub fn of(server: &TestServer) -> Self {
        Self::dial(server.address("amaquet"))
    }

    pub fn half_close(&self) {
        self.stream.shutdown(Shutdown::Write).unwrap();
    }
}

impl<S: Read + Write> Peer<S> {
    pub const fn over(stream: S) -> Self {
        Self {
            stream,
            buffered: VecDeque::new(),
            last_id: 1 << 32,
        }
    }

    pub fn send(&mut self, opcode: u16, id: u64, payload: &Value) {
        let payload = payload.to_string();
        self.send_bytes(&request(opcode, id, payload.as_bytes()));
    }

    pub fn send_bytes(&mut self, bytes: &[u8]) {
        self.stream.write_all(bytes).unwrap();
    }

    /// Sends a command without waiting for its response.
    pub fn begin(&mut self, id: u64, name: &str, arguments: Value) {
        self.send(COMMAND, id, &command(name, arguments));
    }

    /// The next frame; panics when the connection ends.
    pub fn receive(&mut self) -> Frame {
        self.try_receive().expect("the connection ended")
    }

    /// The next frame; `None` when the connection ended.
    pub fn try_receive(&mut self) -> Option<Frame> {
        if let Some(frame) = self.buffered.pop_front() {
            return Some(frame);
        }
        self.read_frame()
    }

    fn read_frame(&mut self) -> Option<Frame> {
        let head: [u8; 24] = read_header(&mut self.stream)?;
        assert_eq!(&head[..5], b"AMQT\x01", "{head:?}");
        assert_eq!(&head[6..8], [0, 0], "flags");
        assert_eq!(&head[10..12], [0, 0], "reserved");
        let mut payload = vec![0; u32::from_be_bytes(head[20..].try_into().unwrap()) as usize];
        self.stream.read_exact(&mut payload).unwrap();
        Some(Frame {
            kind: head[5],
            opcode: u16::from_be_bytes([head[8], head[9]]),
            id: u64::from_be_bytes(head[12..20].try_into().unwrap()),
            payload: serde_json::from_slice(&payload).unwrap(),
        })
    }

    /// The response to request `id`. Events and other responses are buffered.
    pub fn answer(&mut self, id: u64) -> Frame {
        let is_it = |frame: &Frame| frame.id == id && frame.kind == RESPONSE;
        if let Some(at) = self.buffered.iter().position(is_it) {
            return self.buffered.remove(at).unwrap();
        }
        loop {
            let frame = self.read_frame().expect("the connection ended");
            if is_it(&frame) {
                return frame;
            }
            self.buffered.push_back(frame);
        }
    }

    /// The next event of subscription `id`.
    pub fn event(&mut self, id: u64) -> Value {
        let is_it = |frame: &Frame| frame.id == id && frame.kind == EVENT;
        if let Some(at) = self.buffered.iter().position(is_it) {
            return self.buffered.remove(at).unwrap().payload;
        }
        loop {
            let frame = self.read_frame().expect("the connection ended");
            if is_it(&frame) {
                assert_eq!(frame.opcode, SUBSCRIBE);
                return frame.payload;
            }
            self.buffered.push_back(frame);
        }
    }

    /// Sends a request with a fresh ID and returns its response.
    pub fn ask(&mut self, opcode: u16, payload: &Value) -> Frame {
        self.last_id += 1;
        let id = self.last_id;
        self.send(opcode, id, payload);
        let answer = self.answer(id);
        assert_eq!(answer.opcode, opcode, "{answer:?}");
        answer
    }

    pub fn try_run(&mut self, name: &str, arguments: Value) -> Frame {
        self.ask(COMMAND, &command(name, arguments))
    }

    /// Runs a command that must succeed, and returns its result.
    pub fn run(&mut self, name: &str, arguments: Value) -> Value {
        self.try_run(name, arguments).result().clone()
    }

    /// Runs a command that must fail, and returns its error code.
    pub fn fail(&mut self, name: &str, arguments: Value) -> String {
        self.try_run(name, arguments).code().to_owned()
    }

    /// Reads until the server closes the connection, and returns the remaining frames.
    pub fn rest(&mut self) -> Vec<Frame> {
        std::iter::from_fn(|| self.try_receive()).collect()
    }
}
