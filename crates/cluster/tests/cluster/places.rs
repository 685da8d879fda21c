//! A node finds the groups of queues, over slow links and with a stale replica. Host 0 leads the
//! meta group, and the publishers use host 2.

use tanda_cluster::{Packet, TrafficClass};
use tanda_model::{
    AdminReply, AdminRequest, BindingSpec, ClusterChange, DeclareQueue, Destination, Event,
    GroupReply, GroupRequest, PublishError, PublishResult, QueueEvent, QueueRequest, Request,
    SettleBatch, SubId, SubRequest, SubscribeSpec, VhostId,
};

use crate::client::QUEUE;
use crate::net::Net;
use crate::publisher::{Publisher, numbered, numbers_in};

const VHOST: VhostId = VhostId::DEFAULT;
const DIRECT: &str = "amq.direct";
const ROUND_TRIP_MS: u64 = 40;

/// Three running hosts of `hosts`, which each lead a data group.
fn cluster(hosts: usize) -> Net {
    let mut net = Net::new(hosts);
    for host in &mut net.hosts {
        host.config.info.shards = 1;
        host.config.log_retention_bytes = 64 << 20;
    }
    let later = net.hosts.split_off(3);
    net.start_all();
    net.until_balanced();
    net.hosts.extend(later);
    net
}

fn slow_down(net: &mut Net) {
    net.delay_ms = Box::new(|_, _, _| ROUND_TRIP_MS / 2);
    net.pass(1_000);
}

/// Host 2 gets no more entries of the meta group.
fn stall_replica(net: &mut Net) {
    net.drops = Box::new(|_, to, it| {
        to == 2 && Packet::group_of(&it.bytes).is_meta() && it.class == TrafficClass::Replication
    });
}

fn declare(name: &str, durable: bool) -> AdminRequest {
    AdminRequest::DeclareQueue(Box::new(DeclareQueue {
        name: name.to_owned(),
        durable,
        ..DeclareQueue::default()
    }))
}

fn bind(name: &str) -> AdminRequest {
    AdminRequest::Bind(Box::new(BindingSpec {
        vhost: VHOST,
        source: DIRECT.to_owned(),
        destination: Destination::Queue(name.to_owned()),
        key: name.to_owned(),
        args: bytes::Bytes::new(),
    }))
}

fn delete(name: &str) -> AdminRequest {
    let (vhost, name) = (VHOST, name.to_owned());
    AdminRequest::DeleteQueue { vhost, name }
}

/// Sends the requests at once through host 0, and waits for their replies.
fn admin_all(net: &mut Net, requests: impl Iterator<Item = AdminRequest>) {
    let send = |request| net.send(0, |reply| Request::Admin { reply, request });
    for conn in requests.map(send).collect::<Vec<_>>() {
        assert!(matches!(net.answer(0, conn), Event::Admin { .. }));
    }
}

/// Durable queues that are bound with their names.
fn declare_many(net: &mut Net, count: usize) -> Vec<String> {
    let names: Vec<_> = (0..count).map(|it| format!("tenant.{it}")).collect();
    admin_all(net, names.iter().map(|it| declare(it, true)));
    admin_all(net, names.iter().map(|it| bind(it)));
    names
}

/// Publishes to one queue in each step, and returns the longest wait for a confirm.
fn publish_to_each(net: &mut Net, it: &mut Publisher, exchange: &str, names: &[String]) -> u64 {
    for name in names {
        it.publish(net, exchange, name);
        it.step(net);
    }
    it.confirm(net)
}

#[test]
fn a_first_publish_or_subscription_costs_no_more_than_a_later_confirm() {
    let mut net = cluster(3);
    let names = declare_many(&mut net, 1);
    net.move_queue(&names[0], 1);
    slow_down(&mut net);
    for host in 0..3 {
        let confirm_ms = ROUND_TRIP_MS * if host == 1 { 1 } else { 2 } + 10;
        for exchange in ["", DIRECT] {
            let mut it = Publisher::connect(&mut net, host);
            let waited_ms = publish_to_each(&mut net, &mut it, exchange, &names);
            assert!(waited_ms <= confirm_ms, "{host} '{exchange}': {waited_ms}");
        }
        let spec = SubscribeSpec {
            queue: names[0].clone(),
            needs_leader: host == 1,
            credit: Some(0),
            ..SubscribeSpec::default()
        };
        let conn = net.send(host, |to| {
            let (conn, token) = (to.conn, to.token);
            Request::Sub(SubId { conn, token }, SubRequest::Subscribe(spec))
        });
        let waited_ms = net.until(|net| net.has_answer(host, conn));
        assert!(waited_ms <= confirm_ms, "{host}: {waited_ms}");
        let event = net.answer(host, conn);
        assert!(matches!(event, Event::Queue(_, QueueEvent::Subscribed(..))));
        net.pass(200);
    }
}

