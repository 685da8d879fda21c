//! Votes move to nodes that are up, and across zones.

use tanda_model::{AdminRequest, ClusterChange, Rebalancing};

use crate::net::Net;

/// The hosts that vote, as the leader sees it.
fn voters(net: &Net) -> Vec<usize> {
    let view = net.view(net.leader().unwrap());
    let votes = |host: &usize| {
        let address = &net.hosts[*host].config.info.address;
        view.voters().any(|it| it.info.address == *address)
    };
    (0..net.hosts.len()).filter(votes).collect()
}

/// The hosts join one after the other.
fn in_zones(zones: &str) -> Net {
    let mut net = Net::new(zones.len());
    for (host, zone) in zones.chars().enumerate() {
        net.hosts[host].config.info.zone = zone.to_string();
        net.hosts[host].config.replace_after_ms = 5_000;
        net.start(host);
        net.pass(2_000);
    }
    net.create(0);
    net.publish(0, 0..100);
    net
}

#[test]
fn a_cluster_that_has_grown_into_three_zones_survives_the_loss_of_its_first() {
    let mut net = in_zones("aaabc");
    assert_eq!(voters(&net), [0, 3, 4]);
    (0..3).for_each(|host| net.crash(host));
    net.until_healthy();
    net.assert_holds(3, 0..100);
}

#[test]
fn a_learner_replaces_a_lost_voter_but_not_one_that_restarts() {
    let mut net = in_zones("abcab");
    net.crash(2);
    net.pass(4_000);
    assert_eq!(voters(&net), [0, 1, 2]);
    net.pass(2_000);
    assert_eq!(voters(&net), [0, 1, 3]);
    net.crash(0);
    net.until_healthy();
    net.publish(4, 100..200);
    net.start(0);
    net.start(2);
    net.pass(10_000);
    let zones = voters(&net).into_iter();
    let mut zones: Vec<_> = zones.map(|it| &net.hosts[it].config.info.zone).collect();
    zones.sort();
    assert_eq!(zones, ["a", "b", "c"]);
    net.assert_holds(2, 0..200);
}

#[test]
fn no_vote_moves_while_rebalancing_is_paused_or_disabled() {
    let mut net = in_zones("aaaa");
    net.admin(0, AdminRequest::SetRebalancing(Rebalancing::Disabled));
    net.crash(2);
    net.pass(10_000);
    let pause = Rebalancing::Paused { pause_ms: 10_000 };
    net.admin(0, AdminRequest::SetRebalancing(pause));
    net.pass(9_000);
    assert_eq!(voters(&net), [0, 1, 2]);
    net.pass(2_000);
    assert_eq!(voters(&net), [0, 1, 3]);
}

#[test]
fn the_highest_replication_of_all_nodes_applies() {
    let mut net = in_zones("aaaaa");
    let mut restart = |host: usize, replication| {
        net.crash(host);
        net.hosts[host].config.info.replication = replication;
        net.start(host);
        net.pass(4_000);
        voters(&net).len()
    };
    assert_eq!([restart(0, 1), restart(4, 5), restart(4, 3)], [3, 5, 3]);
    net.assert_holds(4, 0..100);
}

#[test]
fn a_learner_with_a_full_disk_gets_no_vote() {
    let mut net = in_zones("aaaa");
    let disk = net.hosts[3].disk.clone();
    disk.set_capacity(Some(disk.used_bytes()));
    net.publish(0, 100..3_000);
    net.crash(2);
    net.pass(10_000);
    assert_eq!(voters(&net), [0, 1, 2]);
    net.publish(0, 3_000..3_001);
    disk.set_capacity(None);
    net.until(|net| voters(net) == [0, 1, 3]);
}

/// The leader stops at each point of the two changes that replace a voter.
#[test]
fn a_voter_leads_after_a_leader_stops_while_votes_move() {
    for (delay_ms, is_killed) in (0..300)
        .step_by(10)
        .flat_map(|it| [(it, true), (it, false)])
    {
        let mut net = in_zones("abaa");
        // The voter that is demoted is then the first choice for a handover.
        assert_eq!(net.change(0, ClusterChange::Drain(net.id(1))), Ok(()));
        net.admin(0, AdminRequest::SetRebalancing(Rebalancing::Disabled));
        net.crash(3);
        net.hosts[3].config.info.zone = "c".to_owned();
        net.start(3);
        net.pass(2_000);
        net.admin(0, AdminRequest::SetRebalancing(Rebalancing::Enabled));
        net.pass(delay_ms);
        if is_killed {
            net.crash(0);
        } else {
            let now = net.now;
            net.member(0).begin_leaving(now);
        }
        let took_ms = net.until(|net| net.leader().is_some_and(|it| it != 0));
        assert!(
            is_killed || took_ms < 1_000,
            "{took_ms} ms after {delay_ms}"
        );
        net.pass(3_000);
        assert!(voters(&net).contains(&net.leader().unwrap()));
        net.assert_holds(3, 0..100);
    }
}
