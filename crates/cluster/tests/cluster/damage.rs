//! Damage on a minority of the nodes, and the loss of a majority.

use std::sync::Arc;

use tanda_cluster::{Packet, force_recover};
use tanda_model::{ClusterChange, ClusterChangeError, OwnState, QueueRequest, Request};
use tanda_wal::mem_disk::MemDisk;

use crate::client::{QUEUE, batch};
use crate::net::Net;

const MESSAGES: u32 = 2_000;
/// Longer than a lease that a new leader has inherited, and the backoff after it.
const LEASES_MS: u64 = 40_000;

/// Most contents are in no cache, and many messages are in pages.
fn with_backlog() -> Net {
    let mut net = Net::formed();
    net.create(0);
    net.publish(0, 0..MESSAGES);
    net.assert_converges();
    net.pass(2_000);
    net
}

fn damage(disk: &MemDisk, suffix: &str) {
    for name in disk.names().iter().filter(|it| it.ends_with(suffix)) {
        let len = disk.content(name).unwrap().len();
        (4_200..len)
            .step_by(4_096)
            .for_each(|at| disk.damage(name, at));
    }
}

/// Leases messages until the leader has read a damaged one.
fn provoke(net: &mut Net, host: usize) {
    net.until(|net| {
        net.lease(1, 5_000);
        net.view(host).damage.is_some()
    });
}

/// As the server does once its member has stopped.
fn rebuild(net: &mut Net, host: usize) {
    net.until(|net| matches!(net.view(host).own_state, OwnState::Stopped(_)));
    assert!(net.view(host).damage.is_some());
    net.wipe(host);
    net.hosts[host].config.has_belonged = true;
    net.start(host);
    net.assert_converges();
}

#[test]
fn a_leader_that_finds_damage_is_rebuilt_and_no_message_is_lost() {
    for suffix in [".seg", ".pages"] {
        let mut net = with_backlog();
        damage(&net.hosts[0].disk, suffix);
        provoke(&mut net, 0);
        rebuild(&mut net, 0);
        net.move_leader(0);
        net.pass(LEASES_MS);
        net.assert_holds(0, 0..MESSAGES);
    }
}

#[test]
fn a_damaged_page_counts_as_damage_wherever_the_recovery_reads_it() {
    let mut net = with_backlog();
    let mut refusals = 0;
    for _ in 0..8 {
        net.lease(0, 100);
        net.pass(200);
        let (host, disk) = (&net.hosts[1], MemDisk::new(1));
        for name in host.disk.names() {
            disk.set_content(&name, &host.disk.content(&name).unwrap());
        }
        damage(&disk, ".pages");
        let config = host.config.node.clone();
        let opened = tanda_node::Follower::open(Arc::new(disk), config, net.now, &mut |_| ());
        if let Err(error) = opened {
            assert!(error.is_damage(), "{error}");
            refusals += 1;
        }
    }
    assert!(refusals > 0);
}

#[test]
fn lost_snapshots_count_as_damage_wherever_the_log_begins() {
    let mut net = with_backlog();
    net.assert_holds(0, 0..MESSAGES);
    for round in 1..=6 {
        net.publish(0, round * MESSAGES..round * MESSAGES + 500);
        net.pass(2_000);
        let (host, disk) = (&net.hosts[1], MemDisk::new(1));
        for name in host
            .disk
            .names()
            .iter()
            .filter(|it| !it.starts_with("snapshot"))
        {
            disk.set_content(name, &host.disk.content(name).unwrap());
        }
        let config = host.config.node.clone();
        let opened = tanda_node::Follower::open(Arc::new(disk), config, net.now, &mut |_| ());
        let error = opened.err().unwrap();
        assert!(error.is_damage(), "{error}");
    }
}

#[test]
fn a_damaged_node_keeps_leading_while_another_is_down() {
    let mut net = with_backlog();
    net.crash(2);
    net.pass(2_500);
    damage(&net.hosts[0].disk, ".pages");
    provoke(&mut net, 0);
    net.pass(5_000);
    assert_eq!((net.leader(), net.view(1).nodes.len()), (Some(0), 3));
    net.publish(1, MESSAGES..MESSAGES + 1);
    net.start(2);
    rebuild(&mut net, 0);
    net.pass(LEASES_MS);
    net.assert_holds(0, 0..MESSAGES + 1);
}

#[test]
fn a_group_keeps_its_damaged_replica_while_it_replaces_that_of_a_removed_node() {
    let mut net = Net::with_groups(4);
    net.create(0);
    net.move_queue(QUEUE, 1);
    net.publish(1, 0..MESSAGES);
    net.pass(2_000);
    let group = net.led_by(1)[0];
    let has_replica = |host: &usize| net.hosts[*host].replicas.contains_key(&group);
    let removed = [3, 2].into_iter().find(has_replica).unwrap();
    let spare = (0..4).find(|it| !has_replica(it)).unwrap();
    net.drops = Box::new(move |_, to, it| to == spare && Packet::group_of(&it.bytes) == group);
    let change = ClusterChange::Remove(net.id(removed));
    assert_eq!(net.change(0, change), Err(ClusterChangeError::Retiring));

    damage(&net.hosts[1].replica_disks[&group], ".pages");
    net.until(|net| {
        net.lease(1, 5_000);
        net.hosts[1].replicas[&group].view().damage.is_some()
    });
    net.pass(1_000);
    net.crash(removed);
    net.drops = Box::new(|_, _, _| false);
    net.until(|net| net.view(0).groups.iter().all(|it| it.is_settled()));
    net.pass(LEASES_MS);
    net.assert_holds(0, 0..MESSAGES);
}

#[test]
fn nodes_that_have_lost_their_data_let_no_node_found_an_empty_cluster() {
    let mut net = Net::new(3);
    for host in 0..3 {
        let config = &mut net.hosts[host].config;
        (config.init, config.has_belonged) = (true, host > 0);
        net.start(host);
    }
    net.pass(5_000);
    assert!((0..3).all(|host| matches!(net.view(host).own_state, OwnState::Joining(_))));
}

#[test]
fn a_forced_recovery_keeps_all_that_the_survivor_has_and_stops_a_returning_node() {
    for survivor in [0, 1] {
        let mut net = Net::formed();
        net.create(0);
        net.publish(0, 0..100);
        // The survivor cannot know whether the last message was confirmed.
        net.hosts[0].is_stalled = survivor != 0;
        net.cut.insert(2 - usize::from(survivor == 0));
        net.hosts[2].is_stalled = true;
        let publish = QueueRequest::Publish(batch(100..101, 0));
        net.send(0, |reply| Request::Queue(reply, publish));
        net.pass(100);
        (0..3).for_each(|host| net.crash(host));
        net.hosts.iter_mut().for_each(|it| it.is_stalled = false);
        net.cut.clear();
        let host = &net.hosts[survivor];
        let found = force_recover(
            Arc::new(host.disk.clone()),
            host.config.node.clone(),
            net.now,
        );
        assert_eq!(found.unwrap().removed.len(), 2);
        net.crash(survivor);
        net.wipe(1 - survivor);
        (0..3).for_each(|host| net.start(host));
        net.until(|net| matches!(net.view(2).own_state, OwnState::Stopped(_)));
        net.wipe(2);
        net.start(2);
        net.move_leader(2);
        net.assert_holds(2, 0..101);
    }
}
