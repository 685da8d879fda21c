//! Frames and connections for the [test harness](crate::test_peer). Output frames are
//! rendered as kind, opcode, id and payload.

mod command_table;
mod concurrency;
mod frames;
mod keys;
mod long_work;
mod permissions;
mod queues;
mod searches;
mod subscriptions;
mod unavailable;

use std::sync::Arc;

use tanda_model::{ConnLimits, ConnRequest, Event, Millis, Request};
use tanda_wire::amaquet::{Header, Opcode, Sender, Split, split_frame};

use super::{AmaquetConfig, AmaquetLimits, AmaquetSession, AmaquetShared};
use super::{Dialect, NodeIdentity, ServerFacts};
use crate::Session;
use crate::login::Authentication;
use crate::test_peer::CONN;
use crate::test_replies::START;

/// A node identity with a fake signature derived from the signed bytes.
#[derive(Debug)]
struct Node;

impl NodeIdentity for Node {
    fn node_id(&self) -> &'static str {
        "n1"
    }

    fn public_key(&self) -> [u8; 32] {
        [1; 32]
    }

    fn sign(&self, bytes: &[u8]) -> [u8; 64] {
        let mut signature = [0; 64];
        for (at, byte) in bytes.iter().enumerate() {
            signature[at % 64] ^= byte;
        }
        signature
    }
}

#[derive(Debug)]
struct Facts;

impl ServerFacts for Facts {
    fn version(&self) -> &'static str {
        "0.1.0"
    }

    fn uptime_ms(&self) -> u64 {
        5_000
    }

    fn connections(&self) -> u64 {
        3
    }

    fn memory_bytes(&self) -> u64 {
        1 << 20
    }
}

fn config() -> AmaquetConfig {
    AmaquetConfig {
        dialect: Dialect::Tanda,
        vhost: "/".to_owned(),
        authentication: Authentication::Off,
        limits: AmaquetLimits::default(),
        shared: Arc::new(AmaquetShared::default()),
        node: Arc::new(Node),
        facts: Arc::new(Facts),
    }
}

type Peer = crate::test_peer::Peer<super::Amaquet>;

fn frame(opcode: Opcode, request_id: u64, payload: &[u8]) -> Vec<u8> {
    let header = Header {
        payload_bytes: u32::try_from(payload.len()).unwrap(),
        ..Header::request(opcode, request_id)
    };
    [&header.encode()[..], payload].concat()
}

/// Renders output, one line per frame.
fn shown(bytes: &[u8]) -> Vec<String> {
    let mut lines = Vec::new();
    let mut rest = bytes;
    while !rest.is_empty() {
        let Ok(Split::Frame(frame)) = split_frame(rest, Sender::Server, u32::MAX) else {
            panic!("no whole frame: {:?}", rest.escape_ascii().to_string())
        };
        let header = frame.header;
        let payload = String::from_utf8(frame.payload.to_vec()).unwrap();
        let (kind, opcode, id) = (header.kind.name(), header.opcode, header.request_id);
        let event = if kind == "event" { "event " } else { "" };
        lines.push(format!("{event}{} {id} {payload}", opcode.name()));
        rest = &rest[frame.consumed()..];
    }
    lines
}

impl Peer {
    fn with(config: AmaquetConfig) -> Self {
        Self::of(AmaquetSession::new(CONN, Arc::new(config), START))
    }

    fn published() -> Self {
        Self::with(AmaquetConfig {
            dialect: Dialect::Published,
            ..config()
        })
    }

    /// An open connection that is registered with the engine.
    fn open() -> Self {
        let mut peer = Self::with(config());
        peer.ask(1, r#"{"command":"server.ping"}"#);
        assert_eq!(peer.requests(), [connect()]);
        assert_eq!(
            peer.read(),
            [r#"COMMAND 1 {"ok":true,"result":{"pong":true}}"#]
        );
        peer
    }

    /// Sends a frame.
    fn say(&mut self, opcode: Opcode, request_id: u64, payload: &str) {
        self.send(&frame(opcode, request_id, payload.as_bytes()));
    }

    /// Sends a command.
    fn ask(&mut self, request_id: u64, payload: &str) {
        self.say(Opcode::Command, request_id, payload);
    }

    /// Drains and renders the output.
    fn read(&mut self) -> Vec<String> {
        shown(&self.bytes())
    }

    /// Drains and renders the engine requests.
    fn requests(&mut self) -> Vec<String> {
        let requests = core::iter::from_fn(|| self.session.next_request());
        requests.map(|request| shown_request(&request)).collect()
    }
}

/// Renders a request so that its kind comes first.
fn shown_request(request: &Request) -> String {
    match request {
        Request::Conn(CONN, request) => format!("{request:?}"),
        Request::Kv(_, input) => format!("Kv {input:?}"),
        Request::Watch(_, request) => format!("Watch {request:?}"),
        Request::Conn(..)
        | Request::Queue(..)
        | Request::Sub(..)
        | Request::Admin { .. }
        | Request::ScriptDone { .. } => format!("{request:?}"),
    }
}

/// The expected first engine request.
fn connect() -> String {
    let limits = ConnLimits {
        outbound_bytes_max: 8 << 20,
        subscriptions_max: u32::MAX,
    };
    format!("{:?}", ConnRequest::Connect(limits))
}

fn failed(opcode: &str, id: u64, code: &str, message: &str) -> String {
    format!(r#"{opcode} {id} {{"ok":false,"error":{{"code":"{code}","message":"{message}"}}}}"#)
}
