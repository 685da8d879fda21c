//! A node stays in contact, but its links make it a poor leader.

use tanda_cluster::{Packet, TrafficClass};
use tanda_model::{
    ClusterChange, Event, LinkFault, LinkReport, NodeFault, OwnState, QueueEvent, QueueRequest,
    Request,
};

use crate::client::{QUEUE, batch_of};
use crate::net::{Net, address};

/// The first host leads the meta group, and `leader` leads the queue.
fn with_queue(leader: usize) -> Net {
    let mut net = Net::with_groups(3);
    net.create(0);
    net.move_queue(QUEUE, leader);
    net
}

/// The last host is down, and will need a snapshot.
fn with_outdated_host() -> Net {
    let mut net = Net::formed();
    net.create(0);
    net.crash(2);
    net.pass(2_500);
    net.publish(0, 0..10_000);
    net.pass(500);
    net
}

fn confirms(net: &mut Net, host: usize) -> bool {
    let publish = QueueRequest::Publish(batch_of(0..1, 0, 2_000));
    let conn = net.send(host, |reply| Request::Queue(reply, publish));
    matches!(
        net.answer(host, conn),
        Event::Queue(_, QueueEvent::Published(_))
    )
}

/// The fault of `host`, as the last host knows it.
fn fault_of(net: &Net, host: usize) -> Option<NodeFault> {
    net.view(2).unfit.get(&net.id(host)).map(|it| it.fault)
}

fn faulty_links(net: &Net, observer: usize) -> Vec<(usize, usize, LinkFault)> {
    let host = |id| (0..3).find(|it| net.id(*it) == id).unwrap();
    let links = net.view(observer).faulty_links.iter();
    links
        .map(|it| (host(it.from), host(it.to), it.fault))
        .collect()
}

fn is_large(packet: &Packet) -> bool {
    packet.bytes.len() > 1_400
}

/// Every link reports for some seconds. Those that `is_lossy` selects lose a tenth.
fn lose_packets(net: &mut Net, seconds: u64, is_lossy: fn(usize, usize) -> bool) {
    for _ in 0..seconds {
        for (from, to) in (0..9).map(|it| (it / 3, it % 3)) {
            let report = LinkReport {
                segments_sent: 30,
                segments_lost: 3 * u32::from(is_lossy(from, to)),
                ..LinkReport::default()
            };
            let now = net.now;
            net.member(from).on_link_report(now, &address(to), report);
        }
        net.pass(1_000);
    }
}

#[test]
fn a_node_that_loses_large_packets_gives_up_its_groups_and_its_clients() {
    // The faulty host, and whether it loses the packets that it sends and those that it receives.
    for (bad, sent, received) in [(0, true, true), (1, true, false), (1, false, true)] {
        let mut net = with_queue(bad);
        let lease = net.member(2).lease().start;
        net.drops = Box::new(move |from, to, it| {
            is_large(it) && (sent && from == bad || received && to == bad)
        });
        assert!(net.until(|net| confirms(net, 2)) < 15_000);
        net.pass(5_000);
        let terms = net.terms();
        for _ in 0..8 {
            assert!(confirms(&mut net, 2) && confirms(&mut net, 1 - bad));
            net.pass(5_000);
        }
        assert_eq!((net.leads(bad), net.terms()), (false, terms));
        assert_eq!(fault_of(&net, bad), Some(NodeFault::LargePackets));
        assert_eq!(net.view(2).unfit.len(), 1);
        assert_eq!(net.view(bad).own_state, OwnState::Stale);
        assert_eq!(net.member(2).lease().start, lease);

        net.drops = Box::new(|_, _, _| false);
        assert!(net.until(|net| confirms(net, bad)) < 5_000);
        assert!(net.until(|net| net.leads(bad)) > 25_000);
    }
}

#[test]
fn an_idle_leader_gives_way_although_its_snapshot_reaches_no_follower() {
    for is_lossy in [false, true] {
        let mut net = with_outdated_host();
        let bytes_max = if is_lossy { 10_000 } else { 1_400 };
        net.drops = Box::new(move |from, _, it| from == 0 && it.bytes.len() > bytes_max);
        net.start(2);
        let links: fn(usize, usize) -> bool = if is_lossy {
            |from, _| from == 0
        } else {
            |_, _| false
        };
        lose_packets(&mut net, 15, links);
        assert!(!net.leads(0) && confirms(&mut net, 2), "{is_lossy}");
    }
}

