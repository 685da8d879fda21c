//! Rolling upgrades to a release with the next cluster version.

use std::sync::Arc;

use tanda_model::{
    CLUSTER_VERSION, CLUSTER_VERSION_MIN, ClusterChange, ClusterChangeError, OwnState,
};
use tanda_node::Follower;

use crate::net::Net;

const NEXT: u16 = CLUSTER_VERSION + 1;

fn restart(net: &mut Net, host: usize, version: u16) {
    net.crash(host);
    net.hosts[host].config.info.version = version;
    net.start(host);
    net.assert_converges();
    net.pass(500);
}

fn refusal(net: &mut Net) -> String {
    match net.change(net.leader().unwrap(), ClusterChange::Finalize) {
        Err(ClusterChangeError::Refused(problem)) => problem,
        other => panic!("{other:?}"),
    }
}

#[test]
fn an_upgrade_can_be_undone_until_it_is_finalized() {
    let mut net = Net::formed();
    net.create(0);
    assert_eq!(net.change(0, ClusterChange::Finalize), Ok(()));
    let steps = [(0, NEXT), (1, NEXT), (0, CLUSTER_VERSION), (2, NEXT)];
    for (number, (host, version)) in (0..).zip(steps) {
        restart(&mut net, host, version);
        net.publish(host, number..number + 1);
        assert!(refusal(&mut net).contains("upgrade it first"));
    }
    restart(&mut net, 0, NEXT);
    net.crash(0);
    net.pass(3_000);
    assert!(refusal(&mut net).contains("node 1 is unreachable"));
    assert_eq!(net.view(1).version, CLUSTER_VERSION);

    restart(&mut net, 0, NEXT);
    assert_eq!(net.change(0, ClusterChange::Finalize), Ok(()));
    net.pass(1_000);
    assert!((0..3).all(|host| net.view(host).version == NEXT));
    net.crash(2);
    net.hosts[2].config.info.version = CLUSTER_VERSION;
    let error = net.try_start(2).unwrap_err().to_string();
    assert!(error.contains("upgrade this node"), "{error}");
    restart(&mut net, 2, NEXT);
    net.assert_holds(2, 0..4);
}

#[test]
fn a_release_that_is_too_old_neither_joins_nor_restarts() {
    let advice = "upgrade this node";
    let mut net = Net::formed();
    net.pass(1_000);
    net.crash(2);
    net.hosts[2].config.info.version = CLUSTER_VERSION - 1;
    assert!(net.try_start(2).unwrap_err().to_string().contains(advice));
    net.wipe(2);
    net.start(2);
    net.until(|net| net.member(2).failed().is_some());
    assert!(net.member(2).failed().unwrap().contains(advice));
    net.create(0);
}

#[test]
fn a_stopped_cluster_can_skip_a_version() {
    let mut net = Net::formed();
    net.create(0);
    net.publish(0, 0..4);
    (0..3).for_each(|host| net.crash(host));
    for host in 0..3 {
        net.hosts[host].config.info.version = NEXT + 1;
        net.start(host);
    }
    net.assert_converges();
    net.pass(1_000);
    assert_eq!(net.view(0).version, CLUSTER_VERSION);

    assert_eq!(net.change(0, ClusterChange::Finalize), Ok(()));
    net.pass(1_000);
    assert!((0..3).all(|host| net.view(host).version == NEXT + 1));
    net.assert_holds(2, 0..4);
}

/// A stopped cluster with the messages 0 to 3, whose meta group is below the oldest version at
/// which an engine runs. The hosts in `earlier` have the last release that serves there.
fn stopped_below_the_oldest_version(earlier: &[usize]) -> Net {
    let mut net = Net::formed();
    net.create(0);
    net.publish(0, 0..4);
    net.assert_converges();
    (0..3).for_each(|host| net.crash(host));
    for (number, host) in net.hosts.iter_mut().enumerate() {
        let (disk, config) = (Arc::new(host.disk.clone()), host.config.node.clone());
        let mut follower = Follower::open(disk, config, net.now, &mut |_| ()).unwrap();
        let entries = follower.store().entries().unwrap();
        let mut configuration = entries.newest_configuration().to_vec();
        configuration[0] = u8::try_from(CLUSTER_VERSION_MIN - 1).unwrap();
        let mut log = follower.store_mut().replicated_log();
        log.force_configuration(&configuration);
        while let Some(job) = follower.store_mut().take_flush() {
            follower.on_flushed(net.now, job.run());
        }
        if earlier.contains(&number) {
            host.config.info.version = CLUSTER_VERSION_MIN;
        }
    }
    net
}

#[test]
fn a_majority_of_this_release_rises_to_the_oldest_version_and_no_further() {
    for earlier in [&[][..], &[0], &[2]] {
        let mut net = stopped_below_the_oldest_version(earlier);
        net.start_all();
        net.pass(1_000);
        assert!((0..3).all(|host| net.view(host).version == CLUSTER_VERSION_MIN));
        net.assert_holds(1, 0..4);
    }
}

#[test]
fn the_version_rises_whenever_a_leader_fails() {
    for ms in (0..40).step_by(2) {
        let mut net = stopped_below_the_oldest_version(&[]);
        (0..3).for_each(|host| net.start(host));
        let elected = |net: &mut Net| (0..3).find(|it| net.member(*it).node().is_some());
        net.delay_ms = Box::new(|_, _, _| 10);
        net.until(|net| elected(net).is_some());
        let first = elected(&mut net).unwrap();
        net.pass(ms);
        net.crash(first);
        net.pass(5_000);
        net.start(first);
        net.assert_converges();
        net.pass(1_000);
        assert!((0..3).all(|host| net.view(host).version == CLUSTER_VERSION_MIN));
        net.assert_holds(first, 0..4);
    }
}

#[test]
fn a_node_below_the_oldest_version_follows_no_node_of_an_earlier_release() {
    let mut net = stopped_below_the_oldest_version(&[1, 2]);
    (0..3).for_each(|host| net.start(host));
    let last = net.member(0).probe().last_index();
    net.pass(10_000);
    assert_eq!(net.member(0).probe().last_index(), last);
    assert_eq!(net.view(0).own_state, OwnState::Stale);
    let notices = &net.hosts[0].notices;
    assert!(notices.iter().any(|it| it.contains("stop all nodes")));
}

#[test]
fn a_late_node_below_the_oldest_version_learns_of_its_removal() {
    let mut net = stopped_below_the_oldest_version(&[]);
    (0..2).for_each(|host| net.start(host));
    net.until(|net| net.leader().is_some());
    let removal = ClusterChange::Remove(net.view(0).nodes[2].id);
    net.pass(1_000);
    assert_eq!(net.change(0, removal), Ok(()));
    net.start(2);
    net.until(|net| net.view(2).is_removed);
}
