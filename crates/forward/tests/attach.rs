//! What the engine keeps for a connection, under a new leader and after a lost link.

use tanda_engine::{Engine, describe_snapshot};
use tanda_model::manage::consumers::ConsumersOfConnection;
use tanda_model::{
    AdminCall, AdminRequest, BindingSpec, ConnRequest, DeclareQueue, Destination, EngineConfig,
    Event, ExchangeSpec, Held, PoolChange, Request, Settlement, SubRequest, SubscribeSpec, Take,
    VhostId, WatchRequest, WatchSpec,
};

use crate::cluster::{Client, Cluster};
use crate::requests::{batch_of, consumer, describe, held, message, queue};
use crate::sessions::{NOTHING, leased, with_queue};

/// A way in which node 1 loses its session. It is cut off afterwards, for at most 0.6 s of grace.
type Outage = fn(&mut Cluster);

const OUTAGES: [Outage; 3] = [
    |it| {
        it.is_cut[1] = true;
        it.wait(2_500);
    },
    |it| {
        it.is_cut[1] = true;
        it.fail_over(2);
    },
    |it| {
        // The second leader replays what the first has logged about the grace.
        it.is_cut[1] = true;
        it.fail_over(2);
        it.fail_over(0);
    },
];

fn heal(it: &mut Cluster) {
    it.is_cut[1] = false;
    it.wait(300);
}

fn for_each_outage(test: impl Fn(&mut Cluster, Client, Outage)) {
    for outage in OUTAGES {
        let (mut it, client) = with_queue();
        test(&mut it, client, outage);
        it.crash();
    }
}

fn acks(events: &[Event]) -> Vec<tanda_model::SettleItem> {
    let batches = events.iter().filter_map(batch_of);
    let items = batches.flat_map(|it| it.items.iter().map(|item| held(it, item, Settlement::Ack)));
    items.collect()
}

fn exchange(name: &str, durable: bool) -> AdminRequest {
    AdminRequest::DeclareExchange(Box::new(ExchangeSpec {
        name: name.to_owned(),
        kind: "topic".to_owned(),
        durable,
        auto_delete: durable,
        ..ExchangeSpec::default()
    }))
}

fn bind(source: &str) -> AdminRequest {
    AdminRequest::Bind(Box::new(BindingSpec {
        vhost: VhostId::DEFAULT,
        source: source.to_owned(),
        destination: Destination::Queue("q".to_owned()),
        key: "#".to_owned(),
        args: bytes::Bytes::new(),
    }))
}

#[test]
fn subscriptions_cancelled_consumers_and_gets_keep_their_messages() {
    for_each_outage(|it, c, outage| {
        it.fill("q", &["a", "b", "c", "d", "e"]);
        let mut events = it.call(c, c.subscribe(2, consumer("q", Some(1))));
        it.send(
            c,
            Request::Sub(c.sub(2), SubRequest::Unsubscribe(Held::Keep)),
        );
        events.extend(it.call(c, c.fetch(3, "q", Take::default())));
        events.extend(it.call(c, c.subscribe(2, consumer("q", Some(1)))));
        outage(it);
        heal(it);
        it.wait(6_000);
        assert_eq!((it.seen(c), it.probe("q")), (vec![], "2 ready".to_owned()));
        assert_eq!(it.ask(c, c.settle(4, acks(&events))), ["settled 3 of 3"]);
        assert_eq!(
            it.ask(c, Request::Sub(c.sub(2), SubRequest::Grant(1))),
            ["d"]
        );
    });
}

#[test]
fn unclaimed_messages_return_after_the_grace_and_the_old_holder_cannot_settle_them() {
    for_each_outage(|it, c, outage| {
        it.fill("q", &["a"]);
        let first = it.call(c, c.subscribe(2, consumer("q", Some(1))));
        outage(it);
        let other = it.connect(2);
        it.call(other, other.subscribe(2, consumer("q", None)));
        it.wait(4_000);
        assert_eq!(it.seen(other), NOTHING);
        it.wait(1_100);
        let second = it.take_events(other);
        assert_eq!(describe(&second[0]), "a*");
        heal(it);
        assert_eq!(it.ask(c, c.settle(3, acks(&first))), ["settled 0 of 1"]);
        assert_eq!(
            it.ask(other, other.settle(3, acks(&second))),
            ["settled 1 of 1"]
        );
    });
}

