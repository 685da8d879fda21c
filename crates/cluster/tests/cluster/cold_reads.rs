//! Members keep replicating while their reads wait.

use crate::net::Net;

#[test]
fn followers_acknowledge_entries_while_they_wait_for_pages() {
    let mut net = Net::formed();
    net.create(0);
    net.publish(0, 0..1_000);
    net.pass(500);
    for host in [1, 2] {
        net.hosts[host].has_stuck_reads = true;
    }
    net.assert_holds(0, 0..1_000);
    for host in [1, 2] {
        let store = net.member(host).store().unwrap();
        let entries = store.entries().unwrap();
        assert!(entries.applied() + 10 < entries.last());
        assert_eq!(store.read_counts().blocking, 0);
        net.hosts[host].has_stuck_reads = false;
    }
    net.assert_converges();
}

#[test]
fn a_leader_confirms_while_it_reads_entries_for_a_lagging_follower() {
    let mut net = Net::new(3);
    net.hosts[0].config.node.log.cache_bytes = 0;
    net.start_all();
    net.create(0);
    net.crash(2);
    net.publish(0, 0..100);
    net.hosts[0].has_stuck_reads = true;
    net.start(2);
    net.pass(1_000);
    net.publish(0, 100..110);
    let mut last = |host| net.member(host).store().unwrap().entries().unwrap().last();
    assert!(last(2) < last(1));
    assert_eq!(net.member(0).stats().reads.blocking, 0);
    net.hosts[0].has_stuck_reads = false;
    net.assert_converges();
    assert_eq!(net.view(2).snapshots_received, 0);
}
