//! Followers' own snapshots and disk space, and the snapshots that they receive.

use std::sync::Arc;

use tanda_cluster::{BackupOwner, BackupPhase};
use tanda_model::{NodeRole, OwnState, QueueRequest, Request};
use tanda_node::{NodeConfig, Restore, salvage};
use tanda_wal::mem_disk::MemDisk;

use crate::client::{batch, batch_of};
use crate::net::{Net, START, node_config};

const DELAY_MS: u64 = 40_000;

/// The third host is down and has missed more than the leader keeps: pages of both kinds.
fn with_lagging_host(messages: u32) -> Net {
    let mut net = Net::formed();
    net.create(0);
    net.publish(0, 0..100);
    net.crash(2);
    net.pass(2_500);
    net.publish(0, 100..messages - 500);
    net.publish_delayed(0, messages - 500..messages, DELAY_MS);
    net.pass(500);
    net
}

#[test]
fn a_lagging_node_receives_the_pages_of_the_leader_and_can_lead() {
    let mut net = with_lagging_host(2_000);
    net.start(2);
    net.assert_converges();
    assert_eq!(net.view(2).snapshots_received, 1);
    assert!(
        net.member(2).stats().pages >= 100,
        "the backlog is not in memory"
    );
    net.move_leader(2);
    net.pass(DELAY_MS);
    net.assert_holds(1, 0..2_000);
    net.assert_converges();
}

#[test]
fn a_restarted_node_lags_until_its_snapshot_is_complete() {
    let mut net = with_lagging_host(4_000);
    net.start(2);
    let id = net.id(2);
    net.until(|net| {
        let is_complete = net.view(2).snapshots_received == 1;
        for host in [0, 1] {
            let seen = net.view(host).node(id).unwrap();
            assert!(
                is_complete || !seen.is_caught_up && seen.lag_entries > 0,
                "{seen:?}"
            );
        }
        assert!(is_complete || !net.view(2).has_caught_up);
        net.view(2).has_caught_up && net.view(0).node(id).unwrap().is_caught_up
    });
}

#[test]
fn a_node_no_longer_counts_as_caught_up_once_it_announces_its_end() {
    let mut net = Net::formed();
    let id = net.id(2);
    net.until(|net| net.view(0).node(id).unwrap().is_caught_up);
    let now = net.now;
    net.member(2).begin_leaving(now);
    assert!(net.until(|net| !net.view(0).node(id).unwrap().is_caught_up) < 500);
}

#[test]
fn a_transfer_survives_the_crash_of_either_side() {
    for crashing in [2, 0] {
        let mut net = with_lagging_host(12_000);
        net.start(2);
        net.until(|net| net.view(2).own_state == OwnState::CatchingUp);
        assert_eq!(
            net.view(2).node(net.id(2)).unwrap().role,
            NodeRole::CatchingUp
        );
        net.crash(crashing);
        // Without the leader, the incomplete node must vote, or the cluster stays down.
        if crashing == 2 {
            net.start(2);
        }
        net.move_leader(2);
        net.pass(DELAY_MS);
        net.assert_holds(2, 0..12_000);
    }
}

#[test]
fn followers_free_their_disk_space_and_recover_from_their_own_snapshots() {
    let mut net = Net::new(3);
    // Waiting for each page would make the rounds outlast the delay.
    for host in &mut net.hosts {
        host.config.node.readers = 0;
    }
    net.start_all();
    net.create(0);
    // These stay, so their segments must be copied to be freed.
    for round in 0..30 {
        net.publish_delayed(0, round..round + 1, DELAY_MS);
        net.publish(0, 100..1_100);
        net.assert_holds(0, 100..1_100);
    }
    net.pass(10_000);
    for host in 0..3 {
        let (stats, used) = (net.member(host).stats(), net.hosts[host].disk.used_bytes());
        assert!(
            stats.snapshot.is_some() && stats.copied.messages > 0,
            "{stats:?}"
        );
        assert!(used < 3 << 20, "host {host} keeps {used} bytes of 6 MB");
        net.crash(host);
    }
    net.start_all();
    net.move_leader(1);
    net.pass(DELAY_MS);
    net.assert_holds(0, 0..30);
}