#[test]
fn a_timed_lease_is_never_shortened() {
    for_each_outage(|it, c, outage| {
        it.fill("q", &["a"]);
        assert_eq!(it.ask(c, c.fetch(2, "q", leased(0))), ["a"]);
        outage(it);
        it.wait(50_000);
        assert_eq!(it.probe("q"), "0 ready");
        it.wait(12_000);
        assert_eq!(it.probe("q"), "1 ready");
    });
}

#[test]
fn pools_and_the_outbound_budget_keep_their_balance() {
    for_each_outage(|it, c, outage| {
        let (limit, left, large) = (2, 2, "x".repeat(9_000));
        it.fill("q", &[&large, "b", "c", "d"]);
        let pool = |change| Request::Conn(c.conn, ConnRequest::Pool(7, change));
        let drained = |bytes| Request::Conn(c.conn, ConnRequest::Drained(bytes));
        it.send(c, pool(PoolChange::Set { limit, left }));
        let spec = SubscribeSpec {
            pool: Some(7),
            ..consumer("q", None)
        };
        assert_eq!(it.call(c, c.subscribe(2, spec)).len(), 2);
        outage(it);
        heal(it);
        assert_eq!(it.ask(c, drained(4_000)), NOTHING);
        assert_eq!(it.ask(c, drained(4_000)), ["b"]);
        assert_eq!(it.ask(c, pool(PoolChange::Add(1))), ["c"]);
    });
}

#[test]
fn the_first_waiting_declaration_of_a_live_connection_follows_the_grace() {
    for_each_outage(|it, c, outage| {
        let exclusive = DeclareQueue {
            exclusive: true,
            ..queue("own")
        };
        it.call(c, c.declare(2, exclusive.clone()));
        outage(it);
        let waiting @ [gone, first, second] = [(); 3].map(|()| it.connect(2));
        for client in waiting {
            assert_eq!(
                it.ask(client, client.declare(1, exclusive.clone())),
                NOTHING
            );
        }
        it.send(gone, Request::Conn(gone.conn, ConnRequest::Disconnect));
        assert_eq!(it.probe("own"), "ResourceLocked");
        it.wait(5_200);
        assert_eq!(it.seen(first), ["0 ready"]);
        assert_eq!(it.seen(second), ["ResourceLocked"]);
    });
}

#[test]
fn a_declaration_on_another_node_may_precede_the_detection_of_a_crash() {
    let (mut it, owner) = with_queue();
    let declare = |client: Client| {
        client.declare(
            2,
            DeclareQueue {
                exclusive: true,
                ..queue("own")
            },
        )
    };
    it.call(owner, declare(owner));
    let (neighbour, other) = (it.connect(1), it.connect(2));
    assert_eq!(it.ask(neighbour, declare(neighbour)), ["ResourceLocked"]);
    assert_eq!(it.ask(other, declare(other)), NOTHING);
    it.hand_over(2);
    it.wait(3_000);
    assert_eq!(it.seen(other), ["ResourceLocked"]);
    assert_eq!(it.ask(other, declare(other)), NOTHING);
    it.wait(200);
    it.is_cut[1] = true;
    it.wait(7_400);
    assert_eq!(it.seen(other), ["0 ready"]);
}

