//! Several policies that are stored at once, and the queue types that they match.

use tanda_model::manage::policy::{ListPolicyEntries, PolicyEntry, QueueTypes, SetPolicies};
use tanda_model::{AdminCall, GroupHint, GroupId, NodeId, PolicyKind};
use tanda_wire::amqp::Value;

use super::{Keys, VHOST, int, policy, small};
use crate::harness::Harness;
use crate::scenarios::broker::{CLIENT, jobs};
use crate::scenarios::declared::{durable, with_args};
use crate::scenarios::lookups::{DATA, engine, is_answered};

fn entry(name: &str, pattern: &str, keys: &Keys<'_>) -> PolicyEntry {
    PolicyEntry::new(PolicyKind::Regular, policy(name, pattern, keys))
}

fn set(entries: impl Into<Vec<PolicyEntry>>) -> SetPolicies {
    SetPolicies {
        vhost: VHOST,
        entries: entries.into(),
    }
}

fn limit_and_exemption() -> SetPolicies {
    let mut keep = entry("keep", "^jobs$", &[("max-length", int(9))]);
    keep.policy.priority = 1;
    set([entry("all", "", &[("max-length", int(0))]), keep])
}

/// Cuts the log after each record, and checks that both policies or neither remain.
fn assert_atomic(mut h: Harness) {
    let records = h.journal.records.clone();
    let mut counts = Vec::new();
    for end in 0..=records.len() {
        h.restart_from(records[..end].to_vec(), 0);
        let reply = h.admin(ListPolicyEntries { vhost: VHOST }.into_request());
        counts.push(ListPolicyEntries::from_reply(reply).unwrap().len());
    }
    counts.dedup();
    assert_eq!(counts, [0, 2]);
}

#[test]
fn an_overridden_policy_applies_neither_at_first_nor_after_a_crash() {
    let mut b = small();
    b.declared(CLIENT, durable("jobs"));
    b.send(&jobs(["a", "b"]));
    b.call(limit_and_exemption()).unwrap();
    assert_eq!(b.counts("jobs").depth, 2);
    assert_atomic(b.h);
}

#[test]
fn a_data_group_logs_its_copies_together() {
    let (mut meta, mut data) = (engine(GroupId::META), engine(DATA));
    let hint = GroupHint {
        group: DATA,
        leader: Some(NodeId(1)),
        is_open: true,
    };
    meta.engine.set_groups(meta.now, vec![hint], false);
    is_answered(
        &mut meta,
        Some(&mut data),
        limit_and_exemption().into_request(),
    );
    assert_atomic(data);
}

#[test]
fn a_refused_request_stores_no_policy() {
    let keys = [("max-length", int(0))];
    let many = |count, pattern| {
        (0..count)
            .map(|n| entry(&format!("p{n}"), pattern, &keys))
            .collect()
    };
    let mut b = small();
    b.define(&keys);
    let invalid = vec![entry("a", "", &keys), entry("b", "(", &keys)];
    for entries in [invalid, many(17, "(?!a)"), many(1000, "a")] {
        b.call(set(entries)).unwrap_err();
        assert_eq!(b.call(ListPolicyEntries { vhost: VHOST }).len(), 1);
    }
}

#[test]
fn dead_letters_wait_until_their_target_has_its_new_policy() {
    let mut b = small();
    b.declared(CLIENT, durable("jobs"));
    // These make the walk reach the target several slices after the source.
    for n in 0..16 {
        b.call(set([entry(
            &format!("a{n}"),
            "^(?=x)",
            &[("max-length", int(9))],
        )]))
        .unwrap();
        b.declared(CLIENT, durable(&format!("q{n}")));
    }
    b.declared(CLIENT, durable("dead"));
    b.call(set([entry("dead", "^dead$", &[("max-length", int(0))])]))
        .unwrap();
    b.send(&jobs(["a", "b"]));
    let moves = [
        ("max-length", int(0)),
        ("dead-letter-exchange", Value::text("")),
        ("dead-letter-routing-key", Value::text("dead")),
    ];
    b.call(set([
        entry("jobs", "^jobs$", &moves),
        entry("dead", "^dead$", &[("max-length", int(9))]),
    ]))
    .unwrap();
    assert_eq!(b.counts("dead").depth, 2);
}

#[test]
fn queue_types_hold_for_later_queues_and_after_a_restart() {
    let mut b = small();
    let keys = [("delivery-limit", int(1))];
    let mut first = entry("first", "", &keys);
    first.queue_types = Some(QueueTypes {
        classic: false,
        quorum: true,
    });
    b.call(set([first, entry("second", "", &keys)])).unwrap();
    b.declared(CLIENT, durable("c"));
    b.declared(
        CLIENT,
        with_args("q", &[("x-queue-type", Value::text("quorum"))]),
    );
    for _ in 0..3 {
        assert_eq!(b.applied("c").policy.as_deref(), Some("second"));
        assert_eq!(b.applied("q").policy.as_deref(), Some("first"));
        b.restart(1);
        b.h.take_snapshot();
    }
}
