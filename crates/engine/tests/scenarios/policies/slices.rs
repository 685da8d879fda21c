//! New settings reach a queue's keys, delayed messages and leases in bounded steps.

use tanda_model::manage::policy::SetPolicy;
use tanda_model::{
    AdminCall, AdminRequest, DeliveryDurability, MessageStatus, PolicyKind, QueueChanges,
    admin::admin_call,
};
use tanda_wire::amqp::Value;

use super::{Keys, VHOST, int, policy, small};
use crate::harness::{Msg, build};
use crate::scenarios::broker::{Broker, CLIENT, job};
use crate::scenarios::declared::{broker, durable};

fn numbered(count: u64, shape: impl Fn(Msg, u64) -> Msg) -> Vec<Msg> {
    (0..count)
        .map(|n| shape(job(&format!("m{n}")), n))
        .collect()
}

fn set_policy(keys: &Keys<'_>) -> AdminRequest {
    let (kind, policy) = (PolicyKind::Regular, policy("p", "^jobs$", keys));
    SetPolicy {
        vhost: VHOST,
        kind,
        policy,
    }
    .into_request()
}

fn set_durability(durability: DeliveryDurability) -> AdminRequest {
    build::update_queue(
        "jobs",
        QueueChanges {
            durability: Some(durability),
            ..QueueChanges::default()
        },
    )
}

/// A fast queue whose leases fill ten slices.
fn with_fast_leases() -> Broker {
    let mut b = small();
    b.declared(CLIENT, durable("jobs"));
    b.define(&[("reclaim-grace", int(5_000))]);
    b.worker("w", "jobs", None);
    b.send(&numbered(30, |it, _| it));
    b.got();
    b
}

/// After each step, the engine's invariants check that the index has no outdated entry, and that it
/// exists for more keys than one step may visit.
#[test]
fn a_limit_and_a_ttl_find_the_oldest_of_many_keys() {
    let mut b = broker();
    b.declared(CLIENT, durable("jobs"));
    let all = numbered(17_000, |it, n| it.key(&n.to_string()));
    b.send(&all[..20]);
    b.advance(1_000);
    b.send(&all[20..]);
    b.define(&[("max-length", int(16_990))]);
    assert_eq!(b.get(CLIENT, "jobs").0, "m10");
    b.define(&[("message-ttl", int(500))]);
    assert_eq!(b.get(CLIENT, "jobs").0, "m20");
}

#[test]
fn a_limit_drops_delayed_messages_only_when_the_oldest_is_known() {
    let mut b = broker();
    b.declared(CLIENT, durable("jobs"));
    b.send(&numbered(4_000, |it, n| it.delay(10_000 - n)));
    b.ask(set_policy(&[("max-length", int(3_999))]));
    let records = b.h.journal.records.len();
    assert!(b.pass() && b.pass());
    assert_eq!(
        b.h.journal.records.len(),
        records,
        "the index is incomplete"
    );
    b.run();
    let mut is_gone = |name| {
        let (message, name) = (Some(b.id(name)), "jobs".to_owned());
        let found = b.call(admin_call::Explain {
            vhost: VHOST,
            name,
            message,
        });
        found.unwrap().message == Some(MessageStatus::Unknown)
    };
    assert!(is_gone("m0") && !is_gone("m1"));
}

#[test]
fn leases_are_logged_in_slices_before_the_reply() {
    let by_policy = set_policy(&[("durability", Value::text("committed"))]);
    for request in [set_durability(DeliveryDurability::Committed), by_policy] {
        let mut b = with_fast_leases();
        b.ask(request);
        let mut passes = 0;
        while b.out.is_empty() {
            let records = b.h.journal.records.len();
            assert!(b.pass() || !b.out.is_empty());
            assert!(b.h.journal.records.len() <= records + 2);
            passes += 1;
        }
        assert!(passes >= 9, "{passes} passes");
        // The fast queue did not log the delivery counts.
        b.h.restart_unchecked(0);
        assert_eq!(
            b.effective("jobs").durability,
            DeliveryDurability::Committed
        );
        assert_eq!(b.held("jobs"), (0, 30));
    }
}

#[test]
fn a_crash_during_an_update_to_committed_frees_no_lease() {
    for passes in 0..12 {
        let mut b = with_fast_leases();
        b.ask(set_durability(DeliveryDurability::Committed));
        for _ in 0..passes {
            b.pass();
        }
        b.h.restart_unchecked(0);
        assert_eq!(b.held("jobs"), (0, 30));
    }
}

#[test]
fn later_updates_wait_for_the_leases() {
    use DeliveryDurability::{Committed, Fast};
    let mut b = with_fast_leases();
    for durability in [Committed, Fast, Committed, Fast] {
        b.ask(set_durability(durability));
    }
    assert_eq!(b.h.engine.waiting_replies().count(), 4);
    b.run();
    assert_eq!((b.out.len(), b.effective("jobs").durability), (4, Fast));
}