#[test]
fn an_exclusive_queue_waits_for_its_owner() {
    for_each_outage(|it, c, outage| {
        let exclusive = DeclareQueue {
            exclusive: true,
            ..queue("own")
        };
        it.call(c, c.declare(2, exclusive.clone()));
        outage(it);
        // This connection has the same ID, on another node.
        let other = it.connect(2);
        assert_eq!(it.ask(other, other.declare(1, exclusive.clone())), NOTHING);
        heal(it);
        it.wait(2_400);
        assert_eq!(it.seen(other), ["ResourceLocked"]);
        it.wait(6_000);
        assert_eq!(it.probe("own"), "ResourceLocked");
        assert_eq!(
            it.ask(c, c.subscribe(3, consumer("own", None))),
            ["subscribed"]
        );

        outage(it);
        it.wait(5_100);
        assert_eq!(it.ask(other, other.declare(1, exclusive)), ["0 ready"]);
        heal(it);
        assert_eq!(it.seen(c), ["ended"]);
    });
}

#[test]
fn an_auto_delete_queue_waits_for_its_consumers() {
    for_each_outage(|it, c, outage| {
        for name in ["used", "unused"] {
            let declare = DeclareQueue {
                auto_delete: true,
                ..queue(name)
            };
            it.call(c, c.declare(2, declare));
        }
        it.call(c, c.subscribe(3, consumer("used", None)));
        outage(it);
        let other = it.connect(2);
        it.call(other, other.subscribe(1, consumer("used", None)));
        it.call(other, other.disconnect());
        heal(it);
        it.wait(6_000);
        assert_eq!(
            (it.seen(c), it.probe("used")),
            (vec![], "0 ready".to_owned())
        );
        outage(it);
        it.wait(5_100);
        assert_eq!(
            [it.probe("used"), it.probe("unused")],
            ["NotFound", "0 ready"]
        );
    });
}

#[test]
fn an_auto_delete_queue_that_is_declared_during_the_grace_waits_for_its_next_consumer() {
    let declare = |passive| DeclareQueue {
        auto_delete: true,
        passive,
        ..queue("a")
    };
    for (passive, fails_over, attaches, expected) in [
        (false, false, false, "1 ready"),
        (false, true, false, "1 ready"),
        (false, false, true, "NotFound"),
        (true, false, false, "NotFound"),
    ] {
        for_each_outage(|it, c, outage| {
            it.call(c, c.declare(2, declare(false)));
            it.call(c, c.subscribe(3, consumer("a", Some(0))));
            outage(it);
            let other = it.connect(2);
            it.call(other, other.declare(1, declare(passive)));
            it.fill("a", &["confirmed"]);
            if attaches {
                heal(it);
                it.is_cut[1] = true;
                it.wait(2_500);
            }
            if fails_over {
                it.fail_over(2);
            }
            it.wait(5_100);
            assert_eq!(it.probe("a"), expected);
            let last = it.connect(2);
            it.call(last, last.subscribe(1, consumer("a", None)));
            it.call(last, last.disconnect());
            assert_eq!(it.probe("a"), "NotFound");
        });
    }
}

#[test]
fn a_consumer_does_not_attach_to_another_queue_of_the_same_name() {
    for payloads in [&[][..], &["a"]] {
        for_each_outage(|it, c, outage| {
            it.call(c, c.subscribe(2, consumer("q", None)));
            it.fill("q", payloads);
            assert_eq!(it.seen(c), payloads);
            outage(it);
            let (other, vhost, name) = (it.connect(2), VhostId::DEFAULT, "q".to_owned());
            it.call(
                other,
                other.admin(1, AdminRequest::DeleteQueue { vhost, name }),
            );
            it.call(other, other.declare(2, queue("q")));
            heal(it);
            assert_eq!(it.seen(c), ["ended"]);
        });
    }
}

#[test]
fn an_exclusive_consumer_keeps_its_place() {
    for_each_outage(|it, c, outage| {
        let spec = SubscribeSpec {
            exclusive: true,
            ..consumer("q", None)
        };
        it.call(c, c.subscribe(2, spec.clone()));
        outage(it);
        let other = it.connect(2);
        assert_eq!(
            it.ask(other, other.subscribe(1, consumer("q", None))),
            ["refused"]
        );
        heal(it);
        it.fill("q", &["a"]);
        assert_eq!(it.seen(c), ["a"]);
        outage(it);
        it.wait(5_100);
        assert_eq!(
            it.ask(other, other.subscribe(1, spec)),
            ["subscribed", "a*"]
        );
        heal(it);
        assert_eq!(it.seen(c), ["ended"]);
    });
}

