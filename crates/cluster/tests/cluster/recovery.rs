//! Failures that meet: a restart with a wrong clock, and the loss of a node while another lags.

use tanda_model::Request;

use crate::client::create_request;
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

#[test]
fn one_clock_that_is_ahead_after_all_nodes_have_rebooted_ends_no_delay() {
    for (ahead, other) in [(0, 1), (1, 0), (1, 2), (2, 1)] {
        let mut net = Net::formed();
        net.create(0);
        net.publish_delayed(0, 0..1, 600_000);
        net.assert_converges();
        (0..3).for_each(|host| net.crash(host));
        net.hosts[ahead].clock_ahead_ms = 3_600_000;
        net.start(ahead);
        net.start(other);
        net.until(|net| net.leader().is_some());
        net.start(3 - ahead - other);
        net.until_healthy();
        assert!(net.lease(0, 1).is_none(), "h{ahead} ended the delay");
    }
}

#[test]
fn a_leader_with_uncommitted_entries_can_send_a_snapshot_to_its_last_follower() {
    let mut net = Net::formed();
    net.create(0);
    net.crash(2);
    net.pass(2_500);
    net.publish(0, 0..1_000);
    net.pass(500);
    net.crash(1);
    let conn = net.send(0, |reply| Request::Admin {
        reply,
        request: create_request(),
    });
    net.start(2);
    net.answer(0, conn);
    net.until_healthy();
    assert_eq!(net.view(2).snapshots_received, 1);
    net.assert_holds(2, 0..1_000);
}
