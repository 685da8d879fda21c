//! Unsent deliveries return to their position without side effects.

use tanda_model::{DeliveryDurability, LeaseMode, Ordering, QueueSpec, Settlement};

use crate::harness::build;
use crate::scenarios::broker::{Broker, NOT_LEASED, OK, job, jobs, queue};

#[test]
fn an_unsent_delivery_is_not_counted_and_keeps_its_position() {
    let mut b = Broker::with_max_attempts(1);
    let w = b.worker("w", "jobs", Some(2));
    b.send(&jobs(["a", "b", "c"]));
    b.undelivered(w);
    b.disconnect(w);
    assert_eq!(b.held("jobs"), (3, 0));
    b.worker("v", "jobs", None);
    assert_eq!(b.got(), ["v: a b c"]);
}

#[test]
fn an_unsent_delivery_is_no_attempt_after_a_restart() {
    let mut b = Broker::with_max_attempts(1);
    let w = b.worker("w", "jobs", Some(1));
    b.send(&jobs(["a", "b"]));
    b.undelivered(w);
    b.disconnect(w);
    b.restart(0);
    assert_eq!(b.held("jobs"), (2, 0));
    b.got();
    b.worker("v", "jobs", None);
    assert_eq!(b.got(), ["v: a b"]);
}

#[test]
fn only_messages_still_leased_are_requeued() {
    let mut b = Broker::with(queue("jobs"));
    let w = b.worker("w", "jobs", None);
    b.send(&jobs(["a", "b", "c"]));
    // Another client that knows the ids settles them.
    let held = core::mem::take(&mut b.out);
    b.settle(
        "jobs",
        &[
            ("a", Settlement::Ack),
            ("b", crate::scenarios::broker::NACK),
        ],
    );
    b.out = held;
    b.undelivered(w);
    b.disconnect(w);
    let counts = b.counts("jobs");
    assert_eq!((counts.ready, counts.delayed, counts.in_flight), (1, 1, 0));
    assert_eq!(b.settle("jobs", &[("c", Settlement::Ack)]), [NOT_LEASED]);
}

#[test]
fn an_unsent_expired_delivery_does_not_revoke_a_later_lease() {
    let mut b = Broker::with_lease(1_000);
    let w = b.worker("w", "jobs", Some(2));
    b.send(&jobs(["a"]));
    let waiting = core::mem::take(&mut b.out);
    b.advance(1_000);
    assert_eq!(b.got(), ["w: a#2"]);
    assert_eq!(b.held("jobs"), (0, 1));
    b.out = waiting;
    b.undelivered(w);
    b.run();
    // The second lease remains, and the first delivery's credit is refunded.
    assert_eq!(b.held("jobs"), (0, 1));
    assert_eq!(b.got(), Vec::<String>::new());
    b.send(&jobs(["b", "c"]));
    assert_eq!(b.got(), ["w: b"]);
    assert_eq!(b.settle("jobs", &[("a", Settlement::Ack)]), [OK]);
}

#[test]
fn an_unsent_delivery_does_not_revoke_a_lease_after_a_redrive() {
    let mut b = Broker::with(QueueSpec {
        lease_ms: 1_000,
        max_attempts: 1,
        ..queue("jobs")
    });
    let w = b.worker("w", "jobs", None);
    b.send(&jobs(["a"]));
    let waiting = core::mem::take(&mut b.out);
    b.advance(1_000);
    assert_eq!(b.redrive("jobs.dlq", 0), 1);
    assert_eq!(b.got(), ["w: a+1"]);
    b.out = waiting;
    b.undelivered(w);
    b.run();
    // The redriven message has the same consumer and delivery count as the stale delivery.
    assert_eq!(b.got(), Vec::<String>::new());
    assert_eq!(b.settle("jobs", &[("a", Settlement::Ack)]), [OK]);
}

#[test]
fn a_stale_unsent_settlement_does_not_revoke_a_later_lease() {
    let mut b = Broker::with_lease(1_000);
    let w = b.worker("w", "jobs", Some(1));
    b.send(&jobs(["a"]));
    let batches = b.batches();
    let unsent = Settlement::Unsent {
        consumer: batches[0].consumer,
        deliveries: batches[0].items[0].deliveries,
        redrives: 0,
    };
    b.unsubscribe(w);
    assert_eq!(b.settle("jobs", &[("a", unsent)]), [OK]);
    assert_eq!(b.held("jobs"), (1, 0));
    assert_eq!(b.settle("jobs", &[("a", unsent)]), [NOT_LEASED]);
    b.worker("v", "jobs", Some(2));
    assert_eq!(b.got(), ["v: a"]);
    assert_eq!(b.settle("jobs", &[("a", unsent)]), [NOT_LEASED]);
    assert_eq!(b.held("jobs"), (0, 1));
    // The same holds if the same consumer leases it again.
    let again = Settlement::Unsent {
        consumer: batches[0].consumer + 1,
        deliveries: 2,
        redrives: 0,
    };
    b.advance(1_000);
    assert_eq!(b.got(), ["v: a#2"]);
    assert_eq!(b.settle("jobs", &[("a", again)]), [NOT_LEASED]);
    b.restart(0);
    assert_eq!(b.held("jobs"), (0, 1));
}

#[test]
fn unsent_deliveries_of_a_deleted_queue_are_ignored() {
    let mut b = Broker::with(queue("jobs"));
    let w = b.worker("w", "jobs", None);
    b.send(&jobs(["a"]));
    b.admin(build::delete_queue("jobs"));
    b.h.create(queue("jobs"));
    b.undelivered(w);
    b.disconnect(w);
    assert_eq!(b.held("jobs"), (0, 0));
    assert_eq!(b.got(), ["w QueueDeleted"]);
}

#[test]
fn an_unsent_delivery_frees_its_outbound_budget() {
    let mut b = Broker::with(queue("jobs"));
    b.h.create(queue("other"));
    let conn = b.connect(build::conn_limits(1, 2));
    let one = b.worker_on(conn, "one", "jobs", (None, LeaseMode::Timed));
    b.worker_on(conn, "two", "other", (None, LeaseMode::Timed));
    b.send(&jobs(["a"]));
    let mut x = job("x");
    x.queue = "other".to_owned();
    b.send(&[x]);
    b.undelivered(one);
    b.unsubscribe(one);
    assert_eq!(b.got(), ["two: x"]);
}

#[test]
fn unsent_fast_ordered_and_connection_bound_deliveries_are_requeued() {
    for durability in [DeliveryDurability::Fast, DeliveryDurability::Committed] {
        for lease in [LeaseMode::Timed, LeaseMode::Connection] {
            let mut b = Broker::with(QueueSpec {
                durability,
                ordering: Ordering::Queue,
                ..queue("jobs")
            });
            let w = b.worker_as("w", "jobs", None, lease);
            b.send(&jobs(["a", "b"]));
            b.undelivered(w);
            b.disconnect(w);
            let counts = b.counts("jobs");
            assert_eq!((counts.ready, counts.behind), (1, 1));
            b.worker("v", "jobs", None);
            assert_eq!(b.got(), ["v: a"]);
            assert_eq!(b.settle("jobs", &[("a", Settlement::Ack)]), [OK]);
            assert_eq!(b.got(), ["v: b"]);
        }
    }
}
