//! A change of the catalog sends only that change, and reaches a group that has missed others.

use tanda_model::cluster::call::{CallKind, Order};
use tanda_model::manage::monitor::SampleQueue;
use tanda_model::manage::policy::{ClearPolicy, SetPolicy};
use tanda_model::{
    AdminCall, AdminRequest, AppliedPolicy, ApplyTo, EngineConfig, Policy, PolicyKind, VhostId,
};
use tanda_wire::amqp::Value;

use super::network::Network;
use crate::scenarios::declared::args;

const QUEUES: [&str; 3] = ["a", "b", "c"];

/// The data groups have one queue each.
fn network() -> Network {
    let config = EngineConfig {
        has_policy_leases: true,
        ..EngineConfig::default()
    };
    let mut net = Network::new(40, &config);
    assert_eq!(QUEUES.map(|it| net.create(it)), [1, 2, 3]);
    net
}

fn set(name: &str, pattern: &str, priority: i64) -> AdminRequest {
    let policy = Policy {
        name: name.to_owned(),
        pattern: pattern.to_owned(),
        apply_to: ApplyTo::All,
        priority,
        definition: args(&[("max-length", Value::I64(10))]),
    };
    let (vhost, kind) = (VhostId::DEFAULT, PolicyKind::Regular);
    SetPolicy {
        vhost,
        kind,
        policy,
    }
    .into_request()
}

fn clear(name: &str) -> AdminRequest {
    let (vhost, kind, name) = (VhostId::DEFAULT, PolicyKind::Regular, name.to_owned());
    ClearPolicy { vhost, kind, name }.into_request()
}

fn applied(net: &mut Network, group: usize) -> AppliedPolicy {
    let (vhost, name) = (VhostId::DEFAULT, QUEUES[group - 1].to_owned());
    let reply = net.groups[group].admin(SampleQueue { vhost, name }.into_request());
    SampleQueue::from_reply(reply).flatten().unwrap().policy
}

fn assert_policy(net: &mut Network, group: usize, name: Option<&str>) {
    assert_eq!(applied(net, group).policy.as_deref(), name, "group {group}");
}

/// The bytes of the calls for one change beside `others` policies.
fn cost(others: i64) -> usize {
    let mut net = network();
    for it in 0..others {
        net.begin(0, set(&format!("other{it}"), "^other", it));
    }
    net.advance(1_000);
    net.calls.clear();
    net.admin(0, set("p", ".*", 0));
    (1..=3).for_each(|it| assert_policy(&mut net, it, Some("p")));
    net.calls.iter().map(|(_, it)| it.weight_bytes()).sum()
}

#[test]
fn a_change_sends_no_other_policy() {
    assert_eq!(cost(20), cost(0));
}

#[test]
fn a_group_that_has_missed_changes_gets_them_before_it_serves() {
    let mut net = network();
    net.admin(0, set("old", ".*", 9));
    net.unreachable = Some(2);
    // Each reply waits until the group has lost its lease.
    net.admin(0, clear("old"));
    net.admin(0, set("new", ".*", 0));
    assert_policy(&mut net, 2, Some("old"));
    let is_suspended = |net: &Network| net.groups[2].engine.status().is_suspended(net.now());
    assert!(is_suspended(&net));
    net.unreachable = None;
    while is_suspended(&net) {
        net.advance(1);
    }
    assert_policy(&mut net, 2, Some("new"));
}

#[test]
fn a_call_after_a_lost_one_has_both_changes() {
    let mut net = network();
    net.admin(0, set("old", ".*", 9));
    net.calls.clear();
    net.begin(0, clear("old"));
    net.begin(0, set("new", ".*", 0));
    // A new queue needs its policies, so its group gets a second call at once.
    assert_eq!(net.create("d"), 1);
    let changes = net.calls.iter().filter_map(|(to, it)| {
        let CallKind::Order {
            order: Order::ShareChanges(changes),
            ..
        } = &it.0
        else {
            return None;
        };
        (*to == 1).then_some(changes.parameters.len())
    });
    assert_eq!(changes.collect::<Vec<_>>(), [1, 2]);
}

#[test]
fn every_group_has_a_confirmed_change_across_changes_of_leader() {
    for (group, after_ms) in (0..4).flat_map(|group| [10, 50, 80, 120].map(|it| (group, it))) {
        let mut net = network();
        net.admin(0, set("old", ".*", 9));
        net.begin(0, clear("old"));
        net.advance(after_ms);
        net.restart(group);
        net.admin(0, set("new", "^[ab]", 0));
        net.advance(500);
        for (group, name) in (1..).zip([Some("new"), Some("new"), None]) {
            assert_policy(&mut net, group, name);
        }
    }
}