#[test]
fn a_new_connection_to_many_queues_waits_for_a_few_round_trips_at_most() {
    for (is_stale, round_trips) in [(false, 3), (true, 9)] {
        let mut net = cluster(3);
        if is_stale {
            stall_replica(&mut net);
        }
        let names = declare_many(&mut net, 100);
        slow_down(&mut net);
        for exchange in ["", DIRECT] {
            let mut it = Publisher::connect(&mut net, 2);
            let waited_ms = publish_to_each(&mut net, &mut it, exchange, &names);
            assert!(waited_ms <= round_trips * ROUND_TRIP_MS, "{waited_ms}");
        }
    }
}

#[test]
fn a_stale_replica_divides_no_transaction_whose_queues_are_in_one_group() {
    let mut net = cluster(3);
    let no_room = DeclareQueue {
        name: "full".to_owned(),
        durable: true,
        args: b"\x0cx-max-lengthI\0\0\0\0\x0ax-overflowS\0\0\0\x0ereject-publish"[..].into(),
        ..DeclareQueue::default()
    };
    let declarations = [
        declare("open", true),
        AdminRequest::DeclareQueue(Box::new(no_room)),
    ];
    admin_all(&mut net, declarations.into_iter());
    net.move_queue("open", 1);
    net.move_queue("full", 0);
    net.pass(500);
    stall_replica(&mut net);
    net.move_queue("full", 1);
    let messages = numbered(7, "", &["open", "full"]);
    let request = QueueRequest::Transaction(messages, SettleBatch::default());
    let conn = net.send(2, |reply| Request::Queue(reply, request));
    net.until(|net| net.has_answer(2, conn));
    net.pass(500);
    assert_eq!(numbers_in(&mut net, "open"), [0; 0]);
}

#[test]
fn a_move_costs_no_lookup_of_another_queue() {
    let mut net = cluster(3);
    let names = declare_many(&mut net, 30);
    net.move_queue(&names[0], 1);
    // Only a lookup could find the queues again.
    let mut it = Publisher::connect(&mut net, 2);
    stall_replica(&mut net);
    let others = (0..30).map(|it| format!("other.{it}"));
    let others: Vec<_> = others.collect();
    admin_all(&mut net, others.iter().map(|it| declare(it, true)));
    slow_down(&mut net);
    publish_to_each(&mut net, &mut it, "", &names);
    publish_to_each(&mut net, &mut it, "", &others);
    net.move_queue(&names[0], 0);
    publish_to_each(&mut net, &mut it, "", &names[..1]);
    let waited_ms = publish_to_each(&mut net, &mut it, "", &others);
    assert!(waited_ms <= 2 * ROUND_TRIP_MS + 10, "{waited_ms}");
}

#[test]
fn publishes_keep_their_order_while_their_queues_move_away_and_back() {
    for is_stale in [false, true] {
        let mut net = cluster(3);
        let names = declare_many(&mut net, 2);
        names.iter().for_each(|it| net.move_queue(it, 1));
        net.pass(500);
        if is_stale {
            stall_replica(&mut net);
        }
        // The replica learns of a move before the publisher learns of a refusal.
        net.delay_ms = Box::new(|_, to, it| match (to, it.class) {
            (2, TrafficClass::Forwarding) => 200,
            _ => 10,
        });
        let mut it = Publisher::connect(&mut net, 2);
        for (queue, to) in [(0, 0), (0, 1), (1, 2), (0, 2), (1, 1), (0, 1)] {
            let (name, to) = (names[queue].clone(), net.id(to));
            let vhost = VHOST;
            let request = GroupRequest::Move { vhost, name, to }.into();
            let mover = net.send(0, |reply| Request::Admin { reply, request });
            while !net.has_answer(0, mover) {
                for name in &names {
                    let exchange = if it.count.is_multiple_of(3) {
                        DIRECT
                    } else {
                        ""
                    };
                    it.publish(&mut net, exchange, name);
                }
                it.step(&mut net);
            }
            let Event::Admin { reply, .. } = net.answer(0, mover) else {
                panic!("the move has no answer");
            };
            assert_eq!(*reply, AdminReply::ClusterChanged(Ok(())));
        }
        it.confirm(&mut net);
        for (first, name) in (0..).zip(&names) {
            let expected: Vec<_> = (first..it.count).step_by(2).collect();
            assert_eq!(numbers_in(&mut net, name), expected, " {is_stale}");
        }
    }
}

#[test]
fn publishes_keep_their_order_in_a_queue_that_takes_a_deleted_ones_name() {
    for is_stale in [false, true] {
        let mut net = cluster(3);
        let names = declare_many(&mut net, 3);
        let mut it = Publisher::connect(&mut net, 2);
        publish_to_each(&mut net, &mut it, "", &names);
        if is_stale {
            stall_replica(&mut net);
        }
        let cases = [(true, ""), (true, DIRECT), (false, "")];
        for (name, (durable, _)) in names.iter().zip(cases) {
            for request in [delete(name), declare(name, durable), bind(name)] {
                net.admin(0, request);
            }
        }
        slow_down(&mut net);
        for (name, (_, exchange)) in names.iter().zip(cases) {
            let first = it.count;
            for _ in 0..20 {
                it.publish(&mut net, "", name);
                it.publish(&mut net, exchange, name);
                it.step(&mut net);
            }
            it.confirm(&mut net);
            let expected: Vec<_> = (first..it.count).collect();
            assert_eq!(numbers_in(&mut net, name), expected, "{name} {is_stale}");
        }
    }
}

