//! Elections that start because the leader's connections have closed.

use crate::net::{Net, address};
use crate::settings::with_queue;

pub(crate) fn report_closed(net: &mut Net, to: usize, closed: usize) {
    let (now, host) = (net.time_of(to), &mut net.hosts[to]);
    for member in host.member.iter_mut().chain(host.replicas.values_mut()) {
        member.on_peer_closed(now, &address(closed));
    }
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
        let took_ms = net.until(|net| {
            [1, 2].map(|host| net.view(host)).iter().all(|view| {
                view.groups
                    .iter()
                    .map(|it| it.leader)
                    .chain([view.leader])
                    .all(|it| it.is_some_and(|id| id != old))
            })
        });
        assert!(took_ms <= 100, "{took_ms} ms of simulated time");
        assert_eq!(net.view(1).term, term + 1, "the votes were split");
    }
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
