//! An AMQP client that waits for each reply, and times its operations.

use std::collections::VecDeque;

use bytes::Bytes;
use tanda_wire::amqp::{Arguments, FrameType, Method, basic, channel};

use super::cluster::Cluster;
use crate::failure::{Check, Violation};
use crate::faultless::{AmqpConnection, Latency};
use crate::invariants::amqp::unexpected;

/// Properties with only a delivery mode of 2.
const PERSISTENT: &[u8] = &[0x10, 0, 2];
/// The pause before an operation, in which all nodes learn of its preparation.
const PAUSE_MS: u64 = 30;

pub(super) struct Client<'a> {
    pub(super) cluster: &'a mut Cluster,
    node: usize,
    connection: AmqpConnection,
    /// The payloads of the unread method frames.
    methods: VecDeque<Bytes>,
}

impl<'a> Client<'a> {
    pub(super) fn connect(cluster: &'a mut Cluster, node: usize) -> Result<Self, Violation> {
        let mut client = Self {
            connection: AmqpConnection::new(cluster.next_conn(), node, cluster.broker.now),
            cluster,
            node,
            methods: VecDeque::new(),
        };
        client.receive::<channel::OpenOk>()?;
        Ok(client)
    }

    /// Opens and closes another connection to the same node.
    pub(super) fn connect_again(&mut self) -> Check {
        Client::connect(self.cluster, self.node).map(Client::disconnect)
    }

    pub(super) fn disconnect(self) {
        self.connection.disconnect(&mut self.cluster.broker);
    }

    /// Runs `operation` with the cluster's latency, and returns its duration in ms.
    pub(super) fn time(
        &mut self,
        operation: impl FnOnce(&mut Self) -> Check,
    ) -> Result<u64, Violation> {
        self.cluster.pass(PAUSE_MS)?;
        let start = self.cluster.broker.now;
        self.cluster.broker.latency = self.cluster.latency;
        operation(self)?;
        self.cluster.broker.latency = Latency::default();
        Ok(start.until(self.cluster.broker.now))
    }

    /// Sends a method, and waits for its reply `R`.
    pub(super) fn call<'m, R: Arguments<'m>>(&mut self, method: &impl Arguments<'m>) -> Check {
        self.connection.send(method);
        self.receive::<R>()
    }

    pub(super) fn publish(&mut self, exchange: &str, key: &str) {
        self.connection.publish([exchange, key], PERSISTENT, b"m");
    }

    /// Publishes a persistent message with an encoded table of headers.
    pub(super) fn publish_with_headers(&mut self, queue: &str, headers: &[u8]) {
        let len = u32::try_from(headers.len()).unwrap_or(0).to_be_bytes();
        let properties = [&[0x30, 0][..], &len, headers, &[2]].concat();
        self.connection.publish(["", queue], &properties, b"m");
    }

    pub(super) fn ack(&mut self, delivery_tag: u64) {
        self.connection.send(&basic::Ack {
            delivery_tag,
            multiple: false,
        });
    }

    /// Waits for the next method, which must be an `M`.
    pub(super) fn receive<'m, M: Arguments<'m>>(&mut self) -> Check {
        let payload = self.cluster.wait_for(&M::ID.to_string(), |broker| {
            let frames = self.connection.run(broker)?.into_iter();
            let methods = frames.filter(|it| it.0 == FrameType::Method);
            self.methods.extend(methods.map(|it| it.1));
            Ok(self.methods.pop_front())
        })?;
        if payload.starts_with(&M::ID.to_bytes()) {
            return Ok(());
        }
        let found = Method::decode(&payload);
        Err(unexpected::of(format!("{found:?} instead of {}", M::ID)))
    }
}
