//! Failures that meet: a restart with a wrong clock, and the loss of a node while another lags.

use crate::net::Net;

#[test]
fn a_restarted_node_with_a_clock_ahead_continues_the_engines_time() {
    let mut net = Net::new(3);
    net.hosts[1].clock_ahead_ms = 3_600_000;
    net.start_all();
    net.create(0);
    net.publish_delayed(0, 0..1, 600_000);
    // Its log then has records of its own, besides the leader's entries.
    net.member(1).store_mut().unwrap().want_snapshot();
    net.pass(2_000);
    net.crash(1);
    net.start(1);
    net.move_leader(1);
    assert!(net.lease(1, 1).is_none(), "the delay has ended early");
}
