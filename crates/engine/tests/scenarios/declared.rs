//! Helpers for AMQP and FireMQ scenarios: declared queues and connection-bound leases.

use bytes::Bytes;
use tanda_model::{
    AdminReply, AdminRequest, ConnId, ConnRequest, DeclareQueue, DeclaredQueue, Event, GetError,
    GetSpec, Got, Held, LeaseMode, QueueEvent, QueueRequest, ReplyTo, Request, Settlement, SubId,
    SubRequest, SubscribeError, SubscribeSpec, TopologyCode, VhostId,
};
use tanda_wire::amqp::Value;

use crate::harness::{Harness, build};
use crate::scenarios::broker::Broker;

pub(crate) const ACK: Settlement = Settlement::Ack;
pub(crate) const REQUEUE: Settlement = Settlement::Nack { requeue: true };
pub(crate) const REJECT: Settlement = Settlement::Nack { requeue: false };

/// A broker without queues.
pub(crate) fn broker() -> Broker {
    Broker::over(Harness::new())
}

/// Encodes arguments as a field table.
pub(crate) fn args(entries: &[(&str, Value<'_>)]) -> Bytes {
    let mut out = Vec::new();
    for (key, value) in entries {
        out.push(u8::try_from(key.len()).unwrap());
        out.extend_from_slice(key.as_bytes());
        value.write(&mut out);
    }
    out.into()
}

pub(crate) fn durable(name: &str) -> DeclareQueue {
    DeclareQueue {
        name: name.to_owned(),
        durable: true,
        ..DeclareQueue::default()
    }
}

/// A durable queue with arguments.
pub(crate) fn with_args(name: &str, entries: &[(&str, Value<'_>)]) -> DeclareQueue {
    DeclareQueue {
        args: args(entries),
        ..durable(name)
    }
}

pub(crate) fn transient_queue(name: &str) -> DeclareQueue {
    DeclareQueue {
        durable: false,
        ..durable(name)
    }
}

pub(crate) fn exclusive(name: &str) -> DeclareQueue {
    DeclareQueue {
        exclusive: true,
        ..transient_queue(name)
    }
}

pub(crate) fn passive(name: &str) -> DeclareQueue {
    DeclareQueue {
        passive: true,
        ..transient_queue(name)
    }
}

/// The subscription of an AMQP consumer.
pub(crate) fn consume(queue: &str, credit: Option<u32>) -> SubscribeSpec {
    SubscribeSpec {
        queue: queue.to_owned(),
        credit,
        lease: LeaseMode::Connection,
        ..SubscribeSpec::default()
    }
}

impl Broker {
    pub(crate) fn client(&mut self) -> ConnId {
        self.connect(build::conn_limits(1 << 30, 100))
    }

    pub(crate) fn ask_as(&mut self, conn: ConnId, request: AdminRequest) -> AdminReply {
        let token = self.h.token();
        let reply = ReplyTo { conn, token };
        self.handle(Request::Admin { reply, request });
        self.run();
        self.answer(token)
    }

    /// Returns the queue, or the error's code and text.
    pub(crate) fn declare(
        &mut self,
        conn: ConnId,
        queue: DeclareQueue,
    ) -> Result<DeclaredQueue, (TopologyCode, String)> {
        match self.ask_as(conn, AdminRequest::DeclareQueue(Box::new(queue))) {
            AdminReply::QueueDeclared(result) => result.map_err(|error| (error.code, error.text)),
            other => panic!("{other:?}"),
        }
    }

    /// Like [`Self::declare`], but must succeed.
    pub(crate) fn declared(&mut self, conn: ConnId, queue: DeclareQueue) {
        self.declare(conn, queue).unwrap();
    }

    /// Expects a failed precondition and returns its text.
    pub(crate) fn precondition(&mut self, conn: ConnId, queue: DeclareQueue) -> String {
        match self.declare(conn, queue) {
            Err((TopologyCode::PreconditionFailed, text)) => text,
            other => panic!("{other:?}"),
        }
    }

    pub(crate) fn exists(&mut self, conn: ConnId, name: &str) -> bool {
        match self.declare(conn, passive(name)) {
            Ok(_) => true,
            Err((TopologyCode::NotFound, _)) => false,
            Err(other) => panic!("{other:?}"),
        }
    }

    pub(crate) fn remove(
        &mut self,
        conn: ConnId,
        name: &str,
        (if_unused, if_empty): (bool, bool),
    ) -> Result<u64, (TopologyCode, String)> {
        let request = AdminRequest::RemoveQueue {
            vhost: VhostId::DEFAULT,
            name: name.to_owned(),
            if_unused,
            if_empty,
        };
        match self.ask_as(conn, request) {
            AdminReply::QueueRemoved(result) => result.map_err(|error| (error.code, error.text)),
            other => panic!("{other:?}"),
        }
    }

    /// Deletes the connection's exclusive queues, as closing it does.
    pub(crate) fn remove_own(&mut self, conn: ConnId) -> Result<u64, (TopologyCode, String)> {
        match self.ask_as(conn, AdminRequest::RemoveOwnQueues) {
            AdminReply::QueueRemoved(result) => result.map_err(|error| (error.code, error.text)),
            other => panic!("{other:?}"),
        }
    }

    pub(crate) fn purge(
        &mut self,
        conn: ConnId,
        name: &str,
    ) -> Result<u64, (TopologyCode, String)> {
        let request = AdminRequest::Purge {
            vhost: VhostId::DEFAULT,
            name: name.to_owned(),
        };
        match self.ask_as(conn, request) {
            AdminReply::QueuePurged(result) => result.map_err(|error| (error.code, error.text)),
            other => panic!("{other:?}"),
        }
    }

    /// Subscribes under a name and runs the engine.
    pub(crate) fn consumer(&mut self, conn: ConnId, name: &str, spec: SubscribeSpec) -> SubId {
        let sub = self.h.subscribe_with(conn, spec);
        self.name_worker(sub, name);
        self.run();
        sub
    }

    pub(crate) fn refused_consumer(&mut self, conn: ConnId, spec: SubscribeSpec) -> SubscribeError {
        let token = self.h.token();
        let sub = SubId { conn, token };
        let out = self
            .h
            .handle(Request::Sub(sub, SubRequest::Subscribe(spec)));
        match &out[0].event {
            Event::Queue(_, QueueEvent::SubscribeFailed(error)) => error.clone(),
            other => panic!("{other:?}"),
        }
    }

    pub(crate) fn cancel(&mut self, sub: SubId, held: Held) {
        self.handle(Request::Sub(sub, SubRequest::Unsubscribe(held)));
        self.run();
    }

    pub(crate) fn leave(&mut self, conn: ConnId) {
        self.handle(Request::Conn(conn, ConnRequest::Disconnect));
        self.run();
    }

    pub(crate) fn get_with(&mut self, conn: ConnId, spec: GetSpec) -> Result<Got, GetError> {
        let token = self.h.token();
        let reply = ReplyTo { conn, token };
        let mut out = self
            .h
            .handle(Request::Queue(reply, QueueRequest::Get(spec)));
        if self.h.engine.waiting_replies().any(|it| it == reply) {
            self.run();
            let answers = self.out.extract_if(
                ..,
                |it| matches!(it.event, Event::Queue(of, _) if of == token),
            );
            out.extend(answers);
        }
        match out.pop().map(|output| output.event) {
            Some(Event::Queue(_, QueueEvent::Got(result))) => result,
            other => panic!("{other:?}"),
        }
    }

    /// Gets one message, as `name` or `name (again)`, with the number remaining.
    pub(crate) fn get(&mut self, conn: ConnId, queue: &str) -> (String, u64) {
        self.get_as(conn, build::get_spec(queue))
    }

    pub(crate) fn get_as(&mut self, conn: ConnId, spec: GetSpec) -> (String, u64) {
        let got = self.get_with(conn, spec).unwrap();
        let Some(batch) = got.batch else {
            return (String::new(), got.remaining);
        };
        assert_eq!(batch.items.len(), 1);
        let item = batch.items[0];
        let again = if item.deliveries > 1 { " (again)" } else { "" };
        (format!("{}{again}", self.name_of(item.id)), got.remaining)
    }

    pub(crate) fn refused_get(&mut self, conn: ConnId, queue: &str) -> GetError {
        let spec = build::get_spec(queue);
        self.get_with(conn, spec).unwrap_err()
    }

    /// Takes pending deliveries as `consumer: names`, with `*` for redelivered, and subscription
    /// ends.
    pub(crate) fn consumer_events(&mut self) -> Vec<String> {
        let out = core::mem::take(&mut self.out);
        let mut lines = Vec::new();
        for output in out {
            let conn = output.conn;
            match output.event {
                Event::Queue(token, QueueEvent::Delivery(batch)) => {
                    let names = batch.items.iter().map(|item| {
                        let again = if item.deliveries > 1 { "*" } else { "" };
                        format!("{}{again}", self.name_of(item.id))
                    });
                    let names: Vec<_> = names.collect();
                    let worker = self.worker_name(SubId { conn, token });
                    lines.push(format!("{worker}: {}", names.join(" ")));
                }
                Event::Queue(token, QueueEvent::SubscriptionEnded(reason)) => {
                    let worker = self.worker_name(SubId { conn, token });
                    lines.push(format!("{worker} {reason:?}"));
                }
                other => panic!("{other:?}"),
            }
        }
        lines
    }
}
