//! Rolling upgrades to a release with the next cluster version.

use tanda_cluster::CLUSTER_VERSION;
use tanda_model::{ClusterChange, ClusterChangeError};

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