#[test]
fn a_leader_that_cannot_commit_or_get_its_policy_lease_gives_way() {
    for (class, fault) in [
        (TrafficClass::Replication, NodeFault::CannotCommit),
        (TrafficClass::Forwarding, NodeFault::NoPolicyLease),
    ] {
        let mut net = with_queue(1);
        net.drops = Box::new(move |from, _, it| from == 1 && it.class == class);
        assert!(net.until(|net| confirms(net, 2)) < 15_000, "{fault:?}");
        net.pass(20_000);
        assert_eq!((fault_of(&net, 1), net.leads(1)), (Some(fault), false));
    }
}

#[test]
fn a_node_that_was_stuck_earlier_keeps_no_other_stuck_leader_in_place() {
    let mut net = with_queue(1);
    let group = net.led_by(1)[0];
    for _ in 0..2 {
        let bad = (0..3).find(|it| net.led_by(*it).contains(&group)).unwrap();
        net.drops =
            Box::new(move |from, _, it| from == bad && it.class == TrafficClass::Replication);
        assert!(net.until(|net| confirms(net, (bad + 1) % 3)) < 25_000);
    }
}

#[test]
fn a_snapshot_on_a_slow_link_is_no_fault() {
    let mut net = with_outdated_host();
    // Each part takes 3 s more than the previous one, and the probes wait behind them.
    let mut parts = 0;
    net.delay_ms = Box::new(move |from, to, it| {
        parts += u64::from(it.class == TrafficClass::Snapshot && it.bytes.len() > 100_000);
        u64::from((from, to, it.class) == (0, 2, TrafficClass::Snapshot)) * 3_000 * parts.min(2)
    });
    net.start(2);
    let took_ms = net.until(|net| {
        assert_eq!(net.view(2).faulty_links, []);
        net.view(2).snapshots_received == 1
    });
    assert!(took_ms > 6_000);
}

#[test]
fn two_voters_serve_through_a_learner_if_their_link_is_impaired() {
    let mut net = Net::new(4);
    net.start_all();
    net.create(0);
    let votes = |host: &usize| net.view(0).voters().any(|it| it.id == net.id(*host));
    let voters: Vec<_> = (1..4).filter(votes).collect();
    let other = voters[0];
    net.crash(voters[1]);
    net.drops = Box::new(move |from, to, it| is_large(it) && (from, to) == (0, other));
    net.pass(15_000);
    assert!(confirms(&mut net, 0) && confirms(&mut net, other) && net.view(0).unfit.is_empty());
}

#[test]
fn no_node_relays_through_a_link_that_is_blocked_one_way() {
    for blocked in [1, 2] {
        let mut net = Net::new(4);
        net.start_all();
        net.create(0);
        net.drops = Box::new(move |from, to, _| [(blocked, 0), (0, 3)].contains(&(from, to)));
        net.pass(10_000);
        assert!(confirms(&mut net, 3), "{blocked}");
    }
}

#[test]
fn a_lossy_node_gives_way_even_to_drained_nodes() {
    let mut net = with_queue(0);
    for host in [1, 2] {
        assert_eq!(net.change(0, ClusterChange::Drain(net.id(host))), Ok(()));
    }
    lose_packets(&mut net, 14, |from, _| from == 0);
    assert_eq!(
        (fault_of(&net, 0), net.leads(0)),
        (Some(NodeFault::Loss), false)
    );
    let terms = net.terms();
    lose_packets(&mut net, 10, |from, _| from == 0);
    assert!(confirms(&mut net, 2) && net.terms() == terms);
}

#[test]
fn a_lossy_node_recovers_only_once_all_its_links_are_good() {
    type Links = fn(usize, usize) -> bool;
    let cases: [(Links, Links); 2] = [
        (|from, _| from == 0, |from, to| (from, to) == (0, 1)),
        (|_, to| to == 0, |from, to| (from, to) == (1, 0)),
    ];
    for (all, one) in cases {
        let mut net = with_queue(0);
        for host in [1, 2] {
            assert_eq!(net.change(0, ClusterChange::Drain(net.id(host))), Ok(()));
        }
        lose_packets(&mut net, 14, all);
        let terms = net.terms();
        lose_packets(&mut net, 25, one);
        assert_eq!((net.leads(0), net.terms()), (false, terms));
        lose_packets(&mut net, 50, |_, _| false);
        assert_eq!((fault_of(&net, 0), net.leads(0)), (None, true));
    }
}