#[test]
fn a_publish_follows_a_declaration_that_the_replica_lacks() {
    let mut net = cluster(3);
    let deleted = declare_many(&mut net, 2);
    net.pass(500);
    stall_replica(&mut net);
    admin_all(&mut net, deleted.iter().map(|it| delete(it)));
    slow_down(&mut net);
    for (name, is_own) in [
        ("new", true),
        ("newer", false),
        (&deleted[0], true),
        (&deleted[1], false),
    ] {
        let mut it = Publisher::connect(&mut net, 2);
        match is_own {
            true => it.admin(&mut net, declare(name, true)),
            false => drop(net.admin(1, declare(name, true))),
        }
        (0..3).for_each(|_| it.publish(&mut net, "", name));
        it.confirm(&mut net);
        assert_eq!(numbers_in(&mut net, name), [0, 1, 2]);
    }
}

#[test]
fn a_publish_does_not_overtake_a_purge_that_the_meta_group_refuses() {
    let mut net = cluster(3);
    // The replica finds the queue while the refusal is on its way.
    net.delay_ms = Box::new(|_, to, it| match (to, it.class) {
        (2, TrafficClass::Replication) if Packet::group_of(&it.bytes).is_meta() => 100,
        (2, TrafficClass::Forwarding) if Packet::group_of(&it.bytes).is_meta() => 800,
        _ => 0,
    });
    net.create(0);
    let mut it = Publisher::connect(&mut net, 2);
    let (vhost, name) = (VHOST, QUEUE.to_owned());
    it.admin(&mut net, AdminRequest::PurgeQueue { vhost, name });
    net.pass(500);
    it.publish(&mut net, "", QUEUE);
    it.confirm(&mut net);
    net.pass(2_000);
    assert_eq!(numbers_in(&mut net, QUEUE), [0]);
}

#[test]
fn declarations_of_existing_queues_do_not_wait_for_each_other() {
    let mut net = cluster(3);
    let names = declare_many(&mut net, 30);
    slow_down(&mut net);
    let mut it = Publisher::connect(&mut net, 2);
    for name in &names {
        it.admin(&mut net, declare(name, true));
    }
    let waited_ms = publish_to_each(&mut net, &mut it, "", &names[..1]);
    assert!(waited_ms <= 5 * ROUND_TRIP_MS, "{waited_ms}");
}

#[test]
fn a_publish_that_names_a_dead_letter_queue_is_refused() {
    let (mut net, name) = (cluster(3), format!("{QUEUE}.dlq"));
    net.create(0);
    net.pass(500);
    let mut it = Publisher::connect(&mut net, 2);
    for _ in 0..2 {
        it.publish(&mut net, "", &name);
        it.wait(&mut net);
        let refused = PublishResult::Refused(PublishError::ReservedQueueName);
        assert_eq!(it.results.pop().unwrap().0, refused);
        let (vhost, name) = (VHOST, name.clone());
        it.admin(&mut net, AdminRequest::QueueStats { vhost, name });
    }
}

/// The number of queues in the group that was added last.
fn queues_in_last_group(net: &mut Net) -> u32 {
    let AdminReply::Group(reply) = net.admin(0, GroupRequest::QueuesByGroup.into()) else {
        panic!("no counts");
    };
    let GroupReply::QueuesByGroup(counts) = *reply else {
        panic!("no counts");
    };
    counts.queues.get(4).copied().unwrap_or(0)
}

#[test]
fn adding_and_removing_a_node_refuses_no_publish() {
    let mut net = cluster(4);
    let names = declare_many(&mut net, 80);
    net.delay_ms = Box::new(|_, _, _| 10);
    let mut it = Publisher::connect(&mut net, 2);
    let mut publish_until = |net: &mut Net, is_done: &mut dyn FnMut(&mut Net) -> bool| {
        let ends = (0..100).any(|round| {
            for name in &names {
                it.publish(net, if round % 2 == 0 { DIRECT } else { "" }, name);
                it.step(net);
            }
            is_done(net)
        });
        assert!(ends);
    };
    net.start(3);
    publish_until(&mut net, &mut |net| queues_in_last_group(net) >= 18);
    let request = AdminRequest::ChangeCluster(ClusterChange::Remove(net.id(3)));
    let remover = net.send(0, |reply| Request::Admin { reply, request });
    publish_until(&mut net, &mut |net| net.has_answer(0, remover));
    it.confirm(&mut net);
    assert_eq!(net.view(0).nodes.len(), 3);
    net.delay_ms = Box::new(|_, _, _| 0);
    for (first, name) in (0..).zip(&names) {
        let expected: Vec<_> = (first..it.count).step_by(names.len()).collect();
        assert_eq!(numbers_in(&mut net, name), expected);
    }
}
