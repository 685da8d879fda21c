//! A connection's exclusive queues and a virtual host are deleted in slices.

use tanda_model::{
    AdminReply, AdminRequest, ConnId, ConnRequest, DeclareQueue, EngineConfig, Event, ExchangeSpec,
    LeaseMode, Limits, Output, PublishError, PublishResult, QueueEvent, QueueRequest, Request,
    TopologyCode, VhostId,
};
use tanda_wire::amqp::Value;

use super::world::{self, World, binding, durable, table};
use crate::harness::{CONN, Msg, batch, build};

const OWNER: ConnId = ConnId(77);
const OWNED: u32 = 40;
/// The queues of one slice.
const SLICE: u64 = 2;

fn exclusive(name: &str) -> DeclareQueue {
    DeclareQueue {
        name: name.to_owned(),
        exclusive: true,
        auto_delete: true,
        ..DeclareQueue::default()
    }
}

fn owned_names() -> impl Iterator<Item = String> {
    (0..OWNED).map(|n| format!("q-{n}"))
}

fn replies(out: Vec<Output>) -> Vec<AdminReply> {
    let replies = out.into_iter().filter_map(|it| match it.event {
        Event::Admin { reply, .. } => Some(*reply),
        _ => None,
    });
    replies.collect()
}

impl World {
    /// The exclusive queues of `OWNER` reach the limit on queues.
    fn with_owner() -> Self {
        let limits = Limits {
            queues_max: 4 + OWNED,
            ..Limits::default()
        };
        let mut w = Self::with(EngineConfig {
            slice_messages: 32,
            ..build::limited_config(limits)
        });
        w.h.connect(OWNER);
        for name in owned_names() {
            assert_eq!(w.declare_as(OWNER, exclusive(&name)), Ok(0));
        }
        w
    }

    /// Adds the virtual host `big`, with 20 queues and 20 exchanges.
    fn with_big_vhost() -> (Self, VhostId) {
        let mut w = Self::with(EngineConfig {
            slice_messages: 32,
            ..EngineConfig::default()
        });
        w.ask(AdminRequest::CreateVhost {
            name: "big".to_owned(),
        })
        .unwrap();
        let vhost = w.big_vhost().unwrap();
        for name in owned_names().take(20) {
            w.declare(ExchangeSpec {
                vhost,
                ..durable(&name, "direct")
            })
            .unwrap();
            w.declare_as(
                CONN,
                DeclareQueue {
                    vhost,
                    name,
                    durable: true,
                    ..DeclareQueue::default()
                },
            )
            .unwrap();
        }
        (w, vhost)
    }

    fn big_vhost(&mut self) -> Option<VhostId> {
        match self.step(AdminRequest::OpenVhost {
            name: "big".to_owned(),
        }) {
            AdminReply::Vhost(found) => found.ok(),
            other => panic!("{other:?}"),
        }
    }

    /// Takes one step, and returns its replies.
    fn request_as(&mut self, conn: ConnId, request: AdminRequest) -> Vec<AdminReply> {
        let reply = build::reply_to(conn, self.h.token());
        replies(self.h.handle(Request::Admin { reply, request }))
    }

    /// Unlike `Harness::admin`, this runs no slice.
    fn step(&mut self, request: AdminRequest) -> AdminReply {
        self.request_as(CONN, request).pop().unwrap()
    }

    fn one_pass(&mut self) -> Vec<AdminReply> {
        let mut out = Vec::new();
        _ = self.h.engine.run(self.h.now, &mut self.h.journal, &mut out);
        self.h.engine.assert_invariants();
        replies(out)
    }

    /// Returns the queue's length.
    fn declare_as(&mut self, conn: ConnId, spec: DeclareQueue) -> Result<u64, TopologyCode> {
        match self
            .request_as(conn, AdminRequest::DeclareQueue(Box::new(spec)))
            .pop()
        {
            Some(AdminReply::QueueDeclared(it)) => it.map(|it| it.messages).map_err(|it| it.code),
            other => panic!("{other:?}"),
        }
    }