#[test]
fn the_leaders_stay_if_all_nodes_are_equally_bad() {
    let mut net = with_queue(1);
    let terms = net.terms();
    lose_packets(&mut net, 15, |_, _| true);
    net.drops = Box::new(|_, _, it| is_large(it));
    assert!(!confirms(&mut net, 1));
    net.pass(20_000);
    assert_eq!((net.terms(), faulty_links(&net, 0).len()), (terms, 6));
    for view in (0..3).map(|host| net.view(host)) {
        assert!(view.unfit.is_empty() && view.own_state == OwnState::Current);
    }
}

#[test]
fn one_impaired_link_is_relayed_and_moves_no_leader() {
    let mut net = with_queue(1);
    let terms = net.terms();
    net.drops = Box::new(|from, to, it| is_large(it) && (from, to) == (2, 1));
    assert!(net.until(|net| confirms(net, 2)) < 10_000);
    assert_eq!(faulty_links(&net, 0), [(2, 1, LinkFault::LargePackets)]);
    net.drops = Box::new(|_, _, _| false);
    lose_packets(&mut net, 8, |from, to| (from, to) == (1, 2));
    assert_eq!(faulty_links(&net, 0), [(1, 2, LinkFault::Loss)]);
    assert_eq!(net.view(1).relays, [(net.id(2), net.id(0))]);
    assert!(net.view(2).relays.is_empty() && net.view(0).unfit.is_empty());
    assert_eq!(net.terms(), terms);
}

#[test]
fn a_lossy_relay_is_better_than_a_link_that_loses_all_large_packets() {
    type Links = fn(usize, usize) -> bool;
    let cases: [Links; 2] = [
        |from, to| (from, to) == (2, 0),
        |from, to| (from, to) == (0, 1),
    ];
    for is_lossy in cases {
        let mut net = with_queue(1);
        net.drops = Box::new(|from, to, it| is_large(it) && (from, to) == (2, 1));
        lose_packets(&mut net, 12, is_lossy);
        assert!(net.view(2).relays.contains(&(net.id(1), net.id(0))));
        assert!(confirms(&mut net, 2));
    }
}

/// Other nodes would otherwise choose the impaired link for their own relayed packets.
#[test]
fn a_link_stays_impaired_while_the_relay_around_it_fails() {
    let mut net = with_queue(1);
    let is_lost =
        |from, to, it: &Packet| (from, to) == (1, 2) || is_large(it) && from == 2 && to == 1;
    net.drops = Box::new(is_lost);
    let is_known = |net: &mut Net| faulty_links(net, 1).contains(&(2, 1, LinkFault::LargePackets));
    net.until(is_known);
    net.pass(2_000);
    net.drops = Box::new(move |from, to, it| is_lost(from, to, it) || (from, to) == (0, 1));
    for tick in 0..50 {
        net.pass(100);
        assert!(is_known(&mut net), "{tick}");
    }
    net.cut.extend([2]);
    net.until(|net| !is_known(net));
}

#[test]
fn a_node_leads_nothing_after_its_second_outage_unless_all_nodes_shared_them() {
    for (hosts, fault) in [(&[1][..], Some(NodeFault::Flapping)), (&[0, 1, 2], None)] {
        let mut net = Net::with_groups(3);
        for outage in 0..4 {
            net.cut.extend(hosts);
            net.pass(3_000);
            net.cut.clear();
            let must_follow = fault.is_some() && outage > 0;
            for _ in 0..90 {
                net.pass(100);
                assert!(!(must_follow && net.leads(1)), "{outage}");
            }
            assert_eq!(net.leads(1), !must_follow);
        }
        assert_eq!(fault_of(&net, 1), fault);
        net.until_balanced();
    }
}

#[test]
fn the_other_nodes_name_a_blocked_port_or_its_more_specific_cause() {
    let mut net = Net::formed();
    net.drops = Box::new(|_, to, _| to == 2);
    net.pass(5_000);
    let blocked = [0, 1].map(|from| (from, 2, LinkFault::Blocked));
    assert_eq!(faulty_links(&net, 0), blocked);
    for host in [0, 1] {
        let report = LinkReport {
            is_name_unresolved: true,
            is_wrong_peer: host == 0,
            ..LinkReport::default()
        };
        let now = net.now;
        net.member(host).on_link_report(now, &address(2), report);
    }
    net.pass(500);
    let causes = [(0, 2, LinkFault::WrongPeer), (1, 2, LinkFault::Dns)];
    assert_eq!(faulty_links(&net, 0), causes);
    net.crash(2);
    net.until(|net| net.view(0).faulty_links.is_empty());
}
