//! A link or a disk fails while its node continues to run.

use bytes::Bytes;
use tanda_cluster::RelayRoutes;
use tanda_model::{AdminRequest, ClusterChange, QueueRequest, Request};

use crate::client::{QUEUE, batch};
use crate::net::Net;

#[test]
fn every_node_serves_every_queue_while_one_link_is_down() {
    let mut net = Net::with_groups(3);
    net.create(0);
    let leases = |net: &mut Net| [0, 1, 2].map(|host| net.member(host).lease().start);
    let (before, mut count) = (leases(&mut net), 0);
    for cuts in [[(1, 2), (2, 1)], [(0, 1), (1, 0)], [(0, 2); 2], [(2, 0); 2]] {
        net.drops = Box::new(move |from, to, _| cuts.contains(&(from, to)));
        net.pass(3_000);
        let (from, to) = cuts[0];
        assert_eq!(net.view(from).relays, [(net.id(to), net.id(3 - from - to))]);
        for leader in 0..3 {
            net.move_queue(QUEUE, leader);
            for host in 0..3 {
                net.publish(host, count..count + 1);
                count += 1;
            }
        }
        net.drops = Box::new(|_, _, _| false);
        net.until(|net| (0..3).all(|host| net.view(host).relays.is_empty()));
    }
    assert_eq!(leases(&mut net), before, "a node has lost its lease");
    net.assert_holds(1, 0..count);
}

#[test]
fn a_link_whose_short_outages_keep_ending_sessions_is_relayed_until_they_stop() {
    for (from, to) in [(0, 1), (1, 0)] {
        let mut net = Net::with_groups(3);
        net.create(0);
        net.move_queue(QUEUE, 0);
        net.publish(1, 0..1);
        for outage in 0..6 {
            assert_eq!(net.view(from).relays.is_empty(), outage < 3, "{outage}");
            net.drops = Box::new(move |a, b, _| (a, b) == (from, to));
            net.pass(600);
            net.drops = Box::new(|_, _, _| false);
            net.pass(1_400);
        }
        assert_eq!(net.view(from).relays, [(net.id(to), net.id(2))]);
        net.until(|net| net.view(from).relays.is_empty());
    }
}

#[test]
fn no_node_keeps_a_relay_whose_link_is_known_to_be_blocked() {
    for [silent, unheard, relay] in [[0, 1, 2], [1, 2, 0], [2, 1, 0]] {
        let mut net = Net::formed();
        let cuts = [(relay, silent), (silent, unheard)];
        net.drops = Box::new(move |from, to, _| cuts.contains(&(from, to)));
        net.pass(10_000);
        assert_eq!(net.view(unheard).relays, []);
    }
}

#[test]
fn a_leader_that_keeps_only_one_follower_through_a_relay_hands_over() {
    let others = [1, 2, 3];
    let pairs = others.into_iter().flat_map(|a| others.map(|b| (a, b)));
    let disks = [(false, false), (true, false), (false, true)];
    let cases = pairs
        .filter(|it| it.0 != it.1)
        .flat_map(|it| disks.map(|disk| (it, disk)));
    for ((receiver, sender), (is_stalled, is_disk_low)) in cases {
        let mut net = Net::with_groups(4);
        net.create(0);
        net.move_queue(QUEUE, 0);
        net.hosts[0].is_stalled = is_stalled;
        net.hosts[0].is_disk_low = is_disk_low;
        net.drops =
            Box::new(move |from, to, _| from == 0 && to != receiver || to == 0 && from != sender);
        // A stall shows only once there is something to write. This publish may fail.
        net.send(0, |reply| {
            Request::Queue(reply, QueueRequest::Publish(batch(0..1, 0)))
        });
        net.pass(20_000);
        for host in others {
            net.publish(host, 0..1);
        }
    }
}

#[test]
fn a_group_serves_for_a_while_before_it_returns_to_a_leader_that_it_has_lost() {
    for lost in 0..3 {
        let mut net = Net::with_groups(3);
        let group = net.led_by(lost)[0];
        let others = [(lost + 1) % 3, (lost + 2) % 3];
        net.drops = Box::new(move |from, to, _| from == lost || to == lost);
        net.until(|net| others.iter().any(|it| net.led_by(*it).contains(&group)));
        net.drops = Box::new(|_, _, _| false);
        net.until(|net| !net.led_by(lost).contains(&group));
        let ms = net.until(|net| net.led_by(lost).contains(&group));
        assert!((2_000..6_000).contains(&ms), "{ms}");
    }
}

