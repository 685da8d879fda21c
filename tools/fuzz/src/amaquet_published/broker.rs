//! A node with one connection in each dialect.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::BytesMut;
use tanda_model::{ConnId, Millis};
use tanda_node::{Node, NodeConfig};
use tanda_session::Session;
use tanda_session::amaquet::{AmaquetConfig, AmaquetLimits, AmaquetSession, Dialect};
use tanda_wal::mem_disk::MemDisk;
use tanda_wire::amaquet::frame::PAYLOAD_BYTES_HARD_MAX;
use tanda_wire::amaquet::{Json, Kind, Opcode, Sender, Split, split_frame};

use crate::amaquet_session::peer::{config, frame};
use crate::driven::START;

const ROUNDS_MAX: usize = 10_000;
const WAIT_MS_MAX: u64 = 100;

pub(super) struct Broker {
    disk: MemDisk,
    node: Node<MemDisk>,
    now: Millis,
    /// The published connection, and that of Tanda's dialect.
    clients: [Client; 2],
    last_id: u64,
}

struct Client {
    conn: ConnId,
    session: AmaquetSession,
    input: BytesMut,
    output: Vec<u8>,
    /// The requests without a response.
    open: BTreeSet<u64>,
    last_response: String,
}

impl Broker {
    pub(super) fn new() -> Self {
        Self::open(MemDisk::new(0), START)
    }

    fn open(disk: MemDisk, now: Millis) -> Self {
        let config = NodeConfig {
            log: tanda_wal::Config {
                segment_bytes: 16 << 10,
                ..tanda_wal::Config::small(7, 0)
            },
            ..NodeConfig::new(7)
        };
        let node = Node::open(Arc::new(disk.clone()), config, now);
        Self {
            disk,
            node: node.unwrap_or_else(|error| unreachable!("the node does not start: {error}")),
            now,
            clients: [(1, Dialect::Published), (2, Dialect::Tanda)].map(|it| Client::new(it, now)),
            last_id: 2,
        }
    }

    pub(super) fn restart(self) -> Self {
        drop(self.node);
        Self::open(self.disk, self.now)
    }

    pub(super) fn request(&mut self, dialect: Dialect, opcode: u8, payload: &[u8]) {
        self.send(dialect, opcode, payload);
        self.run(true);
    }

    /// The response to a published command that does not wait.
    pub(super) fn call(&mut self, request: &str) -> String {
        self.request(Dialect::Published, 1, request.as_bytes());
        self.clients[0].last_response.clone()
    }

    /// Sends a published command, and replaces the connection before it reads the response.
    pub(super) fn abandon(&mut self, request: &[u8]) {
        self.send(Dialect::Published, 1, request);
        self.run(false);
        self.clients[0].session.close();
        self.run(false);
        self.clients[0] = Client::new((self.last_id, Dialect::Published), self.now);
    }

    pub(super) fn wait(&mut self, ms: u64) {
        self.now = self.now.after_ms(ms);
        self.run(true);
    }

    /// Advances to a millisecond in which no timer or snapshot writes a record.
    pub(super) fn pass_newest_record(&mut self) {
        self.wait(0);
        for _ in 0..super::STEPS_MAX {
            let end = self.node.store().end();
            self.wait(1);
            if self.node.store().end() == end {
                return;
            }
        }
    }

    pub(super) fn snapshot(&mut self) {
        self.node.store_mut().want_snapshot();
    }

    /// Lets every wait time out. A batch may wait once more, and so may requests behind it.
    pub(super) fn end_waits(&mut self) {
        for _ in 0..super::STEPS_MAX {
            if self.clients.iter().all(|it| it.open.is_empty()) {
                return;
            }
            self.wait(WAIT_MS_MAX);
        }
        unreachable!("a request gets no response");
    }

    fn send(&mut self, dialect: Dialect, opcode: u8, payload: &[u8]) {
        self.last_id += 1;
        let [published, family] = &mut self.clients;
        let client = if dialect == Dialect::Published {
            published
        } else {
            family
        };
        client.open.insert(self.last_id);
        let opcode = Opcode::from_wire(opcode.into());
        client.input.extend(frame(opcode, self.last_id, payload));
    }

    /// Runs the sessions and the node until they are idle.
    fn run(&mut self, reads: bool) {
        let (now, mut events) = (self.now, Vec::new());
        for _ in 0..ROUNDS_MAX {
            let mut is_busy = false;
            for client in &mut self.clients {
                client.session.on_timer(now);
                client.session.on_bytes(now, &mut client.input);
                while let Some(request) = client.session.next_request() {
                    self.node.handle(now, request);
                    is_busy = true;
                }
                is_busy |= reads && client.read();
                client.session.assert_invariants();
            }
            is_busy |= self.node.run(now);
            if let Some(job) = self.node.take_flush() {
                self.node.on_flushed(now, job.run());
                is_busy = true;
            }
            if let Some(job) = self.node.take_background() {
                self.node.on_background(now, job.run());
                is_busy = true;
            }
            self.node.drain_released(&mut events);
            if !is_busy && events.is_empty() {
                return self.node.assert_invariants();
            }
            for (conn, event) in events.drain(..) {
                if let Some(client) = self.clients.iter_mut().find(|it| it.conn == conn) {
                    client.session.on_event(now, event);
                }
            }
        }
        unreachable!("the broker does not become idle");
    }
}

impl Client {
    fn new((conn, dialect): (u64, Dialect), now: Millis) -> Self {
        let config = AmaquetConfig {
            dialect,
            limits: AmaquetLimits {
                max_wait_ms: WAIT_MS_MAX,
                ..AmaquetLimits::default()
            },
            ..config(0)
        };
        Self {
            conn: ConnId(conn),
            session: AmaquetSession::new(ConnId(conn), Arc::new(config), now),
            input: BytesMut::new(),
            output: Vec::new(),
            open: BTreeSet::new(),
            last_response: String::new(),
        }
    }

    /// Checks the frames that the session has written. Returns whether there were any bytes.
    fn read(&mut self) -> bool {
        let written = self.session.output().split();
        self.session.on_written(written.len());
        self.output.extend_from_slice(&written);
        loop {
            let split = split_frame(&self.output, Sender::Server, PAYLOAD_BYTES_HARD_MAX);
            let Ok(Split::Frame(frame)) = split else {
                assert!(split.is_ok(), "{split:?}");
                return !written.is_empty();
            };
            let (header, text) = (frame.header, String::from_utf8_lossy(frame.payload));
            assert!(
                Json::parse_with_any_numbers(frame.payload).is_ok(),
                "{text}"
            );
            assert!(!text.contains(r#":"internal error"#), "{text}");
            if header.kind == Kind::Response {
                assert!(self.open.remove(&header.request_id), "unsolicited: {text}");
                self.last_response = text.into_owned();
            }
            self.output.drain(..frame.consumed());
        }
    }
}