#[test]
fn the_single_active_consumer_stays_active() {
    for_each_outage(|it, c, outage| {
        let declare = DeclareQueue {
            args: (&b"\x18x-single-active-consumert\x01"[..]).into(),
            ..queue("one")
        };
        it.call(c, c.declare(2, declare));
        it.call(c, c.subscribe(3, consumer("one", None)));
        let other = it.connect(2);
        it.call(other, other.subscribe(1, consumer("one", None)));
        outage(it);
        it.fill("one", &["a"]);
        heal(it);
        assert_eq!((it.seen(c), it.seen(other)), (vec!["a".to_owned()], vec![]));
        outage(it);
        it.fill("one", &["b"]);
        it.wait(5_100);
        assert_eq!(it.seen(other), ["a* b"]);
    });
}

#[test]
fn transient_routes_and_watches_continue() {
    for_each_outage(|it, c, outage| {
        for (token, name) in [(2, "kept"), (3, "deleted")] {
            let spec = Box::new(WatchSpec {
                exchange: name.to_owned(),
                pattern: "#".to_owned(),
                buffer: 2,
                ..WatchSpec::default()
            });
            it.call(c, c.admin(1, exchange(name, false)));
            it.call(c, Request::Watch(c.sub(token), WatchRequest::Start(spec)));
        }
        it.call(c, c.admin(1, bind("kept")));
        let other = it.connect(2);
        it.call(other, other.publish(1, message("kept", "1", "a")));
        outage(it);
        let delete = AdminRequest::DeleteExchange {
            vhost: VhostId::DEFAULT,
            name: "deleted".to_owned(),
            if_unused: false,
        };
        it.call(other, other.admin(1, delete));
        heal(it);
        for key in ["2", "over the buffer"] {
            it.call(other, other.publish(1, message("kept", key, "a")));
        }
        assert_eq!(it.seen(c), ["watched 1", "Ended", "watched 2"]);
        assert_eq!(it.probe("q"), "3 ready");
    });
}

#[test]
fn consumers_are_listed_with_the_id_of_their_connection() {
    for_each_outage(|it, c, outage| {
        it.call(c, c.subscribe(2, consumer("q", None)));
        outage(it);
        heal(it);
        for (node, count) in [(1, 1), (2, 0)] {
            let (admin, conn, channel) = (it.connect(node), c.conn, None);
            let list = ConsumersOfConnection { conn, channel }.into_request();
            let Event::Admin { reply, .. } = it.call(admin, admin.admin(1, list)).remove(0) else {
                panic!("not a list");
            };
            let listed = ConsumersOfConnection::from_reply(*reply).unwrap();
            assert_eq!(listed.len(), count);
            assert!(listed.iter().all(|it| it.conn == conn));
        }
    });
}

#[test]
fn a_single_node_deletes_the_transient_state_of_a_cluster() {
    let (mut it, c) = with_queue();
    for request in [exchange("gone", false), exchange("stays", true)] {
        it.call(c, c.admin(1, request));
    }
    for source in ["gone", "stays"] {
        it.call(c, c.admin(1, bind(source)));
    }
    it.fill("q", &["a"]);
    let mut log = it.lead.unwrap().log;
    let replica = log.replay(EngineConfig::default());
    Engine::start(replica, it.now, &mut log)
        .unwrap()
        .assert_invariants();
    // A cluster that starts from this log shows all that is left.
    let left = log
        .replay(crate::leader::replicated())
        .snapshot(tanda_model::Lsn::ZERO);
    let lines = describe_snapshot(&left, it.now).unwrap();
    let kinds: Vec<_> = lines.iter().filter_map(|it| it.split(' ').next()).collect();
    assert_eq!(kinds, ["ApiKey", "Exchange", "Shard", "User"]);
}