#[test]
fn a_followers_backup_has_everything_confirmed_and_founds_a_new_cluster() {
    let mut net = Net::formed();
    net.create(0);
    net.cut.insert(2);
    net.publish(0, 0..100);
    net.member(2)
        .maintenance()
        .begin_backup(&BackupOwner::default(), BackupPhase::Whole)
        .unwrap();
    net.pass(5_100);
    assert!(
        matches!(net.member(2).maintenance().take_backup(), Some(Err(_))),
        "it would lack the messages"
    );
    net.cut.clear();
    net.member(2)
        .maintenance()
        .begin_backup(&BackupOwner::default(), BackupPhase::Whole)
        .unwrap();
    let mut taken = None;
    net.until(|net| {
        taken = net.member(2).maintenance().take_backup();
        taken.is_some()
    });
    let (mut source, disk) = (taken.unwrap().unwrap().unwrap(), MemDisk::new(5));
    let mut restore = Restore::begin(Arc::new(disk.clone()), node_config(1).log).unwrap();
    while let Some(record) = source.next_record().unwrap() {
        restore.push(&record).unwrap();
    }
    restore.finish().unwrap();
    let mut net = Net::new(3);
    net.hosts[0].disk = disk;
    net.start_all();
    net.move_leader(1);
    net.assert_holds(2, 0..100);
}

#[test]
fn any_member_can_be_salvaged_with_everything_that_it_has_synced() {
    // The first host has its own snapshots, and the third has received one.
    let mut net = with_lagging_host(2_000);
    net.start(2);
    net.assert_converges();
    // This one is replaced by the next leader's entries.
    net.cut.insert(0);
    net.send(0, |reply| {
        Request::Queue(reply, QueueRequest::Publish(batch(9_000..9_001, 0)))
    });
    net.until(|net| net.leader().is_some());
    net.cut.clear();
    net.assert_converges();
    // The followers have not heard that the last of these is committed.
    net.publish(1, 2_000..2_010);
    for host in 0..3 {
        let (from, to) = (Arc::new(net.hosts[host].disk.crash()), MemDisk::new(5));
        let found = salvage(&from, None, Arc::new(to.clone()), node_config(1)).unwrap();
        assert!(
            found.skipped.is_empty() && found.lost_contents == 0,
            "{found:?}"
        );
        let mut net = Net::new(1);
        (net.hosts[0].disk, net.now) = (to, START.after_ms(10 * DELAY_MS));
        net.start_all();
        net.assert_holds(0, 0..2_010);
    }
}

#[test]
fn large_messages_reach_a_lagging_node_within_a_window() {
    const MESSAGE_BYTES: u32 = 5 << 20;
    let mut net = Net::new(3);
    for host in &mut net.hosts {
        host.config.log_retention_bytes = 1 << 30;
        host.config.node = NodeConfig::new(host.config.node.log.log_id);
    }
    net.start_all();
    net.create(0);
    net.hosts[2].is_stalled = true;
    net.recorded = Some(Vec::new());
    for _ in 0..14 {
        let batch = batch_of(0..1, 0, MESSAGE_BYTES);
        let conn = net.send(0, |reply| {
            Request::Queue(reply, QueueRequest::Publish(batch))
        });
        net.answer(0, conn);
    }
    net.pass(1_000);
    let sent = net
        .recorded
        .take()
        .unwrap()
        .into_iter()
        .filter(|it| it.0 == 2);
    let sent: usize = sent.map(|(_, packet)| packet.len()).sum();
    assert!((48 << 20..56 << 20).contains(&sent), "{sent}");
    net.hosts[2].is_stalled = false;
    net.assert_converges();
    assert_eq!(
        net.view(2).snapshots_received,
        1,
        "only the one of its admission"
    );
}