#[test]
fn a_group_returns_at_once_to_a_leader_that_has_restarted() {
    for down_ms in [0, 300] {
        let mut net = Net::with_groups(3);
        let group = net.led_by(1)[0];
        net.crash(1);
        net.pass(down_ms);
        net.start(1);
        net.until(|net| (0..3).any(|it| net.led_by(it).contains(&group)));
        let ms = net.until(|net| net.led_by(1).contains(&group));
        assert!(ms < 2_500, "{ms}");
    }
}

#[test]
fn a_node_that_is_down_gets_no_relay() {
    let mut net = Net::formed();
    net.crash(2);
    for _ in 0..50 {
        net.pass(100);
        assert!(net.view(0).relays.is_empty() && net.view(1).relays.is_empty());
    }
}

#[test]
fn a_relay_passes_a_packet_on_once_and_only_to_a_member() {
    let net = Net::formed();
    let relay = |bytes: &[u8]| RelayRoutes(net.view(0)).relay(&Bytes::copy_from_slice(bytes));
    let valid = [253, 2, 0, 0, 0, 0, 0, 0, 0, 2, 7];
    assert_eq!(*relay(&valid).unwrap().bytes, [7]);
    assert!((0..valid.len()).all(|len| relay(&valid[..len]).is_none()));
    for (at, byte) in [(0, 0), (1, 4), (9, 4), (10, 253)] {
        let mut changed = valid;
        changed[at] = byte;
        assert!(relay(&changed).is_none(), "{changed:?}");
    }
}

#[test]
fn a_node_with_a_bad_disk_leads_nothing_until_the_disk_has_recovered() {
    let faults: [fn(&mut Net, bool); 3] = [
        |net, is_on| net.hosts[0].is_stalled = is_on,
        |net, is_on| net.hosts[0].is_disk_low = is_on,
        |net, is_on| {
            net.hosts[0].disk.set_capacity(is_on.then_some(0));
            // Only the meta group writes to this disk, and it must first use up its spare segments.
            for number in (0..500).filter(|_| is_on) {
                let (key, value) = (format!("k{number}"), "v".repeat(900));
                let request = AdminRequest::SetConfig { key, value };
                net.send(1, |reply| Request::Admin { reply, request });
                net.pass(10);
            }
        },
    ];
    for fault in faults {
        let mut net = Net::with_groups(3);
        net.create(0);
        net.move_queue(QUEUE, 0);
        fault(&mut net, true);
        // A stall shows only once there is something to write. This publish may fail.
        net.send(1, |reply| {
            Request::Queue(reply, QueueRequest::Publish(batch(0..1, 0)))
        });
        let leads = |net: &mut Net| !net.led_by(0).is_empty() || net.leader() == Some(0);
        assert!(net.until(|net| !leads(net)) < 8_000);
        net.pass(2_000);
        let terms = |net: &Net| {
            net.hosts[1]
                .replicas
                .values()
                .map(|it| it.view().term)
                .sum::<u64>()
                + net.view(1).term
        };
        let before = terms(&net);
        for number in 1..15 {
            net.publish(1, number..number + 1);
            // A publish writes nothing to the meta group, whose replica must notice the full disk.
            let (key, value) = (format!("later{number}"), "v".repeat(900));
            let request = AdminRequest::SetConfig { key, value };
            net.send(1, |reply| Request::Admin { reply, request });
            net.pass(1_000);
        }
        assert_eq!((leads(&mut net), terms(&net)), (false, before));
        fault(&mut net, false);
        net.until_balanced();
        assert!(net.consume(0).ends_with(&Vec::from_iter(1..15)));
    }
}

#[test]
fn the_leaders_stay_until_a_drain_if_every_node_is_short_of_disk_space() {
    let mut net = Net::with_groups(3);
    net.hosts.iter_mut().for_each(|it| it.is_disk_low = true);
    // The first node to notice hands over before it hears the others' alarms.
    net.pass(6_000);
    let leaders = |net: &Net| (net.view(0).term, [0, 1, 2].map(|host| net.led_by(host)));
    let before = leaders(&net);
    for _ in 0..20 {
        net.pass(300);
        assert_eq!(leaders(&net), before);
    }
    let host = (0..3)
        .find(|it| net.leader() != Some(*it) && !net.led_by(*it).is_empty())
        .unwrap();
    assert_eq!(net.change(0, ClusterChange::Drain(net.id(host))), Ok(()));
}
