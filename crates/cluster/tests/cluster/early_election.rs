//! Elections that start because the leader's process has ended.

use tanda_model::{ConnId, Event, NodeId, Outcome, QueueRequest, ReplyTo, Request};

use crate::client::{QUEUE, batch};
use crate::net::{Net, address};
use crate::settings::with_queue;

pub(crate) fn report_closed(net: &mut Net, to: usize, closed: usize) {
    let (now, host) = (net.time_of(to), &mut net.hosts[to]);
    for member in host.member.iter_mut().chain(host.replicas.values_mut()) {
        member.on_peer_closed(now, &address(closed));
    }
}

fn until_replaced(net: &mut Net, old: NodeId) -> u64 {
    net.until(|net| {
        [1, 2].map(|host| net.view(host)).iter().all(|view| {
            let mut leaders = view.groups.iter().map(|it| it.leader).chain([view.leader]);
            leaders.all(|it| it.is_some_and(|id| id != old))
        })
    })
}

#[test]
fn every_group_has_a_new_leader_long_before_the_timeout() {
    for ([first, second], lag_ms) in [([1, 2], 0), ([1, 2], 30), ([2, 1], 30)] {
        let mut net = Net::with_groups(3);
        let (old, term) = (net.id(0), net.view(1).term);
        assert_eq!(net.leader(), Some(0));
        net.crash(0);
        report_closed(&mut net, first, 0);
        net.pass(lag_ms);
        report_closed(&mut net, second, 0);
        let took_ms = until_replaced(&mut net, old);
        assert!(took_ms <= 100, "{took_ms} ms of simulated time");
        assert_eq!(net.view(1).term, term + 1, "the votes were split");
    }
}

#[test]
fn a_leader_that_restarts_before_a_connection_is_refused_is_replaced_as_soon() {
    let mut net = Net::with_groups(3);
    let old = net.id(0);
    net.crash(0);
    net.start(0);
    let took_ms = until_replaced(&mut net, old);
    assert!(took_ms <= 200, "{took_ms} ms of simulated time");
}

#[test]
fn the_follower_with_the_confirmed_messages_wins() {
    let mut net = Net::formed();
    net.create(0);
    net.cut.insert(1);
    net.publish(0, 0..10);
    net.crash(0);
    net.cut.clear();
    (1..3).for_each(|host| report_closed(&mut net, host, 0));
    let took_ms = net.until(|net| net.leader() == Some(2));
    assert!(took_ms <= 100, "{took_ms} ms of simulated time");
    net.assert_holds(1, 0..10);
}

#[test]
fn a_wrong_report_to_a_minority_changes_nothing() {
    let mut net = Net::formed();
    let before = (net.view(0).term, net.view(0).leader);
    for _ in 0..100 {
        for (to, closed) in [(1, 0), (2, 1), (0, 1)] {
            report_closed(&mut net, to, closed);
        }
        net.pass(30);
        for host in 0..3 {
            assert_eq!((net.view(host).term, net.view(host).leader), before);
        }
    }
}

#[test]
fn a_publish_after_the_leaders_link_has_closed_waits_for_the_next_leader() {
    let mut net = with_queue();
    net.publish(2, 0..1);
    net.crash(1);
    for host in [0, 2] {
        report_closed(&mut net, host, 1);
    }
    net.publish(2, 1..2);
    net.assert_holds(0, 0..2);
}

/// The first host has led the meta group and the queue. Only the queue's group has a new leader,
/// which therefore has no policy lease. Returns that leader, and a connection to it.
fn with_suspended_leader() -> (Net, usize, ConnId) {
    let mut net = with_queue();
    net.move_queue(QUEUE, 0);
    let [group] = net.led_by(0)[..] else {
        panic!("the first host leads one data group");
    };
    let conn = net.send(2, |reply| publish(reply, 0));
    net.next_event(2, conn);
    net.crash(0);
    for host in [1, 2] {
        let now = net.time_of(host);
        let replicas = net.hosts[host].replicas.values_mut();
        replicas.for_each(|it| it.on_peer_closed(now, &address(0)));
    }
    net.pass(150);
    let leader = (1..3).find(|it| net.hosts[*it].replicas[&group].view().is_leader());
    (net, leader.unwrap(), conn)
}

fn publish(reply: ReplyTo, number: u32) -> Request {
    Request::Queue(reply, QueueRequest::Publish(batch(number..number + 1, 0)))
}

#[test]
fn a_return_to_the_planned_leader_waits_for_the_policy_lease() {
    for down_ms in (0..300).step_by(30) {
        let (mut net, _, conn) = with_suspended_leader();
        let now = net.time_of(2);
        (net.member(2)).on_request(now, publish(ReplyTo { conn, token: 2 }, 1));
        net.pass(down_ms);
        net.start(0);
        let event = net.answer(2, conn);
        assert!(matches!(event, Event::Queue(2, _)), "{down_ms}: {event:?}");
    }
}

#[test]
fn a_leader_that_stops_without_a_policy_lease_leaves_no_publish_in_doubt() {
    let (mut net, leader, conn) = with_suspended_leader();
    let now = net.time_of(2);
    (net.member(2)).on_request(now, publish(ReplyTo { conn, token: 2 }, 1));
    net.pass(20);
    let now = net.time_of(leader);
    (net.hosts[leader].replicas.values_mut()).for_each(|it| it.begin_leaving(now));
    let event = net.answer(2, conn);
    let is_refused = matches!(
        event,
        Event::Unavailable {
            outcome: Outcome::NotExecuted,
            ..
        }
    );
    assert!(is_refused, "{event:?}");
}