    fn bind_owned(&mut self, exchange: &str, key: &str) {
        for name in owned_names() {
            let request = AdminRequest::Bind(binding(exchange, &name, key, &[]));
            assert_eq!(self.request_as(OWNER, request), [AdminReply::Bound(Ok(()))]);
        }
    }

    fn close_owner(&mut self) {
        self.h.handle(Request::Conn(OWNER, ConnRequest::Disconnect));
    }

    fn queue_count(&mut self, vhost: VhostId) -> u64 {
        match self.step(AdminRequest::CountVhost { vhost }) {
            AdminReply::VhostCounts(it) => it.queues,
            other => panic!("{other:?}"),
        }
    }

    /// The world has four queues of its own, with their dead-letter queues.
    fn exclusive_count(&mut self) -> u64 {
        self.queue_count(VhostId::DEFAULT) - 8
    }
}

#[test]
fn each_step_deletes_one_slice_however_the_owner_ends() {
    for end in [ConnRequest::Disconnect, ConnRequest::Detach] {
        let mut w = World::with_owner();
        for name in owned_names().filter(|_| matches!(end, ConnRequest::Disconnect)) {
            w.h.subscribe_as(OWNER, &name, None, LeaseMode::Connection);
        }
        w.h.handle(Request::Conn(OWNER, end));
        w.h.now = w.h.now.after_ms(60_000);
        let mut left = w.exclusive_count();
        assert!(left >= u64::from(OWNED) - SLICE);
        while left > 0 {
            w.one_pass();
            left -= SLICE;
            assert_eq!(w.exclusive_count(), left);
        }
        w.h.restart(0);
    }
}

#[test]
fn a_clean_close_is_answered_after_the_last_slice() {
    let mut w = World::with_owner();
    w.h.publish_ids(&[Msg::to("q-0"), Msg::to("q-39")]);
    let (mut got, mut steps) = (w.request_as(OWNER, AdminRequest::RemoveOwnQueues), 1);
    while got.is_empty() {
        assert_eq!(w.h.engine.waiting_replies().count(), 1);
        (got, steps) = (w.one_pass(), steps + 1);
    }
    assert_eq!(got, [AdminReply::QueueRemoved(Ok(2))]);
    assert_eq!((steps * SLICE, w.exclusive_count()), (OWNED.into(), 0));
}

#[test]
fn a_client_that_reconnects_at_once_gets_its_names_and_its_share_of_the_limit() {
    for is_named in [true, false] {
        let mut w = World::with_owner();
        w.h.publish_ids(&[Msg::to("q-0")]);
        w.close_owner();
        let passive = DeclareQueue {
            passive: true,
            ..exclusive("q-1")
        };
        assert_eq!(w.declare_as(CONN, passive), Err(TopologyCode::NotFound));
        for name in owned_names() {
            let spec = exclusive(if is_named { &name } else { "" });
            assert_eq!(w.declare_as(CONN, spec), Ok(0));
        }
        w.h.run();
        assert_eq!(w.exclusive_count(), u64::from(OWNED));
        w.h.restart(0);
    }
}

#[test]
fn messages_are_routed_as_if_closed_queues_were_deleted() {
    for kind in [
        "direct",
        "fanout",
        "topic",
        "headers",
        "x-consistent-hash",
        "x-local-random",
    ] {
        let mut w = World::with_owner();
        let args = table(&[("alternate-exchange", Value::text("amq.fanout"))]).into();
        w.declare(ExchangeSpec {
            args,
            ..durable("x", kind)
        })
        .unwrap();
        let key = if kind == "x-local-random" { "" } else { "1" };
        w.bind_owned("x", key);
        w.close_owner();
        let to = |exchange, key| world::Msg {
            exchange,
            key,
            ..world::Msg::default()
        };
        for message in [to("x", key), to("", "q-0")] {
            assert_eq!(w.publish(&message).0, PublishResult::Unroutable, "{kind}");
        }
        let by_name = QueueRequest::Publish(batch(&[Msg::to("q-0")]));
        let reply = w.reply();
        let out = w.h.handle(Request::Queue(reply, by_name));
        let refused = [PublishResult::Refused(PublishError::QueueNotFound)];
        assert!(
            matches!(&out[0].event, Event::Queue(_, QueueEvent::Published(it)) if *it == refused)
        );
        for (exchange, queue) in [("amq.fanout", "q1"), ("x", "q2")] {
            w.step(AdminRequest::Bind(binding(exchange, queue, key, &[])));
            w.publish(&to("x", key));
        }
        assert!(w.exclusive_count() > 30);
        assert_eq!(w.depths(), [1, 1, 0, 0], "{kind}");
    }
}

