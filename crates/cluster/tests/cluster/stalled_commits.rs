//! A leader hears a majority, but cannot commit.

use tanda_cluster::{Packet, TrafficClass};
use tanda_model::{
    AdminReply, AdminRequest, ConnId, DeclareQueue, Event, PublishResult, QueueEvent, QueueRequest,
    ReplyTo, Request,
};

use crate::client::{QUEUE, batch};
use crate::net::Net;

fn send(net: &mut Net, host: usize, number: u32) -> ConnId {
    let publish = QueueRequest::Publish(batch(number..number + 1, 0));
    net.send(host, |reply| Request::Queue(reply, publish))
}

/// Publishes at both hosts for 30 s. Each publish must be refused within 15 s.
fn assert_refuses(net: &mut Net, hosts: [usize; 2]) {
    let (mut sent, end) = (Vec::new(), net.now.after_ms(30_000));
    while net.now < end || !sent.is_empty() {
        for host in hosts
            .into_iter()
            .filter(|_| net.now < end)
            .collect::<Vec<_>>()
        {
            sent.push((host, send(net, host, 9_000), net.now));
        }
        net.pass(500);
        sent.retain(|&(host, conn, at)| {
            assert!(at.until(net.now) <= 15_000, "host {host} does not answer");
            let has_answer = net.has_answer(host, conn);
            if has_answer {
                let event = net.answer(host, conn);
                assert!(matches!(event, Event::Unavailable { .. }), "{event:?}");
            }
            !has_answer
        });
    }
}

fn until_confirms(net: &mut Net, host: usize) {
    net.until(|net| {
        let conn = send(net, host, 9_000);
        matches!(net.answer(host, conn), Event::Queue(_, QueueEvent::Published(it))
            if matches!(it[..], [PublishResult::Stored(_)]))
    });
}

#[test]
fn publishes_are_refused_while_the_only_other_replica_receives_a_snapshot() {
    let mut net = Net::new(3);
    // The second part follows the first after a minute.
    net.hosts[0].config.transfer_bytes_per_second = 20 << 10;
    net.start_all();
    net.create(0);
    net.crash(2);
    net.pass(2_500);
    net.publish(0, 0..6_000);
    net.pass(500);
    net.start(2);
    net.until(|net| net.member(2).stats().pages > 0);
    let (term, epoch) = (net.view(0).term, net.member(0).engine_epoch());
    net.crash(1);
    assert_refuses(&mut net, [0, 2]);
    assert_eq!((net.view(0).leader, net.view(2).leader), (None, None));

    until_confirms(&mut net, 0);
    until_confirms(&mut net, 2);
    // The transfer has continued.
    assert_eq!(
        (net.view(0).term, net.member(0).engine_epoch()),
        (term, epoch)
    );
    assert!(net.consume(2).starts_with(&Vec::from_iter(0..6_000)));
}

#[test]
fn publishes_are_refused_while_no_majority_stores_the_entries() {
    let faults: [fn(&mut Net, bool); 4] = [
        |net, is_on| {
            net.hosts[1..]
                .iter_mut()
                .for_each(|it| it.is_stalled = is_on)
        },
        |net, is_on| net.hosts.iter_mut().for_each(|it| it.is_stalled = is_on),
        |net, is_on| {
            net.drops = Box::new(move |_, _, it| is_on && it.class == TrafficClass::Replication);
        },
        // Only the queue's group is affected.
        |net, is_on| {
            let group = net.led_by(0).first().copied().filter(|_| is_on);
            net.drops = Box::new(move |_, _, it| {
                it.class == TrafficClass::Replication && Some(Packet::group_of(&it.bytes)) == group
            });
        },
    ];
    for fault in faults {
        let mut net = Net::with_groups(3);
        net.create(0);
        net.move_queue(QUEUE, 0);
        net.publish(1, 0..10);
        let group = net.led_by(0)[0];
        fault(&mut net, true);
        assert_refuses(&mut net, [0, 1]);
        assert_eq!(net.view(2).leader_of(group), None);
        fault(&mut net, false);
        until_confirms(&mut net, 1);
        assert!(net.consume(1).starts_with(&Vec::from_iter(0..10)));
    }
}

#[test]
fn an_exclusive_queue_outlasts_the_time_without_commits() {
    let mut net = Net::formed();
    net.create(0);
    let declare = |passive| {
        AdminRequest::DeclareQueue(Box::new(DeclareQueue {
            name: "own".to_owned(),
            exclusive: true,
            passive,
            ..DeclareQueue::default()
        }))
    };
    let conn = net.send(1, |reply| Request::Admin {
        reply,
        request: declare(false),
    });
    net.next_event(1, conn);
    net.drops = Box::new(|_, _, it| it.class == TrafficClass::Replication);
    assert_refuses(&mut net, [0, 1]);
    net.drops = Box::new(|_, _, _| false);
    until_confirms(&mut net, 1);
    net.pass(10_000);
    let (now, reply) = (net.now, ReplyTo { conn, token: 2 });
    net.member(1).on_request(
        now,
        Request::Admin {
            reply,
            request: declare(true),
        },
    );
    let Event::Admin { reply, .. } = net.next_event(1, conn) else {
        panic!("no reply");
    };
    assert!(
        matches!(*reply, AdminReply::QueueDeclared(Ok(_))),
        "{reply:?}"
    );
}

#[test]
fn a_slow_cluster_that_commits_refuses_nothing() {
    let mut net = Net::with_groups(3);
    net.create(0);
    net.move_queue(QUEUE, 0);
    net.delay_ms = Box::new(|_, _, _| 100);
    net.hosts.iter_mut().for_each(|it| it.flush_ms = |_| 4_000);
    // Some entry always waits.
    let sent = (0..60).map(|number| {
        net.pass(500);
        let host = number as usize % 3;
        (host, send(&mut net, host, number))
    });
    for (host, conn) in sent.collect::<Vec<_>>() {
        let event = net.answer(host, conn);
        assert!(
            matches!(event, Event::Queue(_, QueueEvent::Published(_))),
            "{event:?}"
        );
    }
    net.hosts.iter_mut().for_each(|it| it.flush_ms = |_| 0);
    net.assert_holds(1, 0..60);
}

#[test]
fn a_pause_of_all_processes_refuses_nothing() {
    let mut net = Net::new(1);
    net.start_all();
    net.create(0);
    net.hosts[0].flush_ms = |_| 100;
    let conn = send(&mut net, 0, 0);
    net.pass(20);
    net.hosts[0].clock_ahead_ms = 60_000;
    let event = net.answer(0, conn);
    assert!(
        matches!(event, Event::Queue(_, QueueEvent::Published(_))),
        "{event:?}"
    );
}