#[test]
fn an_auto_delete_exchange_that_is_declared_again_outlives_the_closed_queues() {
    for name in ["inner", "outer"] {
        let mut w = World::with_owner();
        let spec = |name| ExchangeSpec {
            auto_delete: true,
            ..durable(name, "fanout")
        };
        w.declare(spec("inner")).unwrap();
        w.declare(spec("outer")).unwrap();
        w.bind("outer", "inner", "");
        w.bind_owned("inner", "");
        w.close_owner();
        w.declare(spec(name)).unwrap();
        w.h.run();
        w.bind(name, "q1", "");
        w.h.restart(0);
        assert_eq!(w.to(name, ""), [1]);
    }
}

#[test]
fn a_virtual_host_is_deleted_in_slices_before_the_reply() {
    let (mut w, vhost) = World::with_big_vhost();
    for _ in 0..2 {
        assert_eq!(
            w.request_as(
                CONN,
                AdminRequest::DeleteVhost {
                    name: "big".to_owned()
                }
            ),
            []
        );
    }
    for pass in 1..=20 {
        assert_eq!(w.one_pass(), []);
        assert_eq!(w.queue_count(vhost), 20_u64.saturating_sub(pass * SLICE));
    }
    w.declare_as(
        CONN,
        DeclareQueue {
            vhost,
            ..exclusive("late")
        },
    )
    .unwrap();
    assert_eq!(
        replies(w.h.run()),
        [vhost; 2].map(|it| AdminReply::VhostDeleted(Ok(it)))
    );
    assert_eq!((w.big_vhost(), w.queue_count(vhost)), (None, 0));
    assert_eq!(w.to("", "q1"), [1]);
}

#[test]
fn a_restart_completes_the_deletion_of_a_virtual_host() {
    for passes in 0..25 {
        let (mut w, vhost) = World::with_big_vhost();
        w.request_as(
            CONN,
            AdminRequest::DeleteVhost {
                name: "big".to_owned(),
            },
        );
        for _ in 0..passes {
            w.one_pass();
        }
        if passes % 2 == 1 {
            w.h.take_snapshot();
        }
        w.h.restart(0);
        assert_eq!((w.big_vhost(), w.queue_count(vhost)), (None, 0));
        assert_eq!(w.to("", "q1"), [1]);
    }
}

#[test]
fn a_declaration_replaces_a_closed_queue_of_its_own_virtual_host_first() {
    let (mut w, big) = World::with_big_vhost();
    let vhosts = [big, VhostId::DEFAULT];
    let unnamed = |vhost| DeclareQueue {
        vhost,
        ..exclusive("")
    };
    let owners = || (100..120).map(ConnId);
    for (conn, vhost) in owners().zip(vhosts.into_iter().cycle()) {
        w.h.connect(conn);
        for _ in 0..SLICE + 2 {
            w.declare_as(conn, unnamed(vhost)).unwrap();
        }
    }
    for conn in owners() {
        w.h.handle(Request::Conn(conn, ConnRequest::Disconnect));
    }
    // Each virtual host has 20 closed queues left.
    let [own, other] = vhosts.map(|it| w.queue_count(it));
    for declared in 1..=30_u64 {
        w.declare_as(CONN, unnamed(big)).unwrap();
        let excess = declared.saturating_sub(20);
        assert_eq!(
            vhosts.map(|it| w.queue_count(it)),
            [own + excess, other - excess]
        );
    }
    w.h.run();
    assert_eq!(w.exclusive_count(), 0);
}
